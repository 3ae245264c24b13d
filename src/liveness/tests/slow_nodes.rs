//! Connections that a broker closes after it has waited long for an answer.

use super::super::{Close, ClosedBy, Strength};
use super::brokers::registered;
use super::world::NODES;
use super::{ms, secs};

#[test]
fn slow_node_keeps_no_dead_broker_whichever_close_comes_first() {
    for slow in NODES {
        let mut world = registered(secs(120), &NODES);
        world.hang(0);
        for node in NODES {
            world.close(0, node, if node == slow { Close::AfterLongWait } else { ClosedBy::Peer.into() });
            world.run(ms(300));
        }
        assert!(!world.has(0), "node {slow} is slow");
    }
}

#[test]
fn broker_that_gives_up_on_all_nodes_stays() {
    let mut world = registered(secs(120), &NODES);
    NODES.into_iter().for_each(|node| world.close(0, node, Close::AfterLongWait));
    world.run(secs(60));
    assert!(world.has(0));
}

#[test]
fn earlier_close_does_not_count_against_a_broker_that_gives_up() {
    let mut world = registered(secs(120), &[1, 2]);
    world.hang(0);
    world.close(0, 1, ClosedBy::Peer);
    world.run(secs(1));
    world.heartbeat(0, 2, Strength::Weak).unwrap();
    world.run(secs(3));
    world.close(0, 2, Close::AfterLongWait);
    world.run(secs(60));
    assert!(world.has(0));
}
