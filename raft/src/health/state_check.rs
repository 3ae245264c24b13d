//! Checks that identical logs produce identical tables. The leader compares state hashes after its election,
//! whenever a member has restarted, and periodically. A node that disagrees with a majority of the voters is
//! fenced.

use crate::api::{AlertKey, NodeId};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::{Raft, answering, matched};
use crate::local::LocalNode;
use crate::membership::transfer::LeadershipTransfer;
use crate::monitor::Monitor;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use crate::util::{blocking, join_all};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::LogId;
use tokio::time::{Instant, sleep};

/// How often to check whether a comparison is due.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often to compare a member's state when nothing else triggers a comparison.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// The reply timeout, which includes the time to hash the tables.
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for reaching the comparison index, and for transferring leadership.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Under write load, compare this many entries ahead of the leader's applied index.
const AHEAD_ENTRIES: u64 = 200;

/// Compares the states of the members.
pub(crate) struct StateCheck {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) transfer: Arc<LeadershipTransfer>,
}

/// The last comparison with a member.
struct Compared {
    term: u64,
    process: Option<u64>,
    at: Instant,
}

impl StateCheck {
    /// Runs until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        self.local.lifecycle.stop.run_until_cancelled(self.watch()).await;
    }

    async fn watch(&self) {
        let mut compared = BTreeMap::new();
        loop {
            let applied = self.applied.applied();
            sleep(POLL_INTERVAL).await;
            match self.monitor.lease() {
                None => compared.clear(),
                // A diverged leader would spread its tables through snapshots. The next poll retries a failed
                // transfer.
                Some(_) if self.local.is_diverged() => {
                    let _ = self.transfer.transfer(None, Instant::now() + WAIT_TIMEOUT).await;
                }
                Some(term) => self.compare_if_due(term, &self.members_at(applied), &mut compared).await,
            }
        }
    }

    /// Returns the responsive peers that have replicated `entry`, each with the ID of its process.
    fn members_at(&self, entry: Option<LogId>) -> BTreeMap<NodeId, Option<u64>> {
        let answering = answering(&self.raft, self.monitor.peer_timeout());
        let is_ready = |(id, last): &(NodeId, Option<LogId>)| {
            *id != self.local.id() && answering.contains(id) && last.is_some() && *last >= entry
        };
        let ready = matched(&self.raft).into_iter().filter(is_ready);
        ready.map(|(id, _)| (id, self.peers.peer(id).process())).collect()
    }

    /// Compares all `members` if any of them is due, because a majority is needed to tell which node is
    /// wrong.
    async fn compare_if_due(
        &self,
        term: u64,
        members: &BTreeMap<NodeId, Option<u64>>,
        compared: &mut BTreeMap<NodeId, Compared>,
    ) {
        compared.retain(|id, last| {
            last.term == term
                && members.get(id).is_none_or(|now| *now == last.process)
                && last.at.elapsed() < CHECK_INTERVAL
        });
        // Try the current index first. Under write load that fails, so try one slightly ahead.
        for ahead in [0, AHEAD_ENTRIES] {
            if members.keys().all(|id| compared.contains_key(id)) {
                return;
            }
            let index = self.applied.applied().map_or(0, |id| id.index) + ahead;
            let hashes = self.hashes_at(index, members.keys().copied()).await;
            let Some(mine) = hashes.get(&self.local.id()) else { continue };
            self.report(index, *mine, &hashes).await;
            for (id, process) in members.iter().filter(|(id, _)| hashes.contains_key(id)) {
                compared.insert(*id, Compared { term, process: *process, at: Instant::now() });
            }
        }
    }

    /// Collects the hashes at exactly `index` from this node and `others`, omitting nodes that missed it.
    async fn hashes_at(&self, index: u64, others: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, u128> {
        let theirs = others.map(|id| async move {
            match self.call(id, Request::StateHash { index }).await {
                Some(Reply::StateHash(hash)) => Some((id, hash?)),
                _ => None,
            }
        });
        let (mine, theirs) = tokio::join!(self.hash_at(index), join_all(theirs));
        theirs.into_iter().flatten().chain(mine.map(|hash| (self.local.id(), hash))).collect()
    }

    /// Raises alerts for nodes that differ from this one, and fences those that differ from a majority.
    async fn report(&self, index: u64, mine: u128, hashes: &BTreeMap<NodeId, u128>) {
        let members = self.local.members.snapshot();
        let is_agreed = |hash: &&u128| members.effective.is_majority(|id| hashes.get(&id) == Some(hash));
        let agreed = hashes.values().find(is_agreed);
        if agreed.is_some_and(|agreed| *agreed != mine) {
            self.outvoted(index);
        }
        for (id, hash) in hashes.iter().filter(|(id, _)| **id != self.local.id()) {
            if *hash == mine {
                self.forget(*id);
            } else {
                self.record_divergence(*id, index);
                self.call(*id, Request::Diverged { index }).await;
            }
            if agreed.is_some_and(|agreed| agreed != hash) {
                self.call(*id, Request::Outvoted { index }).await;
            }
        }
    }

    async fn call(&self, id: NodeId, request: Request) -> Option<Reply> {
        let limit = Limit::Deadline(Instant::now() + REPLY_TIMEOUT);
        self.peers.peer(id).call(ChannelKind::Call, &request, limit).await.ok()
    }

    /// Marks this node as diverged because a majority of the voters disagrees with it.
    pub(crate) fn outvoted(&self, index: u64) {
        self.local.mark_diverged(&format!("its tables differ from the majority's at revision {index}"));
    }

    /// Raises an alert that another node's tables differ from this node's.
    pub(crate) fn record_divergence(&self, id: NodeId, index: u64) {
        tracing::error!("the tables of node {id} and node {} differ at index {index}", self.local.id());
        self.local.alerts.raise(
            AlertKey::StateOf(id),
            format!(
                "the tables of node {id} differ from this node's at index {index}: keep both data directories, \
                 and replace the node that disagrees with the majority"
            ),
        );
        self.local.differing().insert(id);
    }

    /// Clears the alert for a node that agrees again or has left the cluster.
    pub(crate) fn forget(&self, id: NodeId) {
        self.local.differing().remove(&id);
        self.local.alerts.clear(&AlertKey::StateOf(id));
    }

    /// Like [`Self::hash_at`], but also clears the recorded divergences. The leader reports any that remain.
    pub(crate) async fn hash_for_leader(&self, index: u64) -> Option<u128> {
        let hash = self.hash_at(index).await;
        for id in self.diverged() {
            self.forget(id);
        }
        hash
    }

    /// Returns the nodes whose state differed from this node's.
    pub(crate) fn diverged(&self) -> Vec<NodeId> {
        self.local.differing().iter().copied().collect()
    }

    /// Returns the state hash at exactly `index`, or `None` if this node missed that index.
    pub(crate) async fn hash_at(&self, index: u64) -> Option<u128> {
        self.applied.capture_at(index);
        let stop = &self.local.lifecycle.stop;
        // If the index is not reached, there is nothing to compare this time.
        self.applied.wait_for(index, Instant::now() + WAIT_TIMEOUT, stop).await.ok()?;
        let table = self.applied.take_captured(index)?;
        blocking(move || Ok(table.state_hash().total)).await.ok()
    }
}
