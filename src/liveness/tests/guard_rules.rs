//! Tests for the mass eviction guard.

use super::super::{GuardStatus, LivenessOptions, Strength};
use super::world::{NODES, STEP, World};
use super::{key, ms, secs};
use raft::NodeId;
use std::time::Duration;

const TIMEOUT: Duration = ms(20_000);

/// Returns a cluster in which the first `lost` of `brokers` brokers have just been killed, or have hung.
fn lose(options: LivenessOptions, brokers: usize, lost: usize, hang: bool) -> World {
    let mut world = World::with(options);
    for broker in 0..brokers {
        world.register(broker, TIMEOUT, &NODES);
    }
    world.run(secs(5));
    for broker in 0..lost {
        if hang {
            world.hang(broker);
        } else {
            world.kill_broker(broker);
        }
    }
    world.run(if hang { TIMEOUT + secs(1) } else { ms(200) });
    world
}

fn remaining(world: &World) -> usize {
    world.table.live_brokers().len()
}

fn guard(world: &mut World, node: NodeId) -> GuardStatus {
    world.tracker(node).totals().guard
}

#[test]
fn guard_keeps_brokers_in_excess_of_its_share() {
    for hang in [false, true] {
        for (brokers, lost, expected) in [(50, 29, 21), (50, 50, 20), (4, 4, 0), (300, 150, 150)] {
            let mut world = lose(LivenessOptions::new(0), brokers, lost, hang);
            assert_eq!(remaining(&world), expected, "{lost} of {brokers} lost, hang: {hang}");
            assert!(world.proposed <= 4, "{} entries", world.proposed);
            let active = expected == 20;
            assert_eq!(world.table.eviction_guard().is_some(), active);
            let status = guard(&mut world, 1);
            assert_eq!((status.active_for.is_some(), status.held), (active, if active { 20 } else { 0 }));
        }
        let off = LivenessOptions { guard: false, ..LivenessOptions::new(0) };
        assert_eq!(remaining(&lose(off, 50, 50, hang)), 0);
    }
}

#[test]
fn guard_releases_brokers_after_timeout_plus_hold() {
    let hold = secs(60);
    for hang in [false, true] {
        let options = LivenessOptions { guard_hold: hold, ..LivenessOptions::new(0) };
        let mut world = lose(options, 50, 50, hang);
        let since_heartbeat = if hang { TIMEOUT + secs(1) } else { ms(200) };
        world.run(TIMEOUT + hold - since_heartbeat - ms(200));
        assert_eq!(remaining(&world), 20, "hang: {hang}");
        world.run(ms(500));
        assert_eq!(remaining(&world), 0, "hang: {hang}");
        world.run(secs(2));
        assert_eq!(world.table.eviction_guard(), None, "the guard should have ended");
        assert_eq!(NODES.map(|node| guard(&mut world, node).active_for), [None; 3]);
    }
}

/// Brokers heard from after the guard started were not part of the mass loss.
#[test]
fn guard_does_not_hold_brokers_heard_after_it_started() {
    let mut world = lose(LivenessOptions::new(0), 50, 49, false);
    assert_eq!(remaining(&world), 20);
    // Wait until no heartbeat from before the loss can be in flight.
    world.run(secs(4));
    world.register(100, TIMEOUT, &NODES);
    world.run(ms(200));
    for broker in [49, 100] {
        world.kill_broker(broker);
        world.run(STEP);
        assert!(!world.has(broker), "broker {broker}");
    }
    assert_eq!(remaining(&world), 19);
}

/// If the guard's start were lost with a process, a rolling restart would empty the table.
#[test]
fn guard_survives_leader_changes_and_restarts() {
    for hang in [false, true] {
        let mut world = lose(LivenessOptions::new(0), 50, 49, hang);
        assert_eq!(remaining(&world), 20);
        world.kill(1);
        world.elect(2);
        world.run(TIMEOUT + secs(5));
        assert_eq!(remaining(&world), 20, "after a leader change; hang: {hang}");
        world.start(1);
        for node in NODES {
            world.kill(node);
            world.run(secs(2));
            world.start(node);
            world.elect(node);
            world.run(TIMEOUT + secs(5));
            assert_eq!(remaining(&world), 20, "node {node} restarted and leads; hang: {hang}");
            assert_eq!(guard(&mut world, node).held, 19);
        }
        // A temporary partition between all nodes.
        for node in NODES {
            world.cut_off(node);
        }
        world.run(secs(5));
        world.cut.clear();
        world.run(TIMEOUT + secs(5));
        assert_eq!(remaining(&world), 20, "after a partition; hang: {hang}");
        for node in NODES {
            world.heartbeat(49, node, Strength::Strong).unwrap();
        }
        world.kill_broker(49);
        world.run(STEP);
        assert!(!world.has(49), "{:?} outlived the mass loss and must not be held", key(49));
        world.run(secs(600) + TIMEOUT);
        assert_eq!((remaining(&world), world.table.eviction_guard()), (0, None));
    }
}

#[test]
fn guard_holds_a_broker_whose_last_change_arrives_after_the_loss() {
    let mut world = lose(LivenessOptions::new(0), 50, 49, false);
    world.register(49, TIMEOUT, &NODES);
    world.kill_broker(49);
    world.run(secs(1));
    assert_eq!(remaining(&world), 20);
}
