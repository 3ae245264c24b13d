//! Faults of nodes must not depose a healthy master, and must not prevent a failover.

use super::broker::{METADATA, REPLICA_INFO, State, ask};
use super::{assert_no_election, cluster, group, outlast_timeout, until_master};
use crate::client::{Broker, Client};
use crate::nodes::{self, Node};
use std::time::Duration;
use tokio::time::{Instant, sleep};

#[tokio::test(start_paused = true)]
async fn master_survives_a_killed_leader_and_its_return() {
    let mut nodes = cluster(3).await;
    let _group = group::<2>(&nodes).await;
    let leader = nodes::leader(&nodes).await;
    let killed = nodes.remove(leader).kill().await;
    assert_no_election(&nodes[0]).await;
    let returned = killed.start().await;
    nodes::make_leader(&returned).await;
    assert_no_election(&returned).await;
}

/// The master gives up on the leader, which sees a disconnect but cannot ask the other nodes.
#[tokio::test(start_paused = true)]
async fn master_survives_a_partitioned_leader() {
    let nodes = cluster(3).await;
    let [master, _slave] = group(&nodes).await;
    let leader = nodes::leader(&nodes).await;
    let mut client = Client::connect(nodes[leader].address()).await;
    nodes[leader].cut_off();
    master.leave(leader).await;
    assert_no_election(&nodes[(leader + 1) % 3]).await;
    assert_eq!(super::elections(&nodes[leader]).len(), 1);
    // The node either closes the connection, or sends brokers on to another node.
    client.send(&master.identity().request(METADATA)).await;
    let reply = client.next().await;
    assert_eq!(reply.as_ref().and_then(|reply| reply.field("controllerLeaderAddress")), None);
}

#[tokio::test(start_paused = true)]
async fn state_and_master_survive_an_outage_of_all_nodes() {
    let nodes = cluster(3).await;
    let [master, _slave] = group(&nodes).await;
    master.hang().await;
    let stopped = futures_util::future::join_all(nodes.into_iter().map(Node::kill)).await;
    outlast_timeout().await;
    let nodes = futures_util::future::join_all(stopped.into_iter().map(nodes::Stopped::start)).await;
    nodes::leader(&nodes).await;
    // The slave is heard well before the master.
    sleep(super::TIMEOUT / 2).await;
    master.resume().await;
    assert_no_election(&nodes[0]).await;
    master.kill().await;
    assert_eq!(until_master(&nodes[0], Some(2)).await, State::new(Some(2), 2, &[2], 3));
}

#[tokio::test(start_paused = true)]
async fn master_that_dies_with_the_leader_is_replaced_before_its_timeout() {
    let mut nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    for replica in [&master, &slave] {
        replica.update(|me| me.timeout = Duration::from_secs(10)).await;
    }
    let leader = nodes::leader(&nodes).await;
    let _killed = nodes.remove(leader).kill().await;
    master.kill().await;
    let died = Instant::now();
    until_master(&nodes[0], Some(2)).await;
    assert!(died.elapsed() < Duration::from_secs(4), "{:?}", died.elapsed());
}

#[tokio::test(start_paused = true)]
async fn heartbeats_write_no_log_entries() {
    let nodes = cluster(3).await;
    let replicas = group::<3>(&nodes).await;
    let before = nodes::same_revision(&nodes).await;
    for offset in 1..=20 {
        for replica in &replicas {
            replica.update(|me| me.max_offset = offset).await;
            replica.done(&replica.identity().request(REPLICA_INFO)).await;
        }
        sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(nodes::same_revision(&nodes).await, before);
}

/// A broker closes the shared connection when a controller request times out.
#[tokio::test(start_paused = true)]
async fn slow_registration_delays_no_controller_request_on_its_connection() {
    let nodes = cluster(1).await;
    let [master] = group(&nodes).await;
    let me = master.identity();
    let mut client = Client::connect(nodes[0].address()).await;
    nodes[0].hang_disk(true);
    let registration = Broker::new("slow", 100).register();
    client.send(&registration).await;
    // `ask` fails if the registration is answered first.
    for request in [me.heartbeat(), me.request(METADATA), me.request(REPLICA_INFO), me.register()] {
        assert_eq!(client.ask(&request).await.code, 0, "code {}", request.code);
    }
    nodes[0].hang_disk(false);
    let reply = client.next().await.unwrap();
    assert_eq!((reply.opaque, reply.code), (registration.opaque, 0));
}

#[tokio::test(start_paused = true)]
async fn every_node_names_itself_and_only_the_leader_claims_to_lead() {
    let nodes = cluster(3).await;
    let leader = nodes::leader(&nodes).await;
    for (at, node) in nodes.iter().enumerate() {
        let reply = ask(node.address(), &crate::client::request(METADATA, &[])).await;
        assert_eq!(reply.field("controllerLeaderAddress"), Some(&*node.address().to_string()));
        assert_eq!(reply.field("isLeader"), Some(&*(at == leader).to_string()));
    }
}

/// As when a proxy in front of the nodes restarts.
#[tokio::test(start_paused = true)]
async fn master_stays_if_all_connections_close_and_a_slave_returns_first() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    for away in [super::TIMEOUT / 8, super::TIMEOUT * 4] {
        slave.kill().await;
        master.kill().await;
        sleep(away).await;
        slave.resume().await;
        assert_eq!(slave.ask(&slave.identity().elect()).await.code, 2012);
        sleep(super::TIMEOUT / 2).await;
        master.resume().await;
        assert_no_election(&nodes[0]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn starting_slave_is_elected_while_a_node_is_down() {
    let mut nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    slave.kill().await;
    master.kill().await;
    let _killed = nodes.remove(2).kill().await;
    for _ in 0..3 {
        slave.done(&slave.identity().heartbeat()).await;
        sleep(Duration::from_secs(5)).await;
    }
    assert_eq!(super::state(&nodes[0]).await, State::new(Some(2), 2, &[2], 3));
}
