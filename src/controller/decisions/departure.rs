//! A master that is shutting down. It unregisters first, but may acknowledge messages for a long time after that.

use super::election::{self, Update};
use super::observed::Observed;
use super::replacement::{Memory, check_silence};
use super::winner::Occasion;
use std::time::Duration;
use storage::command::Cause;
use storage::controller::ElectionReason;
use storage::outcome::{Event, RemovedBy};
use storage::route_info::Section;

/// Returns whether the master has taken itself out of the routes since its election.
pub(super) fn has_unregistered(seen: &Observed<'_>) -> bool {
    let group = &*seen.group;
    if group.master.is_none_or(|id| seen.registration(id).is_some()) {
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

/// Replaces the master once it has stopped acknowledging. `closed_for` is the time since the master closed its clients'
/// connections.
pub(in crate::controller) fn replace(
    seen: &Observed<'_>,
    memory: Memory,
    closed_for: Option<Duration>,
) -> Option<Update> {
    let master = seen.group.master.filter(|_| has_unregistered(seen))?;
    // Elect once the master has exited, or has sent a heartbeat since it closed those connections. An earlier heartbeat
    // may lack its final offset.
    let reason = if seen.has_exited(master) || Some(seen.newest(master)?.age) < closed_for {
        ElectionReason::Disconnected
    } else {
        // Otherwise wait for a short silence, since a broker stops its heartbeats only after it has stopped accepting
        // sends.
        check_silence(seen, master, Some(memory), seen.responsive_within(master)).ok()?;
        ElectionReason::TimedOut
    };
    election::hold(seen, Occasion::MasterStopping(reason)).ok()
}
