//! Helpers that act as an operator: they read `status` and run the commands from a runbook or alert.

use crate::examples::runbook_arguments;
use crate::process::{Node, json_of, retry, run, until};
use serde_json::Value;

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
    retry(|| {
        let output = run(&command.split_whitespace().collect::<Vec<_>>());
        let stdout = String::from_utf8_lossy(&output.stdout);
        if output.status.code() == Some(code) && stdout.contains(text) {
            return Ok(stdout.into_owned());
        }
        Err(format!("`{command}` exits with {code} and prints '{text}': {output:?}"))
    })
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
    retry(|| {
        let shown: Value = until_exits(5, &format!("status --json --http {}", node.http())).parse().unwrap();
        let raised = shown["alerts"].as_array().unwrap().iter().map(|alert| &alert["key"]);
        if raised.filter(|key| *key != lingering).eq(keys) {
            return Ok(shown);
        }
        Err(format!("the alerts are {keys:?}: {:#}", shown["alerts"]))
    })
}

/// Joins the nodes' RocketMQ addresses in the format that clients use.
pub(crate) fn address_list(nodes: &[Node]) -> String {
    nodes.iter().map(Node::at).collect::<Vec<_>>().join(";")
}

/// Waits until every node's address list for clients has exactly these nodes.
pub(crate) fn until_listed(nodes: &[Node]) {
    let body = address_list(nodes);
    until("all nodes are listed", || nodes.iter().all(|node| node.get("/rocketmq/nsaddr").body == body));
}
