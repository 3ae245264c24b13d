//! This node's unacknowledged alerts, by the code that they have in `status`.

use super::out::MetricWriter;
use crate::node::RunningNode;
use crate::node::acknowledgments::Acknowledgments;
use crate::node::cluster_view::explained;
use raft::{AlertCode, AlertKey, ClusterKey, NodeId, Status};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use storage::RouteInfo;
use tokio::time::Instant;

/// The longest that a scrape waits for the leader.
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the keys that the leader knows to be acknowledged, if this node needs them. An acknowledgment is a log entry,
/// and the fault that an alert reports can keep this node from applying it.
pub(in crate::http_port) async fn acknowledged_at_leader(running: &RunningNode) -> BTreeSet<String> {
    let status = running.node.status();
    let needs_them = !running.node.is_current() && !running.alerts().is_empty();
    let Some(leader) = status.leadership.leader.filter(|leader| needs_them && *leader != status.node_id)
    else {
        return BTreeSet::new();
    };
    let answer = running.status_of(leader, false, Instant::now() + LEADER_TIMEOUT).await;
    answer.map(|status| status.acknowledged.into_keys().collect()).unwrap_or_default()
}

pub(super) fn write(
    out: &mut MetricWriter<'_>,
    running: &RunningNode,
    status: &Status,
    at_leader: &BTreeSet<String>,
) -> fmt::Result {
    let table = running.node.table();
    let raised: Vec<_> = running.alerts().iter().map(|alert| AlertKey::decode(&alert.key)).collect();
    let shared = shares_address(&table, status).then_some(AlertCode::SameAddress);
    let acknowledged =
        Acknowledgments::at(&table, running.runtime.unix_ms()).in_force(&running.troubled_groups());
    let unreached: Vec<_> =
        status.members.iter().filter(|known| !known.reachable).map(|known| known.member.id).collect();
    let counts = count(&raised, shared, status.node_id, &unreached, |key| {
        acknowledged.contains_key(key) || at_leader.contains(key)
    });
    out.gauges("alerts", "Alerts of this node that nobody has acknowledged, by code", None, "code", counts)
}

/// Every code has a count, so that its series exists before its first alert. Only those of credentials come and go.
fn count(
    raised: &[AlertKey],
    compared: Option<AlertCode>,
    this_node: NodeId,
    unreached: &[NodeId],
    is_acknowledged: impl Fn(&str) -> bool,
) -> BTreeMap<String, u64> {
    let is_acknowledged = |key: &ClusterKey| is_acknowledged(&key.to_string());
    let codes = AlertCode::ALL.iter().filter(|code| code.has_metric());
    let mut counts: BTreeMap<String, u64> = codes.map(|code| (code.to_string(), 0)).collect();
    let keys = raised
        .iter()
        .filter(|key| !explained::by_acknowledgments(key, this_node, unreached, is_acknowledged))
        .map(|key| ClusterKey::of_node_alert(key, this_node));
    for key in keys.chain(compared.map(ClusterKey::from)).filter(|key| !is_acknowledged(key)) {
        *counts.entry(key.code.to_string()).or_default() += 1;
    }
    counts
}

/// Returns whether another member has published this node's client address. Only `status` compares them otherwise.
fn shares_address(table: &RouteInfo, status: &Status) -> bool {
    let published = |id: NodeId| table.addresses_of(id).map(|addresses| &addresses.client);
    let mut others = status.members.iter().map(|known| known.member.id).filter(|id| *id != status.node_id);
    published(status.node_id).is_some_and(|own| others.any(|id| published(id) == Some(own)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alert_counts_unless_it_or_its_cause_is_acknowledged() {
        for (raised, acknowledged, expected) in [
            ("", "", ""),
            ("disk,link to node 2,link to node 3", "", "disk=1 link-to-node=2"),
            ("disk,link to node 2,link to node 3", "disk-1 link-to-node-3", "link-to-node=1"),
            ("disk", "disk-2", "disk=1"),
            ("directory,start of node 2,credentials peer secret", "", "credentials-peer-secret=1 identity=2"),
            ("link to node 3,unreached", "unreachable-3", ""),
            ("link to node 2,unreached", "unreachable-2", "unreached=1"),
            ("disk,link to node 2,no leader", "stale-1", "disk=1"),
            ("same-address", "", "same-address=1"),
            ("same-address", "same-address", ""),
        ] {
            let compared = (raised == "same-address").then_some(AlertCode::SameAddress);
            let keys = raised.split(',').filter(|key| !key.is_empty() && compared.is_none());
            let keys: Vec<_> = keys.map(AlertKey::decode).collect();
            let counts =
                count(&keys, compared, 1, &[3], |key| acknowledged.split(' ').any(|known| known == key));
            let found: Vec<_> =
                counts.iter().filter(|(_, n)| **n > 0).map(|(code, n)| format!("{code}={n}")).collect();
            assert_eq!(found.join(" "), expected, "{raised}; acknowledged: {acknowledged}");
        }
    }

    /// A rule that names a code without a series would never fire, or never be silenced.
    #[test]
    fn alert_rules_name_only_codes_of_the_metric() {
        let rules = include_str!("../../../deploy/monitoring/alerts.yml");
        let selectors = rules.split("rocketmq_namesrv_alerts{code").skip(1);
        let named: Vec<_> = selectors.flat_map(|rest| rest.split('"').nth(1).unwrap().split('|')).collect();
        assert!(named.contains(&"no-master"), "{named:?}");
        for name in named {
            let code = AlertCode::from(name.to_owned());
            assert!(code.has_metric() && !matches!(code, AlertCode::Unknown(_)), "{name}");
        }
    }
}
