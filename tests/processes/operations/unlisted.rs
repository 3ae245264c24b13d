//! `route` and `why` show a topic that stays routed although its master does not list it.

use super::{attempt, single_node, succeed, three_nodes};
use crate::client::{Client, creating_topics, registration, with_counter};
use crate::process::{Node, leader, until};
use serde_json::{Value, json};

const FINDING: &str = "the master of b does not list 1 routed topic: orders";

/// Registers the master of `b` a number of times.
fn register(master: &mut Client, times: usize, counter: u32, topics: &[&str]) {
    let command = creating_topics("b", counter, topics);
    for _ in 0..times {
        until("the registration succeeds", || master.call(&command).unwrap().code == 0);
    }
}

fn unlisted(node: &Node, subject: &str) -> Value {
    succeed(node, &format!("why {subject} --json")).json()["unlisted"].clone()
}

fn of_b(names: &[&str]) -> Value {
    json!([{"broker": "b", "topics": {"count": names.len(), "names": names}}])
}

#[test]
fn topic_of_an_emptied_master_is_shown_until_it_is_created_again() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let mut master = Client::connect(node.address).unwrap();
    register(&mut master, 1, 9, &["orders", "kept"]);
    register(&mut master, 3, 1, &["kept"]);
    let route = succeed(&node, "route orders");
    assert!(route.line("10.0.0.1:1").ends_with(" not listed"), "{route:?}");
    for command in ["route orders", "why orders", "why b"] {
        let shown = succeed(&node, command);
        shown.line(FINDING);
        shown.line("mqadmin updateTopic");
    }
    assert_eq!(succeed(&node, "route orders --json").json()[0]["unlisted"], of_b(&["orders"]));
    assert!(succeed(&node, "route kept").line("10.0.0.1:1").ends_with(" ok"));
    assert_eq!(unlisted(&node, "kept"), json!([]));
    succeed(&node, "status --check-brokers --wait 60s").line("none marked");

    // The queues are the same, so the route does not change.
    master.call_ok(&with_counter(registration("b", "0", "10.0.0.1:1", &["orders"]), 2));
    assert_eq!(unlisted(&node, "orders"), json!([]));
    register(&mut master, 1, 2, &["orders", "kept"]);
    assert!(succeed(&node, "route orders").line("10.0.0.1:1").ends_with(" ok"));
}

#[test]
fn finding_follows_a_busy_master_and_ends_with_the_route() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let mut master = Client::connect(node.address).unwrap();
    register(&mut master, 1, 99, &["orders", "p", "q", "r"]);
    (1..=3).for_each(|counter| register(&mut master, 1, counter, &[]));
    for counter in 4..9 {
        register(&mut master, 1, counter, &["p"]);
        assert_eq!(unlisted(&node, "b"), of_b(&["orders", "q", "r"]), "version {counter}");
    }
    succeed(&node, "topics delete q");
    assert_eq!(unlisted(&node, "b"), of_b(&["orders", "r"]));
    succeed(&node, "brokers evict b");
    register(&mut master, 1, 8, &["p"]);
    assert_eq!(unlisted(&node, "b"), json!([]));
    assert_eq!(attempt(&node, "route orders").code, 1);
}

/// A follower usually takes the leader's word for a large body.
#[test]
fn follower_that_connects_later_finds_it_too() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = three_nodes(dir.path(), &[]);
    let first = leader(&nodes);
    let names: Vec<String> = (0..3000).map(|number| format!("topic-{number}")).collect();
    let topics: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut at_leader = Client::connect(nodes[first].address).unwrap();
    register(&mut at_leader, 1, 9, &[&topics[..], &["orders"]].concat());
    register(&mut at_leader, 4, 1, &topics);
    let follower = &nodes[(first + 1) % 3];
    let mut at_follower = Client::connect(follower.address).unwrap();
    until("the follower has the finding", || {
        register(&mut at_follower, 1, 1, &topics);
        succeed(follower, "why orders").stdout.contains(FINDING)
    });
}
