//! Answers and delays that real brokers would misread.

use crate::client::{Broker, Client, request};
use crate::nodes::{self, simulated};
use raft_namesrv::service::Ready;
use raft_namesrv::wire::RemotingCommand;
use raft_namesrv::wire::codes::request as code;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The protocol version of 4.9.8, and how long its brokers wait for a registration.
const VERSION_4: i32 = 409;
const TIMEOUT_4: Duration = Duration::from_secs(6);

fn member_queries() -> [RemotingCommand; 2] {
    [
        request(code::GET_BROKER_MEMBER_GROUP, &[("clusterName", "C"), ("brokerName", "b")]),
        request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "rmq_sys_SYNC_BROKER_MEMBER_b")]),
    ]
}

#[tokio::test(start_paused = true)]
async fn a_broker_of_rocketmq_4_is_answered_before_it_gives_up() {
    let nodes = simulated::cluster(3).await;
    let mut connection = Client::connect(nodes[0].address()).await;
    nodes.iter().for_each(|node| node.hang_disk(true));
    let (registration, sent) =
        (RemotingCommand { version: VERSION_4, ..Broker::new("b", 2).register() }, Instant::now());
    assert_eq!(connection.ask(&registration).await.code, 1);
    // On the paused clock.
    assert!(sent.elapsed() < TIMEOUT_4, "{:?}", sent.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_close_after_a_timeout_of_ours_removes_no_broker() {
    let (nodes, broker) = (simulated::cluster(3).await, Broker::new("b", 2));
    let mut connection = Client::connect(nodes[0].address()).await;
    connection.done(&broker.register()).await;
    nodes.iter().for_each(|node| node.hang_disk(true));
    connection.send(&Broker { counter: 2, ..broker }.register()).await;
    sleep(TIMEOUT_4).await;
    drop(connection);
    nodes::until("the close is read", async || nodes[0].running.server.counters().closed_by_peer.get() == 1)
        .await;
    nodes.iter().for_each(|node| node.hang_disk(false));

    // A broker that dies later is removed later.
    let mut witness = Client::connect(nodes[0].address()).await;
    witness.done(&Broker::new("witness", 2).register()).await;
    drop(witness);
    let table = || nodes[0].running.node.table();
    nodes::until("the dead broker is removed", async || table().group("witness").is_none()).await;
    assert!(table().group("b").is_some());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_may_lack_a_member_closes_the_connection() {
    let mut nodes = simulated::cluster(2).await;
    let mut master = Broker::new("b", 2);
    master.topics.push(("rmq_sys_SYNC_BROKER_MEMBER_b".into(), 1));
    let mut connection = Client::connect(nodes[0].address()).await;
    connection.done(&master.register()).await;
    for query in member_queries() {
        assert_eq!(connection.ask(&query).await.code, 0);
    }

    let _stopped = nodes.pop().unwrap().stop().await;
    nodes[0].becomes(Ready::Stale).await;
    nodes::until("it is no longer current", async || !nodes[0].running.node.is_current()).await;
    let linearizable = member_queries().map(|query| query.with("__READ_MODE", "linearizable"));
    for query in member_queries().iter().chain(&linearizable) {
        let mut connection = Client::connect(nodes[0].address()).await;
        connection.send(query).await;
        assert!(connection.is_closed().await, "code {}", query.code);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_without_sessions_left_asks_for_a_registration_instead_of_failing() {
    let node = simulated::alone_with(|config| config.liveness.sessions_max = 0).await;
    let answer = Client::connect(node.address()).await.done(&Broker::new("b", 2).query_data_version()).await;
    assert_eq!(answer.field("changed"), Some("true"));
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_registers_only_on_request_is_asked_to_after_a_restart() {
    let (node, broker) = (simulated::alone_with(|_| {}).await, Broker::new("b", 2));
    let mut connection = Client::connect(node.address()).await;
    connection.done(&broker.register()).await;
    let node = node.stop().await.start().await;
    node.ready().await;

    let mut connection = Client::connect(node.address()).await;
    assert_eq!(connection.done(&broker.query_data_version()).await.field("changed"), Some("true"));
    connection.done(&broker.register()).await;
    assert_eq!(connection.done(&broker.query_data_version()).await.field("changed"), Some("false"));
    drop(connection);
    nodes::until("its death is noticed", async || node.running.liveness.totals().counters.disconnected == 1)
        .await;
}
