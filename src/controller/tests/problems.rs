//! What the status and the alerts report.

use super::{Fleet, GroupStatus, Observed, Survey, address, closed, heard, in_epoch, three};
use crate::controller::RegisteredRole;
use crate::controller::reports::alerts::Troubles;
use storage::controller::{ControlledGroup, Decided, GroupChange};
use tokio::time::Instant;

#[test]
fn winner_that_does_not_register_as_master_is_reported() {
    let is_reported = |unix_ms, revision, (id, role, state_version)| {
        let mut group = ControlledGroup { master_epoch: 2, sync_state_set: [1].into(), ..three() };
        group.notes.elected = Some(Decided { revision, unix_ms: 0 });
        let mut fleet = Fleet::new(1, &group);
        fleet.route("c", id, role, state_version);
        let has_alert =
            Troubles::default().summary(&fleet.table, Instant::now(), unix_ms).without_master == ["g0"];
        assert_eq!(
            fleet.problem(unix_ms, &[in_epoch(1, 2)]).as_deref(),
            has_alert.then_some("role-not-taken")
        );
        has_alert
    };
    assert!(is_reported(15_000, 500, (1, 0, 1)));
    assert!(!is_reported(14_999, 500, (1, 0, 1)));
    assert!(!is_reported(15_000, 50, (1, 0, 1)), "it has copied its predecessor's data version");
    assert!(!is_reported(15_000, 50, (1, 0, 2)));
    assert!(is_reported(15_000, 50, (2, 2, 2)), "only a slave is in the routes");
    assert!(is_reported(15_000, 500, (1, 0, 0)), "RocksDB, registered before the election");
    assert!(!is_reported(15_000, 50, (1, 0, 0)), "RocksDB, registered since");
}

#[test]
fn slaves_registration_just_before_its_election_is_not_that_of_a_master() {
    let mut fleet = Fleet::new(1, &three());
    fleet.route("c", 1, 0, 1);
    fleet.route("c", 2, 2, 1);
    let mut group =
        ControlledGroup { master: Some(2), master_epoch: 2, sync_state_set: [2].into(), ..three() };
    group.notes.elected = Some(Decided { revision: 101, unix_ms: 0 });
    fleet.update(0, group, GroupChange::Confirmed { id: 2, master_epoch: 2 });
    assert_eq!(fleet.problem(15_000, &[in_epoch(2, 2)]).as_deref(), Some("role-not-taken"));
}

#[test]
fn notices_end_for_replicas_that_have_registered_an_old_epoch_since_the_election() {
    for (revision, expected) in [(50, ""), (500, "b1 b2")] {
        let mut group = ControlledGroup { master_epoch: 2, sync_state_set: [1].into(), ..three() };
        group.notes.elected = Some(Decided { revision, unix_ms: 0 });
        let mut fleet = Fleet::new(1, &group);
        fleet.route("c", 1, 0, 1);
        fleet.route("c", 2, 2, 1);
        // The heartbeats of an idle group keep the old epoch too.
        let sent =
            [0, 1, 2, 3].map(|minute| fleet.notify(minute * 60_000, &[in_epoch(1, 1), in_epoch(2, 1)]));
        assert_eq!([&sent[1], &sent[3]], ["b1 b2", expected]);
    }
}

#[test]
fn winners_claim_outweighs_a_grown_set_until_the_next_epoch() {
    let problem = |roles: &[(i64, RegisteredRole)], unix_ms, master_epoch| {
        let mut group = ControlledGroup { master_epoch: 2, ..three() };
        group.notes.elected = Some(Decided { revision: 500, unix_ms: 0 });
        let mut fleet = Fleet { unix_ms, ..Fleet::new(1, &group) };
        fleet.route("c", 1, 0, 1);
        for (id, role) in roles {
            let survey = Survey::default();
            fleet.registered_roles.note(
                &Observed::new(&fleet.table, &fleet.names[0], &survey),
                &address(*id),
                *role,
            );
        }
        fleet.update(
            0,
            ControlledGroup { master_epoch, ..group },
            GroupChange::Confirmed { id: 1, master_epoch },
        );
        let status = fleet.apply(&[in_epoch(1, 2), in_epoch(3, 2)], |seen| GroupStatus::of(seen, unix_ms));
        status.problem.map(|problem| problem.text)
    };
    let (master, slave) = ((1, RegisteredRole::Master), (1, RegisteredRole::Slave));
    assert!(problem(&[slave], 1_000_000, 2).unwrap().ends_with("controller elect g0 --id 3 --force`"));
    assert!(problem(&[(2, RegisteredRole::Master)], 89_999, 2).unwrap().ends_with("restart it"));
    assert_eq!(problem(&[], 90_000, 2), None, "this node gets no registrations");
    assert_eq!(problem(&[slave], 14_999, 2), None, "it has yet to get its notice");
    assert_eq!(problem(&[slave, master], 15_000, 2), None);
    assert_eq!(problem(&[master, slave], 15_000, 2), None, "the second was delayed");
    assert!(problem(&[master], 15_000, 3).is_some());
}

#[test]
fn waiting_group_is_told_how_its_master_returns_safely() {
    const ADVICE: &str = "stop its slaves before you start it";
    let is_advised = |group: &ControlledGroup, sightings: &[_]| {
        let problem = Fleet::new(1, group).apply(sightings, |seen| GroupStatus::of(seen, 0)).problem.unwrap();
        (problem.code, problem.text.contains(ADVICE))
    };
    let alone = ControlledGroup { sync_state_set: [1].into(), ..three() };
    let lost = ControlledGroup { master: None, former_master: Some(1), master_epoch: 2, ..alone.clone() };
    let mut restarted = three();
    restarted.notes.restarted = [2].into();
    let running_slave = [closed(1), heard(2, 0)];
    assert_eq!(is_advised(&alone, &running_slave), ("no-in-sync-replica".into(), true));
    assert_eq!(is_advised(&lost, &running_slave), ("no-in-sync-replica".into(), true));
    let just_started = crate::liveness::Sighting { steady: super::ms(5_000), ..heard(2, 0) };
    assert_eq!(is_advised(&restarted, &[closed(1), just_started]), ("awaiting-replicas".into(), true));
    assert_eq!(is_advised(&lost, &[closed(1)]), ("no-in-sync-replica".into(), false));
    assert_eq!(is_advised(&three(), &running_slave), ("electing".into(), false));

    let summary = Troubles::default().summary(&Fleet::new(1, &lost).table, Instant::now(), 0);
    let alerts = summary.alerts(|_, _| true);
    assert!(
        alerts.iter().any(|alert| alert.text.contains("no living master") && alert.text.contains(ADVICE)),
        "{alerts:?}"
    );
}
