//! The fields of every JSON document: command output, HTTP responses, watch events and log lines.
//!
//! Some fields appear only in certain states, so each test drives a cluster through those states. Unlisted
//! fields are allowed, because a busy machine can add optional ones.

use super::list::{List, Names};
use super::{http, private_file, run};
use crate::binary;
use crate::client::{Client, registration};
use crate::process::{Node, PATIENCE, Play, follow, free_address, leader, status, until};
use serde_json::{Value, json};
use std::io::BufRead;
use std::path::Path;
use std::process::Stdio;

/// Observed fields, by the command or request that returned them.
#[derive(Default)]
struct Fields(Names);

impl Fields {
    /// Adds the path of every field, such as `.nodes[].status.ready`.
    fn add(&mut self, subject: &str, document: &Value) {
        self.add_below(subject, ".", document);
    }

    fn add_below(&mut self, subject: &str, path: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (key, value) in fields {
                    // Addresses are data, not field names.
                    let key = if key.contains(':') { "*" } else { key };
                    let path = format!("{}.{key}", path.trim_end_matches('.'));
                    self.0.add(subject, &path);
                    self.add_below(subject, &path, value);
                }
            }
            Value::Array(items) => {
                let path = format!("{path}[]");
                self.0.add(subject, &path);
                for item in items.iter() {
                    self.add_below(subject, &path, item);
                }
            }
            _ if path == "." => self.0.add(subject, path),
            _ => {}
        }
    }

    /// Runs a command that must succeed.
    fn command(&mut self, command: &str, arguments: &str) {
        self.add(command, &super::document(&format!("{command} {arguments}")));
    }

    /// Runs a command that may fail, as long as it prints its document.
    fn failing_command(&mut self, subject: &str, line: &str) {
        self.add(subject, &serde_json::from_slice(&run(&format!("{line} --json")).stdout).unwrap());
    }

    fn request(&mut self, node: &Node, method: &str, target: &str, body: &Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let path = target.split('?').next().unwrap();
        self.add(&format!("{method} {path}"), &http::json(node, method, &format!("/api/v1/{target}"), &body));
    }

    fn get(&mut self, node: &Node, targets: &[&str]) {
        for target in targets.iter() {
            self.request(node, "GET", target, &Value::Null);
        }
    }
}

/// The flags that target a node, with a timeout long enough for a busy machine.
fn target(node: &Node) -> String {
    format!("-n {} --timeout-ms 60000", node.at())
}

/// Registers a master with the topic `orders`. The broker stays registered while the connection is open.
fn register_broker(node: &Node) -> Client {
    let mut broker = Client::connect(node.address).unwrap();
    broker.call_ok(&registration("broker-a", "0", "127.0.0.1:10911", &["orders", "payments"]));
    broker
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn fields_of_one_node_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let mut fields = Fields::default();
    let node = binary::cluster(dir.path(), 1, &[]).remove(0);
    let watch = http::send(&node, "GET", "/api/v1/watch?from=0&topic=orders", "");
    let _broker = register_broker(&node);

    reads_and_writes(&mut fields, &node, dir.path());
    compare(&mut fields, &node, dir.path());
    http_reads(&mut fields, &node);
    watch_command(&mut fields, &node);
    load_generators(&mut fields, &node);
    users(&mut fields, &node, dir.path());
    watch_events(&mut fields, watch, "progress");
    log_lines(&mut fields, &node, dir.path());
    data_commands(&mut fields, node, dir.path());
    List::read("json-one-node").assert_kept(&fields.0);
}

fn reads_and_writes(fields: &mut Fields, node: &Node, dir: &Path) {
    let target = target(node);
    let files = dir.display();
    let entries = private_file(dir, r#"{"configTable": {"namespace": {"imported": "value"}}}"#);
    let settings = private_file(dir, "orderMessageEnable=true\n");
    for (command, arguments) in [
        ("kv put", "namespace key value"),
        ("kv put", "namespace other value"),
        ("kv get", "namespace key"),
        ("kv delete", "namespace other"),
        ("kv list", ""),
        ("kv export", "-"),
        ("kv import", &entries),
        ("settings set", "supportActingMaster true"),
        ("settings get", "supportActingMaster"),
        ("settings import", &settings),
        ("settings export", "-"),
        ("route", "orders"),
        ("topics", ""),
        ("brokers", ""),
        ("why", "orders"),
        ("why --allowed", ""),
        ("brokers drain", "broker-a"),
        ("brokers undrain", "broker-a"),
        ("brokers evict", "broker-a --dry-run"),
        ("views set", "office --clients 192.0.2.0/24 --map a.test=b.test"),
        ("views", ""),
        // A registration is summarized, so this is the only change to a single topic.
        ("topics delete", "payments"),
        ("debug bundle", &format!("{files}/bundle.tar.gz")),
    ] {
        fields.command(command, &format!("{arguments} {target}"));
    }
    fields.command("probe", &format!("--http {} --timeout-ms 60000", node.http()));
    fields.command("token", &format!("operator --add-to {files}/tokens"));
    fields.failing_command("route", &format!("route missing {target}"));
    fields.failing_command("error", &format!("kv get namespace missing {target}"));
    fields.failing_command("usage error", "route");
}

fn compare(fields: &mut Fields, node: &Node, dir: &Path) {
    let empty = Node::start(&dir.join("empty"), &[]);
    fields.failing_command("compare", &format!("compare --with {} --wait 0s {}", empty.at(), target(node)));
}

fn http_reads(fields: &mut Fields, node: &Node) {
    fields.get(node, &["brokers", "changes", "config", "history?about=orders", "kv", "kv/entries"]);
    fields.get(node, &["fleet", "route?topic=orders", "settings", "topics", "views"]);
}

fn watch_command(fields: &mut Fields, node: &Node) {
    let line = format!("watch orders --from 0 --json {}", target(node));
    let mut watch = binary::command().args(line.split(' ')).stdout(Stdio::piped()).spawn().unwrap();
    let lines = follow(watch.stdout.take().unwrap());
    while let Ok(line) = lines.recv_timeout(PATIENCE) {
        let event: Value = serde_json::from_str(&line).unwrap();
        fields.add(&format!("watch ({})", event["event"].as_str().unwrap()), &event);
        if event["event"] == "route" {
            break;
        }
    }
    watch.kill().unwrap();
    watch.wait().unwrap();
}

/// Reads server-sent events up to the first one named `last`.
fn watch_events(fields: &mut Fields, stream: impl BufRead, last: &str) {
    for line in stream.lines() {
        let line = line.unwrap();
        let Some(data) = line.strip_prefix("data: ") else { continue };
        let event: Value = serde_json::from_str(data).unwrap();
        fields.add(&format!("GET watch ({})", event["event"].as_str().unwrap()), &event);
        if event["event"] == last {
            return;
        }
    }
}

/// These commands fail if any of their requests does, which a busy machine can cause.
fn load_generators(fields: &mut Fields, node: &Node) {
    let load = format!("--brokers 1 --topics 2 --seconds 1 {}", target(node));
    fields.failing_command("play", &format!("play {load}"));
    let process = node.pid();
    fields
        .failing_command("bench", &format!("bench lookups --connections 1 --rate 10 --pid {process} {load}"));
}

fn users(fields: &mut Fields, node: &Node, dir: &Path) {
    let target = target(node);
    let secret = private_file(dir, "open-sesame\n");
    fields.command("users put", &format!("alice --role admin --secret-from {secret} {target}"));
    let put = json!({"change": "put", "accessKey": "bob", "role": "admin", "secrets": "open-sesame"});
    fields.request(node, "POST", "users", &put);
    fields.get(node, &["users"]);
    fields.command("users list", &target);
    fields.command("users delete", &format!("bob {target}"));
    fields.request(node, "POST", "users", &json!({"change": "delete", "accessKey": "alice", "force": true}));
}

/// A node whose port is in use logs its startup and its failure. Only the documented fields are checked.
fn log_lines(fields: &mut Fields, node: &Node, dir: &Path) {
    let mut serve = binary::serve(&dir.join("logging"));
    let output = serve.args(["--log-format", "json", "--http-listen", &node.http()]).output().unwrap();
    for line in str::from_utf8(&output.stderr).unwrap().lines() {
        let mut line: Value = serde_json::from_str(line).unwrap();
        line["fields"].as_object_mut().unwrap().retain(|name, _| name == "message");
        fields.add("log line", &line);
    }
}

fn data_commands(fields: &mut Fields, node: Node, dir: &Path) {
    let files = dir.display();
    fields.command("backup", &format!("{files}/backup {}", target(&node)));
    fields.command("backup show", &format!("{files}/backup"));
    fields.command("restore", &format!("{files}/backup --data {files}/restored"));
    assert_eq!(node.terminate(), 0);
    fields.command("verify", &format!("{files}/restored"));
    fields.command("recover", &format!("--data {files}/1 --yes"));
}

#[test]
fn fields_of_a_cluster_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let mut fields = Fields::default();
    // Enforcing access control with no users raises an alert on each node, and at version 9 refuses nothing.
    let mut nodes = binary::cluster(dir.path(), 3, &["-DaclMode=enforce", "-DclusterVersionMax=9"]);
    let first = nodes.remove(leader(&nodes));
    let _broker = register_broker(&first);

    alerts(&mut fields, &first);
    cluster_reads(&mut fields, &first);
    drain(&mut fields, &nodes[0]);
    transfer(&mut fields, &first, &nodes[0]);
    // An unreachable member adds the error fields.
    let dead = id(&nodes.pop().unwrap());
    cluster_reads(&mut fields, &first);
    let successor = members(&mut fields, &first, dead, dir.path());

    let mut watch = http::send(&nodes[0], "GET", "/api/v1/watch", "");
    watch.fill_buf().unwrap();
    drop((first, successor));
    watch_events(&mut fields, watch, "unavailable");
    List::read("json-cluster").assert_kept(&fields.0);
}

fn id(node: &Node) -> u64 {
    status(node)["nodeId"].as_u64().unwrap()
}

fn alerts(fields: &mut Fields, node: &Node) {
    const KEY: &str = "no-users";
    until("the cluster has the alert", || http::text(node, "GET", "/api/v1/cluster", "").contains(KEY));
    fields.command("alerts ack", &format!("{KEY} {}", target(node)));
    fields.command("alerts unack", &format!("{KEY} {}", target(node)));
    fields.request(node, "POST", "alerts", &json!({"key": KEY, "seconds": 3600}));
    fields.failing_command("alerts", &format!("alerts {}", target(node)));
}

fn cluster_reads(fields: &mut Fields, node: &Node) {
    fields.failing_command("status", &format!("status --hash {}", target(node)));
    fields.command("members list", &target(node));
    fields.get(node, &["status?hash=true", "cluster?hash=true", "requests"]);
    fields.get(node, &["cluster/topics", "cluster/route?topic=orders"]);
}

fn drain(fields: &mut Fields, follower: &Node) {
    fields.command("drain", &format!("--force --http {}", follower.http()));
    fields.request(follower, "POST", "drain", &json!({"force": true}));
    fields.request(follower, "DELETE", "drain", &Value::Null);
}

/// Transfers leadership to another node and back.
fn transfer(fields: &mut Fields, leader: &Node, follower: &Node) {
    fields.command("transfer", &format!("--to {} {}", id(follower), target(leader)));
    fields.request(follower, "POST", "transfer", &json!({"to": id(leader)}));
}

/// Replaces a dead voter, and puts one more node through every other membership change. Returns the
/// successor.
fn members(fields: &mut Fields, leader: &Node, dead: u64, dir: &Path) -> Node {
    let target = target(leader);
    let contact = format!("{}={}", id(leader), leader.peers());
    let [successor, extra] = [4, 5].map(|id| binary::member(dir, id, &free_address(), &contact, &[]));
    fields.command("members replace", &format!("{dead} 4={} {target}", successor.peers()));
    fields.command("members add", &format!("5={} {target}", extra.peers()));
    fields.command("members promote", &format!("5 --wait {target}"));
    fields.command("members update", &format!("5={} {target}", extra.peers()));
    fields.request(
        leader,
        "POST",
        "members",
        &json!({"change": "update", "id": 5, "address": extra.peers()}),
    );
    fields.command("members remove", &format!("5 {target}"));
    successor
}

#[test]
fn fields_of_the_controller_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let mut fields = Fields::default();
    let node = Node::start(dir.path(), &[crate::controller::ON]);
    let (target, at) = (target(&node), node.at());
    until("the controller answers", || run(&format!("controller status {target}")).status.success());
    let _play = Play::start(&at, &["--brokers", "1", "--replicas", "2"]);
    until("both replicas are in sync", || {
        http::json(&node, "GET", "/api/v1/controller", "")["groups"][0]["syncStateSet"] == json!([1, 2])
    });
    fields.command("controller pause", &target);
    for command in ["controller exclude", "controller prepare-stop"] {
        fields.command(command, &format!("play-broker-0 --id 2 --undo {target}"));
    }
    fields.request(&node, "POST", "controller/maintenance", &json!({"action": "pause", "broker": "*"}));
    fields.get(&node, &["controller"]);
    fields.command("controller status", &target);
    let group = "--group play-cluster/play-broker-0";
    fields.command("controller import", &format!("--from {at} {group} --dry-run {target}"));
    // Without `--id`, because either replica may have won the first election.
    fields.command("controller elect", &format!("play-broker-0 {target}"));
    let master = &http::json(&node, "GET", "/api/v1/controller", "")["groups"][0]["master"];
    fields.request(&node, "POST", "controller/elect", &json!({"broker": "play-broker-0", "id": master}));
    List::read("json-controller").assert_kept(&fields.0);
}
