//! Users, roles and networks on the RocketMQ port.

use super::{Authority, Files, connect, server_flags, signed, words};
use crate::client::{registration, request};
use crate::controller::broker::{self, Identity};
use crate::controller::{LONG_TIMEOUT, ON};
use crate::operator::{alerted, until_exits};
use crate::process::{Node, all_ready, cluster_with, failure_of, get, metric, status, stdout_of, until};
use raft_namesrv::test_kit::access::signature::sign;
use raft_namesrv::test_kit::wire::{RemotingCommand, Serialization};
use storage::user::Secret;

const ROLES: [&str; 3] = ["client", "broker", "admin"];
/// Every code with its minimum role, as an index into [`ROLES`]. The requests all succeed when sent in this
/// order, except the unknown one and the controller's, which are unsupported while it is off.
const MATRIX: [(usize, &[i32]); 8] = [
    (0, &[101, 105, 106, 206, 219, 224, 304, 311, 312, 313, 901]),
    (1, &[103, 217, 322, 904]),
    (2, &[100, 102, 205, 327, 216, 318, 319, OPERATE]),
    (1, &[104]),
    (0, &[1005, 1006]),
    (1, &[1001, 1002, 1003, 1004, 1012, 1013]),
    (2, &[1009, 1010, 1011]),
    (2, &[UNKNOWN]),
];
const UNKNOWN: i32 = 4711;
const OPERATE: i32 = 30_001;

/// Builds a valid request for any code.
fn sample(code: i32) -> RemotingCommand {
    let broker = registration("a", "0", "10.0.0.1:10911", &["t", "u"]);
    let body = match code {
        103 => return broker,
        OPERATE => return request(OPERATE, &[("operation", "release")]),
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
    connect(node).call(command).unwrap().code
}

#[test]
fn every_code_by_every_role_plain_and_with_tls() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    assert!(
        raft_namesrv::test_kit::CODES.iter().all(|code| MATRIX.iter().any(|(_, codes)| codes.contains(code)))
    );
    let ca = Authority::new();
    let node =
        files.node(&format!("-DaclMode=enforce {}", server_flags(&files.write("s", &ca.issue("127.0.0.1")))));
    let mut clients = [connect(&node), connect(&node).with_tls(ca.client(""))];
    let mut try_all = |role: Option<&str>, rank: Option<usize>| {
        for client in &mut clients {
            for code in [103, 100] {
                client.call_ok(&signed(sample(code), "admin"));
            }
            for (least, code) in
                MATRIX.iter().flat_map(|(least, codes)| codes.iter().map(|code| (*least, *code)))
            {
                let response = client.call(&role.into_iter().fold(sample(code), signed)).unwrap();
                let allowed = if code > 1000 && code != OPERATE { 3 } else { 0 };
                let expected = if rank >= Some(least) { allowed } else { 16 };
                assert_eq!(response.code, expected, "code {code} by {role:?}: {:?}", response.remark);
            }
            // Rejected requests have changed nothing.
            let left = [101, 105].map(|code| client.call(&signed(sample(code), "admin")).unwrap().code == 0);
            assert_eq!(left, [rank < Some(2), rank < Some(1)]);
        }
    };
    alerted(&node, &["no-users"]);
    for role in ROLES {
        files.add_user(&node, role);
    }
    until("the node has users", || !status(&node)["alerts"].to_string().contains("no-users"));
    try_all(None, None);
    files.add_user(&node, "operator");
    for (rank, role) in ROLES.into_iter().chain(["operator"]).enumerate() {
        try_all(Some(role), Some(rank));
    }
}

/// Returns the requests of a group's whole life, each with its minimum role.
fn controller_requests(name: &str, yes: &str) -> Vec<(usize, RemotingCommand)> {
    let [one, two] =
        [1, 2].map(|id| Identity::new(name, id, &format!("{name}-{id}.test:10911"), LONG_TIMEOUT));
    let mut all = vec![(0, request(broker::METADATA, &[])), (1, one.request(broker::NEXT_ID))];
    for me in [&one, &two] {
        all.extend([me.apply_id(), me.register(), me.heartbeat()].map(|command| (1, command)));
    }
    all.extend([
        (1, one.elect()),
        (1, one.alter_set(1, &[1, 2], 1)),
        (1, two.request(broker::REPLICA_INFO)),
        (0, request(broker::SYNC_STATE_DATA, &[]).with_body(format!("[\"{name}\"]"))),
        (2, two.request(broker::ELECT).with("brokerId", "2").with("designateElect", yes)),
        (1, two.alter_set(2, &[1, 2], 3)),
        (2, request(broker::UPDATE_CONFIG, &[]).with_body("enableElectUncleanMaster=true")),
        (2, request(broker::GET_CONFIG, &[])),
        (2, one.request(broker::CLEAN).with("isCleanLivingBroker", "true")),
    ]);
    all
}

/// Returns all that those requests can change. The revision would not do: a node also writes entries of its own.
fn controller_state(node: &Node, name: &str) -> impl PartialEq + std::fmt::Debug + use<> {
    let questions = [
        Identity::new(name, 1, "", LONG_TIMEOUT).request(broker::NEXT_ID),
        request(broker::SYNC_STATE_DATA, &[]).with_body(format!("[\"{name}\"]")),
        request(broker::GET_CONFIG, &[]),
    ];
    let mut client = connect(node);
    questions.map(|question| {
        let reply = client.call_ok(&signed(question, "admin"));
        (reply.ext, reply.body)
    })
}

#[test]
fn controller_requests_need_their_role_with_tls_and_binary_headers() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let ca = Authority::new();
    let tls = server_flags(&files.write("s", &ca.issue("127.0.0.1")));
    // These brokers have no port for notices.
    let node = files.node(&format!("{ON} -DnotifyBrokerRoleChanged=false -DaclMode=enforce {tls}"));
    for role in ROLES {
        files.add_user(&node, role);
    }
    crate::operator::until_listed(std::slice::from_ref(&node));
    for serialization in [Serialization::Json, Serialization::RocketMq] {
        for (transport, yes, mut client) in
            [("plain", "true", connect(&node)), ("tls", "TRUE", connect(&node).with_tls(ca.client("")))]
        {
            let name = format!("{serialization}-{transport}");
            for (least, command) in controller_requests(&name, yes) {
                let command = RemotingCommand { serialization, ..command };
                let before = controller_state(&node, &name);
                let weaker = ROLES[..least].iter().map(|role| signed(command.clone(), role));
                for refused in weaker.chain([command.clone()]) {
                    assert_eq!(client.call(&refused).unwrap().code, 16, "{refused:?}");
                }
                assert_eq!(controller_state(&node, &name), before, "{command:?}");
                let reply = client.call(&signed(command.clone(), ROLES[least])).unwrap();
                assert_eq!(reply.code, 0, "{command:?}: {:?}", reply.remark);
            }
        }
    }
}

#[test]
fn forged_requests_get_javas_remarks_and_exact_replays_pass() {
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
        let response = connect(&node).call(&forged).unwrap();
        assert!(response.code == 16 && response.remark.as_ref().unwrap().starts_with(remark), "{response:?}");
    }
    // A real client sends these same fields every 30 s.
    assert_eq!([result(&node, &recorded), result(&node, &recorded)], [0, 0]);
    let topics = format!("topics -n {}", node.at());
    assert!(failure_of(&words(&topics)).1.contains("--access-key"));
    until_exits(0, &format!("{topics} --access-key client --secret-key-file {}", files.path("client")));
}

#[test]
fn acl_modes_ignore_record_or_reject() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    files.add_user(&files.node(""), "admin");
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
fn deleted_users_heartbeats_are_rejected_on_open_connections() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DaclMode=enforce");
    for role in ["admin", "broker"] {
        files.add_user(&node, role);
    }
    let mut broker = connect(&node);
    let heartbeat = signed(sample(904).oneway(), "broker");
    let mut beat = || {
        for _ in 0..3 {
            broker.send(&heartbeat).unwrap();
        }
        broker.call_ok(&signed(sample(106), "admin"));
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
    assert_eq!(result(&node, &signed(sample(106), "admin")), 16);
}

#[test]
fn users_are_replicated_rotated_restored_and_never_shown() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let nodes = cluster_with(dir.path(), &["-DaclMode=enforce", "-DsnapshotEntries=2"]);
    let verbose = |node: Node| {
        let mut program = crate::process::program();
        program.env("RAFT_NAMESRV_LOG", "debug");
        node.kill().start_with(program)
    };
    let nodes: Vec<_> = nodes.into_iter().map(verbose).collect();
    all_ready(&nodes);
    let results = |node: &Node| {
        ["sesame-old", "sesame-new"].map(|key| result(node, &sign(sample(106), "ops", &Secret::new(key))))
    };
    let http = nodes[0].http();
    let mut shown = String::new();
    for (secrets, expected) in
        [("sesame-old", [0, 16]), ("sesame-old\nsesame-new", [0, 0]), ("sesame-new", [16, 0])]
    {
        let file = files.write("ops", secrets);
        shown +=
            &until_exits(0, &format!("users put ops --role admin --secret-from {file} --json --http {http}"));
        until("all nodes have the new secrets", || nodes.iter().all(|node| results(node) == expected));
    }
    shown.extend(nodes.iter().flat_map(Node::logged));
    for path in ["users", "requests", "changes", "config", "settings", "cluster", "kv", "history?user=ops"] {
        shown += &get(&http, &format!("/api/v1/{path}"));
    }
    assert!(shown.contains("user ops set with role admin"));
    assert!(
        !shown.contains("sesame") && !shown.contains("115, 101, 115, 97"),
        "a secret leaked as text or bytes"
    );
    until_exits(0, &format!("backup {} --http {http}", files.path("backup")));
    stdout_of(&["restore", &files.path("backup"), "--data", &files.path("data")]);
    assert_eq!(results(&files.node("-DaclMode=enforce")), [16, 0]);
}

#[test]
fn only_listed_networks_write_and_only_trusted_proxies_count() {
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
            for client in [&mut plain, &mut tls] {
                client.send_bytes(header).unwrap();
            }
            for mut client in [plain, tls.with_tls(ca.client(""))] {
                for code in [103, 217, 322, 904, 100, 102, 205, 327, 216, 318, 104] {
                    assert_eq!(
                        client.call(&sample(code)).unwrap().code,
                        expected,
                        "{code} {proxies} {header:?}"
                    );
                }
                client.call_ok(&request(106, &[]));
            }
        }
        let mut nested = connect(&node).with_tls(ca.client(""));
        nested.send_bytes(inside).unwrap();
        assert!(nested.call(&sample(100)).is_err(), "a client behind the proxy wrote that header");
    }
}

#[test]
fn misspelled_variable_does_not_leave_the_port_open() {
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
fn incomplete_frames_from_other_hosts_delay_no_registration() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    for closed_by in ["-DaclMode=enforce", "-DwriteNetworks=127.0.0.1"] {
        let limits = "-DincompleteFramesBytesMax=1048576 -DframeTimeoutSeconds=600";
        let node = files.node(&format!("{closed_by} {limits} -DtrustedProxies=127.0.0.1"));
        files.add_user(&node, "broker");
        connect(&node).call_ok(&signed(sample(904), "broker"));
        let unfinished =
            [&b"PROXY TCP4 11.0.0.1 10.0.0.1 1 2\r\n\0\xff\0\0\0\0\0\x02{}"[..], &vec![0; 70_000]].concat();
        let mut attackers = [(); 30].map(|()| connect(&node));
        for attacker in attackers.iter_mut() {
            attacker.send_bytes(&unfinished).unwrap();
        }
        until("the budget for unproven frames is exhausted", || {
            metric::<u64>(&node, "rocketmq_namesrv_budget_waits_total{kind=\"unproven_frames\"}") > 0
        });
        let topics: Vec<_> = (0..2_000).map(|number| number.to_string()).collect();
        let large =
            registration("a", "0", "10.0.0.1:10911", &topics.iter().map(String::as_str).collect::<Vec<_>>());
        connect(&node).call_ok(&signed(large, "broker"));
    }
}

#[test]
fn secret_is_extracted_from_commented_and_tools_files() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DaclMode=enforce");
    let signs = |secret: &str| result(&node, &sign(request(106, &[]), "ops", &Secret::new(secret))) == 0;
    let put = |user, file: &str| {
        format!("users put {user} --role admin --secret-from {file} --http {}", node.http())
    };
    let commented = "# secret of ops\nsesame-1\n";
    let tools = "\u{feff}accessKey: ops\r\nsecretKey: sesame-2\r\n";
    until_exits(0, &put("ops", &files.write("secret", commented)));
    assert_eq!(["sesame-1", "# secret of ops"].map(signs), [true, false]);
    let tools = files.write("tools.yml", tools);
    until_exits(0, &put("ops", &tools));
    assert_eq!(["sesame-2", "accessKey: ops", "secretKey: sesame-2"].map(signs), [true, false, false]);
    stdout_of(&["topics", "-n", &node.at(), "--secret-key-file", &tools]);
    assert!(failure_of(&words(&put("other", &tools))).1.contains("has the accessKey ops, not other"));
}
