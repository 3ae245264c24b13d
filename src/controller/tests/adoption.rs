//! Running masters that this controller did not elect.

use super::{Fleet, in_epoch};
use crate::controller::recovery;
use storage::controller::ControlledGroup;

#[test]
fn force_keeps_the_running_master_of_an_unknown_group() {
    let mut fleet = Fleet::new(1, &ControlledGroup::default());
    fleet.route("c", 2, 0, 7);
    let force = |wanted, others_epoch| {
        let sightings = [in_epoch(1, others_epoch), in_epoch(2, 7)];
        let group = fleet.apply(&sightings, |seen| recovery::force_election(seen, wanted, 0)).unwrap().group;
        (group.master.unwrap(), group.master_epoch)
    };
    assert_eq!([force(None, 7), force(Some(2), 7)], [(2, 7); 2]);
    assert_eq!(force(Some(1), 7), (1, 1_008));
    assert_eq!(force(None, 8), (1, 1_009), "the registered master has been deposed");
}
