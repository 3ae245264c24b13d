//! The task behind the [`Monitor`]: it follows openraft and the clock, steps the [`Tracker`], and publishes
//! the result.

use crate::api::{AlertKey, LeaderState, NodeId};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::Raft;
use crate::consensus::types::{Types, member_set};
use crate::health::state_check::StateCheck;
use crate::health::truncated_tail;
use crate::local::{LocalNode, Members};
use crate::monitor::Monitor;
use crate::monitor::state::{Event, Inputs, ReadIndex, Tracker};
use crate::peer::peers::Peers;
use crate::proposals::read_barrier::ReadBarrier;
use crate::util::RunningClock;
use futures_util::FutureExt;
use futures_util::future::{Fuse, FusedFuture};
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// The target of these log lines. Operators filter for them together with the monitor's own.
const LOG_TARGET: &str = "raft::monitor";
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(2);
const READ_INDEX_BACKOFF: Duration = Duration::from_millis(20);

pub(super) struct Observer {
    pub(super) local: Arc<LocalNode>,
    pub(super) raft: Raft,
    pub(super) applied: Arc<AppliedStatePublisher>,
    pub(super) monitor: Arc<Monitor>,
    pub(super) read_barrier: Arc<ReadBarrier>,
    pub(super) peers: Arc<Peers>,
    pub(super) state_check: Arc<StateCheck>,
}

impl Observer {
    /// Runs the first step immediately, so that callers never see a blank state. The future runs until the
    /// node stops.
    pub(super) fn start(self: Arc<Self>) -> impl Future<Output = ()> {
        let mut tracker = Tracker::new(self.monitor.election_timeout_max(), Instant::now());
        self.step(&mut tracker, None);
        async move {
            let stop = &self.local.lifecycle.stop;
            if stop.run_until_cancelled(self.follow(&mut tracker)).await.is_some() {
                self.report_dead_core();
                stop.cancelled().await;
            }
            self.step(&mut tracker, None);
        }
    }

    /// Steps on each tick and each relevant change. Returns when openraft's core has exited.
    async fn follow(&self, tracker: &mut Tracker) {
        // The sender is dropped with the core.
        let mut server = self.raft.server_metrics();
        let mut applied = self.applied.watch_applied();
        let mut contact = self.monitor.subscribe_contact();
        let mut request = pin!(Fuse::terminated());
        let mut read_index = None;
        let mut tick = Instant::now() + RunningClock::TICK;
        loop {
            let seen = without_contact(&server.borrow_watched());
            let awaits_first_entry = self.observe_raft(&seen);
            self.step(tracker, read_index.take());
            if let Some(epoch) = tracker.wants_read_index().filter(|_| request.is_terminated()) {
                request.set(self.request_read_index(epoch).fuse());
            }
            tokio::select! {
                biased;
                () = sleep_until(tick) => {
                    self.local.metrics.tick_lateness.record(tick.elapsed());
                    tick = Instant::now() + RunningClock::TICK;
                }
                changed = server.wait_until(|now| without_contact(now) != seen) => if changed.is_err() { return },
                response = &mut request, if !request.is_terminated() => read_index = response,
                _ = contact.changed() => {}
                _ = applied.changed(), if awaits_first_entry || tracker.is_catching_up() => {}
            }
        }
    }

    async fn request_read_index(&self, epoch: u64) -> Option<ReadIndex> {
        let Ok(index) = self.read_barrier.index(Instant::now() + READ_INDEX_TIMEOUT).await else {
            sleep(READ_INDEX_BACKOFF).await;
            return None;
        };
        Some(ReadIndex { index, epoch })
    }

    fn step(&self, tracker: &mut Tracker, read_index: Option<ReadIndex>) {
        let now = Instant::now();
        for event in tracker.step(&Inputs { read_index, ..self.monitor.inputs(now) }, now) {
            self.handle(event);
        }
        self.monitor.publish(tracker.state().clone());
    }

    fn handle(&self, event: Event) {
        match event {
            Event::Recovered => {
                self.applied.end_replay();
                let revision = self.applied.applied().map(|id| id.index);
                tracing::info!(target: LOG_TARGET, revision, "caught up with the cluster");
                truncated_tail::forget(&self.local);
            }
            Event::LeaderLost(id) if id == self.local.id() => {
                tracing::warn!(target: LOG_TARGET, "leader lost: no majority confirms this node as the leader");
            }
            Event::LeaderLost(id) => {
                tracing::warn!(target: LOG_TARGET, "leader lost: no heartbeat from node {id}");
            }
            Event::LeaderBack(id) => tracing::info!(target: LOG_TARGET, "leader back: node {id}"),
            Event::QuorumLost(time) => tracing::warn!(
                target: LOG_TARGET,
                "majority lost: no leader for {} s, so this node refuses writes. See `raft-namesrv docs \
                 lost-quorum`",
                time.as_secs()
            ),
            Event::QuorumBack(id, time) => {
                tracing::info!(target: LOG_TARGET, "majority back after {} s, led by node {id}", time.as_secs());
            }
        }
    }

    fn report_dead_core(&self) {
        if self.local.lifecycle.is_stopping() {
            return;
        }
        let fatal = self.raft.metrics().borrow_watched().running_state.clone().err();
        // A panic does not record a reason.
        let reason = fatal.map(|fatal| format!(": {fatal}")).unwrap_or_default();
        self.local.lifecycle.supervisor.fail(format!("the Raft core has died{reason}"));
    }

    /// Publishes openraft's members and leader. Returns whether this node is elected, but has yet to apply an
    /// entry of its term.
    fn observe_raft(&self, server: &RaftServerMetrics<Types>) -> bool {
        self.observe_members(Members {
            effective: member_set(&server.membership_config),
            committed: member_set(&server.committed_membership_config),
        });
        let term = server.vote.leader_id.term;
        let is_elected = server.state == ServerState::Leader;
        let leading = is_elected && self.applied.applied().is_some_and(|id| id.term == term);
        // After a restart the vote still refers to the previous leader. Ignore that leader until it has sent
        // a message.
        let leader = server.current_leader.filter(|_| is_elected || self.monitor.has_heard(term));
        self.monitor.publish_leadership(LeaderState { term, leader, leading });
        is_elected && !leading
    }

    pub(super) fn observe_members(&self, members: Members) {
        // openraft reports no members until its core has started.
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
            "membership changed"
        );
        let me = self.local.id();
        let was_member = before.committed.nodes.contains_key(&me);
        let is_member = members.contact(me).is_some();
        // A removal is effective first and committed later. In between, the node is still known.
        let removed: Vec<NodeId> = before.ids().difference(&members.ids()).copied().collect();
        self.local.members.store(members);
        let table = self.applied.table();
        let retired = table.retired_nodes().map(|retired| retired.node);
        self.local.members.add_retired(retired.chain(removed.iter().copied()));
        for id in removed {
            self.peers.forget(id);
            for key in [AlertKey::Peer(id), AlertKey::VersionOf(id), AlertKey::LinkTo { node: id }]
                .iter()
                .chain(&AlertKey::identity_of(id))
            {
                self.local.alerts.clear(key);
            }
            self.state_check.forget(id);
        }
        if was_member && !is_member {
            tracing::warn!("node {me} was removed from the cluster");
            self.local.members.set_removed(true);
        } else if is_member && !was_member {
            self.local.members.set_removed(false);
        }
    }
}

/// Removes the time of the last contact with the leader, which changes with every append and so would hide whether
/// anything else has changed.
fn without_contact(server: &RaftServerMetrics<Types>) -> RaftServerMetrics<Types> {
    RaftServerMetrics { last_leader_contact: None, ..server.clone() }
}
