//! Helpers for testing which brokers survive a fault. The rules themselves are tested in simulated time, in
//! `src/liveness/tests` and `tests/sim`.

use crate::client::{Client, registration};
use crate::process::{Node, Play, metric, removed, until, until_broker_count, why_removed};
use std::time::Duration;

/// Timeout for a broker that sends a heartbeat every second.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
/// The shortest timeout that a node enforces.
pub(crate) const TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// Address of the broker that [`live_broker`] starts.
const LIVE: &str = "127.0.0.1:30000";

/// Starts a broker that registers once per connection, so that only heartbeats keep it alive. Waits until
/// `nodes` have it.
pub(crate) fn live_broker(nodes: &[Node], addresses: &[String]) -> Play {
    let timeout_ms = TIMEOUT.as_millis().to_string();
    let flags = ["--brokers", "1", "--topics", "3", "--period", "3600", "--timeout-ms", "60000"];
    let play =
        Play::start(&addresses.join(","), &[&flags[..], &["--broker-timeout-ms", &timeout_ms]].concat());
    until_broker_count(nodes, 1);
    play
}

/// Like [`live_broker`], with a connection to every node.
pub(crate) fn live_broker_on_all_nodes(nodes: &[Node]) -> Play {
    let play = live_broker(nodes, &nodes.iter().map(Node::at).collect::<Vec<_>>());
    until_registered(nodes, 1);
    play
}

/// Waits until each node has itself acknowledged `count` registrations. A broker in a node's table does not
/// imply a connection to that node.
pub(crate) fn until_registered(nodes: &[Node], count: u64) {
    const ACKNOWLEDGED: &str = "rocketmq_namesrv_request_duration_seconds_count{code=\"103\",result=\"0\"}";
    for node in nodes {
        until("brokers register", || node.get("/metrics").body.contains(ACKNOWLEDGED));
        until("all brokers register", || metric::<u64>(node, ACKNOWLEDGED) >= count);
    }
}

/// Registers a broker that keeps its connection open and sends no heartbeats.
pub(crate) fn silent_broker(node: &Node, address: &str, timeout: Duration) -> Client {
    let register = registration("silent", "0", address, &["t0", "t1"])
        .with("heartbeatTimeoutMillis", &timeout.as_millis().to_string());
    let mut client = Client::connect(node.address).unwrap();
    until("the broker is registered", || client.call(&register).unwrap().code == 0);
    client
}

/// Waits until `timeout` has passed on the leader's clock, which stands still without a quorum: registers a
/// silent broker and waits for its expiry. Every removal that was due earlier has then been applied on
/// `node`.
pub(crate) fn outlast(node: &Node, timeout: Duration) {
    let (expired, _) = removed(node);
    let _silent = silent_broker(node, "10.0.0.99:10911", timeout);
    until("the silent broker expires", || removed(node).0 > expired);
}

/// Asserts that the broker from [`live_broker`] was never removed.
pub(crate) fn assert_live_broker_stayed<'a>(nodes: impl IntoIterator<Item = &'a Node>) {
    for node in nodes {
        assert_eq!(why_removed(node, LIVE), [""; 0], "at {}", node.at());
    }
}
