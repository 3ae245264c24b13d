//! Nodes as the pods of a StatefulSet: set up by environment variables, with the same ports on loopback addresses of their
//! own. `scripts/kubernetes-test.sh` has real pods.

use crate::operator::until_exits;
use crate::process::{Node, all_ready, free_address, get, program, run, stdout_of, until};
use std::path::Path;

struct Pods {
    /// The first three parts of their IP addresses.
    network: String,
    volumes: tempfile::TempDir,
}

impl Pods {
    fn new() -> Self {
        // No other test has this port, so none has this network.
        let port: u16 = free_address().rsplit_once(':').unwrap().1.parse().unwrap();
        Self { network: format!("127.{}.{}", port / 256, port % 256), volumes: tempfile::tempdir().unwrap() }
    }

    fn start(&self, ordinal: u8, volume: &str) -> Node {
        let members = [1, 2, 3].map(|id| format!("{id}={}.{id}:14100", self.network)).join(",");
        let mut pod = serve(&self.volumes.path().join(volume));
        pod.env("RAFT_NAMESRV_POD_NAME", format!("ns-{ordinal}")).env("RAFT_NAMESRV_MEMBERS", members);
        pod.env("RAFT_NAMESRV_LISTEN", format!("{}.{}:14000", self.network, ordinal + 1));
        Node::start_as(pod)
    }

    /// A pod that starts during an election needs another start, which Kubernetes would give it.
    fn start_under_a_new_id(&self, ordinal: u8, volume: &str) -> Node {
        let mut started = None;
        until("the pod takes a new id", || {
            // Its own entry in the members that it logs.
            let entry = format!("0{}={}", ordinal + 1, self.network);
            let has_it = |line: &String| line.contains(&entry);
            started = Some(self.start(ordinal, volume)).filter(|node| node.begun.iter().any(has_it));
            started.is_some()
        });
        started.unwrap()
    }

    fn cluster_with_a_key(&self) -> [Node; 3] {
        let nodes = [self.start(0, "a"), self.start(1, "b"), self.start(2, "c")];
        all_ready(&nodes);
        until("a key is put", || {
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
        let answer = get(&node.http(), "/api/v1/status");
        let status: serde_json::Value =
            serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
        let members = status["members"].as_array().unwrap().iter();
        members.map(|member| member["id"].as_u64().filter(|_| member["voter"] == true)).eq(voters.map(Some))
    });
    until("it has the key", || run(&["kv", "get", "N", "key", "-n", &node.at()]).stdout == b"kept\n");
}

#[test]
fn a_pod_takes_a_new_id_for_each_lost_volume_and_keeps_it_with_the_volume() {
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
fn a_pod_is_ready_only_as_a_voter() {
    let pods = Pods::new();
    // No pod of the set, so the second pod does not find its HTTP port and cannot promote itself.
    let first = Node::start(&pods.volumes.path().join("a"), &[]);
    let address = format!("{}.2:14100", pods.network);
    let mut pod = serve(&pods.volumes.path().join("b"));
    pod.env("RAFT_NAMESRV_POD_NAME", "ns-1").env("RAFT_NAMESRV_LISTEN", format!("{}.2:14000", pods.network));
    pod.env("RAFT_NAMESRV_MEMBERS", format!("1={},2={address}", first.peers()));
    let pod = Node::start_as(pod);
    until_exits(0, &format!("members add 2={address} -n {}", first.at()));
    pod.boot_line();
    let probe = get(&pod.http(), "/readyz");
    assert!(probe.contains(" 503 ") && probe.contains("learner"), "{probe}");

    until_exits(0, &format!("members promote 2 -n {}", first.at()));
    until("it is ready", || get(&pod.http(), "/readyz").contains(" 200 "));
}

#[test]
fn two_empty_pods_form_no_cluster_and_one_joins_when_the_majority_is_back() {
    let pods = Pods::new();
    let [first, second, third] = pods.cluster_with_a_key();
    drop((first, second));
    until("no node leads", || get(&third.http(), "/api/v1/status").contains("\"leading\":false"));
    let (first, second) = (pods.start(0, "new a"), pods.start(1, "new b"));
    first.logged_until("an empty or wrong data directory");
    assert!(!first.has_booted() && !second.has_booted());

    drop(second);
    let _second = pods.start(1, "b");
    assert_eq!(first.ended().0, 4);
    until_it_serves_among(&pods.start_under_a_new_id(0, "new a"), [2, 3, 101]);
}

#[test]
fn variables_beat_the_file_and_wrong_ones_are_named() {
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
            ("RAFT_NAMESRV_SNAPSHOT_ENTRYS", "8"),
        ]);
        node
    };
    let printed = String::from_utf8(with("7").arg("-p").output().unwrap().stdout).unwrap();
    for line in ["snapshotEntries=7", "batchCommandsMax=6", "listenPort=0"] {
        assert!(printed.lines().any(|printed| printed == line), "{line}: {printed}");
    }
    let refused = String::from_utf8(with("many").output().unwrap().stderr).unwrap();
    assert!(refused.contains("RAFT_NAMESRV_SNAPSHOT_ENTRIES: snapshotEntries=many is not"), "{refused}");

    let node = Node::start_as(with("7"));
    assert!(
        node.begun.iter().any(|line| line.contains("ignored: RAFT_NAMESRV_SNAPSHOT_ENTRYS")),
        "{:#?}",
        node.begun
    );
    node.boot_line();
    assert!(stdout_of(&["settings", "get", "orderMessageEnable", "-n", &node.at()]).contains("true"));
}
