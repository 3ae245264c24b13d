//! Helpers that act as an operator: they read `status` and run the commands from a runbook or alert.

use crate::docs::examples::runbook_arguments;
use crate::process::{Node, PATIENCE, get, json_of, run, until};
use serde_json::Value;
use std::time::Instant;

/// Returns a runbook's commands in order, without the program name and with the replacements applied.
pub(crate) fn commands_of<const N: usize>(page: &str, replacements: &[(&str, &str)]) -> [String; N] {
    let replace =
        |command| replacements.iter().fold(command, |text: String, (from, to)| text.replace(from, to));
    let commands: Vec<_> = runbook_arguments(page, "").into_iter().map(replace).collect();
    commands.try_into().expect("the runbook has a different number of commands than the test")
}

/// Retries a command until it exits with `code`, and returns its stdout. A busy machine can cause an election
/// at any time.
pub(crate) fn until_exits(code: i32, command: &str) -> String {
    until_prints(code, command, "")
}

/// Like [`until_exits`], but stdout must also contain `text`.
pub(crate) fn until_prints(code: i32, command: &str, text: &str) -> String {
    let start = Instant::now();
    loop {
        let output = run(&command.split_whitespace().collect::<Vec<_>>());
        let stdout = String::from_utf8_lossy(&output.stdout);
        if output.status.code() == Some(code) && stdout.contains(text) {
            return stdout.into_owned();
        }
        assert!(
            start.elapsed() < PATIENCE,
            "{command}: timed out waiting for exit code {code} and '{text}': {output:?}"
        );
        std::thread::park_timeout(PATIENCE / 500);
    }
}

/// Waits until the cluster is healthy, and returns the node's view of it.
pub(crate) fn healthy(node: &Node) -> Value {
    json_of(&["status", "--wait", "60s", "--json", "--http", &node.http()])
}

/// Waits until the cluster has exactly these alerts, and returns the node's view of it.
pub(crate) fn alerted(node: &Node, keys: &[&str]) -> Value {
    alerted_apart_from(node, keys, "")
}

/// Like [`alerted`], without waiting for an alert that ends only after a long time.
pub(crate) fn alerted_apart_from(node: &Node, keys: &[&str], lingering: &str) -> Value {
    let start = Instant::now();
    loop {
        let shown: Value = until_exits(5, &format!("status --json --http {}", node.http())).parse().unwrap();
        if shown["alerts"]
            .as_array()
            .unwrap()
            .iter()
            .map(|alert| &alert["key"])
            .filter(|key| *key != lingering)
            .eq(keys)
        {
            return shown;
        }
        assert!(start.elapsed() < PATIENCE, "timed out waiting for {keys:?}: {:#}", shown["alerts"]);
        std::thread::park_timeout(PATIENCE / 500);
    }
}

/// Joins the nodes' RocketMQ addresses in the format that clients use.
pub(crate) fn address_list(nodes: &[Node]) -> String {
    nodes.iter().map(Node::at).collect::<Vec<_>>().join(";")
}

/// Waits until every node's address list for clients has exactly these nodes.
pub(crate) fn until_listed(nodes: &[Node]) {
    let body = format!("\r\n\r\n{}", address_list(nodes));
    until("all nodes are listed", || {
        nodes.iter().all(|node| get(&node.http(), "/rocketmq/nsaddr").ends_with(&body))
    });
}
