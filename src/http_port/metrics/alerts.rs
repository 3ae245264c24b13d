//! This node's unacknowledged alerts, by the code that they have in `status`.

use super::out::MetricWriter;
use crate::node::RunningNode;
use crate::node::acknowledgments::Acknowledgments;
use crate::node::alert_key::{ClusterKey, DRAINED, NOT_READY, SAME_ADDRESS, STALE, UNREACHABLE};
use raft::{AlertKey, NodeId, Status};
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
    let mut raised: Vec<_> = running.alerts().iter().map(|alert| AlertKey::decode(&alert.key)).collect();
    if shares_address(&table, status) {
        raised.push(AlertKey::Unknown(SAME_ADDRESS.to_owned()));
    }
    let acknowledged =
        Acknowledgments::at(&table, running.runtime.unix_ms()).in_force(&running.troubled_groups());
    let unreached: Vec<_> =
        status.members.iter().filter(|known| !known.reachable).map(|known| known.member.id).collect();
    let counts = count(&raised, status.node_id, &unreached, |key| {
        acknowledged.contains_key(key) || at_leader.contains(key)
    });
    out.gauges("alerts", "Alerts of this node that nobody has acknowledged, by code", None, "code", counts)
}

/// Every code has a count, so that its series exists before its first alert. Only those of credentials come and go.
fn count(
    raised: &[AlertKey],
    this_node: NodeId,
    unreached: &[NodeId],
    is_acknowledged: impl Fn(&str) -> bool,
) -> BTreeMap<String, u64> {
    // `status` shows one alert for a node that is down or cut off, so acknowledging that one covers its consequences.
    let is_excused = |node: &NodeId| {
        [UNREACHABLE, STALE, NOT_READY, DRAINED].iter().any(|code| is_acknowledged(&format!("{code}-{node}")))
    };
    let is_covered = |key: &AlertKey| match key {
        AlertKey::LinkTo { node, .. } => is_excused(node) || is_excused(&this_node),
        AlertKey::NoLeader => is_excused(&this_node),
        AlertKey::Unreached => !unreached.is_empty() && unreached.iter().all(is_excused),
        _ => false,
    };
    let known =
        AlertKey::all(this_node, "").into_iter().filter(|key| !matches!(key, AlertKey::Credentials(_)));
    let codes =
        known.map(|key| ClusterKey::of_node_alert(&key, this_node).code).chain([SAME_ADDRESS.to_owned()]);
    let mut counts: BTreeMap<String, u64> = codes.map(|code| (code, 0)).collect();
    for key in raised {
        let in_cluster = ClusterKey::of_node_alert(key, this_node);
        if !(is_acknowledged(&in_cluster.to_string()) || is_covered(key)) {
            *counts.entry(in_cluster.code).or_default() += 1;
        }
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
            let keys: Vec<_> =
                raised.split(',').filter(|key| !key.is_empty()).map(AlertKey::decode).collect();
            let counts = count(&keys, 1, &[3], |key| acknowledged.split(' ').any(|known| known == key));
            let found: Vec<_> =
                counts.iter().filter(|(_, n)| **n > 0).map(|(code, n)| format!("{code}={n}")).collect();
            assert_eq!(found.join(" "), expected, "{raised}; acknowledged: {acknowledged}");
        }
    }
}
