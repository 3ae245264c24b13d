//! An election changes the routes in the same log entry, and brokers are told about it.

use super::broker::{State, ask};
use super::{NAME, cluster, group, outlast_timeout, route, routed, until_master};
use crate::nodes;
use storage::controller::GroupChange;
use storage::outcome::Event;
use tokio::time::Instant;

#[tokio::test(start_paused = true)]
async fn election_and_route_change_have_one_revision() {
    let nodes = cluster(3).await;
    let [master, winner, slave] = group(&nodes).await;
    let before = nodes::same_revision(&nodes).await;
    master.hang().await;
    until_master(&nodes[0], Some(2)).await;
    assert_eq!(nodes::same_revision(&nodes).await, before + 1);
    for node in &nodes {
        assert_eq!(route(node).await, routed([(0, &winner), (3, &slave)]));
        let table = node.running.node.table();
        let has = |is_wanted: &dyn Fn(&Event) -> bool| {
            table.changes_after(before).any(|record| is_wanted(&record.event))
        };
        assert!(has(
            &|event| matches!(event, Event::GroupChanged { change, .. } if matches!(**change, GroupChange::MasterElected(_)))
        ));
        assert!(has(
            &|event| matches!(event, Event::BrokerRemoved { address, .. } if **address == *master.address())
        ));
        assert_eq!(table.controlled_group(NAME).version.index, before + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn slave_gets_the_winners_ha_address_before_the_winner_registers() {
    let nodes = cluster(3).await;
    let [master, winner, slave] = group(&nodes).await;
    assert_eq!(slave.take_role().await.field("haServerAddr"), Some(&*master.identity().ha_address()));
    master.hang().await;
    until_master(&nodes[0], Some(2)).await;
    let reply = slave.take_role().await;
    assert_eq!(reply.field("haServerAddr"), Some(&*winner.identity().ha_address()));
    assert_eq!(reply.field("masterAddr"), Some(&*winner.address()));
}

#[tokio::test(start_paused = true)]
async fn late_registrations_do_not_undo_an_election() {
    let nodes = cluster(3).await;
    let [deposed, winner] = group(&nodes).await;
    deposed.refuse_questions().await;
    assert_eq!(ask(nodes[0].address(), &winner.identity().designate()).await.code, 0);
    nodes::same_revision(&nodes).await;
    let late = [deposed.identity().register_route(true, 1), winner.identity().register_route(false, 1)];
    for (sender, registration) in [&deposed, &winner].into_iter().zip(&late) {
        sender.done(registration).await;
        assert_eq!(route(&nodes[0]).await, routed([(0, &winner)]));
        // On a new connection, nothing but the election shows that the registration is outdated.
        // The old one stays open until then, because its close would remove the sender.
        let _old = sender.reconnect().await;
        sender.done(registration).await;
        assert_eq!(route(&nodes[0]).await, routed([(0, &winner)]));
    }
    deposed.take_role().await;
    winner.take_role().await;
    assert_eq!(route(&nodes[0]).await, routed([(0, &winner), (1, &deposed)]));
}

#[tokio::test(start_paused = true)]
async fn winner_that_dies_before_it_registers_leaves_the_route() {
    let nodes = cluster(3).await;
    let [master, winner, slave] = group(&nodes).await;
    master.kill().await;
    until_master(&nodes[0], Some(2)).await;
    winner.kill().await;
    outlast_timeout().await;
    assert_eq!(route(&nodes[0]).await, routed([(3, &slave)]));
}

#[tokio::test(start_paused = true)]
async fn notice_is_repeated_until_the_broker_shows_the_new_epoch() {
    let nodes = cluster(3).await;
    let [master, mut winner] = group(&nodes).await;
    master.kill().await;
    for _ in 0..2 {
        assert_eq!(winner.notice(2).await, State::new(Some(2), 2, &[2], 3));
    }
    winner.take_role().await;
    winner.drain_notices();
    outlast_timeout().await;
    assert_eq!(winner.drain_notices(), 0);
}

/// Closed connections alone do not show that a master has ended.
#[tokio::test(start_paused = true)]
async fn winner_is_told_last_unless_the_port_of_the_deposed_master_refuses() {
    for has_crashed in [false, true] {
        let nodes = cluster(3).await;
        let [master, mut winner, mut slave] = group(&nodes).await;
        outlast_timeout().await;
        master.kill().await;
        let _running = (!has_crashed).then_some(master);
        until_master(&nodes[0], Some(2)).await;
        let elected = Instant::now();
        let (first, second) = if has_crashed { (&mut winner, &mut slave) } else { (&mut slave, &mut winner) };
        first.notice(2).await;
        assert_eq!(second.drain_notices(), 0);
        assert!(!has_crashed || elected.elapsed().as_millis() < 100, "{:?}", elected.elapsed());
        first.take_role().await;
        second.notice(2).await;
        assert!(elected.elapsed().as_millis() < 1_000, "{:?}", elected.elapsed());
    }
}
