//! Sends SIGTERM to a node under load from brokers and clients.

use crate::client::{Client, registration, request};
use crate::process::{Node, Play, leader, stable_cluster, status, until, until_broker_count};
use raft_namesrv::test_kit::wire::RemotingCommand;
use raft_namesrv::test_kit::wire::codes::request as code;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Delay between a client's rounds of requests.
const PAUSE: Duration = Duration::from_millis(2);
/// The topic that old brokers look up to find the members of their group.
const MEMBERS: &str = "rmq_sys_SYNC_BROKER_MEMBER_g";
const ADDRESS: &str = "10.0.0.1:10911";
/// Writes in flight when the shutdown begins. They run sequentially and must finish within two seconds.
const WRITES: usize = 4;

/// The lookups that a broker uses to find its own group.
fn group_lookups() -> [RemotingCommand; 2] {
    [
        request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", MEMBERS)]),
        request(code::GET_BROKER_MEMBER_GROUP, &[("clusterName", "C"), ("brokerName", "g")]),
    ]
}

/// Returns whether the lookup succeeded. Panics on an empty group, which would make the broker believe that
/// it is alone.
fn shows_group(response: &RemotingCommand) -> bool {
    if response.code == 1 {
        return false;
    }
    let body = String::from_utf8_lossy(&response.body);
    assert!(response.code == 0 && body.contains(ADDRESS), "code {}: {body}", response.code);
    true
}

/// Looks up the group until the node closes the connection.
fn look_up_until_closed(mut client: Client) {
    loop {
        for ask in group_lookups() {
            match client.call(&ask) {
                Ok(response) => drop(shows_group(&response)),
                Err(_) => return,
            }
        }
        std::thread::sleep(PAUSE);
    }
}

/// Checks that a surviving node serves every lookup, until it accepts a write after `stopped` is set.
fn use_survivor_until(stopped: &AtomicBool, at: SocketAddr, key: &str) {
    let mut client = Client::connect(at).unwrap();
    until("a write succeeds after the node has exited", || {
        let has_stopped = stopped.load(Ordering::Acquire);
        for ask in group_lookups() {
            assert!(shows_group(&client.call(&ask).unwrap()), "not ready at {at}");
        }
        client.call(&put(key, "v")).unwrap().code == 0 && has_stopped
    });
}

fn put(key: &str, value: &str) -> RemotingCommand {
    request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", key), ("value", value)])
}

#[test]
fn stopping_leader_finishes_in_flight_requests_under_load() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    let addresses: Vec<_> = nodes.iter().map(|node| node.at()).collect();
    let flags = ["--brokers", "5", "--topics", "50", "--period", "1", "--change-every-ms", "50"];
    let _play = Play::start(&addresses.join(","), &flags);
    let stopping = nodes.remove(leader(&nodes));
    let mut broker = Client::connect(nodes[0].address).unwrap();
    broker.call_ok(&registration("g", "0", ADDRESS, &[MEMBERS, "t"]));
    until_broker_count(nodes.iter().chain([&stopping]), 6);

    let stopped = AtomicBool::new(false);
    let at = stopping.address;
    let mut writer = Client::connect(at).unwrap();
    let mut reader = Client::connect(at).unwrap();
    let writes: Vec<_> = (0..WRITES).map(|n| put(&format!("w{n}"), "v")).collect();
    assert!(shows_group(&reader.call(&group_lookups()[0]).unwrap()));
    std::thread::scope(|scope| {
        scope.spawn(|| look_up_until_closed(reader));
        for (at, key) in nodes.iter().map(|node| node.address).zip(["a", "b"]) {
            let stopped = &stopped;
            scope.spawn(move || use_survivor_until(stopped, at, key));
        }
        for write in &writes {
            writer.send(write).unwrap();
        }
        let exit_code = stopping.terminate();
        stopped.store(true, Ordering::Release);
        assert_eq!(exit_code, 0);
    });

    let responses: Vec<_> = std::iter::from_fn(|| writer.next().ok()).collect();
    assert_eq!(responses.len(), WRITES, "an in-flight write got no response");
    // Acknowledged writes survive.
    let done = |write: &&RemotingCommand| {
        responses.iter().any(|response| response.opaque == write.opaque && response.code == 0)
    };
    for write in writes.iter().filter(done) {
        let fields = ["namespace", "key"].map(|field| (field, write.field(field).unwrap()));
        let ask = request(code::GET_KV_CONFIG, &fields);
        for node in &nodes {
            let mut client = Client::connect(node.address).unwrap();
            until("the acknowledged write is readable", || client.call(&ask).unwrap().code == 0);
        }
    }
}

/// Clients must not wait for an election, which takes longer than a shutdown in this test.
#[test]
fn stopping_leader_transfers_before_closing_connections() {
    // A node allows the transfer 1.5 s, which a busy machine can miss.
    until("a transfer has ended in time", || {
        let dir = tempfile::tempdir().unwrap();
        let mut nodes = stable_cluster(dir.path());
        let stopping = nodes.remove(leader(&nodes));
        let mut client = Client::connect(stopping.address).unwrap();
        client.call_ok(&request(code::GET_BROKER_CLUSTER_INFO, &[]));
        let term = |node: &Node| status(node)["term"].as_u64().unwrap();
        let before = term(&stopping);
        stopping.send_sigterm();
        assert!(client.next().is_err(), "the node closes the connection");
        let has_transferred = nodes.iter().any(|node| term(node) > before);
        let (exit_code, log) = stopping.wait_for_exit();
        assert_eq!(exit_code, 0, "{log:#?}");
        if log.iter().any(|line| line.contains("leadership could not be transferred")) {
            return false;
        }
        assert!(has_transferred, "the connection closed before the transfer");
        for node in &nodes {
            Client::connect(node.address).unwrap().call_ok(&put("key", "v"));
        }
        true
    });
}
