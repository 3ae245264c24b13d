//! Makes a leader give way if its heartbeats get through and its entries do not, as on a link that drops large
//! packets. A transfer needs a successor with the same log, so the leader falls silent instead.

use crate::api::AlertKey;
use crate::consensus::raft::{Raft, answering, committed};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::peers::Peers;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::LogId;
use tokio::time::{Instant, sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A stall is reported after 10 s. Counting polls leaves out a pause of this process.
const STALLED_POLLS: u32 = 20;
/// The leader resumes if nobody has taken over after this many maximum election timeouts.
const SILENT_TIMEOUTS: u32 = 10;

/// Watches the leader's commit index.
pub(crate) struct CommitWatch {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) peers: Arc<Peers>,
}

impl CommitWatch {
    /// Runs until the node stops.
    pub(crate) async fn run(self) {
        let watch = async {
            loop {
                sleep(POLL_INTERVAL).await;
                if let Some(at) = self.waiting_at() {
                    self.follow_wait(at).await;
                }
            }
        };
        self.local.lifecycle.stop.run_until_cancelled(watch).await;
    }

    /// Returns the term and the last committed entry, if this node leads a responsive majority and has later entries.
    fn waiting_at(&self) -> Option<(u64, Option<LogId>)> {
        let (me, state, committed) = (self.local.id(), self.monitor.leadership(), committed(&self.raft));
        let answering = answering(&self.raft, self.monitor.peer_timeout());
        let is_waiting = state.leader == Some(me)
            && committed < self.local.log.state().last
            && self.local.members.load().effective.is_majority(|id| id == me || answering.contains(&id));
        is_waiting.then_some((state.term, committed))
    }

    /// Returns when the commit index has moved, or this node has given way.
    async fn follow_wait(&self, at @ (term, _): (u64, Option<LogId>)) {
        let since = Instant::now();
        for polls in 1.. {
            sleep(POLL_INTERVAL).await;
            if self.waiting_at() != Some(at) {
                return self.local.alerts.clear(&AlertKey::CommitsStalled);
            }
            if polls < STALLED_POLLS {
                continue;
            }
            if self.others_may_do_better(since) {
                self.raise("it gives way. Check its link for lost large packets, as with a wrong MTU");
                return self.give_way(term).await;
            }
            self.raise("writes fail. Check the members' disks, and the network for lost large packets");
        }
    }

    /// Returns whether the network is at fault, and the other voters can elect a leader without this one.
    fn others_may_do_better(&self, since: Instant) -> bool {
        let (me, members) = (self.local.id(), self.local.members.load());
        let answering = answering(&self.raft, self.monitor.peer_timeout());
        !members.effective.is_majority(|id| id == me || !self.peers.peer(id).pace.loses_appends(since))
            && members.effective.is_majority(|id| id != me && answering.contains(&id))
    }

    fn raise(&self, consequence: &str) {
        let id = self.local.id();
        let text =
            format!("node {id} cannot commit as the leader, although a majority responds: {consequence}");
        self.local.alerts.raise_expiring(AlertKey::CommitsStalled, text);
    }

    async fn give_way(&self, term: u64) {
        self.local.silent_term.store(term, Ordering::Relaxed);
        let mut leadership = self.monitor.subscribe_leadership();
        let replaced = leadership.wait_for(|now| now.term > term);
        let _ = timeout(SILENT_TIMEOUTS * self.monitor.election_timeout_max(), replaced).await;
        self.local.silent_term.store(0, Ordering::Relaxed);
    }
}
