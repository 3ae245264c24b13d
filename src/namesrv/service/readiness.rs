//! Decides whether this node is ready. All the rules are in [`decide`], whose result drives reads, the
//! RocketMQ port, `/readyz`, the status and the metrics. The main input, [`NodeState`], is defined in
//! `raft/src/monitor/state.rs`.

use raft::util::RunningClock;
use raft::{Lag, Member, Node, NodeId, NodeState, Phase, Superseded};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use storage::ClusterVersion;
use storage::command::Name;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// How long a restarted pod waits for a leader before it counts as ready without one.
const POD_RECOVERY_WAIT: Duration = Duration::from_secs(30);

/// The settings that affect readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadinessOptions {
    /// A restarted voter that finds no leader for this long serves the committed state from its own log,
    /// marked as stale. If `None`, it keeps waiting for a leader.
    pub recovery_wait: Option<Duration>,
    /// A node whose tables may be older than this stops serving. `None` means no limit.
    pub staleness_max: Option<Duration>,
}

impl Default for ReadinessOptions {
    fn default() -> Self {
        Self { recovery_wait: Some(Duration::from_secs(3)), staleness_max: None }
    }
}

/// Reasons not to serve the tables that consensus does not know of. The default is none.
#[derive(Debug, Clone, Default)]
pub(super) struct ServingBlockers {
    pub(super) left_behind: Option<LeftBehind>,
    /// A starting node first proposes what its files add to the cluster. That needs a leader, so a node without one does
    /// not wait.
    pub(super) is_preparing: bool,
}

/// Proof that a majority has gone on without this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LeftBehind {
    MemberHasLeader(NodeId),
    LaterElection { broker: Name, epoch: i32 },
    Superseded(Superseded),
}

/// Reasons to keep clients away although the tables are fine. The default values do not block readiness.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    pub(crate) is_drained: bool,
    /// The node is waiting for brokers to move over from the nameservers it replaces.
    pub(crate) is_adopting: bool,
    /// What is left of the wait that `needWaitForService` asks for.
    pub(crate) first_wait: Option<Duration>,
    pub(crate) is_port_closed: bool,
    /// Why the RocketMQ port cannot be opened.
    pub(crate) listen_error: Option<String>,
    /// The uptime, if the node runs as a Kubernetes pod.
    pub(crate) pod_uptime: Option<Duration>,
    /// Used only in the error message.
    pub(crate) voters: Vec<Member>,
}

/// Why a node is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NotReady {
    // The tables must not be served.
    Diverged,
    NoCluster,
    Removed,
    Stopping,
    NoLeader { revision: u64, voters: Vec<Member> },
    CatchingUp { revision: u64, leader: NodeId, lag: Lag },
    OldVersion { version: ClusterVersion },
    TooStale,
    Preparing,
    // Hits may be served, but another node is more up to date.
    Lagging(Lag),
    DiskFull(Lag),
    LeftBehind(LeftBehind),
    // The tables are usable, but clients should not be sent here.
    Drained,
    ListenFailed(String),
    Adopting,
    FirstWait(Duration),
    OpeningPort,
    PodNotVoter,
}

/// Decides whether a node is ready. A ready node without `state.leader` serves stale responses.
pub(super) fn decide(
    state: &NodeState,
    blockers: &ServingBlockers,
    conditions: &Conditions,
    options: &ReadinessOptions,
    now: Instant,
) -> Result<(), NotReady> {
    let lag = &state.lag;
    let recovering = || {
        let revision = state.applied.unwrap_or(0);
        match state.leader {
            Some(leader) => NotReady::CatchingUp { revision, leader, lag: lag.clone() },
            None => NotReady::NoLeader { revision, voters: conditions.voters.clone() },
        }
    };

    if state.is_diverged {
        return Err(NotReady::Diverged);
    }
    match state.phase {
        Phase::Waiting => return Err(NotReady::NoCluster),
        Phase::Removed => return Err(NotReady::Removed),
        Phase::Stopping => return Err(NotReady::Stopping),
        Phase::Recovering => {
            // A node that replays a long log passes through old versions.
            if let Some(version) = state.old_version.filter(|_| state.leader.is_none() || lag.entries == 0) {
                return Err(NotReady::OldVersion { version });
            }
            // If the majority is down, this voter's committed state may be all that clients have.
            let has_waited = options.recovery_wait.is_some_and(|wait| state.leaderless_for >= wait);
            if !(state.leader.is_none() && has_waited && state.is_voter && state.applied.is_some()) {
                return Err(recovering());
            }
        }
        Phase::Recovered => {
            let since_fresh = state.fresh_at.map_or(Duration::MAX, |at| now.saturating_duration_since(at));
            let staleness = if lag.is_behind { since_fresh.max(lag.age) } else { since_fresh };
            if options.staleness_max.is_some_and(|max| staleness > max) {
                return Err(NotReady::TooStale);
            }
        }
    }
    if let Some(proof) = blockers.left_behind.as_ref().filter(|_| state.leader.is_none()) {
        return Err(NotReady::LeftBehind(proof.clone()));
    }
    if blockers.is_preparing && state.leader.is_some() {
        return Err(NotReady::Preparing);
    }
    if lag.disk_full {
        return Err(NotReady::DiskFull(lag.clone()));
    }
    if lag.is_behind {
        return Err(NotReady::Lagging(lag.clone()));
    }

    if conditions.is_drained {
        return Err(NotReady::Drained);
    }
    if let Some(error) = &conditions.listen_error {
        return Err(NotReady::ListenFailed(error.clone()));
    }
    if conditions.is_adopting {
        return Err(NotReady::Adopting);
    }
    if let Some(left) = conditions.first_wait {
        return Err(NotReady::FirstWait(left));
    }
    if conditions.is_port_closed {
        return Err(NotReady::OpeningPort);
    }
    // Kubernetes evicts or updates the next pod once this one is ready, so a pod must be part of the quorum by then.
    match conditions.pod_uptime {
        Some(_) if !state.is_voter => Err(NotReady::PodNotVoter),
        Some(uptime) if state.phase == Phase::Recovering && uptime < POD_RECOVERY_WAIT => Err(recovering()),
        _ => Ok(()),
    }
}

/// What reads may return: the result of [`decide`] without [`Conditions`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ready {
    /// Nothing. Reads fail with code 1, "name server not ready".
    #[default]
    No,
    /// Only hits, because the node is not keeping up with the leader.
    Behind,
    /// Only hits, which may be stale, because the node has no leader.
    Stale,
    /// Everything.
    Yes,
}

impl Ready {
    fn of(verdict: &Result<(), NotReady>, has_leader: bool) -> Self {
        match verdict {
            Ok(()) if has_leader => Self::Yes,
            Ok(()) => Self::Stale,
            Err(NotReady::Lagging(_) | NotReady::DiskFull(_) | NotReady::LeftBehind(_)) => Self::Behind,
            Err(_) => Self::No,
        }
    }
}

/// The desired state of the RocketMQ port. A client keeps any connection that works, regardless of the
/// responses, and tries the next node only when its connection is refused. Draining closes the port
/// in any state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PortState {
    /// Accepts connections.
    Open,
    /// Refuses new connections, but keeps existing broker connections, whose heartbeats still count.
    KeepsBrokers,
    /// Refuses new connections and closes all existing ones.
    #[default]
    Closed,
}

impl PortState {
    fn of(ready: Ready, has_majority: bool) -> Self {
        match ready {
            Ready::No => Self::Closed,
            // If the cluster has a majority, another node is more up to date. Otherwise, all nodes may be behind.
            Ready::Behind if has_majority => Self::KeepsBrokers,
            Ready::Behind | Ready::Stale | Ready::Yes => Self::Open,
        }
    }
}

/// Publishes [`Ready`] and [`PortState`].
#[derive(Debug, Default)]
pub(super) struct ReadGate {
    /// Whether `ready` is not [`Ready::No`]. Lookups must not take a lock.
    may_read: AtomicBool,
    pub(super) blockers: watch::Sender<ServingBlockers>,
    pub(super) ready: watch::Sender<Ready>,
    pub(super) port: watch::Sender<PortState>,
}

impl ReadGate {
    pub(super) fn may_read(&self) -> bool {
        self.may_read.load(Ordering::Relaxed)
    }

    /// Follows the node's state until the future is dropped.
    pub(super) async fn follow(&self, node: &Node, options: &ReadinessOptions) {
        let mut states = node.state();
        loop {
            let (state, blockers) = (states.borrow_and_update().clone(), self.blockers.borrow().clone());
            let verdict = decide(&state, &blockers, &Conditions::default(), options, Instant::now());
            let ready = Ready::of(&verdict, state.leader.is_some());
            let port = PortState::of(ready, state.leader.is_some() || blockers.left_behind.is_some());
            if ready != Ready::No && blockers.is_preparing {
                // A node that serves without a leader must not pause when it finds one.
                self.blockers.send_modify(|blockers| blockers.is_preparing = false);
            }
            self.may_read.store(ready != Ready::No, Ordering::Relaxed);
            self.ready.send_if_modified(|now| std::mem::replace(now, ready) != ready);
            self.port.send_if_modified(|now| std::mem::replace(now, port) != port);
            // The staleness limit must apply even if the consensus thread is stuck.
            if let Ok(Err(_closed)) = timeout(RunningClock::GAP_MAX, states.changed()).await {
                sleep(RunningClock::GAP_MAX).await;
            }
        }
    }
}

impl NotReady {
    /// Returns the stable identifier used in JSON.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::Diverged => "diverged",
            Self::NoCluster => "no-cluster",
            Self::Removed => "removed",
            Self::Stopping => "stopping",
            Self::NoLeader { .. } => "no-leader",
            Self::CatchingUp { .. } | Self::Preparing => "catching-up",
            Self::OldVersion { .. } => "old-cluster-version",
            Self::TooStale => "too-stale",
            Self::Lagging(_) => "lagging",
            Self::DiskFull(_) => "disk-full",
            Self::LeftBehind(_) => "left-behind",
            Self::Drained => "drained",
            Self::ListenFailed(_) => "listen-failed",
            Self::Adopting => "adopting",
            Self::FirstWait(_) => "waiting-for-brokers",
            Self::OpeningPort => "opening-port",
            Self::PodNotVoter => "not-a-voter",
        }
    }
}

impl fmt::Display for NotReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let behind =
            |lag: &Lag| format!("{} entries behind the leader for {} s", lag.entries, lag.age.as_secs());
        match self {
            Self::Diverged => f.write_str("diverged: its tables differ from the cluster's. Replace the node"),
            Self::NoCluster => {
                f.write_str("waiting for the cluster to bootstrap, or for this node to be added")
            }
            Self::Removed => f.write_str("no longer a member"),
            Self::Stopping => f.write_str("stopping"),
            Self::NoLeader { revision, voters } => {
                let voters: Vec<_> =
                    voters.iter().map(|voter| format!("{}={}", voter.id, voter.address)).collect();
                let voters = if voters.is_empty() { "not known yet".to_owned() } else { voters.join(", ") };
                write!(
                    f,
                    "waiting for a leader at revision {revision}; needs a majority of the voters ({voters})"
                )
            }
            Self::CatchingUp { revision, leader, lag } => write!(
                f,
                "catching up: at revision {revision}, while the leader, node {leader}, has committed {}",
                revision + lag.entries
            ),
            Self::Preparing => f.write_str("adding the contents of its files to the cluster"),
            Self::OldVersion { version } => write!(
                f,
                "the cluster has version {version}, and this release serves from version {} on. Upgrade through each \
                 release in turn, or stop all nodes and start them with this release. No data is lost",
                ClusterVersion::OLDEST_SERVED
            ),
            Self::TooStale => f.write_str("out of date for longer than stalenessMaxMillis"),
            Self::Lagging(lag) => write!(f, "lagging: {}", behind(lag)),
            Self::DiskFull(Lag { entries: 0, .. }) => {
                f.write_str("the disk is full, so no entries are accepted")
            }
            Self::DiskFull(lag) => write!(f, "the disk is full, so no entries are accepted: {}", behind(lag)),
            Self::LeftBehind(LeftBehind::MemberHasLeader(id)) => {
                write!(
                    f,
                    "cut off from the leader, which node {id} still hears. Check the links between the nodes"
                )
            }
            Self::LeftBehind(LeftBehind::LaterElection { broker, epoch }) => write!(
                f,
                "cut off: the other nodes have elected a master of {broker} in epoch {epoch}. It serves again once it \
                 has a leader. If the others are gone by now, restart it to serve its outdated routes"
            ),
            Self::LeftBehind(LeftBehind::Superseded(Superseded::Fenced)) => f.write_str(
                "fenced: its data directory is outdated for good. See `raft-namesrv docs data-directory`",
            ),
            Self::LeftBehind(LeftBehind::Superseded(Superseded::NewerCluster(id))) => write!(
                f,
                "superseded: node {id} is in a newer cluster, from a restore or recovery. Give this node an empty data \
                 directory, and add it to that cluster (`raft-namesrv docs backup`)"
            ),
            Self::Drained => {
                f.write_str("drained: accepts no clients until a restart or `raft-namesrv drain --undo`")
            }
            Self::ListenFailed(error) => f.write_str(error),
            Self::Adopting => f.write_str("waiting for the old nameservers' brokers"),
            Self::FirstWait(left) => write!(
                f,
                "the new cluster gives its brokers {} s more to register, as needWaitForService asks",
                left.as_secs() + 1
            ),
            Self::OpeningPort => f.write_str("opening the RocketMQ port"),
            Self::PodNotVoter => f.write_str("still a learner: a pod is ready only as a voter"),
        }
    }
}

#[cfg(test)]
mod tests;
