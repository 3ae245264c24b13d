//! Decides whether this node may answer look-ups from its tables.

use raft::{Node, Phase, Status};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Whether this node answers look-ups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ready {
    /// No: code 1 "name server not ready".
    #[default]
    No,
    /// Only what is in its table, and clients should go to another node: it hears the leader, but does not keep up.
    Behind,
    /// Yes, though it knows no leader: responses may be stale.
    Stale,
    /// Yes.
    Yes,
}

/// What the RocketMQ port does. A client stays with a connection that works, whatever the responses say, and asks the next
/// node only when the port refuses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortState {
    /// It takes connections.
    Open,
    /// It takes none, and keeps those of brokers: their heartbeats count as before.
    KeepsBrokers,
    /// It takes none and keeps none.
    Closed,
}

/// When this node answers look-ups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadinessOptions {
    /// A restarted voter that finds no leader for this long answers from the state that its log proves committed,
    /// marked stale. `None`: it waits for a leader.
    pub recovery_wait: Option<Duration>,
    /// A node that has had no leader for longer stops answering. `None`: it goes on.
    pub staleness_max: Option<Duration>,
}

impl Default for ReadinessOptions {
    fn default() -> Self {
        Self { recovery_wait: Some(Duration::from_secs(3)), staleness_max: None }
    }
}

/// Between two checks while not ready.
const CHECK_SOON: Duration = Duration::from_millis(10);
/// Between two checks otherwise.
const CHECK: Duration = Duration::from_millis(200);

/// The readiness as of the last check.
#[derive(Debug)]
pub(super) struct Readiness {
    stopping: AtomicBool,
    /// The value of [`Readiness::get`]: a look-up must not take a lock.
    may_read: AtomicBool,
    now: watch::Sender<Ready>,
    port: watch::Sender<PortState>,
}

impl Default for Readiness {
    fn default() -> Self {
        Self {
            stopping: AtomicBool::new(false),
            may_read: AtomicBool::new(false),
            now: watch::Sender::new(Ready::No),
            port: watch::Sender::new(PortState::Closed),
        }
    }
}

impl Readiness {
    /// `No` or `Yes`, where `Yes` includes `Stale` and `Behind`. Takes no lock.
    pub(super) fn get(&self) -> Ready {
        if self.may_read.load(Ordering::Relaxed) { Ready::Yes } else { Ready::No }
    }

    pub(super) fn watch(&self) -> watch::Receiver<Ready> {
        self.now.subscribe()
    }

    pub(super) fn port(&self) -> watch::Receiver<PortState> {
        self.port.subscribe()
    }

    pub(super) fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    fn set(&self, ready: Ready) {
        self.may_read.store(ready != Ready::No, Ordering::Relaxed);
        self.now.send_if_modified(|now| std::mem::replace(now, ready) != ready);
    }

    /// Checks the status of the node again and again, until the task is dropped.
    pub(super) async fn follow(&self, node: &Node, options: &ReadinessOptions) {
        let mut leadership = node.leadership();
        let (mut recovering_since, mut current_at) = (Instant::now(), Instant::now());
        loop {
            let mut status = node.status();
            // A leader without a quorum keeps sending heartbeats now and then. They do not make this node's table fresher.
            if node.is_current() || status.lag.disk_full {
                current_at = Instant::now();
            }
            status.since_leader_contact =
                status.since_leader_contact.map(|since| since.max(current_at.elapsed()));
            if status.phase != Phase::Recovering || status.leadership.leader.is_some() {
                recovering_since = Instant::now();
            }
            let ready = decide(&status, recovering_since.elapsed(), options);
            self.set(ready);
            let port = port_state(ready, status.leadership.leader.is_some());
            self.port.send_if_modified(|now| std::mem::replace(now, port) != port);
            let pause = if ready == Ready::Yes { CHECK } else { CHECK_SOON };
            // The channel is closed when the node has ended; the sleep then paces the loop.
            let _ = tokio::time::timeout(pause, leadership.changed()).await;
            if leadership.has_changed().is_err() {
                tokio::time::sleep(pause).await;
            }
        }
    }
}

/// A node that is behind sends its clients on while there is a leader, for then another node knows more. Without one all
/// nodes may be like this, and hits are all that clients have.
fn port_state(ready: Ready, has_leader: bool) -> PortState {
    match ready {
        Ready::No => PortState::Closed,
        Ready::Behind if has_leader => PortState::KeepsBrokers,
        Ready::Behind | Ready::Stale | Ready::Yes => PortState::Open,
    }
}

/// Decides. `without_leader`: how long the node has been recovering without a known leader.
fn decide(status: &Status, without_leader: Duration, options: &ReadinessOptions) -> Ready {
    let has_leader = status.leadership.leader.is_some();
    match status.phase {
        _ if status.diverged.contains(&status.node_id) => Ready::No,
        Phase::Waiting | Phase::Removed | Phase::Stopping => Ready::No,
        Phase::Recovered => {
            let lag = &status.lag;
            let of_lag = if lag.is_behind { lag.age } else { Duration::ZERO };
            let too_old = options
                .staleness_max
                .is_some_and(|max| status.since_leader_contact.is_none_or(|since| since.max(of_lag) > max));
            match (too_old, lag.is_behind || lag.disk_full) {
                (true, _) => Ready::No,
                (false, true) => Ready::Behind,
                (false, false) if has_leader => Ready::Yes,
                (false, false) => Ready::Stale,
            }
        }
        Phase::Recovering => {
            let is_voter = status.members.iter().any(|m| m.member.id == status.node_id && m.voter);
            let waited = options.recovery_wait.is_some_and(|wait| without_leader >= wait);
            let has_state = status.applied.is_some();
            if is_voter && waited && has_state && !has_leader { Ready::Stale } else { Ready::No }
        }
    }
}

#[cfg(test)]
mod tests;
