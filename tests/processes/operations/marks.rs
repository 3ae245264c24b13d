//! `status`, `brokers`, `route` and `why` show the health of brokers and topics.

use super::{Broker, assert_fails, attempt, eventually, single_node, succeed, three_nodes};
use crate::client::{Client, registration, request};
use crate::process::{Node, metric, until, until_broker_count};
use raft_namesrv::test_kit::wire::codes::request as code;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

fn has_mark(marked: &Value, broker: &str, mark: &str) -> bool {
    let mut items = marked.as_array().unwrap().iter();
    items.any(|item| item["broker"] == broker && item["marks"].as_array().unwrap().contains(&mark.into()))
}

/// Asserts that all four commands show a mark, by its name in JSON and by its `text` otherwise.
pub(super) fn assert_marked(node: &Node, broker: &str, topic: &str, mark: &str, text: &str) {
    let is_shown = |stdout: &str| stdout.lines().any(|line| line.contains(broker) && line.contains(text));
    eventually(node, "brokers --json", |list| has_mark(&list.json(), broker, mark));
    eventually(node, &format!("route {topic} --json"), |route| {
        has_mark(&route.json()[0]["marked"], broker, mark)
    });
    eventually(node, &format!("route {topic}"), |route| is_shown(&route.stdout));
    assert!(has_mark(&succeed(node, &format!("why {topic} --json")).json()["marked"], broker, mark));
    assert!(has_mark(&attempt(node, "status --json").json()["brokers"]["marked"], broker, mark));
    for command in ["status", "brokers", &format!("why {topic}"), &format!("why {broker}")] {
        let finished = attempt(node, command);
        assert!(is_shown(&finished.stdout), "{command}: {finished:?}");
    }
    assert_eq!(attempt(node, "status --check-brokers").code, 5);
    if !["held", "overdue"].contains(&mark) {
        let name = format!("rocketmq_namesrv_broker_names_marked{{mark=\"{}\"}}", mark.replace('-', "_"));
        assert!(metric::<u64>(node, &name) > 0, "{name}");
    }
}

/// Asserts that the nodes are healthy, and that `orders` is the only topic without a writable queue.
fn assert_orders_is_unwritable(node: &Node) {
    let status = succeed(node, "status");
    status.line("1 topic without a writable queue: orders");
    assert!(status.stdout.lines().last().unwrap().starts_with("brokers need attention"), "{status:?}");
    let status = succeed(node, "status --json").json();
    assert!(status["healthy"] == true && status["brokers"]["healthy"] == false, "{status}");
    assert_eq!(status["brokers"]["unwritableTopics"], json!({"count": 1, "names": ["orders"]}));
    assert_fails(node, "status --check-brokers", 5, "1 topic without a writable queue");
    assert_eq!(metric::<u64>(node, "rocketmq_namesrv_topics_unwritable{scope=\"all\"}"), 1);
    succeed(node, "route orders").line("orders has no writable queue");
    succeed(node, "why orders").line("orders has no writable queue");
    assert_eq!(succeed(node, "route orders --json").json()[0]["writable"], false);
    assert_eq!(succeed(node, "why orders --json").json()["writable"], false);
}

fn assert_all_is_well(node: &Node) {
    let status = succeed(node, "status --check-brokers --wait 60s");
    assert!(status.stdout.contains("\nbrokers: 1 broker name, none marked\nhealthy; "), "{status:?}");
    assert!(succeed(node, "brokers").line("10.0.0.1:1").ends_with(" ok"));
    let route = eventually(node, "route orders", |route| route.line("10.0.0.1:1").ends_with(" ok"));
    assert!(!route.stdout.contains("writable"), "{route:?}");
    let why = succeed(node, "why orders --json").json();
    assert!(why["writable"] == true && why["marked"] == json!([]), "{why}");
}

#[test]
fn missing_master_wiped_permission_and_drain_are_marked_until_they_end() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    succeed(&node, "status --check-brokers --wait 60s").line("brokers: none registered");
    let mut master = Broker::master(&node, "broker-a", "10.0.0.1:1", &["orders"]);
    let _slave = Broker::start(&node, "broker-a", "1", "10.0.0.2:1", &["orders"]);
    assert_all_is_well(&node);

    master.unregister();
    assert_marked(&node, "broker-a", "orders", "no-master", "no master");
    assert_orders_is_unwritable(&node);
    master.register(&["orders"]);
    assert_all_is_well(&node);

    let mut admin = Client::connect(node.address).unwrap();
    admin.call_ok(&request(code::WIPE_WRITE_PERM_OF_BROKER, &[("brokerName", "broker-a")]));
    assert_marked(&node, "broker-a", "orders", "write-wiped", "write permission wiped");
    assert_orders_is_unwritable(&node);
    admin.call_ok(&request(code::ADD_WRITE_PERM_OF_BROKER, &[("brokerName", "broker-a")]));
    assert_all_is_well(&node);

    succeed(&node, "brokers drain broker-a");
    assert_marked(&node, "broker-a", "orders", "drained", "drained");
    assert_orders_is_unwritable(&node);
    succeed(&node, "brokers undrain broker-a");
    assert_all_is_well(&node);
}

#[test]
fn unusable_address_is_marked_and_hidden_spaces_are_shown() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    for address in ["0.0.0.0:1", "10.0.0.1 :1", "10.0.0.1:1 "] {
        let mut broker = Broker::master(&node, "broker-a", address, &["orders"]);
        assert_marked(&node, "broker-a", "orders", "bad-address", "unusable address");
        assert_eq!(succeed(&node, "brokers").stdout.contains('"'), address.ends_with(' '));
        broker.unregister();
    }
    let _twins = [("b", "10.0.0.2:1"), ("b ", "10.0.0.3:1"), ("b\u{a0}", "10.0.0.4:1")]
        .map(|(name, address)| Broker::master(&node, name, address, &["orders"]));
    for listed in ["brokers", "route orders"].map(|command| succeed(&node, command)) {
        assert!(!listed.line("10.0.0.2:1").contains('"'), "{listed:?}");
        assert!(listed.line("10.0.0.3:1").contains(r#""b ""#), "{listed:?}");
        assert!(listed.line("10.0.0.4:1").contains(r#""b\u{a0}""#), "{listed:?}");
    }
}

#[test]
fn loopback_address_from_another_host_is_marked_but_healthy() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &["-DtrustedProxies=127.0.0.1"]);
    let _local = Broker::master(&node, "local", "127.0.0.1:1", &["orders"]);
    let mut remote = Client::connect(node.address).unwrap();
    remote.send_bytes(b"PROXY TCP4 10.0.0.9 10.0.0.1 40000 9876\r\n").unwrap();
    remote.call_ok(&registration("remote", "0", "localhost:2", &["orders", "other"]));
    let status = succeed(&node, "status --check-brokers --wait 60s");
    assert!(status.line("remote").contains("loopback address"), "{status:?}");
    status.line("1 of 2 broker names marked");
}

#[test]
fn node_without_a_majority_reports_only_what_it_has_seen() {
    for keeps_leader in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut nodes = three_nodes(dir.path(), &[]);
        let last = nodes.remove((crate::process::leader(&nodes) + usize::from(!keeps_leader)) % 3);
        let register = |name: &str, address: &str, timeout_ms: &str| {
            let mut broker = Client::connect(last.address).unwrap();
            broker.call_ok(
                &registration(name, "0", address, &["orders", "other"])
                    .with("heartbeatTimeoutMillis", timeout_ms),
            );
            broker
        };
        let (_running, dying) =
            (register("running", "10.0.0.1:1", "600000"), register("dying", "10.0.0.2:1", "600000"));
        let _silent = register("silent", "10.0.0.3:1", "15000");
        drop(nodes);
        drop(dying);
        let listed =
            eventually(&last, "brokers", |listed| listed.line("silent").ends_with("heartbeat overdue"));
        assert!(listed.line("running").ends_with(" ok"), "{listed:?}");
        assert!(listed.line("dying").ends_with("state unknown"), "{listed:?}");
    }
}

/// The guard keeps the brokers registered, so they stay overdue for as long as the test needs.
#[test]
fn held_brokers_are_marked_and_become_overdue() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    // A node would dial a broker on loopback, and remove it 5 s after its port has closed.
    let register = |number: u16| {
        let (name, address) = (format!("broker-{number}"), format!("10.0.0.1:{number}"));
        let mut broker = Client::connect(node.address).unwrap();
        broker.call_ok(
            &registration(&name, "0", &address, &["orders", "other"]).with("heartbeatTimeoutMillis", "15000"),
        );
        broker
    };
    drop((1..=10).map(register).collect::<Vec<_>>());
    let list =
        eventually(&node, "brokers --json", |list| list.stdout.matches("\"held\"").count() == 4).json();
    let broker = list[0]["broker"].as_str().unwrap();
    assert_marked(&node, broker, "orders", "held", "held by the eviction guard");
    assert_marked(&node, broker, "orders", "overdue", "heartbeat overdue");
}

#[test]
fn names_without_a_process_are_listed_only_as_text() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    drop(Broker::master(&node, "died", "10.0.0.1:1", &["orders"]));
    until_broker_count([&node], 0);
    succeed(&node, "brokers drain planned --force");

    let list = succeed(&node, "brokers");
    assert!(list.line("died").contains("lost") && list.line("planned").contains("drained"), "{list:?}");
    assert_eq!(succeed(&node, "brokers --json").json(), json!([]));
    assert!(!succeed(&node, "brokers --cluster C").stdout.contains("planned"));
    succeed(&node, "brokers --cluster C").line("died");
    assert!(succeed(&node, "status").line("died").contains("lost"));
    assert!(succeed(&node, "why died").line("died: ").contains("lost"));
    assert_fails(&node, "status --check-brokers", 5, "2 marked broker names");
}

#[test]
fn broker_health_is_unknown_at_a_node_that_is_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = three_nodes(dir.path(), &[]);
    let stopped = nodes.pop().unwrap().kill();
    drop(nodes);
    // By default it would be ready after three seconds, without a leader.
    let node = stopped.start_once_with(&["-DserveAfterRecoveryWait=false"]);
    let status = format!("status --http {}", node.http());
    until("the health of the brokers is unknown", || {
        attempt(&node, &status).stdout.contains("brokers: unknown")
    });
    let checked = attempt(&node, &format!("{status} --check-brokers --json"));
    let brokers = &checked.json()["brokers"];
    assert!(checked.code == 5 && brokers["healthy"].is_null() && brokers["error"].is_string(), "{checked:?}");
}

#[test]
fn output_stays_short_for_a_topic_on_300_marked_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let mut brokers = Client::connect(node.address).unwrap();
    for number in 0..300 {
        let (name, address) = (format!("broker-{number}"), format!("10.0.0.1:{}", number + 1));
        brokers.call_ok(
            &registration(&name, "0", &address, &["wide", "other"]).with("heartbeatTimeoutMillis", "3600000"),
        );
        brokers.call_ok(&request(code::WIPE_WRITE_PERM_OF_BROKER, &[("brokerName", &name)]));
    }
    for (command, lines_max, rest) in [("why wide", 70, "290 more"), ("status", 20, "and 290 more")] {
        let finished = succeed(&node, command);
        finished.line(rest);
        assert!(finished.stdout.lines().count() <= lines_max, "{finished:?}");
        assert!(finished.stdout.lines().all(|line| line.len() < 300), "{finished:?}");
    }
    assert_eq!(succeed(&node, "why wide --json").json()["marked"].as_array().unwrap().len(), 300);
}

#[test]
fn dead_slave_is_shown_with_its_last_address() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _master = Broker::master(&node, "broker-a", "10.0.0.1:1", &["orders"]);
    drop(Broker::start(&node, "broker-a", "1", "10.0.0.2:1", &["orders"]));
    assert_marked(&node, "broker-a", "orders", "single-copy", "sends may be refused");
    succeed(&node, "status").line("replica lost (last at 10.0.0.2:1)");
    assert!(succeed(&node, "brokers").line("10.0.0.2:1").ends_with(" lost"));
}

#[test]
fn broker_that_registers_later_does_not_share_an_address_in_a_view() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let mut first = Broker::master(&node, "broker-a", "10.0.0.1:1", &["orders"]);
    succeed(&node, "views set office --clients 192.0.2.0/24 --map 10.0.0.1=gateway --map 10.0.0.2=gateway");
    let mapped = || succeed(&node, "route orders --as-client 192.0.2.1").stdout.matches("gateway:1").count();
    assert_eq!(mapped(), 1);
    let _second = Broker::master(&node, "broker-b", "10.0.0.2:1", &["orders"]);
    assert_eq!(mapped(), 0);
    assert_marked(&node, "broker-b", "orders", "address-clash", "address clash");
    first.unregister();
    assert_eq!(mapped(), 1);
}

#[test]
fn drain_of_the_last_name_in_a_zone_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let mut brokers = Client::connect(node.address).unwrap();
    for (name, zone) in [("east-1", "East"), ("east-2", "east"), ("west-1", "west")] {
        let command = registration(name, "0", &format!("{name}:1"), &["orders", "TBW102"]);
        brokers.call_ok(&command.with("__ZONE_NAME", zone).with("heartbeatTimeoutMillis", "3600000"));
    }
    let stranded = "1 topic without a writable queue in zone east: orders";
    assert_eq!(succeed(&node, "brokers drain east-1").stderr, "");
    assert!(!succeed(&node, "status").stdout.contains("zone"));
    assert!(succeed(&node, "brokers drain east-2 --dry-run").stderr.contains(stranded));
    succeed(&node, "brokers drain east-2");
    succeed(&node, "status").line(stranded);
    assert_eq!(succeed(&node, "status --json").json()["brokers"]["strandedZones"][0]["zone"], "east");
    assert_eq!(metric::<u64>(&node, "rocketmq_namesrv_topics_unwritable{scope=\"zone\"}"), 1);
}

#[test]
fn route_of_a_node_without_a_leader_is_flagged() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = three_nodes(dir.path(), &[]);
    let _master = Broker::master(&nodes[0], "broker-a", "10.0.0.1:1", &["orders"]);
    eventually(&nodes[0], "route orders --json", |route| route.json()[0]["stale"] == false);
    nodes.truncate(1);
    eventually(&nodes[0], "route orders --no-discover", |route| route.stderr.contains("may be out of date"));
    assert_eq!(succeed(&nodes[0], "route orders --no-discover --json").json()[0]["stale"], true);
}

#[test]
#[ignore = "takes over two minutes; CI runs it"]
fn broker_at_one_of_three_nodes_is_marked_and_the_drain_of_that_node_warns() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = three_nodes(dir.path(), &["-DhttpTrustLoopback=true"]);
    let mut brokers: Vec<_> =
        nodes.iter().map(|node| Broker::master(node, "everywhere", "10.0.0.1:1", &["orders"])).collect();
    let begun = Instant::now();
    let mut alone = Broker::master(&nodes[1], "alone", "10.0.0.2:1", &["orders"]);
    while !attempt(&nodes[0], "status").stdout.contains("alone: connected to one node") {
        assert!(begun.elapsed().as_secs() < 300, "the broker is not marked");
        // The nodes close idle connections.
        brokers.iter_mut().chain([&mut alone]).for_each(|broker| broker.register(&["orders"]));
        std::thread::sleep(Duration::from_secs(2));
    }
    assert!(begun.elapsed().as_secs() >= 115);
    for node in &nodes {
        succeed(node, "status --check-brokers").line("brokers: 1 of 2 broker names marked");
    }
    let drained = super::execute(&format!("drain --http {}", nodes[1].http()));
    assert!(
        drained.code == 0 && drained.stderr.contains("alone at 10.0.0.2:1 had no connection"),
        "{drained:?}"
    );
    let other = super::execute(&format!("drain --http {}", nodes[2].http()));
    assert!(other.code == 0 && !other.stderr.contains("alone"), "{other:?}");
}

#[test]
fn brokers_with_a_copied_configuration_are_marked() {
    for (name, address, expected) in [
        ("broker-a", "10.0.0.2:1", "10.0.0.1:1 and 10.0.0.2:1 both register as broker-a id 0"),
        ("broker-b", "10.0.0.1:1", "both register the address 10.0.0.1:1; correct brokerIP1"),
        ("broker-a", "10.0.0.1:1", "two processes, from 127.0.0.1, register as broker-a id 0"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let node = single_node(dir.path(), &[]);
        let mut brokers = [
            Broker::master(&node, "broker-a", "10.0.0.1:1", &["orders"]),
            Broker::master(&node, name, address, &["orders"]),
        ];
        assert!(!attempt(&node, "status").stdout.contains("conflict"), "a move or a rename");
        until("they have registered often enough", || {
            for (broker, version) in brokers.iter_mut().zip([10, 20]) {
                broker.data_version = version;
                broker.register(&["orders"]);
            }
            attempt(&node, "status").stdout.contains(expected)
        });
        assert_marked(&node, name, "orders", "conflict", "conflict");
        assert!(attempt(&node, "status").line("  broker-a: conflict").contains(expected));
        assert!(attempt(&node, "brokers").stderr.contains(expected));
    }
}

#[test]
fn status_counts_the_brokers_that_no_running_node_has_heard() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = three_nodes(dir.path(), &[]);
    let start =
        |node: &Node, n: u8| Broker::master(node, &format!("b{n}"), &format!("10.0.0.{n}:1"), &["orders"]);
    let _before = [1, 2].map(|n| start(&nodes[0], n));
    until_broker_count(&nodes, 2);
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let nodes: Vec<_> = stopped.iter().map(|node| node.start_unready()).collect();
    crate::process::all_ready(&nodes);
    let says = |node, text| eventually(node, "status", |status| status.stdout.contains(text));
    for node in &nodes {
        says(node, "\n2 brokers in the routes that no running node has heard");
    }
    let _first = start(&nodes[0], 1);
    says(&nodes[1], "\n1 broker in the routes");
    let _second = start(&nodes[2], 2);
    says(&nodes[1], "none marked\nhealthy");
}
