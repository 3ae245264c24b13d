//! The elections that the status advises are held.

use super::maintenance::directed;
use super::*;
use crate::controller::decisions::election;
use crate::controller::decisions::fence;
use crate::controller::decisions::winner::Occasion;
use storage::directives::Directive::{Exclude, Pause};

const ELECT: &str = "controller elect";

/// Runs each `controller elect` in a group's problem. Returns that problem, and the winners.
fn follow(fleet: &Fleet, sightings: &[Sighting]) -> (String, Vec<Option<i64>>) {
    fleet.apply(sightings, |seen| {
        let text = GroupStatus::of(seen, 0).problem.map(|problem| problem.text).unwrap_or_default();
        let run = |command: &str| {
            let wanted =
                command.split(' ').skip_while(|word| *word != "--id").nth(1).map(|id| id.parse().unwrap());
            let result = if command.contains("--force") {
                recovery::force_election(seen, wanted, 0)
            } else {
                election::hold(seen, Occasion::Designated { wanted, target: None })
            };
            result.ok().filter(|_| command.starts_with(&format!("raft-namesrv {ELECT} g0")))?.group.master
        };
        let winners = text.split('`').filter(|part| part.contains(ELECT)).map(run).collect();
        (text, winners)
    })
}

fn with_log(id: i64, max_offset: i64) -> Sighting {
    let sighting = Sighting { steady: ms(5_000), ..heard(id, 0) };
    Sighting { heartbeat: Heartbeat { max_offset, ..sighting.heartbeat }, ..sighting }
}

fn without_master(members: &[i64], restarted: &[i64]) -> ControlledGroup {
    let mut group = ControlledGroup { sync_state_set: members.iter().copied().collect(), ..three() };
    group.notes.restarted = restarted.iter().copied().collect();
    election::without_master(&group)
}

#[test]
fn every_advised_election_is_held() {
    let groups = [
        three(),
        without_master(&[1], &[]),
        without_master(&[1], &[1]),
        without_master(&[1, 2], &[1]),
        without_master(&[1, 2], &[1, 2]),
        fence::start(&without_master(&[1, 2, 3], &[]), 2, 0, ms(20_000)).group,
        ControlledGroup { phase: GroupPhase::Restored { revision: 9 }, ..three() },
    ];
    let states = |id| [closed_for(id, TIMEOUT), with_log(id, 50), with_log(id, 100)];
    let mut advised = 0;
    for group in &groups {
        for directives in [&[][..], &[Pause], &[Exclude(2)], &[Pause, Exclude(2)], &[Exclude(2), Exclude(3)]]
        {
            let fleet = directed(group, directives);
            for number in 0..27 {
                let sightings =
                    [(1, 1), (2, 3), (3, 9)].map(|(id, digit)| states(id)[number / digit % 3].clone());
                let (text, winners) = follow(&fleet, &sightings);
                assert!(!winners.contains(&None), "{text}: {group:?}, {directives:?}, {sightings:?}");
                advised += winners.len();
            }
        }
    }
    assert!(advised > 300, "{advised}");
}

#[test]
fn paused_group_is_told_to_force_the_longer_log_outside_its_set() {
    let fleet = directed(&without_master(&[1], &[1]), &[Pause]);
    let (text, winners) = follow(&fleet, &[with_log(1, 50), with_log(2, 100), with_log(3, 70)]);
    assert_eq!(winners, [Some(2)], "{text}");
}

#[test]
fn group_of_refused_brokers_is_told_how_they_get_a_new_id() {
    let fleet = Fleet { names: vec!["g0".into()], ..Fleet::new(0, &three()) };
    let (text, winners) = follow(&fleet, &[]);
    assert!(text.contains("brokerIdentity") && winners.is_empty(), "{text}");
    assert_eq!(follow(&fleet, &[heard(1, 0)]).1, [Some(1)]);
}
