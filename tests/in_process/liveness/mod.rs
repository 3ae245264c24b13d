//! Tests when brokers are kept or removed. Most tests use three nodes on paused time.

mod disconnects;
mod expiry;
mod freezes;
mod min_broker_id_notices;
mod quorum;
mod races;

use super::client::{Broker, Client, bytes_of};
use super::nodes::{Node, until};
use raft_namesrv::test_kit::wire::RemotingCommand;
use std::future::Future;
use std::time::Duration;
use storage::command::Cause;
use storage::outcome::{Event, RemovedBy};
use tokio::io::AsyncWriteExt;

/// Returns a broker with two topics and the given timeout.
fn broker(name: &str, timeout_ms: i64) -> Broker {
    Broker { timeout_ms: Some(timeout_ms), ..Broker::new(name, 2) }
}

/// Registers the broker with a node and returns the connection.
async fn registered(node: &Node, broker: &Broker) -> Client {
    let mut client = Client::connect(node.address()).await;
    client.done(&broker.register()).await;
    client
}

/// Like [`registered`], but registers with every node. Afterward, all nodes have a route to the broker.
async fn registered_everywhere(nodes: &[Node], broker: &Broker) -> Vec<Client> {
    let mut clients = Vec::new();
    for node in nodes {
        clients.push(registered(node, broker).await);
    }
    clients
}

/// Sends a oneway request and waits until the node has read it.
async fn send_oneway(client: &mut Client, command: RemotingCommand) {
    client.send(&command.oneway()).await;
    // A connection's requests start in order, so this response proves that the oneway request was read.
    assert_eq!(client.route("no such topic").await, Err(17));
}

/// Returns whether this node routes to the broker. Returns `None` if the node lacks the topic but may be
/// behind.
async fn routes_to(node: &Node, broker: &Broker) -> Option<bool> {
    match Client::connect_when_listening(node.address()).await.route(&broker.topics[0].0).await {
        Ok(route) => Some(route["brokerDatas"].to_string().contains(&format!("\"{}\"", broker.address))),
        Err(17) => Some(false),
        Err(1) => None,
        Err(code) => panic!("code {code}"),
    }
}

pub(crate) async fn assert_stays(nodes: &[Node], broker: &Broker) {
    for node in nodes {
        let id = node.config.node_id;
        let stays = routes_to(node, broker).await == Some(true);
        assert!(stays, "{} is gone from node {id}: {:?}", broker.name, removals(node, broker));
    }
}

/// Waits until no node routes to the broker.
pub(crate) async fn gone(nodes: &[Node], broker: &Broker) {
    for node in nodes {
        let what = format!("{} is removed from node {}", broker.name, node.config.node_id);
        until(&what, async || routes_to(node, broker).await == Some(false)).await;
    }
}

/// A barrier: registers and disconnects another broker. When this returns, all earlier disconnects have been
/// processed.
pub(crate) async fn removal_barrier(nodes: &[Node], name: &str) {
    let other = Broker::new(name, 2);
    drop(registered_everywhere(nodes, &other).await);
    gone(nodes, &other).await;
}

/// Returns the cause of each of the broker's removals, from the node's audit log.
fn removals(node: &Node, broker: &Broker) -> Vec<Cause> {
    let table = node.running.node.table();
    let causes = table.change_feed().filter_map(|record| match &record.event {
        Event::BrokerRemoved { address, cause: RemovedBy::Removal(cause), .. }
            if **address == *broker.address =>
        {
            Some(*cause)
        }
        _ => None,
    });
    causes.collect()
}

/// Asserts that the broker was removed exactly once, by expiry. Returns its idle time in milliseconds.
fn assert_expired(node: &Node, broker: &Broker) -> u64 {
    let removals = removals(node, broker);
    let [Cause::Expired { idle_ms }] = removals[..] else {
        panic!("expected {} to expire exactly once, got {removals:?}", broker.name)
    };
    let timeout_ms = u64::try_from(broker.timeout_ms.unwrap()).unwrap();
    assert!(idle_ms >= timeout_ms, "{}: {idle_ms} of {timeout_ms} ms", broker.name);
    idle_ms
}

/// Runs `work` while brokers send heartbeats, each on its own connection.
async fn while_beating<T>(beats: &mut [(&mut Client, RemotingCommand)], work: impl Future<Output = T>) -> T {
    let beating = async {
        loop {
            for (client, beat) in &mut *beats {
                // The write fails if the broker has expired. The test then reports the removal and its cause.
                let _ = client.stream.write_all(&bytes_of(beat)).await;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        done = work => done,
        () = beating => unreachable!("the heartbeat loop never ends"),
    }
}
