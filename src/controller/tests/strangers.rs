//! Brokers of another RocketMQ cluster that have the same broker name.

use super::{Fleet, NOW, address, closed, decide, heard, in_epoch, source, three};
use crate::controller::decisions::recovery;
use crate::controller::decisions::rules::Refusal;
use crate::controller::request::GroupRequest;
use crate::liveness::Sighting;
use storage::controller::{ControlledGroup, GroupPhase};

fn stranger(mut sighting: Sighting) -> Sighting {
    sighting.heartbeat.cluster = "other".into();
    sighting
}

#[test]
fn stranger_gets_no_id_and_takes_no_replicas_place() {
    for request in [
        GroupRequest::ApplyId { cluster: "other".into(), id: 4, check_code: "b4;1".into() },
        GroupRequest::Register { cluster: "other".into(), id: Some(2), address: address(4) },
        GroupRequest::Register { cluster: "other".into(), id: Some(1), address: address(4) },
    ] {
        let decision = Fleet::new(1, &three()).ask(&request, &[]);
        assert_eq!((decision.update, decision.refusal), (None, Some(Refusal::OtherCluster)));
        assert!(decision.reply.remark.unwrap().contains("cluster c, not other"));
    }
}

#[test]
fn stranger_neither_wins_nor_prevents_an_election() {
    assert_eq!(decide(&[closed(1), stranger(heard(2, 0))]), []);
    let mut fleet = Fleet::new(1, &three());
    fleet.route("other", 2, 0, 7);
    assert_eq!(fleet.decide(NOW, &[closed(1), stranger(in_epoch(2, 7)), heard(3, 0)]), [Some(3)]);
}

#[test]
fn recorded_master_of_another_cluster_stays() {
    let (mut fleet, sightings) = (Fleet::new(1, &three()), [stranger(heard(1, 0)), heard(2, 0)]);
    for now in [NOW, 2 * NOW] {
        assert_eq!(fleet.decide(now, &sightings), []);
    }
    let register = GroupRequest::Register { cluster: "other".into(), id: Some(1), address: address(1) };
    assert_eq!(fleet.ask(&register, &sightings).reply.code, 0);
}

#[test]
fn import_keeps_a_living_master_that_the_source_lacks() {
    let import = |fleet: &Fleet, sightings: &[Sighting]| {
        fleet.apply(sightings, |seen| recovery::import(seen, &source("c", "elsewhere", 9)))
    };
    let active = Fleet::new(1, &three());
    assert!(import(&active, &[heard(1, 0)]).unwrap_err().contains("running at b1"));
    assert!(import(&active, &[closed(1)]).unwrap().is_some());
    let mut imported = Fleet::new(1, &ControlledGroup { phase: GroupPhase::Imported, ..three() });
    assert!(import(&imported, &[]).unwrap().is_some());
    imported.route("c", 1, 0, 1);
    assert!(import(&imported, &[]).unwrap_err().contains("running at b1"));
}

#[test]
fn import_refuses_a_wrong_cluster_name_and_corrects_one() {
    let import = |recorded: &str, given| {
        let fleet = Fleet::new(1, &ControlledGroup { cluster: recorded.into(), ..three() });
        fleet.apply(&[heard(1, 0)], |seen| recovery::import(seen, &source(given, "b1", 0)))
    };
    assert!(import("c", "typo").unwrap_err().contains("import it as c/g0"));
    assert_eq!(import("typo", "c").unwrap().unwrap().group.cluster, "c");
}
