//! `status --watch`.

use super::{Broker, assert_fails, succeed};
use crate::operator::until_listed;
use crate::process::{
    Node, PATIENCE, cluster, exit_status, follow, free_address, program, send_sigterm, until,
};
use serde_json::Value;
use std::process::{Child, Stdio};
use std::sync::mpsc::Receiver;

/// A running `status --watch`, killed on drop.
struct Refreshing {
    child: Child,
    lines: Receiver<String>,
}

impl Refreshing {
    fn start(arguments: &[&str]) -> Self {
        let mut command = program();
        command.args(["status", "--watch", "--interval", "100ms", "--timeout-ms", "20000"]).args(arguments);
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        Self { lines: follow(child.stdout.take().unwrap()), child }
    }

    fn until_line(&self, what: &str, is_expected: impl Fn(&str) -> bool) {
        until(what, || {
            let first = self.lines.recv_timeout(PATIENCE).unwrap();
            std::iter::once(first).chain(self.lines.try_iter()).any(|line| is_expected(&line))
        });
    }

    fn until_document(&self, what: &str, is_expected: impl Fn(&Value) -> bool) {
        self.until_line(what, |line| is_expected(&line.parse().unwrap()));
    }
}

impl Drop for Refreshing {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn text_is_appended_to_a_pipe_until_the_command_is_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let mut status = Refreshing::start(&["-n", &address]);
    let until_shown = |text: &str| {
        status.until_line(text, |line| {
            assert!(!line.contains('\x1b'), "{line:?}");
            line.contains(text)
        });
    };
    until_shown("no node responds");
    let node = Node::start(
        dir.path(),
        &["--listen", &address, "--peer-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"],
    );
    until_shown("brokers: none registered");
    let _broker = Broker::master(&node, "a", "10.0.0.1:1", &["orders"]);
    succeed(&node, "brokers drain a");
    until_shown("a: drained");
    send_sigterm(&status.child);
    assert!(exit_status(&mut status.child).success());

    assert_fails(&node, "status --interval 1s", 2, "--watch");
    assert_fails(&node, "status --watch --interval 0s", 2, "minimum");
    assert_fails(&node, "status --watch --wait 1s", 2, "cannot be used with");
}

#[test]
fn documents_continue_when_the_given_node_and_then_all_nodes_die() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    let status = Refreshing::start(&["--json", "-n", &nodes[0].at()]);
    let is_healthy = |document: &Value| document["healthy"] == true && document["brokers"]["healthy"] == true;
    status.until_document("the cluster is healthy", is_healthy);

    let mut stopped = vec![nodes.remove(0).kill()];
    status.until_document("another member reports the dead node", |document| {
        document["alerts"][0]["key"] == "unreachable-1" && document["unixMs"].is_u64()
    });
    stopped.extend(nodes.into_iter().map(Node::kill));
    status.until_document("no node responds", |document| document["error"].is_string());

    let _nodes: Vec<_> = stopped.iter().map(|node| node.start_unready()).collect();
    status.until_document("the cluster is healthy again", is_healthy);
}
