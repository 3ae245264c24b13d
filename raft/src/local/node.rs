//! This node's identity, storage, lifecycle and disk state.

use super::{AgreedClock, Alerts, Incarnation, Incarnations, LeaderChanges, MemberView, VoteLatency};
use crate::api::{AlertKey, Directory, ID_STEP, Member, Metrics, NodeId, Options, check_peer_address};
use crate::util::{Lookups, Supervisor, WarnLimits, blocking};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use storage::disk::SpaceLevel;
use storage::limits::ALERT_BYTES_MAX;
use storage::log::Log;
use storage::runtime::Runtime;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// This node's identity, storage and shared state. Every component holds a handle to it.
pub(crate) struct LocalNode {
    pub(crate) options: Options,
    pub(crate) directory_id: u128,
    pub(crate) directory: Arc<dyn Directory>,
    pub(crate) log: Arc<dyn Log>,
    pub(crate) runtime: Arc<AgreedClock>,
    pub(crate) members: MemberView,
    pub(crate) alerts: Alerts,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) disk: DiskState,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) incarnations: Incarnations,
    /// How long this node took to sync its last vote.
    pub(crate) vote_sync: Arc<VoteLatency>,
    pub(crate) leader_changes: LeaderChanges,
    pub(crate) lookups: Lookups,
    /// The host that each member last connected from. It stands in for a name that has never resolved.
    pub(crate) caller_hosts: Mutex<BTreeMap<NodeId, String>>,
    /// The term in which this leader sends nothing, so that the others elect a new one; otherwise 0.
    pub(crate) silent_term: AtomicU64,
    /// Whether this node is in contact with a leader that a majority follows. Handshakes report it.
    pub(crate) has_leader: AtomicBool,
    /// The node of a newer cluster that last refused this one, and when.
    pub(crate) refused_by_successor: Mutex<Option<(NodeId, Instant)>>,
    warnings: WarnLimits,
    diverged: AtomicBool,
    differing: Mutex<BTreeSet<NodeId>>,
}

impl LocalNode {
    /// Restores the node's state from its data directory.
    pub(crate) fn new(
        options: Options,
        directory_id: u128,
        directory: Arc<dyn Directory>,
        log: Arc<dyn Log>,
        runtime: Arc<dyn Runtime>,
    ) -> Self {
        let lifecycle = Lifecycle::default();
        let own = Incarnation { number: directory.starts(), process: runtime.random_u64() };
        let incarnations =
            Incarnations::new(own, directory.outdated(), directory.seen_starts(), lifecycle.stop.clone());
        Self {
            disk: DiskState::new(directory.clone()),
            options,
            directory_id,
            directory,
            log,
            runtime: Arc::new(AgreedClock::new(runtime)),
            members: MemberView::default(),
            alerts: Alerts::default(),
            metrics: Arc::default(),
            lifecycle,
            incarnations,
            vote_sync: Arc::default(),
            leader_changes: LeaderChanges::default(),
            lookups: Lookups::default(),
            caller_hosts: Mutex::default(),
            silent_term: AtomicU64::new(0),
            has_leader: AtomicBool::new(false),
            refused_by_successor: Mutex::default(),
            warnings: WarnLimits::default(),
            diverged: AtomicBool::new(false),
            differing: Mutex::default(),
        }
    }

    /// Persists the cluster id. Shutdown waits for the write, even if the caller is cancelled.
    pub(crate) async fn save_cluster_id(&self, cluster_id: u128) -> io::Result<()> {
        let (directory, task) = (Arc::clone(&self.directory), self.lifecycle.tasks.token());
        blocking(move || {
            let _task = task;
            directory.save_cluster_id(cluster_id)
        })
        .await
    }

    /// Logs a warning that a lasting fault repeats or that peers can cause at will, rate-limited per `kind`. Long text
    /// is truncated.
    pub(crate) fn warn(&self, kind: &str, mut text: String) {
        if self.warnings.allow(&kind.into()).is_some() {
            text.truncate(text.floor_char_boundary(ALERT_BYTES_MAX));
            tracing::warn!("{text}");
        }
    }

    /// Fences this node until it restarts: its tables differ from the cluster's. The node stops serving and
    /// never campaigns.
    pub(crate) fn mark_diverged(&self, evidence: &str) {
        self.diverged.store(true, Ordering::Relaxed);
        let id = self.id();
        let text = format!(
            "node {id} has diverged from the cluster and stopped serving: {evidence}. Keep a copy of its \
             data directory, which may hold writes that the others lack, and replace the node \
             (`raft-namesrv docs members`)"
        );
        self.alerts.raise(AlertKey::StateOf(id), text);
    }

    /// See [`LocalNode::mark_diverged`].
    pub(crate) fn is_diverged(&self) -> bool {
        self.diverged.load(Ordering::Relaxed)
    }

    /// Other nodes whose tables differed from this node's.
    pub(crate) fn differing(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.differing.lock()
    }

    /// The term of this node's last vote. The node has not voted in any later term.
    pub(crate) fn stored_term(&self) -> u64 {
        self.log.state().vote.map_or(0, |vote| vote.term)
    }

    pub(crate) fn id(&self) -> NodeId {
        self.options.node_id
    }

    /// Returns this node's configured peer address and whether it comes from `--members`, or `None` if there
    /// is no address that other nodes can connect to.
    pub(crate) fn own_address(&self) -> Option<(String, bool)> {
        let listed =
            self.options.members.iter().find(|m| m.id == self.id()).map(|m| (m.address.clone(), true));
        let own = listed.or_else(|| self.options.listen_address.clone().map(|address| (address, false)));
        own.filter(|(address, _)| check_peer_address(address).is_ok())
    }

    /// This node's address, or a placeholder, for the commands that alerts suggest.
    pub(crate) fn address_to_show(&self) -> String {
        self.own_address().map_or_else(|| "HOST:PEERPORT".to_owned(), |(address, _)| address)
    }

    /// Returns a node's addresses: the one in this node's options first, then the one in the membership.
    pub(crate) fn addresses(&self, id: NodeId) -> Vec<String> {
        let members = self.members.load();
        let listed = |id| self.options.members.iter().find(|m| m.id == id);
        // A list keeps the first id of a node that has replaced itself.
        let as_successor = || listed(id % ID_STEP).filter(|first| members.contact(first.id).is_none());
        let configured =
            listed(id).or_else(|| members.contact(id).and(as_successor())).map(|m| m.address.clone());
        let replicated = members.contact(id).map(|contact| contact.address.clone());
        let mut addresses: Vec<String> = configured.into_iter().chain(replicated).collect();
        addresses.dedup();
        addresses
    }

    /// Returns all other nodes in the options or the membership.
    pub(crate) fn other_nodes(&self) -> Vec<Member> {
        let members = self.members.load();
        let replicated = members.effective.nodes.iter();
        let replicated = replicated.map(|(id, contact)| Member { id: *id, address: contact.address.clone() });
        // The options may still list a node whose replacement has taken over its address.
        let is_replaced = |listed: &Member| {
            members.contact(listed.id).is_none()
                && members
                    .effective
                    .nodes
                    .iter()
                    .any(|(id, contact)| contact.address == listed.address || id % ID_STEP == listed.id)
        };
        let mut all: Vec<Member> = self
            .options
            .members
            .iter()
            .filter(|listed| !is_replaced(listed))
            .cloned()
            .chain(replicated)
            .collect();
        all.retain(|m| m.id != self.id());
        all.sort_by_key(|m| m.id);
        all.dedup_by_key(|m| m.id);
        all
    }
}

/// The node's tasks and shutdown state.
#[derive(Default)]
pub(crate) struct Lifecycle {
    pub(crate) tasks: TaskTracker,
    /// Cancels all tasks. This is the last step of shutdown before the log is closed.
    pub(crate) stop: CancellationToken,
    /// Shutdown has begun, so new commands are rejected.
    stopping: AtomicBool,
    pub(crate) supervisor: Supervisor,
}

impl Lifecycle {
    /// Begins shutdown. Returns `false` if it had already begun.
    pub(crate) fn begin_stop(&self) -> bool {
        self.supervisor.expect_ends();
        !self.stopping.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Starts a task that runs until the node stops. See [`Supervisor::lasting`].
    pub(crate) fn spawn_lasting(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.supervisor.lasting(name, task));
    }

    /// Starts a task that may finish its work. See [`Supervisor::finite`].
    pub(crate) fn spawn_finite(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.supervisor.finite(name, task));
    }
}

/// Whether this node's disk accepts writes. Set by the disk watch, read by the batcher and the RPC handlers.
pub(crate) struct DiskState {
    directory: Arc<dyn Directory>,
    hung: AtomicBool,
}

impl DiskState {
    pub(crate) fn new(directory: Arc<dyn Directory>) -> Self {
        Self { directory, hung: AtomicBool::new(false) }
    }

    /// Sets whether the disk is hung, and returns the previous value. A disk is hung when a write has taken
    /// longer than a few elections while a majority keeps writing.
    pub(crate) fn set_hung(&self, hung: bool) -> bool {
        self.hung.swap(hung, Ordering::AcqRel)
    }

    pub(crate) fn is_hung(&self) -> bool {
        self.hung.load(Ordering::Acquire)
    }

    pub(crate) fn has_lost_files(&self) -> bool {
        self.directory.lost_file().is_some()
    }

    pub(crate) fn space(&self) -> SpaceLevel {
        self.directory.space()
    }

    /// Returns the reason if this node, as the leader, must not append.
    pub(crate) fn refuses_appends(&self) -> Option<String> {
        if self.has_lost_files() {
            return Some("files were deleted or changed in the leader's data directory".into());
        }
        if self.is_hung() {
            return Some("the leader's disk is not responding".into());
        }
        match self.space() {
            SpaceLevel::Ok => None,
            SpaceLevel::Low | SpaceLevel::Min => Some("the leader's disk is nearly full".into()),
        }
    }
}
