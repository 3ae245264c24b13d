//! `route` and `watch` find the other members from one address.

use super::{Broker, Finished, attempt, eventually, execute, succeed};
use crate::cli::watch::Watcher;
use crate::operator::until_listed;
use crate::process::{Node, SLOW_ELECTIONS, STABLE, cluster, cluster_behind, cluster_with, leader, until};
use crate::tcp_proxy::{State, TcpProxy};
use serde_json::Value;

/// Returns the addresses in the output of `route --json`.
fn addresses(route: &Finished) -> Vec<String> {
    let address = |lookup: &Value| lookup["address"].as_str().unwrap().to_owned();
    route.json().as_array().unwrap().iter().map(address).collect()
}

#[test]
fn route_compares_all_members_and_skips_those_that_do_not_respond() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster_with(dir.path(), STABLE);
    until_listed(&nodes);
    let _broker = Broker::master(&nodes[1], "a", "10.0.0.1:1", &["orders"]);
    let expected = [1, 0, 2].map(|at| nodes[at].at());
    let all =
        eventually(&nodes[1], "route orders --linearizable --json", |route| addresses(route) == expected)
            .json();
    assert!(all[0]["discovered"] == false && all[1]["discovered"] == true, "{all}");
    eventually(&nodes[1], "route orders", |route| route.stdout.matches("the same as").count() == 2);

    assert_eq!(addresses(&succeed(&nodes[1], "route orders --json --no-discover")), [nodes[1].at()]);
    let listed =
        execute(&format!("route orders --json --timeout-ms 20000 -n {},{}", nodes[2].at(), nodes[0].at()));
    assert_eq!(addresses(&listed), [nodes[2].at(), nodes[0].at()]);

    let leading = nodes.remove(leader(&nodes));
    let (dead, paused) = (nodes.remove(0).at(), nodes.remove(0));
    paused.pause(true);
    until("both members are skipped", || {
        let route = execute(&format!("route orders --json --timeout-ms 3600000 -n {}", leading.at()));
        assert!(route.code == 0 && addresses(&route) == [leading.at()], "{route:?}");
        route.stderr.contains(&dead) && route.stderr.contains(&paused.at())
    });
}

#[test]
fn only_the_given_address_decides_the_exit_code_of_route() {
    let dir = tempfile::tempdir().unwrap();
    let mut proxies = Vec::new();
    let nodes = cluster_behind(dir.path(), SLOW_ELECTIONS, |at, address| {
        proxies.truncate(at);
        proxies.push(TcpProxy::to_peer_port(address));
        proxies[at].address
    });
    until_listed(&nodes);
    let _first = Broker::master(&nodes[0], "a", "10.0.0.1:1", &["orders"]);
    eventually(&nodes[0], "route orders", |route| route.stdout.matches("the same as").count() == 2);
    let cut = (leader(&nodes) + 1) % 3;
    let (lagging, current) = (&nodes[cut], &nodes[(cut + 1) % 3]);
    proxies[cut].set(State::Blocked);
    proxies.iter().for_each(|proxy| proxy.set_blocked(cut + 1, true));
    let _second = Broker::master(current, "b", "10.0.0.2:1", &["orders", "new"]);

    for topic in ["orders", "new"] {
        let route =
            eventually(current, &format!("route {topic}"), |route| route.stderr.contains(&lagging.at()));
        assert!(route.stdout.starts_with(&format!("{topic} at {}", current.at())), "{route:?}");
    }
    assert_eq!(attempt(lagging, "route new").code, 1);
    let both = execute(&format!("route orders --timeout-ms 20000 -n {},{}", current.at(), lagging.at()));
    assert!(both.code == 1 && both.stderr.contains("differ"), "{both:?}");
}

#[test]
fn watch_fails_over_from_its_only_address_without_a_gap() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    let put = |node: &Node, key: &str| eventually(node, &format!("kv put n {key} v"), |_| true);
    put(&nodes[0], "key-0");
    let watchers = [["-n", &nodes[0].at()], ["--http", &nodes[0].http()]]
        .map(|[flag, address]| Watcher::start(&["--from", "0", flag, address]));
    for watcher in &watchers {
        watcher.line("key-0");
    }
    nodes.remove(0).kill();
    for key in ["key-1", "key-2"] {
        put(&nodes[0], key);
        for watcher in &watchers {
            let line = watcher.line("key-");
            assert!(line.contains(key), "{key} was skipped, or another key was repeated: {line}");
        }
    }
}
