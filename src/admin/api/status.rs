//! The status of a node.

use super::alerts::ClusterKey;
use super::members::MemberView;
use super::readiness::Readiness;
use crate::liveness::GuardStatus;
use crate::node::{RunningNode, guard_alert};
use crate::security::access::AclMode;
use raft::{Alert, AlertKey, Phase, Status};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;
use std::collections::BTreeMap;
use storage::runtime::{Runtime, SystemRuntime};
use storage::{ClusterVersion, RouteInfo};

/// `GET /api/v1/status`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusView {
    /// Version of the program.
    pub version: String,
    /// Version of the cluster, as this node has applied it: what it may write. See `knownVersion`.
    #[serde(default = "first_version")]
    pub cluster_version: u8,
    /// The newest cluster version that this node's build knows. Once all members know a later one, the leader raises the
    /// cluster to it.
    #[serde(default = "first_version")]
    pub known_version: u8,
    /// This node.
    pub node_id: u64,
    /// Id of the cluster, hexadecimal.
    pub cluster_id: Option<String>,
    /// Id of the data directory, hexadecimal.
    pub directory_id: String,
    /// `voter` or `learner`; for a node that is no member `waiting`, `removed` or `stopping`.
    pub role: String,
    /// Whether this node answers look-ups.
    pub ready: bool,
    /// Why not; empty when it does.
    pub not_ready_because: String,
    /// The same reason as a stable code. `None` if it is ready, or runs a release without codes.
    #[serde(default)]
    pub not_ready_code: Option<String>,
    /// Whether it answers without a leader, so that responses may be stale.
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
    /// Ids of removed members, which no node may take again.
    #[serde(default)]
    pub spent_node_ids: Vec<u64>,
    /// Index of the last entry of the log.
    pub last_index: Option<u64>,
    /// Index of the last entry known to be committed.
    pub committed_index: Option<u64>,
    /// Entries that the leader has committed and this node has not applied.
    #[serde(default)]
    pub lag_entries: u64,
    /// Milliseconds since this node heard that the oldest of them is committed.
    #[serde(default)]
    pub lag_ms: u64,
    /// Index of the last purged entry.
    pub purged_index: Option<u64>,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// Bytes of the log.
    pub log_bytes: u64,
    /// Topics, brokers, broker names and clusters in the tables.
    pub counts: CountsView,
    /// Hash of all tables at `revision`, hexadecimal; only with `?hash=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_hash: Option<String>,
    /// Members, voters first.
    pub members: Vec<MemberView>,
    /// Nodes whose tables differed from those of this node at the same entry: an alarm.
    #[serde(default)]
    pub diverged_from: Vec<u64>,
    /// What an operator should know or do, in a sentence; empty when all is well.
    /// The JSON also has it under the deprecated name `notice`.
    #[serde(flatten, with = "super::deprecated_fields::alert")]
    pub alert: String,
    /// The same one by one.
    #[serde(default)]
    pub alerts: Vec<NodeAlert>,
    /// Keys of the cluster's alerts that an operator has acknowledged, each with the seconds that are left of that.
    #[serde(default)]
    pub acknowledged: BTreeMap<String, u64>,
    /// Where clients reach this node.
    pub client_address: Option<String>,
    /// Where operators reach it.
    pub http_address: Option<String>,
    /// Whether it takes no clients, since an operator drained it or it stops.
    #[serde(default)]
    pub drained: bool,
    /// Whether it has not caught up since its start, or does not keep up with the leader.
    #[serde(default)]
    pub behind: bool,
    /// Free space on its disk.
    pub disk_free_bytes: Option<u64>,
    /// Age of its newest snapshot.
    pub snapshot_age_seconds: Option<u64>,
    /// Its `aclMode`.
    pub acl_mode: Option<AclMode>,
    /// When its certificates expire, by their use, seconds since 1970.
    #[serde(default)]
    pub certificates_not_after: BTreeMap<String, u64>,
}

/// An alert as one node has it.
#[derive(Debug, Clone, Deserialize)]
pub struct NodeAlert {
    /// See [`raft::Alert::key`].
    pub key: String,
    /// What is wrong, and what to do.
    pub text: String,
}

impl Serialize for NodeAlert {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let code = ClusterKey::of_node_alert(&AlertKey::decode(&self.key), 0).code;
        json!({ "key": self.key, "code": code, "text": self.text }).serialize(serializer)
    }
}

/// What a node that does not say it has and knows.
fn first_version() -> u8 {
    ClusterVersion::FIRST.0
}

/// Sizes of the tables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CountsView {
    /// Topics.
    pub topics: usize,
    /// Broker processes.
    pub brokers: usize,
    /// Broker names.
    pub broker_names: usize,
    /// Clusters.
    pub clusters: usize,
}

impl StatusView {
    /// The status of a running node; on request with the hash of its tables, which takes long.
    pub(crate) async fn of(running: &RunningNode, with_hash: bool) -> Self {
        // One table for the whole response, so that hash and revision belong together.
        let table = running.node.table();
        let (guard, addresses, now) =
            (running.liveness.totals().guard, running.addresses(), SystemRuntime.unix_ms());
        let acl_mode = running.server.access().mode;
        let verdict = running.readiness();
        let acknowledged = table
            .acknowledged_alerts()
            .filter_map(|(key, until)| Some((key.to_string(), until.checked_sub(now)? / 1000)))
            .collect();
        let mut view = Self {
            alerts: running.alerts().into_iter().map(|Alert { key, text }| NodeAlert { key, text }).collect(),
            not_ready_code: verdict.as_ref().err().map(|reason| reason.code().to_owned()),
            acl_mode: Some(acl_mode),
            certificates_not_after: running.credentials.certificate_ends().collect(),
            acknowledged,
            client_address: Some(addresses.client.to_string()),
            http_address: addresses.http.as_deref().map(str::to_owned),
            drained: running.server.is_drained(),
            disk_free_bytes: *running.disk_free_bytes.borrow(),
            snapshot_age_seconds: running
                .snapshots
                .latest()
                .map(|meta| now.saturating_sub(meta.unix_ms) / 1000),
            ..Self::new(&running.node.status(), &Readiness::new(running, &verdict), guard, &table)
        };
        if with_hash {
            let hash = tokio::task::spawn_blocking(move || table.state_hash().total).await;
            view.state_hash = hash.ok().map(|hash| format!("{hash:032x}"));
        }
        view
    }

    /// The part of the status that consensus and the tables know.
    #[must_use]
    pub fn new(status: &Status, readiness: &Readiness, guard: GuardStatus, table: &RouteInfo) -> Self {
        let index = |id: Option<storage::LogId>| id.map(|id| id.index);
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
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

/// The alert of consensus, and that of the guard.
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
    /// Counts a table.
    #[must_use]
    pub fn new(table: &RouteInfo) -> Self {
        Self {
            topics: table.topics().len(),
            brokers: table.live_brokers().len(),
            broker_names: table.groups().len(),
            clusters: table.clusters().len(),
        }
    }
}
