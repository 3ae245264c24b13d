//! A running node that cannot get a thread, a descriptor, a connection or an inode for a while.

use crate::client::{Client, registration, request};
use crate::operator::{alerted, healthy, until_prints};
use crate::process::{Node, command_for, status, unprivileged, unprivileged_serve, until};
use raft_namesrv::test_kit::wire::codes::request as code;
use std::fs;
use std::net::TcpStream;
use std::path::Path;

fn start(dir: &Path) -> Node {
    let node = Node::spawn(unprivileged_serve(dir, &[]));
    node.boot_line();
    node
}

/// Sets a soft limit of the node, such as `nofile`.
fn limit(node: &Node, resource: &str, soft: u64) {
    let arguments = [format!("--pid={}", node.pid()), format!("--{resource}={soft}:")];
    assert!(unprivileged("prlimit").args(arguments).status().unwrap().success());
}

fn hard_limit(resource: rustix::process::Resource) -> u64 {
    rustix::process::getrlimit(resource).maximum.unwrap_or(1 << 20)
}

fn threads_named(node: &Node, name: &str) -> usize {
    let threads = fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap().flatten();
    threads
        .filter(|task| fs::read_to_string(task.path().join("comm")).is_ok_and(|comm| comm.trim() == name))
        .count()
}

#[test]
fn writes_go_on_at_the_thread_limit() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let mut client = Client::connect(node.address).unwrap();
    until("the idle blocking threads have ended", || threads_named(&node, "consensus") == 1);
    limit(&node, "nproc", 1);
    // Large enough to be offloaded.
    let topics: Vec<_> = (0..5_000).map(|number| format!("t{number}")).collect();
    let topics: Vec<_> = topics.iter().map(String::as_str).collect();
    let register = registration("b", "0", "10.0.0.1:10911", &topics);
    until("the broker is registered", || client.call(&register).unwrap().code == 0);
    assert_eq!(threads_named(&node, "consensus"), 1, "the limit had no effect");
    alerted(&node, &["thread-limit-1"]);
    limit(&node, "nproc", hard_limit(rustix::process::Resource::Nproc));
    until("the node has no alert", || status(&node)["alert"] == "");
    assert_eq!(node.terminate(), 0);
}

#[test]
fn log_waits_for_a_descriptor() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let mut client = Client::connect(node.address).unwrap();
    let put =
        |value: &str| request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", "k"), ("value", value)]);
    until("a write succeeds", || client.call(&put("first")).unwrap().code == 0);
    limit(&node, "nofile", 3);
    // This does not fit into the first segment, and does not compress.
    let large: String = (0..50_000u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_string()).collect();
    for number in 0..3 {
        if client.call(&put(&format!("{number}{large}"))).unwrap().code != 0 {
            break;
        }
    }
    node.logged_until("not completing writes");
    node.logged_until("cannot open files");
    limit(&node, "nofile", hard_limit(rustix::process::Resource::Nofile));
    until("a write succeeds again", || client.call(&put("last")).unwrap().code == 0);
    assert_eq!(node.terminate(), 0);
}

#[test]
fn connection_limit_is_an_alert_while_it_lasts() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["-DconnectionsMax=3"]);
    let clients: Vec<_> = (0..3).map(|_| TcpStream::connect(node.address).unwrap()).collect();
    until_prints(5, &format!("status --http {}", node.http()), "connection-limit-1: ");
    drop(clients);
    healthy(&node);
}

#[test]
#[ignore = "needs permission to create namespaces: root, or unprivileged user namespaces"]
fn disk_with_few_inodes_is_an_alert() {
    let dir = tempfile::tempdir().unwrap();
    let script =
        r#"mount -t tmpfs -o nr_inodes=200 tmpfs "$1" && exec "$0" serve --listen 127.0.0.1:0 --data "$1""#;
    let mut command = command_for("unshare");
    command.args(["-rm", "sh", "-c", script, env!("CARGO_BIN_EXE_raft-namesrv")]).arg(dir.path());
    alerted(&Node::spawn(command), &["disk-inodes-1"]);
}
