//! The objections to a winner, and what each of them does. [`super::candidacy`] finds them.

use super::restarts::{RestartRisk, WAIT_TIMEOUTS};
use super::shortfall::Shortfall;
use crate::util::advice::shell_word;
use std::time::Duration;

/// The brokers' default `slaveTimeout`.
pub(in crate::controller) const SENDS_WAIT: Duration = Duration::from_secs(3);

/// Why a replica should not win.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum WinnerObjection {
    /// It is absent from the routes, while another replica is there. A stopping broker unregisters first.
    Unregistered,
    /// Its heartbeats have been missing for this long.
    Unheard(Duration),
    /// Its log ends this many bytes before the [`Target`](super::candidacy::Target).
    Behind(i64),
    /// See [`Observed::plain_master`](super::observed::Observed::plain_master), and [`super::first_election`].
    NotPlainMaster,
    /// Its log ends before its own confirmed offset.
    LostLog,
    Restarted(RestartRisk),
    Short(Shortfall),
    /// An operator has excluded it.
    Excluded,
    /// An operator has prepared it to stop.
    Stopping,
    /// See [`super::readmissions`].
    Readmitted,
}

/// What an objection does.
struct Treatment {
    effect: Effect,
    /// Those who give it time to pass, instead of refusing at once.
    waiters: &'static [Waiter],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum Effect {
    /// Only `--force` overrides it, even if the group has no master. The status then shows this `problem.code`.
    Vetoes(&'static str),
    /// A failover takes the replica if there is no better one. A switchover from a living master refuses it.
    Ranks,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum Waiter {
    /// An operator's election without a fence. It waits for one heartbeat, since `mqadmin` gives up after 3 s.
    Election,
    /// A planned switchover.
    Switchover,
    /// `prepare-stop`, which counts on the replica as a successor.
    PrepareStop,
}

/// The `problem.code` of a group that needs no operator.
pub(in crate::controller) const ELECTING: &str = "electing";

impl WinnerObjection {
    /// Everything that the controller does with an objection follows from its row here.
    fn treatment(self) -> Treatment {
        use Effect::{Ranks, Vetoes};
        use Waiter::{Election, PrepareStop, Switchover};
        let (effect, waiters): (Effect, &[Waiter]) = match self {
            Self::Excluded => (Vetoes("excluded"), &[]),
            Self::NotPlainMaster => (Vetoes("plain-master"), &[]),
            Self::LostLog => (Vetoes("log-lost"), &[]),
            Self::Restarted(RestartRisk::Missing(_)) => (Vetoes("awaiting-replicas"), &[]),
            Self::Restarted(RestartRisk::LongerLog(_)) => (Vetoes("log-lost"), &[]),
            Self::Short(Shortfall::Unknown) => (Vetoes(ELECTING), &[Election, Switchover]),
            Self::Short(Shortfall::Likely) => (Vetoes(ELECTING), &[Switchover]),
            Self::Short(Shortfall::Certain) => (Vetoes("log-lost"), &[Switchover]),
            Self::Readmitted => (Vetoes(ELECTING), &[Election, Switchover, PrepareStop]),
            Self::Unregistered => (Ranks, &[]),
            Self::Unheard(_) => (Ranks, &[Switchover]),
            Self::Stopping => (Ranks, &[]),
            Self::Behind(_) => (Ranks, &[Election, Switchover]),
        };
        Treatment { effect, waiters }
    }

    pub(in crate::controller) fn effect(self) -> Effect {
        self.treatment().effect
    }

    pub(in crate::controller) fn is_awaited_by(self, waiter: Waiter) -> bool {
        self.treatment().waiters.contains(&waiter)
    }

    pub(in crate::controller) fn explain(self, broker: &str, id: i64) -> String {
        let why = match self {
            Self::Unregistered => {
                "is not in the routes, so it is starting or stopping; try again once it has registered"
                    .to_owned()
            }
            Self::Unheard(idle) => {
                format!("has sent no heartbeat for {} ms; check that it is running", idle.as_millis())
            }
            Self::NotPlainMaster => {
                "may lack messages of the plain master; restart that broker in controller mode".to_owned()
            }
            Self::Restarted(RestartRisk::Missing(other)) => format!(
                "has restarted, and waits up to {WAIT_TIMEOUTS} heartbeat timeouts for replica {other}; start that one, \
                 or if it is gone for good, remove it with \
                 `mqadmin cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn {} -b {other}`", shell_word(broker)
            ),
            Self::Restarted(RestartRisk::LongerLog(other)) => {
                format!("has restarted with a shorter log than replica {other}; elect that one with {}", forced_election(broker, Some(other)))
            }
            Self::Short(Shortfall::Certain) => {
                "lacks messages that the master has confirmed; start another replica, or that master unless its disk \
                 or power has failed".to_owned()
            }
            Self::Short(_) => {
                "has not shown yet that it has all messages that the master has confirmed; wait for its heartbeats".to_owned()
            }
            Self::Excluded => format!(
                "is excluded from elections; `raft-namesrv controller exclude {} --id {id} --undo` ends that", shell_word(broker)
            ),
            Self::Stopping => {
                "is about to stop; restart it, or run `raft-namesrv controller prepare-stop ADDRESS --undo`".to_owned()
            }
            Self::Readmitted => format!(
                "has just stepped down as the master, and may win {} s after its return to the SyncStateSet; wait for that",
                SENDS_WAIT.as_secs()
            ),
            Self::LostLog => "has lost its commit log; start or elect another replica".to_owned(),
            Self::Behind(bytes) => format!(
                "is {bytes} bytes behind the master; try again once it has caught up, or give up those messages \
                 with {}", forced_election(broker, Some(id))
            ),
        };
        format!("replica {id} of {broker} {why}")
    }
}

/// Returns the command for a forced election, quoted for a message.
pub(in crate::controller) fn forced_election(broker: &str, id: Option<i64>) -> String {
    let id = id.map(|id| format!(" --id {id}")).unwrap_or_default();
    format!("`raft-namesrv controller elect {}{id} --force`", shell_word(broker))
}
