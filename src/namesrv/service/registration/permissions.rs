//! Tells the effect of `wipeWritePerm` and `addWritePerm` from a lost topic change, so that a repair keeps it.
//!
//! The tables do not record these commands. But both rewrite all topics of a broker name, so its own topic shows
//! which may be in effect. The history drops records, so it can only rule one out, and only while it is complete.

use storage::RouteInfo;
use storage::command::{MASTER_ID, Name, PERM_READ, PERM_WRITE, QueueConfig};
use storage::outcome::{Event, PermissionCause};
use storage::route_info::Section;

const READ_WRITE: i32 = PERM_READ | PERM_WRITE;

/// The commands that may have set the permissions of a broker name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Excuses {
    wiped: bool,
    added: bool,
    added_and_wiped: bool,
}

impl Excuses {
    pub(super) fn of(table: &RouteInfo, broker: &Name) -> Self {
        Self::new(table.queue(broker, broker).map(|own| own.perm), commands(table, broker).as_deref())
    }

    /// Takes the stored permission of the own topic, and the result of [`commands`].
    fn new(own: Option<i32>, commands: Option<&[bool]>) -> Self {
        let (wiped, added, added_and_wiped) = match commands {
            None => (true, true, true),
            Some([]) => (false, false, false),
            Some([true, ..]) => (false, true, false),
            Some([false, earlier @ ..]) => (true, false, earlier.contains(&true)),
        };
        Self {
            wiped: wiped && own.is_none_or(|own| own & PERM_WRITE == 0),
            added: added && own.is_none_or(|own| own == READ_WRITE),
            added_and_wiped: added_and_wiped && own.is_none_or(|own| own == PERM_READ),
        }
    }

    /// Returns the queues that a broker `sent`, with the permission that is `held` if a command may have set it.
    pub(super) fn keep(self, sent: QueueConfig, held: QueueConfig) -> QueueConfig {
        let is_excused = (self.wiped && held.perm == sent.perm & !PERM_WRITE)
            || (self.added && held.perm == READ_WRITE)
            || (self.added_and_wiped && held.perm == PERM_READ);
        if is_excused { QueueConfig { perm: held.perm, ..sent } } else { sent }
    }
}

/// Returns the commands since the master joined, newest first, where `true` added write permission. Returns `None` if
/// the history may lack one.
fn commands(table: &RouteInfo, name: &Name) -> Option<Vec<bool>> {
    let history = table.history();
    let join = history.iter().rposition(|record| match &record.event {
        Event::Registration(summary) => summary.joined && summary.id == MASTER_ID && summary.broker == *name,
        Event::BrokerRegistered { broker, id: MASTER_ID, .. } => broker == name,
        _ => false,
    });
    let joined_at = join.and_then(|join| history.get(join)).map(|record| record.at);
    if table.history_horizon(Section::Admin) > joined_at {
        return None;
    }
    let since_join = history.iter().skip(join.unwrap_or(0)).rev();
    let commands = since_join.filter_map(|record| match &record.event {
        Event::PermissionChanged { broker, writable, why: PermissionCause::Asked, .. } if broker == name => {
            Some(*writable)
        }
        _ => None,
    });
    Some(commands.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_is_kept_if_a_command_that_fits_the_own_topic_may_have_set_it() {
        const WIPE: bool = false;
        const ADD: bool = true;
        for (own, commands, sent, held, expected) in [
            // The history is complete.
            (Some(5), Some(&[WIPE][..]), 6, 4, 4),
            (Some(5), Some(&[WIPE]), 4, 6, 4),
            (Some(5), Some(&[]), 6, 4, 6),
            (Some(7), Some(&[WIPE]), 6, 4, 6),
            (Some(6), Some(&[ADD, WIPE]), 4, 6, 6),
            (Some(6), Some(&[ADD, WIPE]), 6, 4, 6),
            (Some(7), Some(&[ADD]), 4, 6, 4),
            (Some(4), Some(&[WIPE, ADD]), 2, 4, 4),
            (Some(4), Some(&[WIPE]), 2, 4, 2),
            (None, Some(&[WIPE]), 6, 4, 4),
            (None, Some(&[]), 6, 4, 6),
            // It is not.
            (Some(5), None, 6, 4, 4),
            (Some(6), None, 4, 6, 6),
            (Some(4), None, 2, 4, 4),
            (Some(7), None, 6, 4, 6),
            (Some(7), None, 4, 6, 4),
            (None, None, 6, 4, 4),
            (None, None, 6, 2, 6),
        ] {
            let queues = |count, perm| QueueConfig { read: count, write: count, perm, sys_flag: 0 };
            let kept = Excuses::new(own, commands).keep(queues(2, sent), queues(8, held));
            assert_eq!(kept, queues(2, expected), "{own:?}, {commands:?}: sent {sent}, held {held}");
        }
    }
}
