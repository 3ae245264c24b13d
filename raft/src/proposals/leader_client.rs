//! Sends a request to the current leader, retrying until the deadline.

use super::outcome::ProposalOutcome;
use super::wire;
use crate::api::{NodeId, Refusal};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Reply, Request};
use crate::peer::peers::Peers;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// How often to retry while there is no leader.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How long to wait for a reply that a deposed leader may already have sent.
const LATE_REPLY_GRACE: Duration = Duration::from_millis(100);
/// Delay before watching for a leader change. Nearly all replies arrive sooner and avoid that cost.
const LEADER_WATCH_DELAY: Duration = Duration::from_millis(50);

/// Sends requests to the current leader.
pub(crate) struct LeaderClient {
    local: Arc<LocalNode>,
    monitor: Arc<Monitor>,
    peers: Arc<Peers>,
}

impl LeaderClient {
    pub(crate) fn new(local: Arc<LocalNode>, monitor: Arc<Monitor>, peers: Arc<Peers>) -> Self {
        Self { local, monitor, peers }
    }

    /// Retries until the outcome is anything but [`ProposalOutcome::NotLeader`].
    ///
    /// Returns [`ProposalOutcome::Refused`] if no leader is found by the deadline, none has been known for a
    /// second, or this node is stopping. Returns [`ProposalOutcome::Unknown`] if the leader is replaced after
    /// the request was sent, so that requests waiting behind it can go to the new leader.
    ///
    /// - `here` executes the request if this node is the leader.
    /// - `request` builds the message for a remote leader from the remaining time in milliseconds.
    /// - `done` extracts the value from a successful reply, and returns any other reply as its error.
    pub(crate) async fn ask<T, F: Future<Output = ProposalOutcome<T>>>(
        &self,
        deadline: Instant,
        here: impl Fn() -> F,
        request: impl Fn(u64) -> Request,
        done: impl Fn(Reply) -> Result<T, Reply>,
    ) -> ProposalOutcome<T> {
        if Instant::now() >= deadline {
            return ProposalOutcome::Refused(Refusal::Expired);
        }
        let mut why = "no leader is known".to_owned();
        loop {
            if self.local.lifecycle.is_stopping() {
                return ProposalOutcome::Refused(Refusal::Stopping);
            }
            if Instant::now() >= deadline {
                return ProposalOutcome::Refused(Refusal::NoLeader(why));
            }
            if let Some(leader) = self.monitor.leader() {
                let asked = pin!(async {
                    if leader == self.local.id() {
                        here().await
                    } else {
                        let peer = self.peers.peer(leader);
                        let request = request(time_left_ms(deadline));
                        // Boxed, or it would enlarge the future of every command waiting on the leader
                        // itself.
                        let call =
                            Box::pin(peer.call(ChannelKind::Call, &request, Limit::Deadline(deadline)));
                        wire::outcome(leader, call.await, &done)
                    }
                });
                let outcome = tokio::select! {
                    biased;
                    outcome = asked => outcome,
                    () = self.lost(leader) => {
                        ProposalOutcome::Unknown(format!("node {leader} lost leadership before replying"))
                    }
                };
                match outcome {
                    ProposalOutcome::NotLeader(reason) => why = reason,
                    last => return last,
                }
            }
            tokio::select! {
                biased;
                () = self.pause(deadline) => {}
                () = self.monitor.leaderless() => return ProposalOutcome::Refused(Refusal::NoLeader(why)),
            }
        }
    }

    /// Resolves once `leader` is no longer the leader, at which point its reply may never arrive.
    async fn lost(&self, leader: NodeId) {
        sleep(LEADER_WATCH_DELAY).await;
        let watch = async {
            tokio::select! {
                biased;
                () = self.monitor.replaced(leader) => sleep(LATE_REPLY_GRACE).await,
                () = self.monitor.leaderless() => {}
            }
        };
        Box::pin(watch).await;
    }

    /// Waits for a leader change, the retry delay or the deadline, whichever comes first.
    pub(crate) async fn pause(&self, deadline: Instant) {
        let mut leadership = self.monitor.subscribe_leadership();
        let pause = async {
            tokio::select! {
                biased;
                _ = leadership.changed() => {}
                () = sleep(RETRY_DELAY) => {}
            }
        };
        // The caller checks the deadline itself.
        let _ = timeout_at(deadline, pause).await;
    }
}

fn time_left_ms(deadline: Instant) -> u64 {
    let left = deadline.saturating_duration_since(Instant::now());
    u64::try_from(left.as_millis()).unwrap_or(u64::MAX)
}
