//! Memory limits that protect against unread responses, compression bombs and incomplete frames. Lookups must
//! keep working, and the memory must be released afterward.

use crate::client::{Client, compressed_registration, registration, request};
use crate::process::{Node, PATIENCE, metric, until};
use raft_namesrv::test_kit::wire::codes::request as code;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::Path;

const MIB: usize = 1 << 20;

/// Starts a node with this properties file.
fn node_with(dir: &Path, properties: &str) -> Node {
    let file = dir.join("namesrv.properties");
    std::fs::write(&file, properties).unwrap();
    let node = Node::start(&dir.join("data"), &["-c", file.to_str().unwrap()]);
    until("the node is ready", || metric::<u64>(&node, "rocketmq_namesrv_ready") == 1);
    node
}

/// Connects and registers a broker with topics `t0` and `t1`.
fn client_with_a_route(node: &Node) -> Client {
    let mut client = Client::connect(node.address).unwrap();
    client.call_ok(&registration("small", "0", "10.0.0.1:10911", &["t0", "t1"]));
    client
}

fn lookup(client: &mut Client) {
    client.call_ok(&request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "t0")]));
}

fn budget(node: &Node, kind: &str) -> usize {
    metric(node, &format!("rocketmq_namesrv_budget_bytes{{kind=\"{kind}\"}}"))
}

/// Linux derives the peak from approximate counters, so a later reading can be slightly lower.
fn peak_growth_mib(node: &Node, before_kib: usize) -> usize {
    node.peak_resident_kib().saturating_sub(before_kib) / 1024
}

/// Generates `count` distinct names of `bytes` bytes each.
fn names(count: usize, bytes: usize) -> impl ExactSizeIterator<Item = String> {
    (0..count).map(move |number| format!("{number:0>bytes$}"))
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn unread_topic_lists_hold_the_memory_of_only_one() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), "writeStallMillis=600000\n");
    let mut other = client_with_a_route(&node);
    let big = compressed_registration("big", names(5_000, 2_000));
    until("the broker is registered", || other.call(&big).unwrap().code == 0);
    let before = node.peak_resident_kib();
    let mut client = Client::connect(node.address).unwrap();
    for _ in 0..300 {
        client.send(&request(code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, &[])).unwrap();
    }
    until("further requests are rejected while the first response is unread", || {
        lookup(&mut other);
        metric::<usize>(&node, "rocketmq_namesrv_budget_refusals_total{kind=\"replies\"}") > 0
    });
    let grown = peak_growth_mib(&node, before);
    assert!(grown < 150, "{grown} MiB for 36 KB of requests; one response is 10 MB");
    until("exactly one response is buffered", || {
        (10_000_000..20_000_000).contains(&budget(&node, "replies"))
    });
    // Rejections can overtake a response that is slow to build.
    assert!((0..300).any(|_| client.next().unwrap().body.len() > 10_000_000), "no request succeeded");
    drop(client);
    until("the budget is released", || budget(&node, "replies") == 0);
    until("the memory is released", || node.resident_kib() < before + 50 * 1024);
}

#[test]
fn unread_large_routes_are_built_one_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), "writeStallMillis=600000\n");
    let mut other = client_with_a_route(&node);
    let servers = serde_json::to_string(&names(1_000, 1_000).collect::<Vec<_>>()).unwrap();
    for number in 0..8 {
        let plain =
            registration(&format!("b{number}"), "0", &format!("10.0.1.{number}:1"), &["wide", "other"]);
        let mut body: serde_json::Value = serde_json::from_slice(&plain.body).unwrap();
        body["filterServerList"] = serde_json::from_str(&servers).unwrap();
        let large = plain.with("bodyCrc32", "0").with_body(body.to_string().into_bytes());
        until("the broker is registered", || other.call(&large).unwrap().code == 0);
    }
    let wide = request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "wide")]);
    let size = other.call_ok(&wide).body.len();
    assert!(size > 8_000_000, "{size}");

    let mut client = Client::connect(node.address).unwrap();
    for _ in 0..5 {
        client.send(&wide).unwrap();
    }
    // The requests wait without blocking the connection's thread, so it keeps serving other clients.
    until("the other requests queue behind the first", || {
        lookup(&mut other);
        // They wait for 2.5 s. After that, only their refusal shows it.
        metric::<usize>(&node, "rocketmq_namesrv_requests_in_flight") >= 3
            || metric::<usize>(&node, "rocketmq_namesrv_budget_refusals_total{kind=\"replies\"}") > 0
    });
    assert!((0..5).any(|_| client.next().unwrap().body.len() == size));
}

#[test]
fn burst_of_http_requests_is_fully_served() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), "");
    // All requests are complete and waiting before the node accepts the first connection.
    node.pause(true);
    let send = |_| {
        let mut stream = TcpStream::connect(node.http()).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.write_all(b"GET /livez HTTP/1.0\r\n\r\n").unwrap();
        stream
    };
    let streams: Vec<_> = (0..100).map(send).collect();
    node.pause(false);
    let is_answered =
        |stream: &&TcpStream| std::io::read_to_string(*stream).is_ok_and(|text| text.contains(" 200 "));
    assert_eq!(streams.iter().filter(is_answered).count(), 100);
}

/// Reads that may block run outside the connection's task. That task must not buffer responses that its peer
/// does not read.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn unread_small_replies_share_one_budget() {
    const CLIENTS: usize = 4;
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), "unsentRepliesBytesMax=8388608\nwriteStallMillis=600000\n");
    let mut other = client_with_a_route(&node);
    let value = "v".repeat(60_000);
    let key = [("namespace", "n"), ("key", "k")];
    other.call_ok(&request(code::PUT_KV_CONFIG, &[key[0], key[1], ("value", &value)]));
    let read = [key[0], key[1], ("__MIN_REVISION", "0")];
    let before = node.peak_resident_kib();
    let mut clients: Vec<_> = (0..CLIENTS).map(|_| Client::connect(node.address).unwrap()).collect();
    for client in &mut clients {
        for number in 0..300 {
            let by = if number % 2 == 0 { code::GET_KV_CONFIG } else { code::GET_KVLIST_BY_NAMESPACE };
            client.send(&request(by, &read)).unwrap();
        }
    }
    until("the budget is exhausted", || {
        lookup(&mut other);
        metric::<usize>(&node, "rocketmq_namesrv_budget_refusals_total{kind=\"small_replies\"}") > 0
    });
    let grown = peak_growth_mib(&node, before);
    assert!(grown < 45, "{grown} MiB for {CLIENTS} clients with 18 MB unread each");
    // These reads run concurrently, so replies and refusals come in any order.
    let gets_the_value =
        |client: &mut Client| (0..300).any(|_| client.next().unwrap().field("value") == Some(value.as_str()));
    assert!(clients.iter_mut().any(gets_the_value), "no read within the budget succeeded");
    drop(clients);
    until("the budget is released", || budget(&node, "small_replies") == 0);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn compression_bombs_are_inflated_one_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), "parsedRegistrationsBytesMax=33554432\n");
    let mut other = client_with_a_route(&node);
    let bomb = compressed_registration("bomb", names(15_000, 4_000));
    assert!(bomb.body.len() < MIB, "{} bytes sent", bomb.body.len());
    let before = node.peak_resident_kib();
    let mut clients: Vec<_> = (0..12).map(|_| Client::connect(node.address).unwrap()).collect();
    for client in &mut clients {
        client.send(&bomb).unwrap();
    }
    until("all registrations are rejected", || {
        lookup(&mut other);
        metric::<usize>(&node, "rocketmq_namesrv_requests_in_flight") == 0
    });
    for client in &mut clients {
        let response = client.next().unwrap();
        assert!(response.code == 1 || response.code == 2, "{:?}", response.remark);
    }
    let grown = peak_growth_mib(&node, before);
    assert!(grown < 350, "{grown} MiB for twelve bodies of 60 MB");
    assert_eq!(budget(&node, "registrations"), 0);
    other.call_ok(&registration("small", "0", "10.0.0.1:10911", &["t0", "t1", "t2"]));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn incomplete_frames_stay_within_budget_and_time_out() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), "incompleteFramesBytesMax=67108864\nframeTimeoutSeconds=3\n");
    let mut other = client_with_a_route(&node);
    let before = node.peak_resident_kib();
    let senders: Vec<_> = (0..30).map(|_| IncompleteFrame::connect(&node)).collect();
    let sending: Vec<_> = senders.into_iter().map(|sender| std::thread::spawn(|| sender.send())).collect();
    let topics: Vec<String> = names(300, 20).collect();
    let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
    // This frame is larger than a connection's first read.
    for round in 0..20 {
        lookup(&mut other);
        other.call_ok(&registration("middle", "0", &format!("10.0.1.{round}:10911"), &topics));
    }
    let closed = "rocketmq_namesrv_connections_closed_total{reason=\"slow_frame\"}";
    until("the slow connections are closed", || {
        lookup(&mut other);
        metric::<usize>(&node, closed) == sending.len()
    });
    let grown = peak_growth_mib(&node, before);
    assert!(grown < 64 + 16 + 70, "{grown} MiB for a budget of 64 MiB plus one frame");
    until("the budgets are released", || (budget(&node, "frames"), budget(&node, "small_frames")) == (0, 0));
    until("the memory is released", || node.resident_kib() < before + 50 * 1024);
    for sender in sending {
        sender.join().unwrap();
    }
    until("one connection is left", || metric::<usize>(&node, "rocketmq_namesrv_connections_open") == 1);
}

/// A connection that sends all but the end of a 12 MiB frame.
struct IncompleteFrame(TcpStream);

impl IncompleteFrame {
    const FRAME_BYTES: usize = 12 * MIB;

    fn connect(node: &Node) -> Self {
        let stream = TcpStream::connect(node.address).unwrap();
        stream.set_write_timeout(Some(PATIENCE)).unwrap();
        Self(stream)
    }

    /// Sends the partial frame and waits for the node to close the connection.
    fn send(mut self) {
        let mut head = u32::try_from(Self::FRAME_BYTES - 4).unwrap().to_be_bytes().to_vec();
        head.extend([0, 0, 0, 100]);
        self.0.write_all(&head).unwrap();
        let piece = vec![b' '; 64 << 10];
        for _ in 1..Self::FRAME_BYTES / piece.len() {
            match self.0.write_all(&piece) {
                Ok(()) => {}
                Err(error) if [ErrorKind::BrokenPipe, ErrorKind::ConnectionReset].contains(&error.kind()) => {
                    return;
                }
                Err(error) => panic!("{error}"),
            }
        }
        let mut end = [0];
        let _ = std::io::Read::read(&mut self.0, &mut end);
    }
}

#[test]
fn unread_http_responses_count_against_the_budget() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), &format!("unsentRepliesBytesMax={}\n", 32 * MIB));
    let mut client = client_with_a_route(&node);
    let value = "v".repeat(MIB - 1);
    for number in 0..24 {
        let (namespace, key) = (format!("n{}", number / 6), number.to_string());
        client.call_ok(&request(
            code::PUT_KV_CONFIG,
            &[("namespace", &namespace), ("key", &key), ("value", &value)],
        ));
    }
    let ask = || {
        let mut reader = TcpStream::connect(node.http()).unwrap();
        reader.write_all(b"GET /api/v1/kv HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        reader
    };
    let assert_status = |mut reader: &TcpStream, status: &str| {
        let mut head = [0; 12];
        reader.read_exact(&mut head).unwrap();
        assert!(head.ends_with(status.as_bytes()), "{}", String::from_utf8_lossy(&head));
    };
    // One fits, and one may exceed the budget. The node drops an unread response after 30 s, and on a busy machine it takes
    // longer to encode the next one. So the test goes on as soon as that is charged.
    let first = ask();
    assert_status(&first, "200");
    let second = ask();
    until("both responses are charged", || budget(&node, "replies") > 47 * MIB);
    assert_status(&ask(), "503");
    lookup(&mut client);
    assert!(budget(&node, "replies") > 47 * MIB);
    assert_status(&second, "200");
    drop((first, second));
    until("the budget is free again", || budget(&node, "replies") == 0);
    let all = crate::process::json_of(&["kv", "list", "--json", "--timeout-ms", "120000", "-n", &node.at()]);
    assert_eq!(all["n3"]["23"], value);
}

#[test]
fn commands_read_a_list_that_exceeds_a_frame_and_a_refusal_names_its_limit() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with(dir.path(), "registrationTopicsMax=5000\n");
    let mut client = Client::connect(node.address).unwrap();
    let refusal = client.call(&compressed_registration("big", names(5_001, 8))).unwrap().remark.unwrap();
    assert!(refusal.contains("the limit is 5000 (registrationTopicsMax)"), "{refusal}");
    let big = compressed_registration("big", names(5_000, 4_000));
    until("the broker is registered", || client.call(&big).unwrap().code == 0);
    // On a busy machine, a debug build can miss the deadline of a read.
    let listed = crate::operator::until_exits(0, &format!("topics --timeout-ms 60000 -n {}", node.at()));
    assert_eq!(listed.lines().count(), 5_000);
}
