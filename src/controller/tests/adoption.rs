//! Running masters that this controller did not elect.

use super::{Fleet, address, closed, heard, in_epoch, three};
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::{election, recovery};
use crate::controller::request::{GroupRequest, SyncStateSet};
use crate::liveness::{Heartbeat, Sighting, Survey};
use storage::command::Name;
use storage::controller::{ControlledGroup, GroupPhase};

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

#[test]
fn master_without_a_state_version_is_adopted_with_the_epoch_of_its_heartbeats() {
    let adopt = |phase, registered, [first, second]: [i32; 2]| {
        let mut fleet = Fleet::new(1, &ControlledGroup { phase, master_epoch: 3, ..three() });
        fleet.route("c", registered, 0, 0);
        let sightings = [in_epoch(1, first), in_epoch(2, second)];
        let group = fleet.apply(&sightings, |seen| recovery::adopt_master(seen, 0))?.group;
        Some((group.master?, group.master_epoch))
    };
    let restored = GroupPhase::Restored { revision: 9 };
    assert_eq!(adopt(restored, 2, [5, 5]), Some((2, 5)));
    assert_eq!(adopt(restored, 1, [2, 2]), Some((1, 3)), "an idle group shows an earlier epoch");
    assert_eq!(adopt(restored, 1, [3, 4]), None, "it has been deposed");
    assert_eq!(adopt(restored, 2, [3, 3]), None, "that epoch has another master");
    assert_eq!(adopt(GroupPhase::Active, 1, [5, 5]), None, "it may be a slave by now");
}

#[test]
fn first_election_after_an_adoption_skips_epochs() {
    let mut fleet =
        Fleet::new(1, &ControlledGroup { phase: GroupPhase::Restored { revision: 9 }, ..three() });
    fleet.route("c", 1, 0, 5);
    let sightings = [in_epoch(1, 5), in_epoch(2, 5)];
    let mut group = fleet.apply(&sightings, |seen| recovery::adopt_master(seen, 0)).unwrap().group;
    assert_eq!((group.master_epoch, election::without_master(&group).master_epoch), (5, 1_006));
    for expected in [1_006, 1_007] {
        group = Fleet::new(1, &group)
            .apply(&sightings, |seen| recovery::force_election(seen, None, 0))
            .unwrap()
            .group;
        assert_eq!(group.master_epoch, expected);
    }
}

#[test]
fn master_that_registers_its_predecessors_epoch_is_adopted_with_its_own() {
    let adopt = |registered, [first, second]: [i32; 2]| {
        let phase = GroupPhase::Restored { revision: 9 };
        let mut fleet = Fleet::new(1, &ControlledGroup { phase, master_epoch: 3, ..three() });
        fleet.route("c", registered, 0, 2);
        let sightings = [in_epoch(1, first), in_epoch(2, second)];
        Some(fleet.apply(&sightings, |seen| recovery::adopt_master(seen, 0))?.group.master_epoch)
    };
    assert_eq!(adopt(1, [3, 3]), Some(3));
    assert_eq!(adopt(1, [2, 2]), Some(3), "an idle group shows an earlier epoch");
    assert_eq!(adopt(2, [4, 4]), Some(4), "it was elected after the backup");
    assert_eq!(adopt(1, [3, 4]), None, "it has been deposed");
}

#[test]
fn losing_the_master_of_a_backup_leaves_its_successors_epoch_free() {
    let clean = GroupRequest::Clean { ids: [1].into(), even_if_alive: false };
    let restart = GroupRequest::Register { cluster: "c".into(), id: Some(1), address: address(1) };
    let sightings = [in_epoch(2, 4), in_epoch(3, 4)];
    // After an adoption, the next epoch is a thousand ahead.
    for (request, adopted_epoch) in [(&clean, None), (&clean, Some(3)), (&restart, None)] {
        let phase = GroupPhase::Restored { revision: 9 };
        let mut backup = ControlledGroup { phase, master_epoch: 3, ..three() };
        backup.notes.adopted_epoch = adopted_epoch;
        let lost = Fleet::new(1, &backup).ask(request, &sightings).update;
        let lost = lost.map_or_else(|| backup.clone(), |update| update.group);
        assert_eq!(lost.master.is_none(), matches!(request, GroupRequest::Clean { .. }));
        assert!(backup.may_become(&lost), "{request:?}");
        let mut fleet = Fleet::new(1, &lost);
        fleet.route("c", 2, 0, 4);
        let adopted = fleet.apply(&sightings, |seen| recovery::adopt_master(seen, 0)).unwrap().group;
        assert_eq!((adopted.master, adopted.master_epoch), (Some(2), 4), "{request:?}");
    }
}

/// Returns a group whose master, replica 1, was adopted while no node heard another replica.
fn adopted_alone() -> ControlledGroup {
    let mut fleet =
        Fleet::new(1, &ControlledGroup { phase: GroupPhase::Restored { revision: 9 }, ..three() });
    fleet.route("c", 1, 0, 1);
    fleet.apply(&[heard(1, 0)], |seen| recovery::adopt_master(seen, 0)).unwrap().group
}

/// Lets the master propose replica `id`. Returns its recorded address afterwards, and whether it is in the set.
fn propose(group: &ControlledGroup, id: i64, others: &[Sighting]) -> (Option<Name>, bool) {
    let set = SyncStateSet { members: [1, id].into(), epoch: group.set_epoch };
    let request = GroupRequest::AlterSet { master: 1, master_epoch: group.master_epoch, set };
    let decision = Fleet::new(1, group).ask(&request, &[&[heard(1, 0)], others].concat());
    let after = decision.update.unwrap().group;
    assert!(group.may_become(&after) && after.replicas.keys().all(|id| *id <= after.last_id));
    assert_eq!(decision.reply.code == 0, after.sync_state_set.contains(&id));
    (after.address(id).cloned(), after.sync_state_set.contains(&id))
}

fn heard_with(id: i64, change: impl Fn(&mut Heartbeat)) -> Sighting {
    let mut sighting = heard(id, 0);
    change(&mut sighting.heartbeat);
    sighting
}

#[test]
fn slave_that_was_unheard_at_the_adoption_joins_when_its_master_proposes_it() {
    let group = adopted_alone();
    for id in [4, 500] {
        assert_eq!(
            propose(&group, id, &[heard(id, 0)]),
            (Some(address(id)), true),
            "joined after the backup"
        );
    }
    let successor = heard_with(4, |heartbeat| heartbeat.address = address(2));
    assert_eq!(propose(&group, 4, &[successor]), (Some(address(2)), true), "replaced a lost store");
    let moved = heard_with(2, |heartbeat| heartbeat.address = address(7));
    assert_eq!(propose(&group, 2, &[moved]), (Some(address(7)), true), "moved after the backup");
}

#[test]
fn proposal_adds_no_replica_that_is_gone_foreign_or_a_copy() {
    let group = adopted_alone();
    let stranger = heard_with(4, |heartbeat| heartbeat.cluster = "other".into());
    for sighting in [closed(4), heard(5, 0), stranger] {
        assert_eq!(propose(&group, 4, &[sighting]), (None, false));
    }
    assert_eq!(propose(&group, -2, &[heard(-2, 0)]), (None, false), "the member of a fence");
    let copy = heard_with(2, |heartbeat| heartbeat.address = address(7));
    assert_eq!(propose(&group, 2, &[heard(2, 0), copy]), (Some(address(2)), true));
    let empty = heard_with(4, |heartbeat| heartbeat.has_lost_log = true);
    assert_eq!(propose(&group, 4, &[empty]), (Some(address(4)), false));
    let elected = ControlledGroup { sync_state_set: [1].into(), last_id: 4, ..three() };
    assert_eq!(propose(&elected, 4, &[heard(4, 0)]), (None, false), "an operator has removed it");
}

#[test]
fn higher_epoch_proves_a_later_election_only_in_a_group_that_this_controller_has_led() {
    let ahead = |group: &ControlledGroup, id, epoch| {
        let (fleet, broker) = (Fleet::new(1, group), Name::from("g0"));
        let survey =
            Survey { groups: [(broker.clone(), vec![in_epoch(id, epoch)])].into(), ..Survey::default() };
        Observed::new(&fleet.table, &broker, &survey).epoch_ahead()
    };
    let next = three().master_epoch + 1;
    assert_eq!([ahead(&three(), 2, next), ahead(&three(), 2, next - 1)], [Some(next), None]);
    assert_eq!(ahead(&three(), 9, next), None, "not a replica");
    for phase in [GroupPhase::Imported, GroupPhase::Restored { revision: 9 }] {
        assert_eq!(ahead(&ControlledGroup { phase, ..three() }, 2, next), None, "{phase:?}");
    }
    assert_eq!(ahead(&adopted_alone(), 2, next), None);
}

#[test]
fn master_that_was_adopted_under_an_earlier_epoch_corrects_it_with_its_proposal() {
    let sightings = [heard(1, 0), heard(2, 0)];
    let ask = |group: &ControlledGroup, master, master_epoch, epoch| {
        let set = SyncStateSet { members: [1, 2].into(), epoch };
        Fleet::new(1, group).ask(&GroupRequest::AlterSet { master, master_epoch, set }, &sightings)
    };
    let adopted = adopted_alone();
    let own = adopted.master_epoch + 2;
    let decision = ask(&adopted, 1, own, 7);
    let corrected = decision.update.expect("the master's epoch should be recorded").group;
    assert_ne!(decision.reply.code, 0, "the master has not taken the adopted set yet");
    assert_eq!((corrected.master_epoch, &corrected.sync_state_set), (own, &adopted.sync_state_set));
    assert!(adopted.may_become(&corrected));
    assert_eq!(election::without_master(&corrected).master_epoch, own + 1_001);
    assert_eq!(ask(&corrected, 1, own, corrected.set_epoch).reply.code, 0);

    // Not another replica, a delayed proposal, or a master that this controller has elected.
    for (group, master, epoch) in [(&adopted, 2, own), (&corrected, 1, own - 1), (&three(), 1, own)] {
        assert!(ask(group, master, epoch, 7).update.is_none(), "replica {master} in epoch {epoch}");
    }
}
