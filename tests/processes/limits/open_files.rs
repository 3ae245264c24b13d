//! Connection floods against a low open-file limit, and idle clients on the HTTP port.

use crate::client::{Client, registration, request};
use crate::process::{Node, PATIENCE, all_ready, command_for, get, metric, run, until};
use raft_namesrv::test_kit::wire::codes::request as code;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

/// Low, but enough for the log, the snapshots and the peers.
const OPEN_FILES: &str = "200";
/// Twice the open-file limit.
const IDLE_CLIENTS: usize = 400;
const IDLE_HTTP: usize = 100;
/// Twenty values of this size overflow a log segment.
const VALUE_BYTES: usize = 1_000_000;
const VALUES: usize = 20;

fn idle(to: SocketAddr, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(to).unwrap()).collect()
}

fn start_with_few_files(data: &Path) -> Node {
    start_with_limit(data, "-n")
}

/// `which` is the `ulimit` flag.
fn start_with_limit(data: &Path, which: &str) -> Node {
    let mut shell = command_for("sh");
    let limited = format!("ulimit {which} {OPEN_FILES}; exec \"$0\" \"$@\"");
    shell.args([
        "-c",
        &limited,
        env!("CARGO_BIN_EXE_raft-namesrv"),
        "serve",
        "--listen",
        "127.0.0.1:0",
        "--data",
    ]);
    shell.arg(data);
    Node::spawn(shell)
}

fn segments(data: &Path) -> usize {
    std::fs::read_dir(data.join("log")).unwrap().count()
}

fn post(address: &str, path: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let length = body.len();
    let head = "Host: localhost\r\nConnection: close\r\nContent-Type: application/json";
    write!(stream, "POST {path} HTTP/1.1\r\n{head}\r\nContent-Length: {length}\r\n\r\n{body}").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Waits until the node closes a connection.
fn until_closed(mut stream: TcpStream) {
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    // Closing a connection with unread bytes resets it.
    if let Err(error) = stream.read_to_end(&mut Vec::new()) {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
}

#[test]
fn client_flood_leaves_descriptors_for_log_peers_and_operators() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("1");
    let node = start_with_few_files(&data);
    all_ready(std::slice::from_ref(&node));
    let mut client = Client::connect(node.address).unwrap();
    client.call_ok(&registration("b", "0", "10.0.0.1:10911", &["t0", "t1"]));

    let _clients = idle(node.address, IDLE_CLIENTS);
    let _operators = idle(node.http().parse().unwrap(), IDLE_HTTP);
    until("most connections are rejected", || {
        metric::<usize>(&node, "rocketmq_namesrv_connections_closed_total{reason=\"limit\"}")
            > IDLE_CLIENTS / 2
    });
    assert!(get(&node.http(), "/livez").ends_with("alive\n"));
    node.logged_until("connection refused: too many");

    // A joining node needs eight connections in each direction.
    let contact = format!("1={}", node.peers());
    let learner = Node::start_unready(&dir.path().join("2"), &["--node-id", "2", "--members", &contact]);
    let change = format!("{{\"change\":\"add\",\"id\":2,\"address\":\"{}\"}}", learner.peers());
    let added = post(&node.http(), "/api/v1/members", &change);
    assert!(added.starts_with("HTTP/1.1 200"), "{added}");

    // The log needs new segments.
    let before = segments(&data);
    for number in 0..VALUES {
        let value = format!("{number}{}", "v".repeat(VALUE_BYTES));
        let put = request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", "k"), ("value", &value)]);
        until("the write succeeds", || client.call(&put).unwrap().code == 0);
    }
    assert!(segments(&data) > before, "{} segments", segments(&data));
    client.call_ok(&request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "t0")]));
    until("the learner has caught up", || {
        let applied = |node| metric::<u64>(node, "rocketmq_namesrv_raft_applied_index");
        applied(&learner) == applied(&node)
    });
    learner.boot_line();
    assert!(run(&["route", "t0", "-n", &learner.at()]).status.success());
    let warned = |line: &String| {
        line.contains(&format!("open-file limit of {OPEN_FILES} ")) && line.contains("ulimit -n")
    };
    assert!(node.startup_log.iter().any(warned), "{:#?}", node.startup_log);
    assert_eq!(node.terminate(), 0);
}

/// `src/http_port/server.rs` tests the header and body timeouts.
#[test]
fn idle_http_clients_do_not_lock_out_others() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let http: SocketAddr = node.http().parse().unwrap();
    let mut partial: Vec<_> = idle(http, IDLE_HTTP);
    for stream in &mut partial {
        // Connections that were evicted are already closed.
        let _ = stream.write_all(b"GET /livez HT");
    }
    assert!(get(&node.http(), "/livez").ends_with("alive\n"));
    until_closed(partial.remove(0));

    let evicted: usize = metric(&node, "rocketmq_namesrv_http_connections_closed_total{reason=\"gave_way\"}");
    assert!(evicted > IDLE_HTTP / 2, "{evicted}");

    let mut large = TcpStream::connect(http).unwrap();
    write!(large, "POST /api/v1/members HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000000\r\n\r\n")
        .unwrap();
    large.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut response = [0; 12];
    large.read_exact(&mut response).unwrap();
    assert_eq!(&response, b"HTTP/1.1 413");
}

#[test]
fn soft_limit_is_raised() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_with_limit(&dir.path().join("1"), "-Sn");
    let connections: usize = metric(&node, "rocketmq_namesrv_connections_max");
    assert!(connections > OPEN_FILES.parse().unwrap(), "{connections}");
}
