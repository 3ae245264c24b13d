//! A master that is shutting down. It unregisters first, but may acknowledge messages for a long time after that.

use super::candidacy::{Target, may_win};
use super::election::{self, Update};
use super::observed::Observed;
use super::replacement::{Memory, check_silence};
use super::restarts;
use std::time::Duration;
use storage::command::Cause;
use storage::controller::ElectionReason;
use storage::outcome::{Event, RemovedBy};
use storage::route_info::Section;

/// Returns whether the master has taken itself out of the routes since its election.
pub(super) fn has_unregistered(seen: &Observed<'_>) -> bool {
    let group = &*seen.group;
    // Without the notes, the record could be of a process before the last restart.
    if !seen.table.keeps_group_notes() || group.master.is_none_or(|id| seen.registration(id).is_some()) {
        return false;
    }
    let elected = group.notes.elected.map_or(0, |elected| elected.revision);
    let removals = seen.table.history_section(Section::Removals).rev();
    let cause =
        removals.take_while(|record| record.at.index > elected).find_map(|record| match &record.event {
            Event::BrokerRemoved { address, cause, .. } if Some(address) == group.master_address() => {
                Some(*cause)
            }
            _ => None,
        });
    cause == Some(RemovedBy::Removal(Cause::Asked))
}

/// Elects a flawless successor early. Any other case waits for the ordinary failover. `closed_for` is the time since
/// the master closed its clients' connections.
pub(super) fn replace(seen: &Observed<'_>, memory: Memory, closed_for: Option<Duration>) -> Option<Update> {
    let master = seen.group.master.filter(|_| !seen.is_paused() && has_unregistered(seen))?;
    // Only a heartbeat after the close has the final offset.
    let reason = if Some(seen.newest(master)?.age) < closed_for {
        ElectionReason::Disconnected
    } else {
        // A broker stops its heartbeats after it has stopped taking sends.
        check_silence(seen, master, Some(memory), seen.lately(master)).ok()?;
        ElectionReason::TimedOut
    };
    let winner = restarts::unbroken(seen, &election::contenders(seen))?;
    seen.registration(winner.id)?;
    may_win(seen, &winner, Target::of(seen)).ok()?;
    Some(election::elect(seen, winner.id, reason))
}
