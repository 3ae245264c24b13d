//! Operating brokers: drains, evictions, address views, marks, the history, and finding the members.

mod compare;
mod discovery;
mod drain_wait;
mod drains;
mod foreign;
mod frozen;
mod guesses;
mod history;
mod marks;
mod permissions;
mod refresh;
mod unlisted;
mod verbs;
mod views;

use crate::client::{Client, registration, request, with_counter};
use crate::process::{Node, cluster_with, run, until};
use raft_namesrv::test_kit::wire::RemotingCommand;
use raft_namesrv::test_kit::wire::codes::request as code;
use serde_json::Value;
use std::path::Path;

fn single_node(data: &Path, flags: &[&str]) -> Node {
    let node = Node::start(data, flags);
    until_history_has_begun(&node);
    node
}

fn three_nodes(dir: &Path, flags: &[&str]) -> Vec<Node> {
    let nodes = cluster_with(dir, flags);
    nodes.iter().for_each(until_history_has_begun);
    nodes
}

/// A new cluster serves a moment before it reaches the newest cluster version and records its leader.
fn until_history_has_begun(node: &Node) {
    until("the leader and the members are recorded", || {
        let events = node.get("/api/v1/changes?sections=cluster").body;
        events.contains("leaderElected") && events.contains("membersChanged")
    });
}

/// The result of a command.
#[derive(Debug)]
struct Finished {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Finished {
    fn json(&self) -> Value {
        self.stdout.parse().unwrap_or_else(|_| panic!("no JSON in {self:?}"))
    }

    /// Returns the first line of stdout that contains `text`.
    fn line(&self, text: &str) -> &str {
        self.stdout
            .lines()
            .find(|line| line.contains(text))
            .unwrap_or_else(|| panic!("no '{text}' in {self:?}"))
    }
}

fn execute(command: &str) -> Finished {
    let output = run(&command.split_whitespace().collect::<Vec<_>>());
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    Finished { code: output.status.code().unwrap(), stdout, stderr }
}

/// Runs a command against one node.
fn attempt(node: &Node, command: &str) -> Finished {
    execute(&format!("{command} --timeout-ms 20000 -n {}", node.at()))
}

fn succeed(node: &Node, command: &str) -> Finished {
    let finished = attempt(node, command);
    assert_eq!(finished.code, 0, "{command}: {finished:?}");
    finished
}

/// Asserts that a command exits with `code`, and prints `why` on stderr.
fn assert_fails(node: &Node, command: &str, code: i32, why: &str) {
    let finished = attempt(node, command);
    assert!(finished.code == code && finished.stderr.contains(why), "{command}: {finished:?}");
}

/// Retries a command until it succeeds with a result that `is_expected` accepts.
fn eventually(node: &Node, command: &str, is_expected: impl Fn(&Finished) -> bool) -> Finished {
    let mut last = None;
    until(&format!("`{command}` has the expected result"), || {
        let finished = last.insert(attempt(node, command));
        finished.code == 0 && is_expected(finished)
    });
    last.unwrap()
}

/// Returns the records that `why` prints for a subject.
fn records(node: &Node, subject: &str) -> Vec<Value> {
    succeed(node, &format!("why {subject} --json --limit 10000")).json()["records"]
        .as_array()
        .unwrap()
        .clone()
}

fn state_hash(node: &Node) -> Value {
    let status = attempt(node, &format!("status --hash --json --http {}", node.http())).json();
    let hash = &status["nodes"][0]["status"]["stateHash"];
    assert!(hash.is_string(), "{status}");
    hash.clone()
}

/// Waits until a [`single_node`] has published its addresses, after which only requests change its state.
fn until_settled(node: &Node) {
    crate::operator::until_listed(std::slice::from_ref(node));
}

/// A simulated broker process, which stays registered while it is connected.
struct Broker {
    connection: Client,
    name: String,
    id: String,
    address: String,
    data_version: u32,
}

impl Broker {
    fn master(node: &Node, name: &str, address: &str, topics: &[&str]) -> Self {
        Self::start(node, name, "0", address, topics)
    }

    fn start(node: &Node, name: &str, id: &str, address: &str, topics: &[&str]) -> Self {
        let connection = Client::connect(node.address).unwrap();
        let [name, id, address] = [name, id, address].map(str::to_owned);
        let mut broker = Self { connection, name, id, address, data_version: 0 };
        broker.register(topics);
        broker
    }

    /// Registers with a new data version, as a broker does after a change. Adds a system topic, because a
    /// registration with a single topic is only an update.
    fn register(&mut self, topics: &[&str]) {
        self.data_version += 1;
        let command = registration(&self.name, &self.id, &self.address, &[topics, &["TBW102"]].concat());
        self.write(&with_counter(command, self.data_version).with("heartbeatTimeoutMillis", "3600000"));
    }

    fn unregister(&mut self) {
        let fields = [
            ("brokerName", &*self.name),
            ("brokerId", &self.id),
            ("brokerAddr", &self.address),
            ("clusterName", "C"),
        ];
        self.write(&request(code::UNREGISTER_BROKER, &fields));
    }

    /// Retries, because a busy machine causes elections.
    fn write(&mut self, command: &RemotingCommand) {
        until("the broker's request succeeds", || self.connection.call(command).unwrap().code == 0);
    }
}
