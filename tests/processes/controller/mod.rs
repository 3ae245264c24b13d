//! The controller in real processes: its commands, alerts and metrics, and one smoke test per kind of fault.
//! `tests/in_process/controller` covers the rules.

#[expect(dead_code, reason = "the tests on paused time use the rest")]
#[path = "../../in_process/controller/broker.rs"]
pub(crate) mod broker;
mod commands;
mod failover;
mod hidden_topics;
mod import;
mod maintenance;
mod restore;
mod shutdown;
mod switchover;

use crate::process::{Node, free_address, json_of, until};
use broker::{Replica, State};
use serde_json::Value;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

pub(crate) const ON: &str = "-DenableControllerInNamesrv=true";
/// The broker name of the only group.
const NAME: &str = "g";
/// A heartbeat timeout that no test waits out.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(600);
/// A heartbeat timeout for tests that wait for it. All brokers share the test's thread, so a busy machine
/// interrupts all of them, which causes no election.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts a single node with the controller on. It keeps its address across restarts.
fn node(data: &Path) -> Node {
    node_at(data, &free_address())
}

fn node_at(data: &Path, address: &str) -> Node {
    let (peers, http) = (free_address(), free_address());
    let node = Node::start(data, &[ON, "--listen", address, "--peer-listen", &peers, "--http-listen", &http]);
    until_version_5(&node);
    node
}

fn until_version_5(node: &Node) {
    until("the cluster version allows the controller", || {
        crate::process::status(node)["clusterVersion"].as_u64() >= Some(5)
    });
}

fn addresses(nodes: &[Node]) -> Vec<SocketAddr> {
    nodes.iter().map(|node| node.address).collect()
}

async fn state(node: &Node) -> State {
    broker::state(node.address, NAME).await
}

async fn until_master(node: &Node, master: Option<i64>) -> State {
    broker::until_master(node.address, NAME, master).await
}

/// Returns the group as `controller status` shows it.
fn status(node: &Node) -> Value {
    json_of(&["controller", "status", NAME, "--json", "--timeout-ms", "20000", "--http", &node.http()])["groups"][0].take()
}

fn until_problem(node: &Node, code: Option<&str>) {
    until(&format!("the group's problem is {code:?}"), || {
        let response = node.get(&format!("/api/v1/controller?broker={NAME}"));
        let view: Value = response.body.parse().unwrap();
        response.status == 200 && view["groups"][0]["problem"]["code"].as_str() == code
    });
}

/// Starts a group, kills its master, and waits for the slave to take over.
pub(crate) async fn assert_fails_over(nodes: &[Node]) {
    let [master, mut slave]: [Replica; 2] = broker::group(&addresses(nodes), NAME, LONG_TIMEOUT).await;
    master.kill().await;
    assert_eq!(slave.notice(2).await, State::new(Some(2), 2, &[2], 3));
}
