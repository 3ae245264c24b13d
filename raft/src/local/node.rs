//! This node's identity, and what it stands on.

use super::{Alerts, DiskState, Lifecycle, MemberView, Start, Starts, VoteLatency};
use crate::api::{AlertKey, Directory, Member, Metrics, NodeId, Options, check_peer_address};
use crate::util::WarnLimits;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use storage::limits::ALERT_BYTES_MAX;
use storage::log::Log;
use storage::runtime::Runtime;

/// This node's identity, and what it stands on. Every room has a handle.
pub(crate) struct LocalNode {
    pub(crate) options: Options,
    pub(crate) directory_id: u128,
    pub(crate) directory: Arc<dyn Directory>,
    pub(crate) log: Arc<dyn Log>,
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) members: MemberView,
    pub(crate) alerts: Alerts,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) disk: DiskState,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) starts: Starts,
    /// How long this node took to sync its last vote.
    pub(crate) vote_sync: Arc<VoteLatency>,
    warnings: WarnLimits,
    diverged: AtomicBool,
    differing: Mutex<BTreeSet<NodeId>>,
}

impl LocalNode {
    /// This node as its directory leaves it.
    pub(crate) fn new(
        options: Options,
        directory_id: u128,
        directory: Arc<dyn Directory>,
        log: Arc<dyn Log>,
        runtime: Arc<dyn Runtime>,
    ) -> Self {
        let lifecycle = Lifecycle::default();
        let own = directory.starts().map(|number| Start { number, process: runtime.random_u64() });
        let starts = Starts::new(own, directory.outdated(), directory.seen_starts(), lifecycle.stop.clone());
        Self {
            disk: DiskState::new(directory.clone()),
            options,
            directory_id,
            directory,
            log,
            runtime,
            members: MemberView::default(),
            alerts: Alerts::default(),
            metrics: Arc::default(),
            lifecycle,
            starts,
            vote_sync: Arc::default(),
            warnings: WarnLimits::default(),
            diverged: AtomicBool::new(false),
            differing: Mutex::default(),
        }
    }

    /// Logs a warning that peers can cause at will, rate-limited per `kind`. Long text is truncated.
    pub(crate) fn warn(&self, kind: &str, mut text: String) {
        if self.warnings.allow(&kind.into()).is_some() {
            text.truncate(text.floor_char_boundary(ALERT_BYTES_MAX));
            tracing::warn!("{text}");
        }
    }

    /// Fences this node until it restarts: its tables are not the cluster's. It stops serving and never campaigns.
    pub(crate) fn mark_diverged(&self, evidence: &str) {
        self.diverged.store(true, Ordering::Relaxed);
        let id = self.id();
        let text = format!(
            "node {id} has diverged from the cluster and stopped serving: {evidence}. Keep a copy of its data directory, \
             which may hold writes that the others lack, and replace the node (`raft-namesrv docs replace-a-node`)"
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

    /// The term of this node's last vote. It has voted in no later one.
    pub(crate) fn stored_term(&self) -> u64 {
        self.log.state().vote.map_or(0, |vote| vote.term)
    }

    /// This node's id.
    pub(crate) fn id(&self) -> NodeId {
        self.options.node_id
    }

    /// The address at which others reach this node, by its options, and whether it is listed there. `None`: they have none
    /// that others can use.
    pub(crate) fn own_address(&self) -> Option<(String, bool)> {
        let listed =
            self.options.members.iter().find(|m| m.id == self.id()).map(|m| (m.address.clone(), true));
        let own = listed.or_else(|| self.options.listen_address.clone().map(|address| (address, false)));
        own.filter(|(address, _)| check_peer_address(address).is_ok())
    }

    /// This node's address in a command that an alert suggests.
    pub(crate) fn address_to_show(&self) -> String {
        self.own_address().map_or_else(|| "HOST:PEERPORT".to_owned(), |(address, _)| address)
    }

    /// Addresses of a node: the one from this node's own options first, then the one in the membership.
    pub(crate) fn addresses(&self, id: NodeId) -> Vec<String> {
        let configured = self.options.members.iter().find(|m| m.id == id).map(|m| m.address.clone());
        let replicated = self.members.load().contact(id).map(|contact| contact.address.clone());
        let mut addresses: Vec<String> = configured.into_iter().chain(replicated).collect();
        addresses.dedup();
        addresses
    }

    /// Every other node that this one knows, from its options or from the membership.
    pub(crate) fn other_nodes(&self) -> Vec<Member> {
        let members = self.members.load();
        let replicated = members.effective.nodes.iter();
        let replicated = replicated.map(|(id, contact)| Member { id: *id, address: contact.address.clone() });
        // The options may still name a node whose successor has its address now.
        let is_replaced = |listed: &Member| {
            members.contact(listed.id).is_none()
                && members.effective.nodes.values().any(|contact| contact.address == listed.address)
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
