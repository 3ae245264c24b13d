//! The controller, with simulated brokers on paused time. `tests/processes/controller` covers its commands,
//! alerts and metrics.

mod availability;
pub(crate) mod broker;
mod cut_off_node;
mod default_groups;
mod designations;
mod hidden_topics;
mod java_quirks;
mod lost_logs;
mod newcomers;
mod plain;
mod reported_faults;
mod requests;
mod returning_masters;
mod routes;
mod shared_faults;
mod short_members;
mod step_downs;
mod switchover;
mod uncopied_topics;

use crate::client::request;
use crate::nodes::{self, Node, simulated};
use broker::{Replica, State, ask};
use raft_namesrv::test_kit::wire::RemotingCommand;
use raft_namesrv::test_kit::wire::codes::request::UPDATE_NAMESRV_CONFIG;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use storage::controller::{Election, GroupChange};
use storage::outcome::Event;
use tokio::time::sleep;

/// The heartbeat timeout of all brokers.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The broker name in tests that have only one group.
const NAME: &str = "g";

/// Starts a cluster with the controller switched on.
async fn cluster(size: u16) -> Vec<Node> {
    let nodes = simulated::cluster(size).await;
    assert_eq!(set(&nodes[0], "enableControllerInNamesrv=true").await.code, 0);
    nodes::same_revision(&nodes).await;
    nodes
}

async fn set(node: &Node, setting: &str) -> RemotingCommand {
    ask(node.address(), &request(UPDATE_NAMESRV_CONFIG, &[]).with_body(setting.to_owned())).await
}

fn addresses(nodes: &[Node]) -> Vec<SocketAddr> {
    nodes.iter().map(Node::address).collect()
}

/// See [`broker::group`].
async fn group<const N: usize>(nodes: &[Node]) -> [Replica; N] {
    broker::group(&addresses(nodes), NAME, TIMEOUT).await
}

async fn state(node: &Node) -> State {
    broker::state(node.address(), NAME).await
}

async fn until_master(node: &Node, master: Option<i64>) -> State {
    broker::until_master(node.address(), NAME, master).await
}

/// Lets enough time pass for any election that is due.
async fn outlast_timeout() {
    sleep(TIMEOUT * 2).await;
}

/// Asserts that a group of two stays as [`group`] left it.
async fn assert_no_election(node: &Node) {
    outlast_timeout().await;
    assert_eq!(state(node).await, State::new(Some(1), 1, &[1, 2], 2), "{:?}", elections(node));
}

/// Returns the elections in a node's history, oldest first.
fn elections(node: &Node) -> Vec<Election> {
    let table = node.running.node.table();
    let elections = table.change_feed().filter_map(|record| match &record.event {
        Event::GroupChanged { change, .. } => match &**change {
            GroupChange::MasterElected(election) => Some(election.clone()),
            _ => None,
        },
        _ => None,
    });
    elections.collect()
}

/// Returns the brokers that clients are sent to, by nameserver id.
async fn route(node: &Node) -> BTreeMap<i64, String> {
    let lookup =
        request(105, &[("topic", NAME), ("acceptStandardJsonOnly", "true"), ("__READ_MODE", "linearizable")]);
    let reply = ask(node.address(), &lookup).await;
    assert_eq!(reply.code, 0, "{reply:?}");
    serde_json::from_value(crate::client::json_of(&reply)["brokerDatas"][0]["brokerAddrs"].take()).unwrap()
}

fn routed<const N: usize>(brokers: [(i64, &Replica); N]) -> BTreeMap<i64, String> {
    brokers.map(|(id, replica)| (id, replica.address())).into()
}
