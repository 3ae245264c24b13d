//! Tells the effect of `wipeWritePerm` and `addWritePerm` from a lost topic change, so that a repair keeps it.
//!
//! The tables record these commands, but a later registration can end their effect. Both rewrite all topics of a broker
//! name, so its own topic shows whether that has happened.

use storage::RouteInfo;
use storage::command::{Name, PERM_READ, PERM_WRITE, QueueConfig};
use storage::route_info::PermissionOverride;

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
        Self::new(table.queue(broker, broker).map(|own| own.perm), table.permission_override(broker))
    }

    /// `own` is the stored permission of the own topic.
    fn new(own: Option<i32>, commands: PermissionOverride) -> Self {
        let (wiped, added, added_and_wiped) = match commands {
            PermissionOverride::Unknown => (true, true, true),
            PermissionOverride::Untouched => (false, false, false),
            PermissionOverride::Added => (false, true, false),
            PermissionOverride::Wiped => (true, false, false),
            PermissionOverride::AddedThenWiped => (true, false, true),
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

#[cfg(test)]
mod tests {
    use super::*;
    use PermissionOverride::*;

    #[test]
    fn permission_is_kept_if_a_command_that_fits_the_own_topic_may_have_set_it() {
        for (own, commands, sent, held, expected) in [
            (Some(5), Wiped, 6, 4, 4),
            (Some(5), Wiped, 4, 6, 4),
            (Some(5), Untouched, 6, 4, 6),
            (Some(7), Wiped, 6, 4, 6),
            (Some(6), Added, 4, 6, 6),
            (Some(6), Added, 6, 4, 6),
            (Some(7), Added, 4, 6, 4),
            (Some(4), AddedThenWiped, 2, 4, 4),
            (Some(4), Wiped, 2, 4, 2),
            (None, Wiped, 6, 4, 4),
            (None, Untouched, 6, 4, 6),
            (Some(5), Unknown, 6, 4, 4),
            (Some(6), Unknown, 4, 6, 6),
            (Some(4), Unknown, 2, 4, 4),
            (Some(7), Unknown, 6, 4, 6),
            (Some(7), Unknown, 4, 6, 4),
            (None, Unknown, 6, 4, 4),
            (None, Unknown, 6, 2, 6),
        ] {
            let queues = |count, perm| QueueConfig { read: count, write: count, perm, sys_flag: 0 };
            let kept = Excuses::new(own, commands).keep(queues(2, sent), queues(8, held));
            assert_eq!(kept, queues(2, expected), "{own:?}, {commands:?}: sent {sent}, held {held}");
        }
    }
}
