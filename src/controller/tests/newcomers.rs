//! When the leader raises the set epoch for a replica outside the set.

use super::*;
use crate::controller::decisions::newcomers::Newcomers;
use std::cell::RefCell;

/// The master drops replica 3, which also dies. It may have been proposed again in between, unless a pass saw it dead first.
#[test]
fn set_epoch_rises_for_a_replica_that_was_dropped_and_died_between_two_passes() {
    let dropped = ControlledGroup { sync_state_set: [1, 2].into(), set_epoch: 1, ..three() };
    for (was_seen_dead, expected) in [(false, Some(2)), (true, None)] {
        let newcomers = RefCell::new(Newcomers::default());
        let pass = |group: &ControlledGroup, third: Sighting, now: u64| {
            let due = |seen: &Observed<'_>| newcomers.borrow_mut().due(seen, ms(now));
            Fleet::new(1, group)
                .apply(&[heard(1, 0), heard(2, 0), third], due)
                .map(|update| update.group.set_epoch)
        };
        pass(&three(), heard(3, 0), 0);
        if was_seen_dead {
            pass(&three(), closed(3), 250);
        }
        assert_eq!(pass(&dropped, closed(3), 500), None);
        assert_eq!(pass(&dropped, closed(3), 5_500), expected);
    }
}
