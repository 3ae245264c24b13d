//! The cluster view, assembled from each node's status. Alerts are deduplicated across the nodes that report
//! them.

pub(crate) mod explained;
mod links;

use crate::api::{AlertView, ClusterView, MemberView, NodeView, StatusView};
use crate::util::advice::shell_word;
use raft::{AlertCode, AlertKey, ClusterKey};
use std::collections::BTreeSet;

impl ClusterView {
    /// Builds the view from the nodes' responses. `further` holds alerts that only the caller can detect.
    pub(crate) fn new(nodes: Vec<NodeView>, further: Vec<AlertView>) -> Self {
        let mut keys = BTreeSet::new();
        let found = find_alerts(&nodes).into_iter().chain(further);
        let mut alerts: Vec<_> = found.filter(|alert| keys.insert(alert.key.clone())).collect();
        for alert in &mut alerts {
            alert.acknowledged_for_seconds = acknowledgment(&nodes, alert);
        }
        Self {
            healthy: alerts.iter().all(|alert| alert.acknowledged_for_seconds.is_some()),
            failure_tolerance: failure_tolerance(&nodes),
            alerts,
            nodes,
        }
    }

    /// Returns the reason, if any, that stopping node `id` may lose the majority.
    pub(crate) fn quorum_risk(&self, id: u64) -> Option<String> {
        let voters = || self.nodes.iter().filter(|node| node.voter);
        let others = || voters().filter(|node| node.id != id);
        let unavailable = |node: &NodeView| {
            // A drained node is about to stop too.
            let drained = node.status.as_ref().filter(|status| status.drained).map(|_| "drained");
            Some(format!("node {} is {}", node.id, drained.or(node.why_not_following())?))
        };
        let available = others().filter(|node| unavailable(node).is_none());
        let mut available: Vec<_> = available.filter_map(|node| node.status.as_ref()).collect();
        let badly_linked = links::remove_badly_linked(&mut available).into_iter();
        let badly_linked = badly_linked.map(|id| format!("a link between node {id} and another voter fails"));
        let unavailable: Vec<_> = others().filter_map(unavailable).chain(badly_linked).collect();
        let cause = if unavailable.is_empty() {
            "there are too few voters".to_owned()
        } else {
            unavailable.join(", ")
        };
        (available.len() <= voters().count() / 2).then(|| {
            format!("stopping node {id} would lose the majority and block all writes, because {cause}")
        })
    }
}

impl NodeView {
    fn why_not_following(&self) -> Option<&'static str> {
        let Some(status) = &self.status else { return Some("unreachable") };
        (status.leader.is_none() || status.behind).then_some("not following the leader")
    }

    /// Returns whether the node follows the leader and can store its entries.
    pub(crate) fn is_working(&self) -> bool {
        !self.is_down() && self.why_not_following().is_none()
    }

    /// Returns whether the node does not answer, has no leader, or cannot write. One that merely lags is not down.
    pub(crate) fn is_down(&self) -> bool {
        self.status.as_ref().is_none_or(|status| {
            status.leader.is_none() || status.alert_keys().any(|key| key == AlertKey::Disk)
        })
    }

    /// Returns the node that reported `status` and all members it knows, sorted by id. The others have no
    /// status yet.
    pub(crate) fn all_known_to(status: StatusView) -> Vec<Self> {
        let view = |member: &MemberView| Self {
            id: member.id,
            voter: member.voter,
            peer_address: Some(member.address.clone()),
            ..Self::default()
        };
        let mut nodes: Vec<Self> = status.members.iter().map(view).collect();
        Self::add(&mut nodes, status);
        nodes
    }

    /// Sets a node's status unless it already has one, adding the node if it is missing.
    pub(crate) fn add(nodes: &mut Vec<Self>, status: StatusView) {
        if nodes.iter().all(|node| node.id != status.node_id) {
            nodes.push(Self { id: status.node_id, ..Self::default() });
        }
        nodes.sort_by_key(|node| node.id);
        if let Some(node) = nodes.iter_mut().find(|node| node.id == status.node_id && node.status.is_none()) {
            node.answered(status);
        }
    }

    /// Stores the node's response. The addresses in it are newer than the published ones.
    pub(crate) fn answered(&mut self, status: StatusView) {
        self.client_address = status.client_address.clone().or(self.client_address.take());
        self.http_address = status.http_address.clone().or(self.http_address.take());
        self.error = None;
        self.status = Some(status);
    }
}

fn failure_tolerance(nodes: &[NodeView]) -> usize {
    let has = |status: &StatusView, key| status.alert_keys().any(|own| own == key);
    if nodes.iter().flat_map(|node| &node.status).any(|status| has(status, AlertKey::CommitsStalled)) {
        return 0;
    }
    let voters = || nodes.iter().filter(|node| node.voter);
    // A drained voter still votes.
    let mut working: Vec<_> =
        voters().filter(|node| node.is_working()).flat_map(|node| &node.status).collect();
    links::remove_badly_linked(&mut working);
    working.len().saturating_sub(voters().count() / 2 + 1)
}

/// Returns the seconds for which an alert is acknowledged.
fn acknowledgment(nodes: &[NodeView], alert: &AlertView) -> Option<u64> {
    let statuses = || nodes.iter().filter_map(|node| node.status.as_ref());
    let left = |status: &StatusView| status.acknowledged.get(&alert.key).copied();
    // Nodes know of different groups, and each omits an acknowledgment that leaves out one of its own.
    let is_raised = |status: &&StatusView| status.alerts.iter().any(|own| own.code == alert.code);
    if alert.is_about_groups() && statuses().filter(is_raised).any(|status| left(status).is_none()) {
        return None;
    }
    left(statuses().max_by_key(|status| status.revision)?)
}

/// Returns all alerts, most severe first. Keys may repeat.
fn find_alerts(nodes: &[NodeView]) -> Vec<AlertView> {
    let statuses = || nodes.iter().filter_map(|node| node.status.as_ref());
    let has_leader = statuses().any(|status| status.leader.is_some());
    let mut alerts = Vec::new();
    // A waiting node has never had a leader, and a removed node cannot know.
    if !has_leader && statuses().any(|status| matches!(&*status.role, "voter" | "learner")) {
        let text = "no node knows a leader, so writes are refused: a majority of the voters must run and reach each \
                    other (`raft-namesrv docs lost-quorum`)";
        alerts.push(AlertView::new(AlertCode::NoQuorum, text.to_owned()));
    }
    alerts.extend(nodes.iter().filter_map(|node| health_alert(node, has_leader)));
    let has_absentees = !alerts.is_empty();
    let all: Vec<_> = statuses().collect();
    for status in statuses() {
        let id = status.node_id;
        let said = |key, text: &str| AlertView::new(key, format!("node {id} reports: {text}"));
        for alert in &status.alerts {
            let key = AlertKey::decode(&alert.key);
            let said = said(ClusterKey::of_node_alert(&key, id), &alert.text);
            if explained::by_statuses(&key, status, &all, has_absentees) {
                continue;
            }
            match alerts.iter_mut().find(|first| first.key == said.key) {
                // All links to one node share a key, and the text names each.
                Some(first) if said.code == AlertCode::LinkTo => first.text += &format!("; {}", said.text),
                _ => alerts.push(said),
            }
        }
    }
    for (number, a) in statuses().enumerate() {
        alerts.extend(
            statuses().skip(number + 1).flat_map(|b| [state_mismatch(a, b), same_address(a, b)]).flatten(),
        );
    }
    alerts
}

/// The alert for a node that is unreachable, not ready or stale.
fn health_alert(node: &NodeView, has_leader: bool) -> Option<AlertView> {
    let id = node.id;
    let (code, text) = match &node.status {
        None => {
            let why = node.error.as_deref().unwrap_or("its address is unknown");
            (
                AlertCode::Unreachable,
                format!("node {id} is unreachable ({why}). Start it, or replace it if it is lost"),
            )
        }
        Some(status) if !status.ready && status.drained => {
            let http = shell_word(status.http_address.as_deref().unwrap_or("HOST:PORT"));
            (
                AlertCode::Drained,
                format!("node {id} is drained or stopping. To undo: raft-namesrv drain --undo --http {http}"),
            )
        }
        Some(status) if !status.ready => {
            (AlertCode::NotReady, format!("node {id} is not ready: {}", status.not_ready_because))
        }
        Some(status) if status.stale && has_leader => (
            AlertCode::Stale,
            format!(
                "node {id} has lost contact with the leader, so its responses may be stale: check the network"
            ),
        ),
        Some(_) => return None,
    };
    Some(AlertView::new(ClusterKey::new(code, id), text))
}

fn state_mismatch(a: &StatusView, b: &StatusView) -> Option<AlertView> {
    let revision = a.revision.filter(|_| a.revision == b.revision)?;
    let text = format!(
        "the tables of nodes {} and {} differ at revision {revision}: keep both data directories, and replace the node \
         that disagrees with the majority",
        a.node_id, b.node_id
    );
    (a.state_hash.as_ref()? != b.state_hash.as_ref()?).then(|| AlertView::new(AlertCode::StateMismatch, text))
}

fn same_address(a: &StatusView, b: &StatusView) -> Option<AlertView> {
    let address = a.client_address.as_ref().filter(|_| a.client_address == b.client_address)?;
    // A node that waits to join has published nothing, and shows the address that it listens on.
    if address.parse::<std::net::SocketAddr>().is_ok_and(|address| address.ip().is_unspecified()) {
        return None;
    }
    let text = format!(
        "nodes {} and {} both publish {address} for clients: give each its own advertiseAddress",
        a.node_id, b.node_id
    );
    Some(AlertView::new(AlertCode::SameAddress, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::NodeAlert;

    /// Applies `change` to five healthy voters. Returns the alert keys and the failure tolerance.
    fn of(change: impl Fn(&mut StatusView)) -> (String, usize) {
        let node = |id| {
            let mut status = StatusView {
                node_id: id,
                role: "voter".into(),
                ready: true,
                leader: Some(1),
                revision: Some(9),
                ..StatusView::default()
            };
            change(&mut status);
            NodeView { id, voter: true, status: Some(status), ..NodeView::default() }
        };
        let view = ClusterView::new((1..=5).map(node).collect(), Vec::new());
        assert_eq!(view.healthy, view.alerts.is_empty());
        let keys: Vec<_> = view.alerts.into_iter().map(|alert| alert.key).collect();
        (keys.join(" "), view.failure_tolerance)
    }

    fn raise(status: &mut StatusView, key: &str) {
        status.alerts.push(raft::Alert { key: key.into(), text: String::new() }.into());
    }

    #[test]
    fn a_cause_that_all_nodes_report_is_one_alert() {
        assert_eq!(of(|_| ()), (String::new(), 2));
        assert_eq!(of(|s| raise(s, "joint configuration")).0, "joint-configuration");
        assert_eq!(of(|s| raise(s, "state limit")).0, "state-limit");
        assert_eq!(
            of(|s| raise(s, if s.node_id == 1 { "state of 2" } else { "state of 1" })).0,
            "state-mismatch"
        );
        assert_eq!(
            of(|s| raise(s, if s.node_id == 2 { "outdated directory" } else { "start of node 2" })).0,
            "identity-2"
        );
        assert_eq!(of(|s| raise(s, "disk")).0, "disk-1 disk-2 disk-3 disk-4 disk-5");
        assert_eq!(of(|s| raise(s, "from a newer release 3")).0, "from-a-newer-release-3");
        let leaderless = |s: &mut StatusView| {
            (s.leader, s.stale) = (None, true);
            raise(s, "no leader");
        };
        assert_eq!(of(leaderless), ("no-quorum".into(), 0));
    }

    #[test]
    fn json_has_the_code_and_the_node_of_an_alert() {
        let json = |key: &str| serde_json::json!(AlertView::new(ClusterKey::decode(key), String::new()));
        let parts = |key| (json(key)["code"].clone(), json(key)["node"].as_u64());
        assert_eq!(parts("disk-space-12"), ("disk-space".into(), Some(12)));
        assert_eq!(parts("no-quorum"), ("no-quorum".into(), None));
        let of_node = NodeAlert::from(raft::Alert { key: "start of node 2".into(), text: String::new() });
        assert_eq!(serde_json::json!(of_node)["code"], "identity");
    }

    #[test]
    fn lagging_or_isolated_voter_lowers_tolerance_but_drained_does_not() {
        let one = |change: fn(&mut StatusView)| {
            of(|s| {
                if s.node_id == 3 {
                    change(s)
                }
            })
        };
        assert_eq!(one(|s| (s.ready, s.behind) = (false, true)), ("not-ready-3".into(), 1));
        assert_eq!(one(|s| (s.leader, s.stale) = (None, true)), ("stale-3".into(), 1));
        assert_eq!(one(|s| (s.ready, s.drained) = (false, true)), ("drained-3".into(), 2));
    }

    #[test]
    fn failing_links_and_stalled_writes_lower_tolerance() {
        let links = |links: &[(u64, u64)]| {
            of(|s| {
                let from = s.node_id;
                links
                    .iter()
                    .filter(|link| link.0 == from)
                    .for_each(|(_, to)| raise(s, &format!("link to node {to}")));
            })
        };
        assert_eq!(links(&[(2, 3)]), ("link-to-node-3".into(), 1));
        assert_eq!(links(&[(1, 3), (2, 3), (3, 4), (5, 3)]), ("link-to-node-3 link-to-node-4".into(), 1));
        assert_eq!(links(&[(2, 3), (4, 5)]).1, 0);
        assert_eq!(links(&[(2, 9)]), (String::new(), 2), "node 9 was removed");
        assert_eq!(of(|s| raise(s, "disk")).1, 0);
        assert_eq!(
            of(|s| s.leader.filter(|id| *id == s.node_id).map_or((), |_| raise(s, "commits stalled"))).1,
            0
        );
    }

    #[test]
    fn link_to_a_refused_or_cut_off_node_is_no_second_alert() {
        let node_3 = |calls_fail_too: bool, cause: fn(&mut StatusView)| {
            of(|s| match s.node_id {
                3 if calls_fail_too => {
                    cause(s);
                    [1, 2, 4, 5].iter().for_each(|id| raise(s, &format!("link to node {id}")));
                }
                3 => cause(s),
                _ => raise(s, "link to node 3"),
            })
        };
        let stale = |s: &mut StatusView| (s.leader, s.stale) = (None, true);
        assert_eq!(node_3(true, |s| raise(s, "outdated directory")), ("identity-3".into(), 1));
        assert_eq!(node_3(true, stale), ("stale-3".into(), 1));
        assert_eq!(node_3(false, stale).0, "stale-3 link-to-node-3", "the direction points to a firewall");
    }

    #[test]
    fn hashes_at_one_revision_must_be_equal_and_addresses_must_differ() {
        assert_eq!(of(|s| s.state_hash = Some(s.node_id.to_string())).0, "state-mismatch");
        assert_eq!(of(|s| (s.state_hash, s.revision) = (Some(s.node_id.to_string()), Some(s.node_id))).0, "");
        assert_eq!(of(|s| s.client_address = Some("a:1".into())).0, "same-address");
        assert_eq!(of(|s| s.client_address = Some("0.0.0.0:9876".into())).0, "");
        assert_eq!(of(|s| s.client_address = Some("[::]:9876".into())).0, "");
    }
}
