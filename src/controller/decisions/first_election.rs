//! The first election of a name whose plain master was stopped before any replica was in controller mode. An empty replica
//! must not win it, since that master would follow it and delete its topics.
//!
//! Only the history knows of such a master. It drops records, so it can only add a wait or an alert.

use super::observed::Observed;
use storage::command::{MASTER_ID, Name};
use storage::controller::{GroupChange, GroupPhase};
use storage::outcome::Event;
use storage::route_info::Section;

/// The name may have been given to new brokers, so the wait ends.
const AWAITED_FOR_MS: u64 = 3_600_000;

/// A master that has left the routes.
struct Departed<'a> {
    address: &'a Name,
    unix_ms: u64,
}

/// Returns the address of the plain master that an empty replica has to wait for.
pub(in crate::controller) fn awaited_master<'a>(seen: &Observed<'a>, id: i64) -> Option<&'a Name> {
    let departed = outranking_master(seen, id)?;
    (seen.unix_ms < departed.unix_ms.saturating_add(AWAITED_FOR_MS)).then_some(departed.address)
}

/// Returns whether the election of this replica must raise an alert.
pub(super) fn is_unclean(seen: &Observed<'_>, id: i64) -> bool {
    outranking_master(seen, id).is_some()
}

/// Returns the name's last plain master, if that had another address and the replica has shown no message.
fn outranking_master<'a>(seen: &Observed<'a>, id: i64) -> Option<Departed<'a>> {
    let group = &*seen.group;
    let has_messages = || seen.assured_log(id).is_some_and(|log| log.max_offset > 0);
    if group.phase != GroupPhase::New || seen.plain_master().is_some() || has_messages() {
        return None;
    }
    let last = seen.table.history_section(Section::Removals).rev().find_map(|record| match &record.event {
        Event::BrokerRemoved { cluster, broker, id: MASTER_ID, address, .. }
            if broker == seen.broker && *cluster == group.cluster =>
        {
            Some(Departed { address, unix_ms: record.origin.unix_ms })
        }
        _ => None,
    });
    last.filter(|last| group.address(id) != Some(last.address) && !was_elected(seen))
}

/// Returns whether the name's last master had won an election. An operator has then removed its group on purpose.
fn was_elected(seen: &Observed<'_>) -> bool {
    let (mut is_removed, mut was_elected) = (false, false);
    for record in seen.table.history_section(Section::Brokers) {
        match &record.event {
            Event::GroupChanged { broker, change } if broker == seen.broker => {
                is_removed = matches!(**change, GroupChange::Cleaned { .. });
                was_elected |= matches!(**change, GroupChange::MasterElected(_));
            }
            // The name has gone back to plain mode.
            Event::Registration(it)
                if is_removed && it.broker == *seen.broker && it.id == MASTER_ID && it.joined =>
            {
                was_elected = false;
            }
            _ => {}
        }
    }
    was_elected
}
