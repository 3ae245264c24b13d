//! Objections to a winner.

use super::*;
use crate::controller::decisions::election::hold;
use crate::controller::decisions::objection::WinnerObjection;
use crate::controller::decisions::recovery::force_election;
use crate::controller::decisions::winner::{NoElection, Occasion};
use crate::liveness::Sighting;

fn at(offset: i64, mut sighting: Sighting) -> Sighting {
    sighting.heartbeat.max_offset = offset;
    sighting
}

/// Returns the objection to an operator's election of replica 2, without and with `--force`.
fn objections(fleet: &Fleet, sightings: &[Sighting]) -> [Option<WinnerObjection>; 2] {
    let results = fleet.apply(sightings, |seen| {
        [hold(seen, Occasion::Designated { wanted: Some(2), target: None }), force_election(seen, Some(2), 0)]
    });
    results.map(|result| match result {
        Ok(update) if update.group.master == Some(2) => None,
        Err(NoElection::Unfit(2, why)) => Some(why),
        other => panic!("{other:?}"),
    })
}

#[test]
fn objections_rank_members_ahead_of_the_offset_but_prevent_no_failover() {
    let longest = |idle| at(900, heard(2, idle));
    assert_eq!(decide(&[closed(1), longest(TIMEOUT / 4 - 1), heard(3, 0)]), [Some(2)]);
    assert_eq!(decide(&[closed(1), longest(TIMEOUT / 4), heard(3, 0)]), [Some(3)]);
    let mut fleet = Fleet::new(1, &three());
    fleet.route("c", 3, 3, 1);
    assert_eq!(fleet.decide(NOW, &[closed(1), longest(0), heard(3, 0)]), [Some(3)]);
    assert_eq!(fleet.decide(NOW + TIMEOUT, &[heard(1, TIMEOUT), longest(TIMEOUT / 4)]), [Some(2)]);
    assert_eq!(objections(&fleet, &[closed(1), at(0, heard(2, 0))]), [None; 2]);
}

#[test]
fn objections_refuse_a_switchover_and_force_overrides_only_a_lag() {
    let mut fleet = Fleet::new(1, &three());
    assert_eq!(objections(&fleet, &[heard(1, 0), heard(2, 0)]), [None; 2]);
    assert_eq!(
        objections(&fleet, &[heard(1, 0), at(99, heard(2, 0))]),
        [Some(WinnerObjection::Behind(1)), None]
    );
    assert_eq!(
        objections(&fleet, &[heard(1, 0), heard(2, 2_500)]),
        [Some(WinnerObjection::Unheard(ms(2_500))); 2]
    );
    fleet.route("c", 1, 0, 1);
    assert_eq!(objections(&fleet, &[heard(1, 0), heard(2, 0)]), [Some(WinnerObjection::Unregistered); 2]);
}

#[test]
fn short_timeout_still_allows_for_the_heartbeat_interval() {
    let mut slave = heard(2, 1_499);
    slave.heartbeat.timeout = ms(3_000);
    assert_eq!(objections(&Fleet::new(1, &three()), &[heard(1, 0), slave]), [None; 2]);
}

#[test]
fn election_is_unclean_if_the_master_may_go_on_with_another_member() {
    let is_unclean = |group: &ControlledGroup, master, third| {
        let decision = Fleet::new(1, group).ask(&GroupRequest::Designate(2), &[master, heard(2, 0), third]);
        matches!(decision.update.unwrap().change, GroupChange::MasterElected(won) if won.is_unclean)
    };
    let silent = |id| heard(id, TIMEOUT);
    assert!(is_unclean(&three(), silent(1), silent(3)));
    assert!(is_unclean(&three(), silent(1), heard(3, TIMEOUT - 1_000)), "its last heartbeat came later");
    assert!(is_unclean(
        &ControlledGroup { master: None, former_master: Some(1), ..three() },
        silent(1),
        silent(3)
    ));
    assert!(is_unclean(&three(), silent(1), cut_off(3)) && is_unclean(&three(), cut_off(1), silent(3)));
    assert!(!is_unclean(&three(), silent(1), heard(3, 0)));
    assert!(is_unclean(&three(), silent(1), closed(3)));
    assert!(is_unclean(&three(), closed(1), closed(3)));
    assert!(!is_unclean(&three(), closed(1), heard(3, 0)));
    assert!(!is_unclean(&three(), heard(1, 0), silent(3)));
    assert!(!is_unclean(&ControlledGroup { sync_state_set: [1, 2].into(), ..three() }, silent(1), silent(3)));
}
