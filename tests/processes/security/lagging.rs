//! What the cluster has withdrawn, a node that lacks that change does not grant.

use super::operators::{UNTRUSTING, all_routes, first_token, status_with};
use super::{Files, connect, signed, words};
use crate::client::registration;
use crate::cluster::partitions::{behind_proxies, partition};
use crate::operator::until_exits;
use crate::process::{Node, PATIENCE, STABLE, failure_of, leader, status, stdout_of, until};
use crate::tcp_proxy::State;
use std::io::{BufRead, BufReader, Write};

#[test]
fn withdrawn_operator_changes_nothing_through_a_node_that_lags() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (nodes, proxies) = behind_proxies(dir.path(), &[&[UNTRUSTING], STABLE].concat());
    let (current, behind) = (&nodes[leader(&nodes)], (leader(&nodes) + 1) % 3);
    let by_first = format!("--http {} {}", current.http(), first_token(files, current));
    let put = |name: &str, role: &str, secret: &str| {
        let file = files.write("secret", secret);
        until_exits(0, &format!("users put {name} --role {role} --secret-from {file} {by_first}"));
        format!("{name}:{secret}")
    };
    let [deleted, rotated, demoted, staying] =
        ["deleted", "rotated", "demoted", "staying"].map(|name| put(name, "operator", "sesame-old"));
    let lagging = &nodes[behind];
    let own = stdout_of(&["token", "own", "--add-to", lagging.data().join("http-tokens").to_str().unwrap()]);
    until("the node knows the operators", || status_with(lagging, "GET /api/v1/log", &staying) == 200);

    partition(behind, true, &proxies);
    until_exits(0, &format!("users delete deleted {by_first}"));
    put("rotated", "operator", "sesame-new");
    put("demoted", "admin", "sesame-old");
    let uses_the_cluster = |(method, path): &(String, String)| {
        method == "POST" && path != "/api/v1/drain" || path == "/api/v1/backup"
    };
    let routes = all_routes(lagging).into_iter().filter(uses_the_cluster);
    let requests: Vec<_> = routes.map(|(method, path)| format!("{method} {path}")).collect();
    assert!(requests.len() >= 10);
    for request in &requests {
        for token in [&deleted, &rotated, &demoted] {
            assert_eq!(status_with(lagging, request, token), 503, "{request} by {token}");
        }
        // Without a body, a change that is admitted fails later.
        assert!(!request.starts_with("POST") || status_with(lagging, request, &own) == 415, "{request}");
    }
    for request in ["GET /api/v1/log", "GET /api/v1/backup?stale=true", "DELETE /api/v1/drain"] {
        assert_eq!([&staying, &own].map(|token| status_with(lagging, request, token)), [200; 2], "{request}");
    }

    let by_staying = format!("--timeout-ms 20000 --token-file {}", files.write("staying", &staying));
    let (_, error) = failure_of(&words(&format!("transfer --http {} {by_staying}", lagging.http())));
    assert!(error.contains("nothing was changed"), "{error}");
    // Either node may answer first.
    let both = format!("--http {},{}", lagging.http(), current.http());
    for value in ["true", "false"].repeat(3) {
        stdout_of(&words(&format!("settings set aclOpenReads {value} {both} {by_staying}")));
    }

    partition(behind, false, &proxies);
    for request in &requests {
        until(request, || {
            [&deleted, &rotated, &demoted].map(|token| status_with(lagging, request, token))
                == [401, 401, 403]
        });
    }
}

/// Returns each member's part of a relayed read: whether it has an answer, and its code.
fn relayed(node: &Node, path: &str, token: &str) -> Vec<(bool, Option<String>)> {
    let mut stream = std::net::TcpStream::connect(node.http()).unwrap();
    let header = if token.is_empty() { String::new() } else { format!("Authorization: Bearer {token}\r\n") };
    write!(stream, "GET /api/v1/{path} HTTP/1.0\r\nHost: localhost\r\n{header}\r\n").unwrap();
    let response = std::io::read_to_string(stream).unwrap();
    let parts: Vec<serde_json::Value> =
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).expect(&response);
    parts
        .iter()
        .map(|part| (part.get("answer").is_some(), part["code"].as_str().map(str::to_owned)))
        .collect()
}

#[test]
fn members_judge_the_caller_of_a_node_that_lags() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (nodes, proxies) = behind_proxies(dir.path(), &[&[UNTRUSTING], STABLE].concat());
    let (current, behind) = (&nodes[leader(&nodes)], (leader(&nodes) + 1) % 3);
    let (lagging, by_first) =
        (&nodes[behind], format!("--http {} {}", current.http(), first_token(files, current)));
    let put = |name: &str| {
        let file = files.write("secret", &format!("sesame-{name}"));
        until_exits(0, &format!("users put {name} --role operator --secret-from {file} {by_first}"));
        format!("{name}:sesame-{name}")
    };
    let [deleted, staying] = ["deleted", "staying"].map(put);
    until("the node knows the operators", || status_with(lagging, "GET /api/v1/log", &staying) == 200);
    let (all, tables) = (vec![(true, None); 3], ["cluster/route?topic=payroll", "cluster/topics"]);

    // The node gets no entries, but can still call the others.
    proxies[&behind].set(State::Blocked);
    until_exits(0, &format!("users delete deleted {by_first}"));
    until("an open cluster answers anyone", || relayed(lagging, tables[0], "") == all);
    until_exits(0, &format!("settings set aclMode enforce {by_first}"));
    let mut broker = connect(current);
    broker.call_ok(&signed(registration("a", "0", "10.0.0.1:10911", &["payroll", "u"]), "staying"));
    let mut only_its_own = vec![(false, Some("refused".to_owned())); 3];
    only_its_own[behind] = (true, None);
    for (path, token) in [(tables[0], ""), (tables[1], ""), (tables[0], &deleted), ("requests", &deleted)] {
        until(path, || relayed(lagging, path, token) == only_its_own);
        until(path, || relayed(lagging, path, &staying) == all);
    }
}

#[test]
fn watch_gets_nothing_that_follows_its_withdrawal_when_its_node_catches_up() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let (nodes, proxies) = behind_proxies(dir.path(), &[&[UNTRUSTING], STABLE].concat());
    let (current, behind) = (&nodes[leader(&nodes)], (leader(&nodes) + 1) % 3);
    let by_first = format!("--http {} {}", current.http(), first_token(files, current));
    let secret = files.write("secret", "sesame-broker");
    until_exits(0, &format!("users put broker --role broker --secret-from {secret} {by_first}"));
    let mut watch = BufReader::new(std::net::TcpStream::connect(nodes[behind].http()).unwrap());
    watch.get_ref().set_read_timeout(Some(PATIENCE)).unwrap();
    write!(watch.get_mut(), "GET /api/v1/watch HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    assert!((&mut watch).lines().any(|line| line.unwrap() == "event: start"));

    proxies[&behind].set(State::Blocked);
    until_exits(0, &format!("settings set aclMode enforce {by_first}"));
    let mut broker = connect(current);
    broker.call_ok(&signed(registration("a", "0", "10.0.0.1:10911", &["payroll", "u"]), "broker"));
    proxies[&behind].set(State::Open);
    let events = std::io::read_to_string(watch).unwrap();
    assert!(!events.contains("payroll"), "{events}");
}

#[test]
fn new_node_shows_no_tables_until_it_has_caught_up_once() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let first = files.node("");
    until_exits(0, &format!("kv put n payroll v -n {}", first.at()));
    let members = format!("1={}", first.peers());
    let second = Node::start_unready(
        &dir.path().join("second"),
        &[UNTRUSTING, "--node-id", "2", "--members", &members],
    );
    let statuses = |node: &Node, paths: &str| {
        words(paths).iter().map(|path| status_with(node, &format!("GET {path}"), "")).collect::<Vec<_>>()
    };
    let tables =
        "/api/v1/topics /api/v1/cluster/topics /api/v1/changes /api/v1/kv?stale=true /api/v1/kv/entries";
    assert_eq!(statuses(&second, tables), [503; 5]);
    assert_eq!(statuses(&second, "/livez /metrics /api/v1/status /api/v1/cluster"), [200; 4]);

    until_exits(0, &format!("members add 2={} -n {}", second.peers(), first.at()));
    until("it has caught up", || second.get("/api/v1/kv/entries").body.contains("payroll"));
    let has_address = |node: &Node| node.get("/api/v1/cluster").body.matches(&second.at()).count() > 1;
    until("its addresses are published", || has_address(&first));
    // A node learns with the next entry that this one is committed.
    until_exits(0, &format!("kv put n k v -n {}", first.at()));
    until("it has all", || status(&second)["revision"] == status(&first)["revision"]);
    let stopped = second.stop();
    drop(first);
    let second = stopped.start_unready();
    until("it shows its tables without a leader", || {
        second.get("/api/v1/kv/entries").body.contains("payroll")
    });
}
