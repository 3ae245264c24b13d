//! Linearizable reads using Raft's ReadIndex.

use super::leader_client::LeaderClient;
use super::outcome::ProposalOutcome;
use super::witness::Witness;
use crate::api::{NodeId, ReadError};
use crate::consensus::raft::Raft;
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::message::{Reply, Request};
use openraft::{LinearizerOption, ReadPolicy};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

/// Minimum interval between rounds under load, so that more callers share each round.
const ROUND_INTERVAL: Duration = Duration::from_micros(500);
/// How long to fall back to asking all voters after the witness fails. The witness may be hung.
const WITNESS_BACKOFF: Duration = Duration::from_secs(1);

/// Obtains read indexes, locally on the leader and by request elsewhere.
pub(crate) struct ReadBarrier {
    local: Arc<LocalNode>,
    raft: Raft,
    witness: Witness,
    monitor: Arc<Monitor>,
    leader: Arc<LeaderClient>,
    rounds_started: AtomicU64,
    /// The last successful round. Locked while the next one runs.
    last_round: Mutex<Option<Round>>,
    /// The number and index of a recent round. The lock passes from one caller to the next, which on a saturated node
    /// takes a turn of all connections each. This wakes them together.
    confirmed: watch::Sender<(u64, u64)>,
}

/// One confirmation of this node's leadership by a quorum.
struct Round {
    number: u64,
    started: Instant,
    index: u64,
    /// Whether more than one caller used this round.
    is_shared: bool,
    witness_paused_until: Option<Instant>,
}

impl ReadBarrier {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        raft: Raft,
        witness: Witness,
        monitor: Arc<Monitor>,
        leader: Arc<LeaderClient>,
    ) -> Self {
        let rounds_started = AtomicU64::new(0);
        let last_round = Mutex::new(None);
        Self {
            local,
            raft,
            witness,
            monitor,
            leader,
            rounds_started,
            last_round,
            confirmed: watch::Sender::default(),
        }
    }

    /// Obtains a read index and waits until this node has applied it.
    pub(crate) async fn wait(&self, deadline: Instant) -> Result<u64, ReadError> {
        let index = self.index(deadline).await?;
        self.monitor.wait_applied(index, deadline).await?;
        Ok(index)
    }

    /// Obtains a quorum-confirmed read index from the leader. It covers every write acknowledged before the
    /// call, on any node.
    pub(crate) async fn index(&self, deadline: Instant) -> Result<u64, ReadError> {
        let done = |reply| match reply {
            Reply::ReadIndex { index } => Ok(index),
            other => Err(other),
        };
        let request = |time_left_ms| Request::ReadIndex { time_left_ms };
        loop {
            match self.leader.ask(deadline, || self.read_index(deadline), request, done).await {
                ProposalOutcome::Done(index) => return Ok(index),
                // The request has no side effects, so it is safe to retry.
                ProposalOutcome::Unknown(_) if Instant::now() < deadline => self.leader.pause(deadline).await,
                _ if self.local.lifecycle.is_stopping() => return Err(ReadError::Stopping),
                _ => return Err(ReadError::NoLeader),
            }
        }
    }

    /// Returns the commit index once a quorum has confirmed that this node is still the leader.
    pub(crate) async fn confirm_leadership(&self, deadline: Instant) -> Option<u64> {
        if let Some((_, index)) = self.read_index_with(self.local.id()) {
            return Some(index);
        }
        // Boxed: openraft's future is deeply nested, and would become part of every caller's.
        timeout_at(deadline, Box::pin(self.next_round(deadline))).await.ok()?
    }

    /// See [`Node::read_index_with`](crate::Node::read_index_with).
    pub(crate) fn read_index_with(&self, voter: NodeId) -> Option<(u64, u64)> {
        self.witness.term_with(voter).map(|term| (term, self.monitor.known_commit()))
    }

    /// [`ReadBarrier::confirm_leadership`] as the outcome of a request to the leader.
    pub(crate) async fn read_index(&self, deadline: Instant) -> ProposalOutcome<u64> {
        self.confirm_leadership(deadline).await.map_or_else(not_confirmed, ProposalOutcome::Done)
    }

    /// Joins or runs a round that starts after this call. An earlier round does not prove current leadership.
    async fn next_round(&self, deadline: Instant) -> Option<u64> {
        // Sharing saves CPU, but waiting for the running round would cost up to two more round trips.
        if self.witness.is_majority_distant() {
            return self.ask_all_voters(deadline).await;
        }
        let started_before = self.rounds_started.load(Ordering::SeqCst);
        let mut confirmed = self.confirmed.subscribe();
        let mut last = tokio::select! {
            biased;
            last = self.last_round.lock() => last,
            Ok(round) = confirmed.wait_for(|(number, _)| *number > started_before) => return Some(round.1),
        };
        match &mut *last {
            Some(round) if round.number > started_before => {
                round.is_shared = true;
                return Some(round.index);
            }
            Some(round) if round.is_shared && round.started.elapsed() < ROUND_INTERVAL => {
                sleep_until(round.started + ROUND_INTERVAL).await;
            }
            _ => {}
        }
        let number = self.rounds_started.fetch_add(1, Ordering::SeqCst) + 1;
        let started = Instant::now();
        let paused_until =
            last.as_ref().and_then(|round| round.witness_paused_until).filter(|at| *at > started);
        let (index, witness_paused_until) = if paused_until.is_none() && self.witness.confirms().await {
            (self.monitor.known_commit(), None)
        } else {
            (self.ask_all_voters(deadline).await?, paused_until.or(Some(started + WITNESS_BACKOFF)))
        };
        *last = Some(Round { number, started, index, is_shared: false, witness_paused_until });
        // In this order, the first caller that waits gets the lock, and notes that the round is shared.
        drop(last);
        self.confirmed.send_replace((number, index));
        Some(index)
    }

    async fn ask_all_voters(&self, deadline: Instant) -> Option<u64> {
        let left = deadline.saturating_duration_since(Instant::now());
        let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(left);
        Some(self.raft.get_read_log_id(option).await.ok()?.0.index())
    }
}

/// The outcome when no quorum has confirmed this node's leadership.
pub(crate) fn not_confirmed<T>() -> ProposalOutcome<T> {
    ProposalOutcome::NotLeader("no quorum confirmed this node's leadership".to_owned())
}
