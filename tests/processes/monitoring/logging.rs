//! What a node logs, and that logging never blocks it.

use crate::client::{Client, registration, request};
use crate::process::{
    Node, PATIENCE, Play, cluster, follow, free_address, leader, limit_file_size, metric, metric_at, program,
    program_ignoring_sigxfsz, run, send_sigterm, stdout_of, until, until_broker_count,
};
use raft_namesrv::test_kit::wire::codes::request as code;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// A name that forges a log line and clears the operator's screen.
const HOSTILE: &str = "t\n2026-01-01T00:00:00Z ERROR forged\u{1b}[2J\u{202e}x";

/// A child process that is killed on drop.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // This fails if the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Registers enough brokers, at about twenty lines each, to overflow the pipe and the log queue.
fn flood_log(client: &mut Client) {
    let topics: Vec<String> = (0..30).map(|topic| format!("topic-{topic}")).collect();
    let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
    for broker in 1..=200 {
        client.call_ok(&registration(&format!("b{broker}"), "0", &format!("10.0.0.1:{broker}"), &topics));
    }
}

/// Requests a leadership transfer without waiting for the response.
fn transfer_leadership(http: &str) -> TcpStream {
    let mut stream = TcpStream::connect(http).unwrap();
    let head = "POST /api/v1/transfer HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 11";
    write!(stream, "{head}\r\n\r\n{{\"to\":null}}").unwrap();
    stream
}

/// Piping the log into a program that hangs must not take the nameserver down.
#[test]
fn node_with_blocked_stderr_keeps_serving_and_stops() {
    let dir = tempfile::tempdir().unwrap();
    let [listen, http] = [free_address(), free_address()];
    let mut command = program();
    command.args(["serve", "--listen", &listen, "--peer-listen", "127.0.0.1:0", "--http-listen", &http]);
    command.arg("--data").arg(dir.path()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut node = Process(command.spawn().unwrap());
    BufReader::new(node.0.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();

    let mut client = Client::connect(listen.parse().unwrap()).unwrap();
    flood_log(&mut client);
    // HTTP requests log too. If logging blocked, they would stall one thread after another.
    let asked: Vec<_> = (0..8).map(|_| transfer_leadership(&http)).collect();
    client.call_ok(&request(code::GET_BROKER_CLUSTER_INFO, &[]));
    until("lines are dropped", || metric_at::<u64>(&http, "rocketmq_namesrv_log_lines_dropped_total") > 0);

    drop(asked);

    // Once the pipe is drained, logging resumes and reports the dropped lines.
    let log = follow(node.0.stderr.take().unwrap());
    let mut notice = None;
    let deadline = Instant::now() + PATIENCE;
    for number in 0.. {
        if let Ok(line) = log.recv_timeout(Duration::from_millis(50)) {
            notice = Some(line).filter(|line| line.contains("log lines dropped"));
        } else {
            // The notice is only written together with another line.
            client.call_ok(&registration("c", "0", "10.0.0.2:1", &["u", &format!("more-{number}")]));
        }
        if notice.is_some() || Instant::now() > deadline {
            break;
        }
    }
    assert!(notice.is_some_and(|line| line.contains(" WARN ")));
    send_sigterm(&node.0);
    assert_eq!(node.0.wait().unwrap().code(), Some(0));
}

/// A supervisor can only restart a node that has exited, so the final message must not block on the pipe.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs prlimit")]
fn node_with_blocked_stderr_exits_on_disk_failure() {
    let dir = tempfile::tempdir().unwrap();
    let listen = free_address();
    let mut command = program_ignoring_sigxfsz();
    command.args([
        "serve",
        "--listen",
        &listen,
        "--peer-listen",
        "127.0.0.1:0",
        "--http-listen",
        "127.0.0.1:0",
    ]);
    command.arg("--data").arg(dir.path());
    // One pipe for stdout and stderr, as with `2>&1`.
    let (unread, both) = std::io::pipe().unwrap();
    command.stdout(both.try_clone().unwrap()).stderr(both);
    let mut node = Process(command.spawn().unwrap());
    drop(command);
    let mut client = None;
    until("the node is listening", || {
        client = Client::connect(listen.parse().unwrap()).ok();
        client.is_some()
    });
    let mut client = client.unwrap();
    flood_log(&mut client);
    limit_file_size(&node.0, 1);
    let put = [("namespace", "n"), ("key", "k"), ("value", "v")];
    // Without its Raft log, the node must not acknowledge the write. It may not respond at all.
    assert!(client.call(&request(code::PUT_KV_CONFIG, &put)).map_or(true, |response| response.code != 0));
    let mut status = None;
    until("the node exits", || {
        status = node.0.try_wait().unwrap();
        status.is_some()
    });
    assert_eq!(status.unwrap().code(), Some(4));
    drop(unread);
}

/// Returns the highest term among the nodes.
fn term(nodes: &[Node]) -> usize {
    nodes.iter().map(|node| metric(node, "rocketmq_namesrv_raft_term")).max().unwrap()
}

#[test]
fn dead_member_causes_only_a_few_log_lines() {
    const LINES_MAX: usize = 10;
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    for victim_leads in [false, true] {
        let leader_index = leader(&nodes);
        let victim = nodes.remove(if victim_leads { leader_index } else { (leader_index + 1) % 3 });
        let peer = victim.peers();
        let first_term = term(&nodes);
        for node in nodes.iter() {
            node.logged();
        }
        let stopped = victim.kill();
        // The line is logged after two seconds of failed attempts, none of which may be logged.
        let lost = format!("{peer} cannot be reached");
        let mut lines = Vec::new();
        until(&lost, || {
            lines.extend(nodes.iter().flat_map(Node::logged));
            lines.iter().any(|line| line.contains(&lost))
        });
        // A busy machine may cause warnings of slow work and further elections, which are logged too.
        lines.retain(|line| !line.contains(" slow "));
        let last_term = term(&nodes);
        let terms = (last_term - first_term).max(1);
        assert!(lines.len() <= terms * LINES_MAX, "{lines:#?}");

        nodes.push(stopped.start());
        let back = format!("{peer} is reachable again");
        // Only the leader that lost the member logs its return.
        until(&back, || nodes.iter().any(|node| node.has_logged(&back)) || term(&nodes) > last_term);
    }
}

#[test]
fn clean_shutdown_logs_no_error() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    let addresses: Vec<_> = nodes.iter().map(Node::at).collect();
    let _play =
        Play::start(&addresses.join(","), &["--brokers", "5", "--topics", "5", "--change-every-ms", "50"]);
    until_broker_count(&nodes, 5);
    for node in nodes {
        drop(node.logged());
        node.send_sigterm();
        let (exit_code, log) = node.wait_for_exit();
        assert_eq!(exit_code, 0, "{log:#?}");
        assert!(!log.iter().any(|line| line.contains(" ERROR ")), "{log:#?}");
    }
}

/// Closing the terminal must not stop the nameserver.
#[test]
fn sighup_is_logged_and_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    node.send_sighup();
    node.logged_until("SIGHUP is ignored");
    stdout_of(&["kv", "put", "-n", &node.at(), "NS", "key", "value"]);
    assert_eq!(node.terminate(), 0);
}

#[test]
fn hostile_names_cannot_forge_lines_or_control_the_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let mut client = Client::connect(node.address).unwrap();
    client.call_ok(&registration(&format!("b{HOSTILE}"), "0", "10.0.0.1:1", &[HOSTILE, "u"]));
    let put = [("namespace", HOSTILE), ("key", HOSTILE), ("value", HOSTILE)];
    client.call_ok(&request(code::PUT_KV_CONFIG, &put));
    for line in node.logged_until("topic created") {
        assert!(!line.contains(|c: char| c.is_control() || c == '\u{202e}'), "{line:?}");
        assert!(!line.starts_with("2026-01-01"), "a forged line: {line:?}");
    }
    let at = node.at();
    for command in [
        &["topics"][..],
        &["brokers"],
        &["route", HOSTILE],
        &["why", HOSTILE],
        &["why", "10.0.0.1:1"],
        &["kv", "list"],
        &["kv", "list", HOSTILE],
    ] {
        let output = run(&[command, &["-n", &at]].concat());
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && printed.contains("forged"), "{command:?}: {printed}");
        let is_unsafe = |c: char| c.is_control() && c != '\n' || c == '\u{202e}';
        assert!(!printed.contains(is_unsafe), "{command:?}: {printed:?}");
        assert!(!printed.lines().any(|line| line.starts_with("2026-01-01")), "{command:?}: {printed:?}");
    }
    // JSON output has the exact names, for scripts.
    let topics = crate::process::json_of(&["topics", "--json", "-n", &at]);
    assert_eq!(topics, serde_json::json!([HOSTILE, "u"]));
}
