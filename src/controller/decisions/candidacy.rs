//! Whether a running replica may win. In a failover most objections only lower its rank, because a member of the
//! set is better than no master. In a switchover the group has a master, so any objection refuses.

use super::observed::Observed;
use super::restarts::{self, Doubt, WAIT_TIMEOUTS};
use super::shortfall::{self, Shortfall};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;
use storage::controller::Candidate;
use storage::directives::Directive;

/// The brokers' default `slaveTimeout`.
pub(in crate::controller) const SENDS_WAIT: Duration = Duration::from_secs(3);

/// Why a replica should not win.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum Objection {
    /// It is absent from the routes, while another replica is there. A stopping broker unregisters first.
    Unregistered,
    /// Its heartbeats have been missing for this long.
    Unheard(Duration),
    /// Its log ends this many bytes before the [`Target`].
    Behind(i64),
    /// See [`Observed::plain_master`].
    NotPlainMaster,
    /// Its log ends before its own confirmed offset.
    LostLog,
    Restarted(Doubt),
    Short(Shortfall),
    /// See [`Directive::Exclude`].
    Excluded,
    /// See [`Directive::Stop`].
    Stopping,
    /// See [`super::readmissions`].
    Readmitted,
}

impl Objection {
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
            Self::Restarted(Doubt::Missing(other)) => format!(
                "has restarted, and waits up to {WAIT_TIMEOUTS} heartbeat timeouts for replica {other}; start that one, \
                 or if it is gone for good, remove it with \
                 `mqadmin cleanBrokerMetadata -a NODE_ADDRESS -c CLUSTER -bn {broker} -b {other}`"
            ),
            Self::Restarted(Doubt::LongerLog(other)) => {
                format!("has restarted with a shorter log than replica {other}; elect that one")
            }
            Self::Short(Shortfall::Certain) => {
                "lacks messages that the master has confirmed; start another replica, or that master unless its disk \
                 or power has failed".to_owned()
            }
            Self::Short(_) => {
                "has not shown yet that it has all messages that the master has confirmed; wait for its heartbeats".to_owned()
            }
            Self::Excluded => "is excluded from elections; `controller exclude --undo` ends that".to_owned(),
            Self::Stopping => {
                "is about to stop; restart it, or run `controller prepare-stop --undo`".to_owned()
            }
            Self::Readmitted => format!(
                "has just stepped down as the master, and may win {} s after its return to the SyncStateSet; wait for that",
                SENDS_WAIT.as_secs()
            ),
            Self::LostLog => "has lost its commit log; start or elect another replica".to_owned(),
            Self::Behind(bytes) => format!(
                "is {bytes} bytes behind the master; try again once it has caught up, or give up those messages \
                 with `raft-namesrv controller elect --force`"
            ),
        };
        format!("replica {id} of {broker} {why}")
    }
}

/// The end of the master's log at the time of a request. Under load, a slave never reaches the current end.
#[derive(Debug, Clone, Copy)]
pub(in crate::controller) struct Target {
    pub(in crate::controller) master_epoch: i32,
    pub(in crate::controller) offset: i64,
}

impl Target {
    /// Returns `None` without a living master, which makes an operator's election a failover.
    pub(in crate::controller) fn of(seen: &Observed<'_>) -> Option<Self> {
        let master = seen.group.master.filter(|id| seen.is_alive(*id))?;
        let recent = seen.sightings_of(master).filter(|sighting| sighting.idle < sighting.heartbeat.timeout);
        let offset = recent.map(|sighting| sighting.heartbeat.max_offset).max()?;
        Some(Self { master_epoch: seen.group.master_epoch, offset })
    }
}

/// Returns an objection that only `--force` overrides, even if the group has no master.
pub(in crate::controller) fn veto(seen: &Observed<'_>, id: i64) -> Result<(), Objection> {
    if seen.is_excluded(id) {
        return Err(Objection::Excluded);
    }
    if seen.plain_master().is_some_and(|plain| seen.group.address(id) != Some(plain)) {
        return Err(Objection::NotPlainMaster);
    }
    if seen.has_lost_log(id) {
        return Err(Objection::LostLog);
    }
    restarts::hold(seen, id).map_or(Ok(()), |doubt| Err(Objection::Restarted(doubt)))?;
    shortfall::veto(seen, id).map_or(Ok(()), |certainty| Err(Objection::Short(certainty)))?;
    // Last, because it passes by itself. A restart has ended the sends.
    if seen.readmitted.contains(&id) && !seen.has_restarted(id) { Err(Objection::Readmitted) } else { Ok(()) }
}

pub(super) fn has_lost_messages(seen: &Observed<'_>, id: i64) -> bool {
    seen.has_lost_log(id) || matches!(restarts::hold(seen, id), Some(Doubt::LongerLog(_)))
}

/// Returns the replicas that a master adds to its set, although their heartbeats show that they lack its log. An
/// emptied slave reports to the master an offset that it does not have.
pub(in crate::controller) fn false_newcomers(
    seen: &Observed<'_>,
    members: &BTreeSet<i64>,
    target: Option<Target>,
) -> BTreeSet<i64> {
    // An older heartbeat may be from before the replica caught up.
    let is_behind = |id| {
        seen.has_current_offset(id)
            && seen
                .newest(id)
                .zip(target)
                .is_some_and(|(own, target)| own.heartbeat.max_offset < target.offset)
    };
    members
        .difference(&seen.group.sync_state_set)
        .copied()
        .filter(|id| seen.has_lost_log(*id) || is_behind(*id))
        .collect()
}

/// Returns the first objection to a candidate. Without a `target`, its offset is not checked.
pub(in crate::controller) fn may_win(
    seen: &Observed<'_>,
    candidate: &Candidate,
    target: Option<Target>,
) -> Result<(), Objection> {
    let is_registered = |id: &i64| seen.registration(*id).is_some();
    // If none is, the brokers may use other nameservers.
    if !is_registered(&candidate.id) && seen.group.replicas.keys().any(is_registered) {
        return Err(Objection::Unregistered);
    }
    if !seen.is_responsive(candidate.id) {
        return Err(Objection::Unheard(seen.silence(candidate.id)));
    }
    if seen.is_directed(Directive::Stop(candidate.id)) {
        return Err(Objection::Stopping);
    }
    match target.map(|target| target.offset.saturating_sub(candidate.max_offset)) {
        Some(bytes @ 1..) => Err(Objection::Behind(bytes)),
        _ => Ok(()),
    }
}

/// Returns the running replicas, best first. Outside the set, a longer log may have more acknowledged messages,
/// so objections do not count there.
pub(in crate::controller) fn ranked(seen: &Observed<'_>) -> Vec<Candidate> {
    let mut all = seen.candidates();
    all.sort_by_cached_key(|c| {
        let is_preferred = c.is_in_sync && may_win(seen, c, None).is_ok();
        // The epoch file outlives a lost log, so only the offset counts after a restart.
        let standing = (!seen.has_restarted(c.id)).then_some((c.epoch, is_preferred));
        let fitness = (!has_lost_messages(seen, c.id), c.is_in_sync, !seen.is_excluded(c.id));
        (Reverse((fitness, standing, c.max_offset)), c.priority, c.id)
    });
    all
}
