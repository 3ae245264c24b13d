//! Whether this node answers look-ups, and why not.

use crate::config::POD_NAME_KEY;
use crate::node::RunningNode;
use crate::server::Listening;
use crate::service::Ready;
use raft::{Lag, Phase, Status};
use std::time::Duration;

/// How long a restarted pod waits for a leader before it counts as ready without one.
const POD_RECOVERY_WAIT: Duration = Duration::from_secs(30);

/// Whether this node answers look-ups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    /// Whether it does.
    pub ready: bool,
    /// Why not; empty when it does. Up to its first colon or comma it fits into a table.
    pub reason: String,
    /// It answers without a leader, so that responses may be stale.
    pub stale: bool,
}

impl Readiness {
    /// The readiness of a running node.
    pub(crate) fn of(running: &RunningNode) -> Self {
        let now = *running.service.ready().borrow();
        let reason = match (now, &*running.server.listening().borrow()) {
            (Ready::No | Ready::Behind, _) => not_ready_because(&running.node.status()),
            _ if running.server.is_drained() => {
                "is drained: it accepts no clients until a restart or `raft-namesrv drain --undo`".to_owned()
            }
            (Ready::Yes | Ready::Stale, Listening::Failed(why)) => why.clone(),
            _ if running.service.adoption().is_waiting() => {
                "waits for the old nameservers' brokers".to_owned()
            }
            (Ready::Yes | Ready::Stale, Listening::No) => "opens its RocketMQ port".to_owned(),
            (Ready::Yes | Ready::Stale, Listening::Yes) => pod_not_ready_because(running).unwrap_or_default(),
        };
        Self { ready: reason.is_empty(), reason, stale: now == Ready::Stale }
    }
}

/// Kubernetes evicts or updates the next pod when this one is ready, so a pod must be part of the quorum by then.
fn pod_not_ready_because(running: &RunningNode) -> Option<String> {
    running.shown_settings.get(POD_NAME_KEY).filter(|name| !name.is_empty())?;
    let status = running.node.status();
    if !status.members.iter().any(|known| known.member.id == status.node_id && known.voter) {
        return Some("is a learner: a pod is ready only as a voter".to_owned());
    }
    let is_recovering = status.phase == Phase::Recovering && running.service.uptime() < POD_RECOVERY_WAIT;
    is_recovering.then(|| recovers_because(&status))
}

fn not_ready_because(status: &Status) -> String {
    match status.phase {
        _ if status.diverged.contains(&status.node_id) => {
            "has diverged: its tables differ from the cluster's, so it must be replaced".to_owned()
        }
        Phase::Waiting => "waiting for the cluster to bootstrap, or for this node to be added".to_owned(),
        Phase::Recovering => recovers_because(status),
        Phase::Recovered => lags_because(&status.lag),
        Phase::Removed => "is no longer a member".to_owned(),
        Phase::Stopping => "is stopping".to_owned(),
    }
}

/// What a node waits for after its start.
fn recovers_because(status: &Status) -> String {
    let revision = status.applied.map_or(0, |id| id.index);
    match status.leadership.leader {
        _ if status.lag.disk_full => lags_because(&status.lag),
        Some(leader) => format!(
            "catches up: it is at revision {revision}, and node {leader}, the leader, has committed {}",
            revision + status.lag.entries
        ),
        None => {
            let voters = status.members.iter().filter(|known| known.voter);
            let voters: Vec<_> =
                voters.map(|known| format!("{}={}", known.member.id, known.member.address)).collect();
            let voters = if voters.is_empty() { "not known yet".to_owned() } else { voters.join(", ") };
            format!(
                "waits for a leader: it is at revision {revision}, and needs a majority of the voters ({voters})"
            )
        }
    }
}

fn lags_because(lag: &Lag) -> String {
    let behind = format!("{} entries behind the leader, for {} s now", lag.entries, lag.age.as_secs());
    match lag {
        Lag { disk_full: true, entries: 0, .. } => {
            "takes no entries from the leader: its disk is full".into()
        }
        Lag { disk_full: true, .. } => {
            format!("takes no entries from the leader, since its disk is full: {behind}")
        }
        Lag { is_behind: true, .. } => format!("does not keep up: {behind}"),
        _ => "has had no leader for longer than it may be stale".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_does_not_keep_up_says_by_how_much() {
        let lag = Lag { entries: 7, age: Duration::from_secs(61), is_behind: true, disk_full: false };
        assert_eq!(lags_because(&lag), "does not keep up: 7 entries behind the leader, for 61 s now");
        let full = Lag { disk_full: true, ..lag };
        let text = "takes no entries from the leader, since its disk is full: 7 entries behind the leader, for 61 s now";
        assert_eq!(lags_because(&full), text);
        let empty = Lag { entries: 0, ..full };
        assert_eq!(lags_because(&empty), "takes no entries from the leader: its disk is full");
        assert!(lags_because(&Lag::default()).contains("no leader"));
    }
}
