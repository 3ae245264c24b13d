//! The role `operator`, and users as tokens.

use super::http::status_of;
use super::{Files, connect, signed, words};
use crate::client::request;
use crate::operator::{address_list, until_exits};
use crate::process::{Node, cluster_with, failure_of, json_of, run, status, stdout_of, until};
use raft_namesrv::test_kit::access::signature;
use serde_json::Value;
use storage::user::Secret;

pub(super) const UNTRUSTING: &str = "-DhttpTrustLoopback=false";

/// Returns the flag with a token of this node's file.
pub(super) fn first_token(files: Files, node: &Node) -> String {
    let token = stdout_of(&["token", "first", "--add-to", node.data().join("http-tokens").to_str().unwrap()]);
    format!("--token-file {}", files.write("first", &token))
}

/// Runs a command that must succeed without a warning.
pub(super) fn quietly(line: &str) -> String {
    let output = run(&words(line));
    let is_quiet = ["", "raft-namesrv: unchanged\n"].iter().any(|said| output.stderr == said.as_bytes());
    assert!(output.status.success() && is_quiet, "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns each route's method and path.
pub(super) fn all_routes(node: &Node) -> Vec<(String, String)> {
    let document: Value = node.get("/api/v1/openapi.json").body.parse().unwrap();
    let routes = document["paths"].as_object().unwrap().iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().unwrap().keys();
        methods.map(|method| (method.to_uppercase(), path.replace(['{', '}'], "")))
    });
    let routes: Vec<_> = routes.collect();
    assert!(routes.len() > 40);
    routes
}

/// Sends a request without a body, and with the token unless that is empty.
pub(super) fn status_with(node: &Node, request: &str, token: &str) -> u16 {
    let header =
        if token.is_empty() { String::new() } else { format!("\r\nAuthorization: Bearer {}", token.trim()) };
    status_of(node, request, &format!("Host: 127.0.0.1{header}"))
}

#[test]
fn every_route_admits_exactly_its_roles_in_every_mode() {
    const OPEN: &str = "/ /livez /readyz /metrics /rocketmq/ /rocketmq/subgroup /api/v1 /api/v1/openapi.json \
                        /api/v1/status /api/v1/cluster /api/v1/controller /api/v1/identity";
    const PRIVATE: &str =
        "/api/v1/log /api/v1/backup /api/v1/users /api/v1/requests /api/v1/clients /api/v1/tokens";
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node(UNTRUSTING);
    let at = format!("--http {} {}", node.http(), first_token(files, &node));
    let mut senders = vec![(std::fs::read_to_string(files.path("first")).unwrap(), Some("operator"))];
    for role in ["client", "broker", "admin", "operator"] {
        let token = quietly(&format!("users put a:{role} --role {role} {at}"));
        senders.push((format!("{}0", token.trim()), None));
        senders.push((token, Some(role)));
    }
    senders.extend(["", "a:operator", "a:operator:", ":"].map(|token| (token.to_owned(), None)));
    let routes = all_routes(&node);
    for mode in ["off", "warn", "enforce"] {
        quietly(&format!("settings set aclMode {mode} {at}"));
        for ((method, path), (token, role)) in
            routes.iter().flat_map(|route| senders.iter().map(move |sender| (route, sender)))
        {
            let needs_operator =
                !["GET", "OPTIONS"].contains(&&**method) || words(PRIVATE).contains(&&**path);
            let needs_user = needs_operator || mode == "enforce" && !words(OPEN).contains(&&**path);
            let expected = match role {
                None if needs_user => Some(401),
                Some(role) if needs_operator && *role != "operator" => Some(403),
                _ => None,
            };
            // Without a body, a change that is admitted fails later.
            let status = status_with(&node, &format!("{method} {path}"), token);
            let refusal = Some(status).filter(|status| [401, 403].contains(status));
            assert_eq!(refusal, expected, "{method} {path} by {role:?} under {mode}");
        }
    }
}

#[test]
fn five_commands_give_an_enforced_cluster_and_each_person_one_credential() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let nodes = cluster_with(dir.path(), &[&[UNTRUSTING], crate::process::STABLE].concat());
    let first = first_token(files, &nodes[0]);
    let put = |name: &str, role: &str, node: &Node, by: &str| {
        let token = quietly(&format!("users put {name} --role {role} -n {} {by}", node.at()));
        format!("--token-file {}", files.write(name, &token))
    };
    until("the version has risen", || status(&nodes[0])["clusterVersion"] != 9);
    let ops = put("ops", "operator", &nodes[0], &first);
    for node in &nodes {
        until_exits(0, &format!("users list -n {} {ops}", node.at()));
        connect(node).call_ok(&request(106, &[]));
    }
    assert_eq!(
        json_of(&words(&format!("why --refused --json -n {} {ops}", nodes[0].at())))
            .to_string()
            .matches("wouldBe")
            .count(),
        0
    );
    let viewer = put("viewer", "client", &nodes[1], &ops);
    put("brokers", "broker", &nodes[2], &ops);
    quietly(&format!("settings set aclMode enforce -n {} {ops}", nodes[2].at()));

    let at = format!("-n {}", nodes[2].at());
    for line in
        ["kv put n k v", "settings set orderMessageEnable true", &format!("backup {}", files.path("backup"))]
    {
        quietly(&format!("{line} {at} {ops}"));
    }
    for line in ["kv get n k", "topics", "brokers", "status", "why setting aclMode"] {
        quietly(&format!("{line} {at} {viewer}"));
    }
    let listed = json_of(&words(&format!("users list --json {at} {ops}")));
    assert_eq!(listed["users"][1]["role"], "operator");
    let secret = std::fs::read_to_string(files.path("viewer")).unwrap().trim().replace("viewer:", "");
    let wrong = format!("--token-file {}", files.write("wrong", &format!("ops:{secret}")));
    let doubled = format!("--token-file {}", files.write("doubled", &format!("viewer:{secret}:more")));
    let mut shown = String::new();
    for by in ["", &viewer, &wrong, &doubled] {
        for (line, role) in
            [("kv put n k w", "admin"), ("users list", "operator"), ("settings set aclMode off", "operator")]
        {
            let at = if role == "admin" { at.clone() } else { format!("--http {}", nodes[2].http()) };
            let (_, error) = failure_of(&words(&format!("{line} {at} {by}")));
            assert!(error.contains(&format!("the role {role}")), "{line} {by}: {error}");
            shown += &error;
        }
    }
    assert!(
        failure_of(&words(&format!("users put viewer --role client {at} {ops}")))
            .1
            .contains("user viewer exists")
    );
    for line in ["why --refused", "why --allowed", "why user viewer", "users list"] {
        shown += &quietly(&format!("{line} {at} {ops}"));
    }
    shown.extend(nodes.iter().flat_map(Node::logged));
    assert!(shown.contains("viewer?") && !shown.contains(&secret[..16]), "{shown}");
}

#[test]
fn list_tells_when_each_secret_was_last_used_at_any_node() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let nodes = cluster_with(dir.path(), &[]);
    let put = |secrets| {
        let file = files.write("secrets", secrets);
        until_exits(0, &format!("users put broker --role broker --secret-from {file} -n {}", nodes[2].at()));
    };
    let used = || {
        let list = until_exits(0, &format!("users list --json -n {}", nodes[0].at()));
        let times = serde_json::from_str::<Value>(&list).unwrap()["users"][0]["lastUsedUnixMs"].take();
        serde_json::from_value::<Vec<Option<u64>>>(times).unwrap_or_default()
    };
    put("sesame-broker\nthe-next-one");
    until("the user is listed", || used() == [None, None]);
    connect(&nodes[2]).call_ok(&signed(request(106, &[]), "broker"));
    until("the first is used", || matches!(used()[..], [Some(_), None]));
    put("the-next-one\nsesame-broker");
    until("the times follow their secrets", || matches!(used()[..], [None, Some(_)]));
    connect(&nodes[2]).call_ok(&signature::sign(request(106, &[]), "broker", &Secret::new("the-next-one")));
    until("both are used", || matches!(used()[..], [Some(new), Some(old)] if new >= old));
}

#[test]
fn unsigned_requests_that_are_only_recorded_cost_one_log_line() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("");
    files.add_user(&node, "client");
    let mut client = connect(&node);
    for code in [106, 100].repeat(20) {
        client.call_ok(&request(code, &[("namespace", "n"), ("key", "k"), ("value", "v")]));
    }
    client.call_ok(&signed(request(106, &[]), "stranger"));
    let log = node.logged_until("stranger?");
    assert_eq!(log.iter().filter(|line| line.contains("audit: would be refused")).count(), 2, "{log:#?}");
    let records = stdout_of(&["why", "--refused", "--json", "--http", &node.http()]);
    assert_eq!(records.matches("wouldBeRefused").count(), 41);
}

#[test]
fn own_token_of_any_node_works_while_all_addresses_are_listed() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let nodes = cluster_with(dir.path(), &[&[UNTRUSTING], crate::process::STABLE].concat());
    until("the version has risen", || nodes.iter().all(|node| status(node)["clusterVersion"] != 9));
    let all = format!("-n {} --timeout-ms 30000", address_list(&nodes));
    for (number, node) in nodes.iter().enumerate() {
        let by = first_token(files, node);
        for line in [
            &*format!("users put ops-{number} --role operator"),
            "users list",
            "why --refused",
            "settings set aclOpenReads true",
            &format!("members update {}={}", number + 1, node.peers()),
        ] {
            quietly(&format!("{line} {all} {by}"));
        }
    }
    let wrong = files.write("wrong", "no-node-has-this-token");
    let (_, error) = failure_of(&words(&format!("users delete ops-1 {all} --token-file {wrong}")));
    assert!(nodes.iter().all(|node| error.contains(&node.http())), "{error}");
}
