//! What an operator does: reads `status`, and types the commands of a runbook or an alert.

use crate::docs::examples::runbook_arguments;
use crate::process::{Node, PATIENCE, get, json_of, run, until};
use serde_json::Value;
use std::time::Instant;

/// The commands of a runbook, in order and without the program's name. Each pair replaces a text in them.
pub(crate) fn commands_of<const N: usize>(page: &str, replaced: &[(&str, &str)]) -> [String; N] {
    let replace = |command| replaced.iter().fold(command, |text: String, (from, to)| text.replace(from, to));
    let commands: Vec<_> = runbook_arguments(page, "").into_iter().map(replace).collect();
    commands.try_into().expect("the test knows each command")
}

/// Types a command until it ends with this exit code: a busy machine may cause an election at any time. Gives its stdout.
pub(crate) fn until_exits(code: i32, command: &str) -> String {
    until_prints(code, command, "")
}

/// The same until it also prints a text.
pub(crate) fn until_prints(code: i32, command: &str, text: &str) -> String {
    let begun = Instant::now();
    loop {
        let output = run(&command.split_whitespace().collect::<Vec<_>>());
        let stdout = String::from_utf8_lossy(&output.stdout);
        if output.status.code() == Some(code) && stdout.contains(text) {
            return stdout.into_owned();
        }
        assert!(begun.elapsed() < PATIENCE, "{command}: never exit code {code} and '{text}': {output:?}");
        std::thread::park_timeout(PATIENCE / 500);
    }
}

/// The cluster as a node shows it, once it is healthy.
pub(crate) fn healthy(asked: &Node) -> Value {
    json_of(&["status", "--wait", "60s", "--json", "--http", &asked.http()])
}

/// The cluster as a node shows it, once it has exactly these alerts.
pub(crate) fn alerted(asked: &Node, keys: &[&str]) -> Value {
    let begun = Instant::now();
    loop {
        let shown: Value = until_exits(5, &format!("status --json --http {}", asked.http())).parse().unwrap();
        if shown["alerts"].as_array().unwrap().iter().map(|alert| &alert["key"]).eq(keys) {
            return shown;
        }
        assert!(begun.elapsed() < PATIENCE, "never {keys:?}: {:#}", shown["alerts"]);
        std::thread::park_timeout(PATIENCE / 500);
    }
}

/// The RocketMQ addresses of nodes, as clients have them.
pub(crate) fn address_list(nodes: &[Node]) -> String {
    nodes.iter().map(Node::at).collect::<Vec<_>>().join(";")
}

/// Waits until each of these nodes lists exactly these nodes for clients.
pub(crate) fn until_listed(nodes: &[Node]) {
    let body = format!("\r\n\r\n{}", address_list(nodes));
    until("they are listed", || {
        nodes.iter().all(|node| get(&node.http(), "/rocketmq/nsaddr").ends_with(&body))
    });
}
