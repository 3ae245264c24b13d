//! Collects the status of a node.

use super::acknowledgments::Acknowledgments;
use super::running::{RunningNode, guard_alert};
use crate::api::{CountsView, MemberView, NodeAlert, StatusView};
use crate::liveness::GuardStatus;
use crate::namesrv::service::{NotReady, Ready};
use raft::util::report;
use raft::{Alert, AlertKey, ClusterKey, MemberStatus, Phase, Status};
use storage::{ClusterVersion, RouteInfo};

impl MemberView {
    /// Builds the view of a member.
    #[must_use]
    pub fn new(member: &MemberStatus) -> Self {
        Self {
            id: member.member.id,
            address: member.member.address.clone(),
            directory_id: format!("{:032x}", member.directory_id),
            voter: member.voter,
            reachable: member.reachable,
            known_version: member.known_version.map(|version| version.0),
            matched_index: member.matched.map(|id| id.index),
        }
    }
}

/// Whether a node is ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    /// Whether clients should use this node.
    pub ready: bool,
    /// A human-readable reason; empty if the node is ready.
    pub reason: String,
    /// Whether the node is serving without a leader, so responses may be stale.
    pub stale: bool,
}

impl Readiness {
    pub(crate) fn of(running: &RunningNode) -> Self {
        Self::new(running, &running.readiness())
    }

    fn new(running: &RunningNode, verdict: &Result<(), NotReady>) -> Self {
        Self {
            ready: verdict.is_ok(),
            reason: verdict.as_ref().err().map(NotReady::to_string).unwrap_or_default(),
            stale: *running.service.ready().borrow() == Ready::Stale,
        }
    }
}

impl From<Alert> for NodeAlert {
    fn from(Alert { key, text }: Alert) -> Self {
        Self { code: ClusterKey::of_node_alert(&AlertKey::decode(&key), 0).code, key, text }
    }
}

impl RunningNode {
    /// Returns the status of this node. `with_hash` adds the hash of its tables, which is slow to
    /// compute.
    pub(crate) async fn status(&self, with_hash: bool) -> StatusView {
        // Use one table for the whole response, so that the hash matches the revision.
        let table = self.node.table();
        let guard = self.liveness.totals().guard;
        let addresses = self.addresses();
        let now = self.runtime.unix_ms();
        let (access, has_own_policy) = (self.server.access(), table.access_policy().is_none());
        let policy = access.policy(&table).into_owned();
        let verdict = self.readiness();
        let alerts = self.alerts();
        // After the alerts, so that a group that fails in between is not taken for acknowledged.
        let acknowledged = Acknowledgments::at(&table, now).in_force(&self.troubled_groups());
        let mut view = StatusView {
            alert: alerts.iter().map(|alert| &*alert.text).collect::<Vec<_>>().join("; "),
            alerts: alerts.into_iter().map(NodeAlert::from).collect(),
            not_ready_code: verdict.as_ref().err().map(|reason| reason.code().to_owned()),
            acl_mode: Some(policy.mode),
            acl_open_reads: Some(policy.open_reads),
            write_networks: has_own_policy.then(|| policy.write_networks.to_string()),
            peer_secrets: self.credentials.peers.load().secrets.len(),
            certificates_not_after: self.credentials.certificate_ends().collect(),
            acknowledged,
            client_address: Some(addresses.client.to_string()),
            http_address: addresses.http.as_deref().map(str::to_owned),
            drained: self.server.is_drained(),
            disk_free_bytes: *self.reported.disk_free_bytes.borrow(),
            snapshot_age_seconds: self.snapshots.latest().map(|meta| now.saturating_sub(meta.unix_ms) / 1000),
            ..StatusView::new(&self.node.status(), &Readiness::new(self, &verdict), guard, &table)
        };
        if with_hash {
            let hash = report(move || table.state_hash().total).await;
            view.state_hash = hash.ok().map(|hash| format!("{hash:032x}"));
        }
        view
    }
}

impl StatusView {
    pub(crate) fn alert_keys(&self) -> impl Iterator<Item = AlertKey> {
        self.alerts.iter().map(|alert| AlertKey::decode(&alert.key))
    }

    /// Builds the part of the status that comes from Raft and the tables.
    #[must_use]
    pub fn new(status: &Status, readiness: &Readiness, guard: GuardStatus, table: &RouteInfo) -> Self {
        let index = |id: Option<storage::LogId>| id.map(|id| id.index);
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: env!("SOURCE_COMMIT").to_owned(),
            cluster_version: status.cluster_version.0,
            known_version: status.known_version.0,
            cluster_version_max: status
                .version_max
                .filter(|max| *max < ClusterVersion::KNOWN)
                .map(|max| max.0),
            node_id: status.node_id,
            cluster_id: status.cluster_id.map(|id| format!("{id:032x}")),
            directory_id: format!("{:032x}", status.directory_id),
            role: role(status).to_owned(),
            ready: readiness.ready,
            not_ready_because: readiness.reason.clone(),
            stale: readiness.stale,
            term: status.leadership.term,
            leader: status.leadership.leader,
            leading: status.leadership.leading,
            since_leader_ms: status
                .since_leader_contact
                .map(|d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX)),
            revision: index(table.revision()),
            spent_node_ids: table.retired_nodes().map(|retired| retired.node).collect(),
            last_index: index(status.last),
            committed_index: index(status.committed),
            lag_entries: status.lag.entries,
            lag_ms: u64::try_from(status.lag.age.as_millis()).unwrap_or(u64::MAX),
            purged_index: index(status.purged),
            snapshot_index: index(status.snapshot),
            log_bytes: status.log_bytes,
            counts: CountsView::new(table),
            members: status.members.iter().map(MemberView::new).collect(),
            diverged_from: status.diverged.clone(),
            alert: alert(&status.alerts, guard),
            behind: status.phase != Phase::Recovered || status.lag.is_behind || status.lag.disk_full,
            ..Self::default()
        }
    }
}

/// Joins the alerts from Raft and from the mass eviction guard.
fn alert(of_consensus: &str, guard: GuardStatus) -> String {
    match guard_alert(guard).map(|alert| alert.text) {
        Some(of_guard) if of_consensus.is_empty() => of_guard,
        Some(of_guard) => format!("{of_consensus}; {of_guard}"),
        None => of_consensus.to_owned(),
    }
}

fn role(status: &Status) -> &'static str {
    match status.phase {
        Phase::Waiting => "waiting",
        Phase::Removed => "removed",
        Phase::Stopping => "stopping",
        Phase::Recovering | Phase::Recovered => {
            let this_node = status.members.iter().find(|m| m.member.id == status.node_id);
            if this_node.is_some_and(|m| m.voter) { "voter" } else { "learner" }
        }
    }
}

impl CountsView {
    /// Counts the entries in the tables.
    #[must_use]
    pub fn new(table: &RouteInfo) -> Self {
        Self {
            topics: table.topics_len(),
            brokers: table.live_brokers().len(),
            broker_names: table.groups().len(),
            clusters: table.clusters().len(),
        }
    }
}
