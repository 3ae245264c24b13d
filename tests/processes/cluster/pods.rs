//! Nodes as StatefulSet pods: configured by environment variables, with the same ports on different loopback
//! addresses. `scripts/kubernetes-test.sh` uses real pods.

use crate::operator::until_exits;
use crate::process::{Node, all_ready, free_address, get, program, run, stdout_of, until};
use std::path::Path;

struct Pods {
    /// The first three octets of the pods' IP addresses.
    network: String,
    volumes: tempfile::TempDir,
}

impl Pods {
    fn new() -> Self {
        // The port is unique to this test, so the network is too.
        let port: u16 = free_address().rsplit_once(':').unwrap().1.parse().unwrap();
        Self { network: format!("127.{}.{}", port / 256, port % 256), volumes: tempfile::tempdir().unwrap() }
    }

    fn start(&self, ordinal: u8, volume: &str) -> Node {
        let members = [1, 2, 3].map(|id| format!("{id}={}.{id}:14100", self.network)).join(",");
        let mut pod = serve(&self.volumes.path().join(volume));
        pod.env("RAFT_NAMESRV_POD_NAME", format!("ns-{ordinal}")).env("RAFT_NAMESRV_MEMBERS", members);
        pod.env("RAFT_NAMESRV_LISTEN", format!("{}.{}:14000", self.network, ordinal + 1));
        Node::spawn(pod)
    }

    /// A pod that starts during an election needs a restart, which Kubernetes would provide.
    fn start_under_a_new_id(&self, ordinal: u8, volume: &str) -> Node {
        let mut started = None;
        until("the pod has a new id", || {
            // The pod's own entry in the member list that it logs.
            let entry = format!("0{}={}", ordinal + 1, self.network);
            let has_it = |line: &String| line.contains(&entry);
            started = Some(self.start(ordinal, volume)).filter(|node| node.startup_log.iter().any(has_it));
            started.is_some()
        });
        started.unwrap()
    }

    fn cluster_with_a_key(&self) -> [Node; 3] {
        let nodes = [self.start(0, "a"), self.start(1, "b"), self.start(2, "c")];
        all_ready(&nodes);
        until("the write succeeds", || {
            run(&["kv", "put", "N", "key", "kept", "-n", &nodes[0].at()]).status.success()
        });
        nodes
    }
}

fn serve(data: &Path) -> std::process::Command {
    let mut serve = program();
    serve.arg("serve").env("RAFT_NAMESRV_DATA_DIRECTORY", data);
    serve
}

fn until_it_serves_among(node: &Node, voters: [u64; 3]) {
    until(&format!("the members are the voters {voters:?}"), || {
        let response = get(&node.http(), "/api/v1/status");
        let status: serde_json::Value =
            serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
        let members = status["members"].as_array().unwrap().iter();
        members.map(|member| member["id"].as_u64().filter(|_| member["voter"] == true)).eq(voters.map(Some))
    });
    until("the node serves the key", || {
        run(&["kv", "get", "N", "key", "-n", &node.at()]).stdout == b"kept\n"
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
fn pod_gets_a_new_id_per_lost_volume_and_keeps_it() {
    let pods = Pods::new();
    let [mut first, second, third] = pods.cluster_with_a_key();
    for (volume, id) in [("new", 101), ("new", 101), ("newer", 201)] {
        drop(first);
        first = pods.start_under_a_new_id(0, volume);
        for node in [&first, &second, &third] {
            until_it_serves_among(node, [2, 3, id]);
        }
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
fn pod_is_ready_only_as_a_voter() {
    let pods = Pods::new();
    // The first node is not a pod in the StatefulSet, so the second cannot find its HTTP port to promote
    // itself.
    let first = Node::start(&pods.volumes.path().join("a"), &[]);
    let address = format!("{}.2:14100", pods.network);
    let mut pod = serve(&pods.volumes.path().join("b"));
    pod.env("RAFT_NAMESRV_POD_NAME", "ns-1").env("RAFT_NAMESRV_LISTEN", format!("{}.2:14000", pods.network));
    pod.env("RAFT_NAMESRV_MEMBERS", format!("1={},2={address}", first.peers()));
    let pod = Node::spawn(pod);
    until_exits(0, &format!("members add 2={address} -n {}", first.at()));
    pod.boot_line();
    let probe = get(&pod.http(), "/readyz");
    assert!(probe.contains(" 503 ") && probe.contains("learner"), "{probe}");

    until_exits(0, &format!("members promote 2 -n {}", first.at()));
    until("the pod is ready", || pod.get("/readyz").status == 200);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
fn empty_pods_form_no_cluster_and_join_once_quorum_returns() {
    let pods = Pods::new();
    let [first, second, third] = pods.cluster_with_a_key();
    drop((first, second));
    until("there is no leader", || third.get("/api/v1/status").body.contains("\"leading\":false"));
    let first = pods.start(0, "new a");
    let second = pods.start(1, "new b");
    first.logged_until("an empty or wrong data directory");
    assert!(!first.has_booted() && !second.has_booted());

    drop(second);
    let _second = pods.start(1, "b");
    assert_eq!(first.wait_for_exit().0, 4);
    until_it_serves_among(&pods.start_under_a_new_id(0, "new a"), [2, 3, 101]);
}

#[test]
fn variables_override_the_file_and_invalid_ones_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("settings");
    std::fs::write(&file, "snapshotEntries=5\nbatchCommandsMax=6\n").unwrap();
    let with = |entries: &str| {
        let mut node = serve(&dir.path().join("data"));
        node.args(["--listen", "127.0.0.1:0"]).env("RAFT_NAMESRV_CONFIG", &file).envs([
            ("RAFT_NAMESRV_SNAPSHOT_ENTRIES", entries),
            ("RAFT_NAMESRV_BATCH_COMMANDS_MAX", ""),
            ("RAFT_NAMESRV_LISTEN_PORT", "1"),
            ("RAFT_NAMESRV_ORDER_MESSAGE_ENABLE", "true"),
            ("RAFT_NAMESRV_COLOR", "8"),
        ]);
        node
    };
    let printed = String::from_utf8(with("7").arg("-p").output().unwrap().stdout).unwrap();
    for line in ["snapshotEntries=7", "batchCommandsMax=6", "listenPort=0"] {
        assert!(printed.lines().any(|printed| printed == line), "{line}: {printed}");
    }
    let refused = String::from_utf8(with("many").output().unwrap().stderr).unwrap();
    assert!(refused.contains("RAFT_NAMESRV_SNAPSHOT_ENTRIES: snapshotEntries=many is not"), "{refused}");

    let node = Node::spawn(with("7"));
    assert!(
        node.startup_log.iter().any(|line| line.contains("ignored: RAFT_NAMESRV_COLOR")),
        "{:#?}",
        node.startup_log
    );
    node.boot_line();
    assert!(stdout_of(&["settings", "get", "orderMessageEnable", "-n", &node.at()]).contains("true"));
}
