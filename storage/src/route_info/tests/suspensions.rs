//! The suspension of a frozen master.

use super::golden::{assert_snapshot, compare};
use super::overrides::{drain, reloaded};
use super::world::{Reg, TWO, World, bytes, command};
use crate::command::{ClusterEvent, Suspension, SuspensionCause};
use crate::route_info::{Prepared, Section};
use crate::{Change, ClusterVersion, Outcome};
use SuspensionCause::{Frozen, Unwitnessed, Woken};

const CHANGED: Outcome = Outcome::Done { changed: true };
const UNCHANGED: Outcome = Outcome::Done { changed: false };

fn process(id: i64, address: &str) -> Reg {
    Reg::new("c", "b", id, address).topics(TWO)
}

fn master_and_slave() -> World {
    let mut w = World::default();
    w.run(Change::RaiseClusterVersion(ClusterVersion::EIGHTH));
    w.reg(process(0, "m"));
    w.reg(process(1, "s"));
    w
}

fn decision(w: &World, address: &str, cause: SuspensionCause) -> Suspension {
    let incarnation = w.incarnation("c", address).unwrap();
    Suspension {
        broker: "b".into(),
        address: address.into(),
        incarnation,
        decided_in_term: Some(w.term),
        cause,
    }
}

fn decide(w: &mut World, address: &str, cause: SuspensionCause) -> Outcome {
    w.run(ClusterEvent::Suspension(decision(w, address, cause)).into_change())
}

fn suspended() -> World {
    let mut w = master_and_slave();
    assert_eq!(decide(&mut w, "m", Frozen), CHANGED);
    w
}

#[test]
fn suspension_is_stored_hashed_and_recorded() {
    let before = master_and_slave().table;
    let mut w = suspended();
    assert!(w.table.brokers_version() > before.brokers_version(), "cached routes must be checked again");
    assert!(w.table.state_hash().differing(&before.state_hash()).contains(&"suspensions"));
    assert_eq!(w.table.change_feed().last().map(|record| &record.event), w.events.first());
    assert_eq!(w.table.history_section(Section::Brokers).last(), w.table.change_feed().last());
    w.table = reloaded(&w.table);
    assert!(w.table.suspended_masters().map(|key| key.address).eq(["m"]));
    assert_eq!(w.route("t1"), "b:4/6", "the registered queues are untouched");

    let version = w.table.brokers_version();
    assert_eq!(
        [Frozen, Woken, Unwitnessed].map(|cause| decide(&mut w, "m", cause)),
        [UNCHANGED, CHANGED, UNCHANGED]
    );
    assert!(w.table.suspension("b").is_none() && w.table.brokers_version() > version);
}

#[test]
fn verdict_on_a_slave_on_a_former_registration_or_from_another_term_changes_nothing() {
    let mut w = master_and_slave();
    let former = decision(&w, "m", Frozen);
    w.reg(process(0, "m").version(2));
    let before = bytes(&w.table);
    for verdict in [former, decision(&w, "s", Frozen)] {
        let change = ClusterEvent::Suspension(verdict).into_change();
        assert_eq!(w.table.prepare(command(change.clone())), Prepared::Done(UNCHANGED));
        assert_eq!(w.run(change), UNCHANGED);
    }
    let deposed = ClusterEvent::Suspension(decision(&w, "m", Frozen)).into_change();
    w.term += 1;
    assert_eq!(w.run(deposed), UNCHANGED);
    assert_eq!(bytes(&w.table), before);
}

#[test]
fn suspension_belongs_to_the_registration_of_the_master() {
    let assert_ends = |expected: bool, what: &str, happen: &dyn Fn(&mut World) -> Outcome| {
        let mut w = suspended();
        let version = w.table.brokers_version();
        happen(&mut w);
        assert_eq!(w.table.suspension("b").is_none(), expected, "{what}");
        assert!(!expected || w.table.brokers_version() > version, "{what}");
    };
    assert_ends(true, "removal", &|w| w.unreg("c", "b", "m"));
    assert_ends(true, "new registration", &|w| w.reg(process(0, "m").version(2)));
    assert_ends(true, "it becomes a slave", &|w| w.reg(process(2, "m")));
    assert_ends(true, "the slave takes over", &|w| w.reg(process(0, "s")));
    assert_ends(true, "a new address takes over", &|w| w.reg(process(0, "n")));
    assert_ends(true, "another name", &|w| w.reg(Reg::new("c", "other", 0, "m").topics(TWO)));
    assert_ends(true, "another cluster", &|w| w.reg(Reg::new("d", "b", 0, "m").topics(TWO)));
    assert_ends(false, "the slave registers", &|w| w.reg(process(1, "s").version(2)));
    assert_ends(false, "the slave leaves", &|w| w.unreg("c", "b", "s"));
    assert_ends(false, "addWritePerm", &|w| w.write_permission("b", true));
}

#[test]
fn end_of_a_suspension_keeps_what_an_operator_did() {
    let mut w = suspended();
    w.run(drain("b", true));
    w.write_permission("b", false);
    decide(&mut w, "m", Woken);
    assert!(w.table.drain("b").is_some());
    assert_eq!(w.route("t1"), "b:4/4");
}

#[test]
fn suspension_needs_version_8_and_matches_golden() {
    let w = suspended();
    let change = |cause| ClusterEvent::Suspension(decision(&w, "m", cause)).into_change();
    assert_eq!(change(Frozen).needs_version(), ClusterVersion::EIGHTH);
    compare(vec![
        ("suspension.frozen", change(Frozen)),
        ("suspension.woken", change(Woken)),
        ("suspension.unwitnessed", change(Unwitnessed)),
    ]);
    assert_snapshot("snapshot.chunk.8", &w.table);
}
