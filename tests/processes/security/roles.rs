//! Users, roles and networks at the RocketMQ port.

use super::{Authority, Files, connect, server_flags, signed, words};
use crate::client::{registration, request};
use crate::operator::{alerted, healthy, until_exits};
use crate::process::{Node, all_ready, cluster_with, failure_of, get, metric, stdout_of, until};
use raft_namesrv::access::signature::sign;
use raft_namesrv::wire::RemotingCommand;
use storage::user::Secret;

const ROLES: [&str; 3] = ["client", "broker", "admin"];
/// Every code with the least role, as an index of [`ROLES`]. In this order each request succeeds.
const MATRIX: [(usize, &[i32]); 5] = [
    (0, &[101, 105, 106, 206, 219, 224, 304, 311, 312, 313, 901]),
    (1, &[103, 217, 322, 904]),
    (2, &[100, 102, 205, 327, 216, 318, 319]),
    (1, &[104]),
    (2, &[UNKNOWN]),
];
const UNKNOWN: i32 = 4711;

/// A valid request of any code.
fn sample(code: i32) -> RemotingCommand {
    let broker = registration("a", "0", "10.0.0.1:10911", &["t", "u"]);
    let body = match code {
        103 => return broker,
        217 => r#"{"queueDatas":[{"brokerName":"a","readQueueNums":1,"writeQueueNums":1,"perm":6}]}"#,
        318 => "waitSecondsForService=46",
        322 => r#"{"counter":1,"stateVersion":0,"timestamp":1}"#,
        _ => "",
    };
    let fields = [("topic", "t"), ("cluster", "C"), ("namespace", "n"), ("key", "k"), ("value", "v")];
    fields
        .iter()
        .fold(RemotingCommand { code, ..broker }.with_body(body), |all, (key, value)| all.with(key, value))
}

fn result(node: &Node, command: &RemotingCommand) -> i32 {
    connect(node).ask(command).unwrap().code
}

#[test]
fn every_code_by_every_role_plain_and_with_tls() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    assert!(
        raft_namesrv::handlers::CODES.iter().all(|code| MATRIX.iter().any(|(_, codes)| codes.contains(code)))
    );
    let ca = Authority::new();
    let node =
        files.node(&format!("-DaclMode=enforce {}", server_flags(&files.write("s", &ca.issue("127.0.0.1")))));
    let mut clients = [connect(&node), connect(&node).with_tls(ca.client(""))];
    let mut try_all = |role: Option<&str>, rank: Option<usize>| {
        for client in &mut clients {
            [103, 100].into_iter().for_each(|code| drop(client.done(&signed(sample(code), "admin"))));
            for (least, code) in
                MATRIX.iter().flat_map(|(least, codes)| codes.iter().map(|code| (*least, *code)))
            {
                let answer = client.ask(&role.into_iter().fold(sample(code), signed)).unwrap();
                let allowed = if code == UNKNOWN { 3 } else { 0 };
                let expected = if rank >= Some(least) { allowed } else { 16 };
                assert_eq!(answer.code, expected, "code {code} by {role:?}: {:?}", answer.remark);
            }
            // What was refused has changed nothing.
            let left = [101, 105].map(|code| client.ask(&signed(sample(code), "admin")).unwrap().code == 0);
            assert_eq!(left, [rank < Some(2), rank < Some(1)]);
        }
    };
    try_all(None, Some(2));
    alerted(&node, &["no-users"]);
    ROLES.into_iter().for_each(|role| files.add_user(&node, role));
    healthy(&node);
    try_all(None, None);
    ROLES.into_iter().enumerate().for_each(|(rank, role)| try_all(Some(role), Some(rank)));
}

#[test]
fn forged_requests_get_the_remarks_of_rocketmq_and_only_an_exact_replay_passes() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DaclMode=enforce");
    files.add_user(&node, "client");
    let recorded = signed(sample(106), "client");
    for (forged, remark) in [
        (sample(106), "username cannot be null."),
        (signed(sample(106), "mallory"), "User:mallory is not found."),
        (sign(sample(106), "client", &Secret::new("a guess")), "check signature failed."),
        (sample(106).with("AccessKey", "client"), "check signature failed."),
        (recorded.clone().with("topic", "other"), "check signature failed."),
        (recorded.clone().with_body("more"), "check signature failed."),
        (
            RemotingCommand { code: 216, ..recorded.clone() },
            "User:client has no permission for request code 216",
        ),
    ] {
        let answer = connect(&node).ask(&forged).unwrap();
        assert!(answer.code == 16 && answer.remark.as_ref().unwrap().starts_with(remark), "{answer:?}");
    }
    // A real client sends these same fields every 30 s.
    assert_eq!([result(&node, &recorded), result(&node, &recorded)], [0, 0]);
    let topics = format!("topics -n {}", node.at());
    assert!(failure_of(&words(&topics)).1.contains("--access-key"));
    until_exits(0, &format!("{topics} --access-key client --secret-key-file {}", files.path("client")));
}

#[test]
fn the_modes_ignore_record_or_refuse() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    files.add_user(&files.node(""), "admin");
    assert!(
        failure_of(&["settings", "set", "aclMode", "off", "-n", &files.node("").at()])
            .1
            .contains("of each node")
    );
    for (flags, results, recorded) in [
        ("-DaclMode=off", [0, 0], [0, 0]),
        ("", [0, 0], [2, 0]),
        ("-DaclMode=enforce", [16, 16], [0, 2]),
        ("-DaclMode=enforce -DaclOpenReads=true", [0, 16], [0, 1]),
    ] {
        let node = files.node(flags);
        assert_eq!([106, 100].map(|code| result(&node, &sample(code))), results, "{flags}");
        assert_eq!(
            ["would_be_refused", "refused"].map(|verdict| audited(&node, verdict)),
            recorded,
            "{flags}"
        );
    }
}

fn audited(node: &Node, verdict: &str) -> u64 {
    metric(node, &format!("rocketmq_namesrv_audited_requests_total{{verdict=\"{verdict}\"}}"))
}

#[test]
fn look_ups_on_an_open_connection_need_a_signature_once_there_is_a_user() {
    for (flags, expected) in [("-DaclMode=enforce", 16), ("-DaclMode=enforce -DaclOpenReads=true", 17)] {
        let dir = tempfile::tempdir().unwrap();
        let files = Files(dir.path());
        let node = files.node(flags);
        let mut client = connect(&node);
        let mut look_up = |topic| client.ask(&request(105, &[("topic", topic)])).unwrap().code;
        assert_eq!(["t", "u"].map(&mut look_up), [17, 17]);
        files.add_user(&node, "admin");
        assert_eq!(look_up("v"), expected, "{flags}");
    }
}

#[test]
fn the_repeated_heartbeats_of_a_deleted_user_are_refused_on_its_open_connection() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DaclMode=enforce");
    ["admin", "broker"].into_iter().for_each(|role| files.add_user(&node, role));
    let (mut broker, heartbeat) = (connect(&node), signed(sample(904).oneway(), "broker"));
    let mut beat = || {
        (0..3).for_each(|_| broker.send(&heartbeat).unwrap());
        broker.done(&signed(sample(106), "admin"));
        audited(&node, "refused")
    };
    assert_eq!(beat(), 0);
    let delete = |name| format!("users delete {name} --http {}", node.http());
    until_exits(0, &delete("broker"));
    assert_eq!(beat(), 3);
    assert!(failure_of(&words(&delete("broker"))).1.contains("there is no user broker"));
    assert!(failure_of(&words(&delete("admin"))).1.contains("the last user"));
    assert_eq!(result(&node, &sample(106)), 16);
    until_exits(0, &delete("admin --force"));
    assert_eq!(result(&node, &sample(106)), 0);
}

#[test]
fn users_are_replicated_rotated_restored_and_never_shown() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let nodes = cluster_with(dir.path(), &["-DaclMode=enforce", "-DsnapshotEntries=2"]);
    let verbose = |node: Node| {
        let mut program = crate::process::program();
        program.env("RAFT_NAMESRV_LOG", "debug");
        node.kill().start_by(program)
    };
    let nodes: Vec<_> = nodes.into_iter().map(verbose).collect();
    all_ready(&nodes);
    let results = |node: &Node| {
        ["sesame-old", "sesame-new"].map(|key| result(node, &sign(sample(106), "ops", &Secret::new(key))))
    };
    let (http, mut shown) = (nodes[0].http(), String::new());
    for (secrets, expected) in
        [("sesame-old", [0, 16]), ("sesame-old\nsesame-new", [0, 0]), ("sesame-new", [16, 0])]
    {
        let file = files.write("ops", secrets);
        shown +=
            &until_exits(0, &format!("users put ops --role admin --secret-from {file} --json --http {http}"));
        until("all nodes have it", || nodes.iter().all(|node| results(node) == expected));
    }
    shown.extend(nodes.iter().flat_map(Node::logged));
    for path in ["users", "requests", "changes", "config", "settings", "cluster", "kv", "history?user=ops"] {
        shown += &get(&http, &format!("/api/v1/{path}"));
    }
    assert!(shown.contains("user ops set with role admin"));
    assert!(!shown.contains("sesame") && !shown.contains("115, 101, 115, 97"), "as text or as bytes");
    until_exits(0, &format!("backup {} --http {http}", files.path("backup")));
    stdout_of(&["restore", &files.path("backup"), "--data", &files.path("data")]);
    assert_eq!(results(&files.node("-DaclMode=enforce")), [16, 0]);
}

#[test]
fn only_listed_networks_write_and_only_a_trusted_proxy_names_the_client() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let flags =
        format!("-DwriteNetworks=10.0.0.0/8 {}", server_flags(&files.write("s", &ca.issue("127.0.0.1"))));
    let inside = b"PROXY TCP4 10.1.2.3 10.0.0.1 1111 9876\r\n";
    let inside_v2 = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\x0a\x01\x02\x03\x0a\0\0\x01\x04\x57\x26\x94";
    let outside = b"PROXY TCP4 11.1.2.3 10.0.0.1 1111 9876\r\n";
    for (proxies, through_proxy) in [("10.0.0.1", 16), ("127.0.0.1", 0)] {
        let node = files.node(&format!("{flags} -DtrustedProxies={proxies}"));
        for (header, expected) in
            [(&inside[..], through_proxy), (inside_v2, through_proxy), (outside, 16), (b"", 16)]
        {
            let [mut plain, mut tls] = [connect(&node), connect(&node)];
            [&mut plain, &mut tls].into_iter().for_each(|client| client.send_bytes(header).unwrap());
            for mut client in [plain, tls.with_tls(ca.client(""))] {
                for code in [103, 217, 322, 904, 100, 102, 205, 327, 216, 318, 104] {
                    assert_eq!(
                        client.ask(&sample(code)).unwrap().code,
                        expected,
                        "{code} {proxies} {header:?}"
                    );
                }
                client.done(&request(106, &[]));
            }
        }
        let mut nested = connect(&node).with_tls(ca.client(""));
        nested.send_bytes(inside).unwrap();
        assert!(nested.ask(&sample(100)).is_err(), "a client behind the proxy wrote that header");
    }
}

#[test]
fn a_misspelt_variable_does_not_leave_the_port_open() {
    let mut program = crate::process::program();
    let output = program
        .env("RAFT_NAMESRV_ACLMODE", "enforce")
        .args(["serve", "--data", "/dev/null"])
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("unknown security setting RAFT_NAMESRV_ACLMODE"),
        "{output:?}"
    );
}

#[test]
fn unfinished_frames_of_other_hosts_hold_up_no_registration() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    for closed_by in ["-DaclMode=enforce", "-DwriteNetworks=127.0.0.1"] {
        let limits = "-DincompleteFramesBytesMax=1048576 -DframeTimeoutSeconds=600";
        let node = files.node(&format!("{closed_by} {limits} -DtrustedProxies=127.0.0.1"));
        files.add_user(&node, "broker");
        connect(&node).done(&signed(sample(904), "broker"));
        let unfinished =
            [&b"PROXY TCP4 11.0.0.1 10.0.0.1 1 2\r\n\0\xff\0\0\0\0\0\x02{}"[..], &vec![0; 70_000]].concat();
        let mut attackers = [(); 30].map(|()| connect(&node));
        attackers.iter_mut().for_each(|attacker| attacker.send_bytes(&unfinished).unwrap());
        until("their budget is full", || {
            metric::<u64>(&node, "rocketmq_namesrv_budget_waits_total{kind=\"unproven_frames\"}") > 0
        });
        let topics: Vec<_> = (0..2_000).map(|number| number.to_string()).collect();
        let large =
            registration("a", "0", "10.0.0.1:10911", &topics.iter().map(String::as_str).collect::<Vec<_>>());
        connect(&node).done(&signed(large, "broker"));
    }
}

#[test]
fn only_the_secret_of_a_commented_file_or_a_tools_file_signs() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DaclMode=enforce");
    let signs = |secret: &str| result(&node, &sign(request(106, &[]), "ops", &Secret::new(secret))) == 0;
    let put = |user, file: &str| {
        format!("users put {user} --role admin --secret-from {file} --http {}", node.http())
    };
    let (commented, tools) =
        ("# secret of ops\nsesame-1\n", "\u{feff}accessKey: ops\r\nsecretKey: sesame-2\r\n");
    until_exits(0, &put("ops", &files.write("secret", commented)));
    assert_eq!(["sesame-1", "# secret of ops"].map(signs), [true, false]);
    let tools = files.write("tools.yml", tools);
    until_exits(0, &put("ops", &tools));
    assert_eq!(["sesame-2", "accessKey: ops", "secretKey: sesame-2"].map(signs), [true, false, false]);
    stdout_of(&["topics", "-n", &node.at(), "--secret-key-file", &tools]);
    assert!(failure_of(&words(&put("other", &tools))).1.contains("has the accessKey ops, not other"));
}
