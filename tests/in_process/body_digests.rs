//! A registration body is parsed only once per cluster.

use super::client::{Broker, Client, request};
use super::nodes::{self, Node, simulated};
use futures_util::future::join_all;
use raft_namesrv::test_kit::wire::codes::request as code;

async fn cluster() -> (Vec<Node>, Vec<Client>) {
    let nodes = simulated::cluster(3).await;
    let clients = join_all(nodes.iter().map(|node| Client::connect(node.address()))).await;
    (nodes, clients)
}

fn parsed_by(nodes: &[Node]) -> u64 {
    let counters = nodes.iter().map(|node| &node.running.service.registrations);
    counters.map(|counted| counted.unchanged.get() + counted.differences.get()).sum()
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_parses_a_change_sent_to_all_nodes() {
    let (nodes, mut clients) = cluster().await;
    let mut broker = Broker::new("b", 300);
    let waited =
        || nodes.iter().map(|node| node.running.service.registrations.known_by_leader.get()).sum::<u64>();
    for client in &mut clients {
        client.done(&broker.register()).await;
    }
    // If a request or response is late, a follower parses the body too, and the test tries again.
    nodes::until("one node parses and two wait for it", async || {
        let parsed = parsed_by(&nodes);
        let known = waited();
        let topic = format!("new{}", broker.topics.len());
        broker.topics.push((topic.clone(), 4));
        let changed = broker.register();
        join_all(clients.iter_mut().map(async |client| {
            client.done(&changed).await;
            assert!(client.route(&topic).await.is_ok(), "acknowledged before this node applied the change");
        }))
        .await;
        (parsed_by(&nodes), waited()) == (parsed + 1, known + 2)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_parses_new_bytes_that_bring_no_entry() {
    let (nodes, mut clients) = cluster().await;
    let mut broker = Broker::new("b", 300);
    for client in &mut clients {
        client.done(&broker.register()).await;
    }
    let proposed =
        || nodes.iter().map(|node| node.running.service.registrations.differences.get()).sum::<u64>();
    let before = proposed();
    nodes::until("one node parses the reordered topics", async || {
        let parsed = parsed_by(&nodes);
        broker.topics.rotate_left(1);
        let reordered = broker.register();
        join_all(clients.iter_mut().map(async |client| client.done(&reordered).await)).await;
        parsed_by(&nodes) == parsed + 1
    })
    .await;
    assert_eq!(proposed(), before, "another order is no change");
}

#[tokio::test(start_paused = true)]
async fn body_registered_at_a_follower_is_cached_until_the_table_changes() {
    let (nodes, mut clients) = cluster().await;
    let broker = Broker::new("b", 300);
    let follower = (nodes::leader(&nodes).await + 1) % 3;
    clients[follower].done(&broker.register()).await;
    nodes::same_revision(&nodes).await;
    let parsed = parsed_by(&nodes);
    for client in &mut clients {
        client.done(&broker.register()).await;
        let wrong = client.ask(&broker.register().with("bodyCrc32", "5")).await;
        assert_eq!(wrong.remark.as_deref(), Some("crc32 not match"));
    }
    assert_eq!(parsed_by(&nodes), parsed);
    let topic = &broker.topics[7].0;
    for client in &mut clients {
        client.done(&request(code::DELETE_TOPIC_IN_NAMESRV, &[("topic", topic)])).await;
        client.done(&broker.register()).await;
        assert!(client.route(topic).await.is_ok(), "the digest is valid only for the previous group version");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn body_digests_survive_a_restart() {
    let (node, broker) = (Node::alone().await, Broker::new("b", 300));
    node.settled().await;
    let mut before = Client::connect(node.address()).await;
    before.done(&broker.register()).await;
    let node = node.stop().await.start().await;
    node.ready().await;
    Client::connect(node.address()).await.done(&broker.register()).await;
    assert_eq!(node.running.service.registrations.known_digest.get(), 1);
    assert_eq!(parsed_by(&[node]), 0);
}
