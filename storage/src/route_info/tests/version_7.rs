//! What apply does differently from cluster version 7 on.

use super::golden::compare;
use super::world::{Reg, World, command, queues};
use crate::command::{Basis, RegisterTopic};
use crate::route_info::RegistrationCheck;
use crate::{Change, ClusterVersion, Outcome, Position};

fn at_version(version: u8) -> World {
    let mut w = World::default();
    w.run(Change::RaiseClusterVersion(ClusterVersion(version)));
    w
}

fn master(broker: &str, address: &str) -> Reg {
    Reg::new("c", broker, 0, address).topics(&[("t", 4), ("u", 4)])
}

#[test]
fn absent_topics_of_a_master_are_dropped_without_the_setting() {
    for (version, id, route) in [(6, 0, "b:4/6"), (7, 1, "b:4/6"), (7, 0, "")] {
        let mut w = at_version(version);
        w.reg(master("b", "a0"));
        let mut removal = Reg::new("c", "b", id, &format!("a{id}")).topics(&[]);
        let group_version = w.table.group_version("b");
        removal.0.basis = Basis::Difference { group_version, topic_count: 0, absent: vec!["t".into()] };
        w.reg(removal);
        assert_eq!([w.route("t"), w.route("u")], [route, "b:4/6"]);
    }
}

/// Asserts whether a first registration conflicts if `meanwhile` overtakes it, and that a new one then applies.
fn assert_conflict(expected: bool, meanwhile: impl Fn(&mut World) -> Outcome) {
    let difference = |w: &World| match w.table.check_registration(&master("b", "a").0) {
        RegistrationCheck::Differs(difference) => Change::RegisterBroker(difference),
        other => panic!("{other:?}"),
    };
    for version in [6, 7] {
        let mut w = at_version(version);
        w.reg(master("other", "o").topics(&[("t", 4), ("v", 4)]));
        let delayed = difference(&w);
        meanwhile(&mut w);
        assert_eq!(matches!(w.clone().run(delayed), Outcome::Conflict { .. }), expected && version == 7);
        assert_eq!(w.run(difference(&w)), Outcome::Done { changed: true });
    }
}

#[test]
fn delayed_first_registration_conflicts_only_with_what_it_would_undo() {
    for (broker, address, expected) in
        [("b", "a", true), ("b", "x", true), ("x", "a", true), ("x", "x", false)]
    {
        assert_conflict(expected, |w| {
            w.reg(master(broker, address));
            w.unreg("c", broker, address)
        });
    }
    assert_conflict(true, |w| w.reg(master("x", "a")));
    assert_conflict(true, |w| w.delete("t", None));
    assert_conflict(false, |w| w.delete("v", None));
}

#[test]
fn delayed_topic_conflicts_unless_it_changes_nothing() {
    let topic = RegisterTopic { topic: "t".into(), queues: vec![("b".into(), queues(8))] };
    let mut w = at_version(7);
    w.reg(master("b", "a"));
    let change = Change::RegisterTopicAt(topic.clone(), w.table.topic_basis(&topic));
    for changed in [true, false] {
        assert_eq!(w.run(change.clone()), Outcome::Done { changed });
    }
    w.delete("t", None);
    assert_eq!(change.needs_version(), ClusterVersion::SEVENTH);
    assert!(matches!(w.run(change), Outcome::Conflict { .. }));
    compare(vec![(
        "register_topic_at",
        command(Change::RegisterTopicAt(topic, Position { index: 3, number: 1 })),
    )]);
}
