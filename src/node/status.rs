//! The status of a node.

use super::acknowledgments::Acknowledgments;
use super::running::{RunningNode, guard_alert};
use crate::liveness::GuardStatus;
use crate::namesrv::service::{NotReady, Ready};
use crate::security::access::AclMode;
use raft::util::on_thread;
use raft::{Alert, AlertCode, AlertKey, ClusterKey, MemberStatus, Phase, Status};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use storage::RouteInfo;

/// `GET /api/v1/status`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusView {
    /// The program version.
    pub version: String,
    /// The commit that the program was built from, or `unknown`.
    pub commit: String,
    /// The cluster version that this node has applied, which determines what it may write. See
    /// `knownVersion`.
    pub cluster_version: u8,
    /// The newest cluster version that this build supports. The leader upgrades the cluster once all members
    /// support a newer version.
    pub known_version: u8,
    /// This node's id.
    pub node_id: u64,
    /// The cluster id, in hex.
    pub cluster_id: Option<String>,
    /// The data directory id, in hex.
    pub directory_id: String,
    /// `voter` or `learner`; for a non-member, `waiting`, `removed` or `stopping`.
    pub role: String,
    /// Whether this node serves lookups.
    pub ready: bool,
    /// Why the node is not ready; empty if it is.
    pub not_ready_because: String,
    /// The same reason as a stable code. `None` if the node is ready, or runs a release without codes.
    pub not_ready_code: Option<String>,
    /// Whether the node is serving without a leader, so responses may be stale.
    pub stale: bool,
    /// Current term.
    pub term: u64,
    /// Leader of the term, when known.
    pub leader: Option<u64>,
    /// Whether this node is the leader and has applied the first entry of its term.
    pub leading: bool,
    /// Milliseconds since the last message from a leader.
    pub since_leader_ms: Option<u64>,
    /// Index of the last applied entry.
    pub revision: Option<u64>,
    /// Ids of removed members, which cannot be reused.
    pub spent_node_ids: Vec<u64>,
    /// Index of the last entry in the log.
    pub last_index: Option<u64>,
    /// Index of the last entry known to be committed.
    pub committed_index: Option<u64>,
    /// Entries that the leader has committed and this node has not applied.
    pub lag_entries: u64,
    /// Milliseconds since this node learned that the oldest unapplied entry is committed.
    pub lag_ms: u64,
    /// Index of the last purged entry.
    pub purged_index: Option<u64>,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// Size of the log.
    pub log_bytes: u64,
    /// Topics, brokers, broker groups and clusters in the tables.
    pub counts: CountsView,
    /// Hash of all tables at `revision`, in hex; only with `?hash=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_hash: Option<String>,
    /// Members, voters first.
    pub members: Vec<MemberView>,
    /// Nodes whose tables differed from this node's at the same log index. Should always be empty.
    pub diverged_from: Vec<u64>,
    /// The node's alerts as a single string; empty if there are none.
    pub alert: String,
    /// The individual alerts.
    pub alerts: Vec<NodeAlert>,
    /// Keys of acknowledged cluster alerts, each with the seconds until the acknowledgment expires.
    pub acknowledged: BTreeMap<String, u64>,
    /// The address for clients.
    pub client_address: Option<String>,
    /// The address of the HTTP port.
    pub http_address: Option<String>,
    /// Whether the node refuses clients because it is drained or stopping.
    pub drained: bool,
    /// Whether the node is still catching up after startup, or lags behind the leader.
    pub behind: bool,
    /// Free space on the node's disk.
    pub disk_free_bytes: Option<u64>,
    /// Age of the newest snapshot.
    pub snapshot_age_seconds: Option<u64>,
    /// The `aclMode` in effect.
    pub acl_mode: Option<AclMode>,
    /// Whether the node has no `aclMode` of its own, and enforces because most other voters do.
    #[serde(default)] // 0.1.4 does not send it.
    pub acl_mode_inherited: bool,
    /// The `aclOpenReads` in effect. `None` for releases before 0.2.0.
    pub acl_open_reads: Option<bool>,
    /// Equal on nodes whose HTTP ports accept the same tokens. `None` without that port, and before 0.2.0.
    pub tokens_digest: Option<String>,
    /// Certificate expiry times by purpose, in seconds since the Unix epoch.
    pub certificates_not_after: BTreeMap<String, u64>,
}

/// A member of the Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberView {
    /// Node id.
    pub id: u64,
    /// Peer address.
    pub address: String,
    /// The member's data directory id, in hex.
    pub directory_id: String,
    /// Whether the member is a voter.
    pub voter: bool,
    /// Whether this node has a working connection to the member.
    pub reachable: bool,
    /// The newest cluster version that the member supports. Set only on the leader, while the member is
    /// reachable.
    pub known_version: Option<u8>,
    /// Index of the last entry known to be replicated to the member. Set only on the leader.
    pub matched_index: Option<u64>,
}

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

/// An alert raised by a single node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeAlert {
    /// Identifies the alert on this node.
    pub key: String,
    /// A stable identifier of the cause.
    pub(crate) code: AlertCode,
    /// What is wrong, and what to do.
    pub text: String,
}

impl From<Alert> for NodeAlert {
    fn from(Alert { key, text }: Alert) -> Self {
        Self { code: ClusterKey::of_node_alert(&AlertKey::decode(&key), 0).code, key, text }
    }
}

/// Sizes of the tables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CountsView {
    /// Topics.
    pub topics: usize,
    /// Broker processes.
    pub brokers: usize,
    /// Broker groups.
    pub broker_names: usize,
    /// Clusters.
    pub clusters: usize,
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
        let access = self.server.access();
        let verdict = self.readiness();
        let alerts = self.alerts();
        // After the alerts, so that a group that fails in between is not taken for acknowledged.
        let acknowledged = Acknowledgments::at(&table, now).in_force(&self.troubled_groups());
        let mut view = StatusView {
            alert: alerts.iter().map(|alert| &*alert.text).collect::<Vec<_>>().join("; "),
            alerts: alerts.into_iter().map(NodeAlert::from).collect(),
            not_ready_code: verdict.as_ref().err().map(|reason| reason.code().to_owned()),
            acl_mode: Some(access.mode()),
            acl_mode_inherited: access.is_mode_inherited(),
            acl_open_reads: Some(access.has_open_reads()),
            tokens_digest: self.tokens_digest.lock().clone(),
            certificates_not_after: self.credentials.certificate_ends().collect(),
            acknowledged,
            client_address: Some(addresses.client.to_string()),
            http_address: addresses.http.as_deref().map(str::to_owned),
            drained: self.server.is_drained(),
            disk_free_bytes: *self.disk_free_bytes.borrow(),
            snapshot_age_seconds: self.snapshots.latest().map(|meta| now.saturating_sub(meta.unix_ms) / 1000),
            ..StatusView::new(&self.node.status(), &Readiness::new(self, &verdict), guard, &table)
        };
        if with_hash {
            let hash = on_thread(move || table.state_hash().total).await;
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
