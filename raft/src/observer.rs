//! Follows openraft's metrics, and updates the owners: leader, members, whether this node has recovered, whether
//! openraft's core lives.

use crate::api::{LeaderState, NodeId};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::consensus::types::member_set;
use crate::health::state_check::StateCheck;
use crate::health::truncated_tail;
use crate::leader::leadership::Leadership;
use crate::leader::recovery::Recovery;
use crate::local::{LocalNode, Members};
use crate::peer::authorize::{identity_keys, node_key, version_key};
use crate::peer::peers::Peers;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;

/// Follows openraft's metrics.
pub(crate) struct RaftObserver {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) leadership: Arc<Leadership>,
    pub(crate) recovery: Arc<Recovery>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) state_check: Arc<StateCheck>,
}

impl RaftObserver {
    /// Runs until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut server = self.raft.server_metrics();
        let mut applied = self.applied.watch_applied();
        let mut recovery = self.recovery.subscribe();
        let mut contact_term = self.leadership.subscribe_contact_term();
        loop {
            let settled = self.observe();
            tokio::select! {
                biased;
                () = self.local.lifecycle.stop.cancelled() => return,
                changed = server.changed() => if changed.is_err() { return },
                changed = applied.changed(), if !settled => if changed.is_err() { return },
                changed = contact_term.changed() => if changed.is_err() { return },
                changed = recovery.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Waits until openraft's core dies; the process must then exit.
    pub(crate) async fn watch_core(self: Arc<Self>) {
        let lifecycle = &self.local.lifecycle;
        // These metrics change rarely, all others several times per entry. Their sender ends with the core.
        let mut server = self.raft.server_metrics();
        let ended = async { while server.changed().await.is_ok() {} };
        if lifecycle.stop.run_until_cancelled(ended).await.is_none() || lifecycle.is_stopping() {
            return;
        }
        let fatal = self.raft.metrics().borrow_watched().running_state.clone().err();
        // A core that panics leaves no reason there.
        let reason = fatal.map(|fatal| format!(": {fatal}")).unwrap_or_default();
        lifecycle.fail(format!("the Raft core has died{reason}"));
    }

    /// Takes what openraft reports now. Gives whether a newly applied entry cannot change the picture.
    fn observe(&self) -> bool {
        let server = self.raft.server_metrics().borrow_watched().clone();
        self.observe_members(Members {
            effective: member_set(&server.membership_config),
            committed: member_set(&server.committed_membership_config),
        });
        let term = server.vote.leader_id.term;
        let leads = server.state == ServerState::Leader;
        let leading = leads && self.applied.applied().is_some_and(|id| id.term == term);
        // After a restart the vote still names the leader of the time before: it counts once it has sent a message.
        let had_contact = leads || self.leadership.had_contact_in(term);
        let leader = server.current_leader.filter(|_| had_contact);
        self.leadership.update(LeaderState { term, leader, leading });
        if self.recovery.completes(leading) {
            truncated_tail::forget(&self.local);
        }
        (!leads || leading) && self.recovery.is_recovered()
    }

    pub(crate) fn observe_members(&self, members: Members) {
        // openraft's core has not begun yet, and reports no members at all.
        if members.effective.at.is_none() {
            return;
        }
        let before = self.local.members.snapshot();
        if *before == members {
            return;
        }
        tracing::debug!(
            members = members.effective.nodes.len(),
            voters = members.effective.voters.len(),
            "a new membership"
        );
        let me = self.local.id();
        let was = before.committed.nodes.contains_key(&me);
        let is = members.contact(me).is_some();
        // A removal is effective first and committed later; between the two the node is still known.
        let gone: Vec<NodeId> = before.ids().difference(&members.ids()).copied().collect();
        self.local.members.store(members);
        let table = self.applied.table();
        self.local
            .members
            .add_retired(table.retired_nodes().map(|retired| retired.node).chain(gone.iter().copied()));
        for id in gone {
            self.peers.forget(id);
            self.local.alerts.clear(&node_key(id));
            identity_keys(id).iter().for_each(|key| self.local.alerts.clear(key));
            self.local.alerts.clear(&version_key(id));
            self.state_check.forget(id);
        }
        if was && !is {
            tracing::warn!("node {me} was removed from the cluster");
            self.local.members.set_removed(true);
        } else if is && !was {
            self.local.members.set_removed(false);
        }
    }
}
