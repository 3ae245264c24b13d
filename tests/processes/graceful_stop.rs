//! A node that gets SIGTERM while brokers and clients are busy with it.

use crate::client::{Client, registration, request};
use crate::process::{Node, Play, leader, stable_cluster, status, until, until_there_are};
use raft_namesrv::wire::RemotingCommand;
use raft_namesrv::wire::codes::request as code;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Between two rounds of requests of a client.
const PAUSE: Duration = Duration::from_millis(2);
/// Topic by which old brokers look for the members of their group.
const MEMBERS: &str = "rmq_sys_SYNC_BROKER_MEMBER_g";
const ADDRESS: &str = "10.0.0.1:10911";
/// Writes that are under way when the stop begins: one after the other, and there are two seconds for them.
const WRITES: usize = 4;

/// Look-ups by which a broker finds its own group.
fn group_look_ups() -> [RemotingCommand; 2] {
    [
        request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", MEMBERS)]),
        request(code::GET_BROKER_MEMBER_GROUP, &[("clusterName", "C"), ("brokerName", "g")]),
    ]
}

/// Whether the group was shown. An empty one would make its broker believe that it is alone.
fn shows_group(answer: &RemotingCommand) -> bool {
    if answer.code == 1 {
        return false;
    }
    let body = String::from_utf8_lossy(&answer.body);
    assert!(answer.code == 0 && body.contains(ADDRESS), "code {}: {body}", answer.code);
    true
}

/// Looks the group up until the node is gone.
fn look_up_until_closed(mut client: Client) {
    loop {
        for ask in group_look_ups() {
            match client.ask(&ask) {
                Ok(answer) => drop(shows_group(&answer)),
                Err(_) => return,
            }
        }
        std::thread::sleep(PAUSE);
    }
}

/// At a node that stays each look-up is answered, and writes are again and again.
fn go_on_until(ended: &AtomicBool, at: SocketAddr, key: &str) {
    let mut client = Client::connect(at).unwrap();
    until("a write succeeds after the node has exited", || {
        let has_ended = ended.load(Ordering::Acquire);
        for ask in group_look_ups() {
            assert!(shows_group(&client.ask(&ask).unwrap()), "not ready at {at}");
        }
        client.ask(&put(key, "v")).unwrap().code == 0 && has_ended
    });
}

fn put(key: &str, value: &str) -> RemotingCommand {
    request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", key), ("value", value)])
}

#[test]
fn a_leader_that_stops_under_load_answers_what_it_has_and_the_others_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    let addresses: Vec<_> = nodes.iter().map(|node| node.at()).collect();
    let flags = ["--brokers", "5", "--topics", "50", "--period", "1", "--change-every-ms", "50"];
    let _play = Play::start(&addresses.join(","), &flags);
    let stops = nodes.remove(leader(&nodes));
    let mut of_broker = Client::connect(nodes[0].address).unwrap();
    of_broker.done(&registration("g", "0", ADDRESS, &[MEMBERS, "t"]));
    until_there_are(nodes.iter().chain([&stops]), 6);

    let (ended, at) = (AtomicBool::new(false), stops.address);
    let (mut writer, mut asker) = (Client::connect(at).unwrap(), Client::connect(at).unwrap());
    let writes: Vec<_> = (0..WRITES).map(|n| put(&format!("w{n}"), "v")).collect();
    assert!(shows_group(&asker.ask(&group_look_ups()[0]).unwrap()));
    std::thread::scope(|scope| {
        scope.spawn(|| look_up_until_closed(asker));
        for (at, key) in nodes.iter().map(|node| node.address).zip(["a", "b"]) {
            let ended = &ended;
            scope.spawn(move || go_on_until(ended, at, key));
        }
        for write in &writes {
            writer.send(write).unwrap();
        }
        let exit_code = stops.terminate();
        ended.store(true, Ordering::Release);
        assert_eq!(exit_code, 0);
    });

    let answers: Vec<_> = std::iter::from_fn(|| writer.next().ok()).collect();
    assert_eq!(answers.len(), WRITES, "each that was under way is answered");
    // What was acknowledged stays.
    let done = |write: &&RemotingCommand| {
        answers.iter().any(|answer| answer.opaque == write.opaque && answer.code == 0)
    };
    for write in writes.iter().filter(done) {
        let fields = ["namespace", "key"].map(|field| (field, write.field(field).unwrap()));
        let ask = request(code::GET_KV_CONFIG, &fields);
        for node in &nodes {
            let mut client = Client::connect(node.address).unwrap();
            until("an acknowledged write is there", || client.ask(&ask).unwrap().code == 0);
        }
    }
}

/// No client waits for an election, which takes longer here than a node takes to stop.
#[test]
fn a_leader_that_stops_transfers_the_leadership_before_it_closes_connections() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    let stops = nodes.remove(leader(&nodes));
    let mut client = Client::connect(stops.address).unwrap();
    client.done(&request(code::GET_BROKER_CLUSTER_INFO, &[]));
    let term = |node: &Node| status(node)["term"].as_u64().unwrap();
    let before = term(&stops);
    stops.send_sigterm();
    assert!(client.next().is_err(), "the node closes the connection");
    assert!(nodes.iter().any(|node| term(node) > before), "it closed the connection first");
    let (exit_code, log) = stops.ended();
    assert_eq!(exit_code, 0, "{log:#?}");
    for node in &nodes {
        Client::connect(node.address).unwrap().done(&put("key", "v"));
    }
}
