//! `drain`, rolling restarts and upgrades, following `docs/operate.md`.

use crate::client::{Client, request};
use crate::cluster::former_commands;
use crate::cluster::partitions::until_states_are_equal;
use crate::controller::assert_fails_over;
use crate::operator::{address_list, alerted, commands_of, healthy, until_exits, until_listed, until_prints};
use crate::process::{
    Node, Play, all_ready, cluster_with, command_for, failure_of, json_of, leader, metric, program,
    stable_cluster, status, until, until_broker_count,
};
use crate::security::Files;
use raft_namesrv::test_kit::wire::codes::request as code;
use serde_json::Value;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Sender, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::Duration;

const SNAPSHOTS: &str = "rocketmq_namesrv_raft_snapshot_duration_seconds_count{operation=\"build\"}";

/// Returns the runbook's commands: rehearse, check, drain, wait and undo.
fn commands(nodes: &[Node], at: usize) -> [String; 5] {
    commands_of("../operate.md", &[("A,B,C", &address_list(nodes)), ("a.example:10076", &nodes[at].http())])
}

/// A thread that writes new keys through each node in turn.
struct Writer(Sender<()>, JoinHandle<Vec<String>>);

impl Writer {
    fn start(nodes: &[Node]) -> Self {
        static WRITERS: AtomicU32 = AtomicU32::new(0);
        let writer = WRITERS.fetch_add(1, Ordering::Relaxed);
        let addresses: Vec<_> = nodes.iter().map(|node| node.address).collect();
        let (keep_running, stopped) = channel();
        let writing = std::thread::spawn(move || {
            let turns = addresses
                .iter()
                .cycle()
                .enumerate()
                .take_while(|_| stopped.try_recv() == Err(TryRecvError::Empty));
            let acknowledged = turns.filter_map(|(number, at)| {
                std::thread::park_timeout(Duration::from_millis(5));
                let key = format!("{writer}-{number}");
                let put = request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", &key), ("value", "v")]);
                (Client::connect(*at).ok()?.call(&put).ok()?.code == 0).then_some(key)
            });
            acknowledged.collect()
        });
        Self(keep_running, writing)
    }

    fn assert_nothing_is_lost(self, nodes: &[Node]) {
        drop(self.0);
        let keys = self.1.join().unwrap();
        assert!(!keys.is_empty());
        for node in nodes {
            until("the node has every acknowledged write", || {
                let all = json_of(&["kv", "list", "--json", "--timeout-ms", "20000", "--http", &node.http()]);
                keys.iter().all(|key| all["n"][key] == "v")
            });
        }
    }
}

#[test]
fn rolling_restart_fails_no_lookup_and_loses_no_write() {
    const LOOKUPS: &str = "rocketmq_namesrv_route_cache_lookups_total{result=\"hit\"}";
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    let flags = [
        "--brokers",
        "2",
        "--topics",
        "3",
        "--period",
        "1",
        "--lookups",
        "4",
        "--json",
        "--timeout-ms",
        "20000",
    ];
    let play = Play::start(&address_list(&nodes), &flags);
    until_broker_count(&nodes, 2);
    let writer = Writer::start(&nodes);
    // At least one node is the leader when its turn comes.
    for at in 0..3 {
        until("clients use the node", || metric::<u64>(&nodes[at], LOOKUPS) > 20);
        let node = nodes.remove(at).stop().start();
        healthy(&node);
        nodes.insert(at, node);
    }
    writer.assert_nothing_is_lost(&nodes);
    let summary: Value = play.terminate().parse().unwrap();
    assert_eq!(summary["failedLookups"], 0, "{summary}");
    println!("{summary}");
}

#[test]
fn the_runbook_restarts_a_cluster_under_write_load() {
    follow_the_runbook(None);
}

#[test]
#[ignore = "needs FORMER_BIN, an earlier build: run scripts/upgrade-test.sh"]
fn the_runbook_upgrades_a_cluster_that_takes_writes() {
    let former = std::env::var("FORMER_BIN").expect("set FORMER_BIN, or run scripts/upgrade-test.sh");
    follow_the_runbook(Some(&former));
}

/// Upgrades each node from the `former` binary to this build. If there is none, this build replaces itself.
fn follow_the_runbook(former: Option<&str>) {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let secret = format!("peerSecretFile={}", files.write("secret", "sesame-of-all-peers"));
    let mut nodes = cluster_with(
        dir.path(),
        &["-c", &files.write("settings", &format!("{secret}\nsnapshotEntries=200"))],
    );
    let known = status(&nodes[0])["knownVersion"].as_u64();
    if let Some(former) = former {
        let empty: Vec<_> = nodes.drain(..).map(|node| node.kill().wiped()).collect();
        nodes.extend(empty.iter().map(|node| node.start_with(command_for(former))));
        all_ready(&nodes);
    }
    let raises_version = status(&nodes[0])["knownVersion"].as_u64() < known;
    let mut writer = Writer::start(&nodes);
    let _brokers = Play::start(&address_list(&nodes), &["--brokers", "2", "--topics", "3", "--period", "1"]);
    until_broker_count(&nodes, 2);
    for at in 0..3 {
        let [rehearse, check, drain, wait, _] = commands(&nodes, at);
        let rehearse = rehearse.replace("-c namesrv.properties", &nodes[at].arguments().join(" "));
        until_prints(0, &format!("{rehearse} --data {}", nodes[at].data().display()), "with its data in");
        println!("{}", until_exits(0, &check));
        until_exits(0, &drain);
        assert!(!raises_version || status(&nodes[0])["clusterVersion"].as_u64() < known);
        let node = nodes.remove(at).stop().start_unready();
        nodes.insert(at, node);
        assert_eq!(until_exits(0, &wait).matches("  yes").count(), 3);
        if let Some(former) = former.filter(|_| at == 0) {
            former_commands::assert_all_work(former, &nodes[0], true);
        }
        if former.is_some() && at < 2 {
            // The survivors may be of either build, and only one may know the early election.
            let leading = leader(&nodes);
            let killed = nodes.remove(leading).kill();
            until_exits(0, &format!("kv put n elected {at} -n {}", nodes[0].at()));
            nodes.insert(
                leading,
                killed.start_with(former.filter(|_| leading > at).map_or_else(program, command_for)),
            );
            all_ready(&nodes);
            until("each build answers the other's relayed queries", || {
                nodes
                    .iter()
                    .all(|node| node.get("/api/v1/cluster/topics").body.matches("\"answer\"").count() == 3)
            });
            // Both builds must compute the same hash, which can only be compared between writes.
            writer.assert_nothing_is_lost(&nodes);
            until_states_are_equal(&nodes);
            writer = Writer::start(&nodes);
        }
    }
    until_listed(&nodes);
    until("the cluster version is raised", || {
        nodes.iter().all(|node| status(node)["clusterVersion"].as_u64() == known)
    });
    if former.is_some() {
        // The first one may have begun before the raise.
        let before: u64 = metric(&nodes[0], SNAPSHOTS);
        until("a snapshot has the new format", || metric::<u64>(&nodes[0], SNAPSHOTS) > before + 1);
        let restarted = nodes.remove(0).kill().start();
        nodes.insert(0, restarted);
    }
    writer.assert_nothing_is_lost(&nodes);
    if let Some(former) = former {
        former_commands::assert_all_work(former, &nodes[0], !raises_version);
        until_exits(0, &format!("settings set enableControllerInNamesrv true -n {}", nodes[0].at()));
        until_states_are_equal(&nodes);
        tokio::runtime::Runtime::new().unwrap().block_on(assert_fails_over(&nodes));
    }
    if let Some(former) = former.filter(|_| raises_version) {
        let stopped = nodes.remove(0).stop();
        let refused = command_for(former)
            .arg("serve")
            .args(stopped.arguments())
            .arg("--data")
            .arg(stopped.data())
            .output()
            .unwrap();
        assert!(String::from_utf8_lossy(&refused.stderr).contains("this build knows"), "{refused:?}");
    }
}

#[test]
fn drain_finishes_requests_closes_clients_and_transfers() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    let at = leader(&nodes);
    let (node, [_, _, drain, _, undo]) = (&nodes[at], commands(&nodes, at));
    let mut client = Client::connect(node.address).unwrap();
    // The first request stays in flight until it times out.
    client
        .send(&request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "t"), ("__MIN_REVISION", "1000000")]))
        .unwrap();
    client.send(&request(code::GET_BROKER_CLUSTER_INFO, &[])).unwrap();
    client.next().unwrap();
    until_prints(0, &drain, "has no clients and is not the leader");
    assert!(client.next().is_ok() && client.next().is_err());
    assert!(Client::connect(node.address).is_err());
    assert_eq!(alerted(node, &[&format!("drained-{}", at + 1)])["failureTolerance"], 1);

    until_exits(0, &format!("transfer --to {} --http {}", at + 1, node.http()));
    until("the drained node steps down", || leader(&nodes) != at);

    until_exits(0, &format!("drain --http {}", nodes[(at + 1) % 3].http()));
    let last = &nodes[(at + 2) % 3];
    let (_, text) = failure_of(&["drain", "--http", &last.http()]);
    assert!(text.contains("no other member is ready") && status(last)["drained"] == false, "{text}");
    until_prints(0, &format!("drain --force --http {}", last.http()), "is drained");
    until_exits(0, &undo);
    until_exits(0, &format!("kv put n k v -n {}", node.at()));
}

#[test]
#[ignore = "needs FORMER_BIN, an earlier build: run scripts/upgrade-test.sh"]
fn the_runbook_upgrades_on_trial_and_goes_back() {
    let former = std::env::var("FORMER_BIN").expect("set FORMER_BIN, or run scripts/upgrade-test.sh");
    let dir = tempfile::tempdir().unwrap();
    let write_settings =
        |more: &str| Files(dir.path()).write("settings", &format!("snapshotEntries=100\n{more}"));
    let new = cluster_with(dir.path(), &["-c", &write_settings("")]);
    let known = status(&new[0])["knownVersion"].as_u64().unwrap();
    let empty: Vec<_> = new.into_iter().map(|node| node.kill().wiped()).collect();
    let mut nodes: Vec<_> = empty.iter().map(|node| node.start_with(command_for(&former))).collect();
    all_ready(&nodes);
    let version = |node: &Node| status(node)["clusterVersion"].as_u64().unwrap();
    let held = version(&nodes[0]);
    let writer = Writer::start(&nodes);
    let _brokers = Play::start(&address_list(&nodes), &["--brokers", "2", "--topics", "3", "--period", "1"]);
    let restart_all = |nodes: &mut Vec<Node>, program: &dyn Fn() -> std::process::Command| {
        for _ in 0..3 {
            let node = nodes.remove(0).stop().start_with(program());
            nodes.push(node);
            all_ready(nodes);
        }
    };
    let has_setting = |node: &Node, line| until_prints(0, &format!("settings -n {}", node.at()), line);

    write_settings(&format!("clusterVersionMax={held}\norderMessageEnable=true"));
    restart_all(&mut nodes, &program);
    // Not every release has a cluster version of its own.
    if known > held {
        let note = format!("clusterVersionMax={held} at node 1, 2, 3 holds the cluster version");
        until_prints(0, &format!("status -n {}", nodes[0].at()), &note);
    }
    until_exits(0, &format!("settings set enableTopicList false -n {}", nodes[0].at()));
    for node in &nodes {
        let before: u64 = metric(node, SNAPSHOTS);
        until("this build has written a snapshot", || metric::<u64>(node, SNAPSHOTS) > before);
    }

    restart_all(&mut nodes, &|| command_for(&former));
    assert!(nodes.iter().all(|node| version(node) == held));
    has_setting(&nodes[0], "\norderMessageEnable=true");
    has_setting(&nodes[0], "\nenableTopicList=false");
    until_broker_count(&nodes, 2);

    write_settings("orderMessageEnable=true");
    restart_all(&mut nodes, &program);
    until("the version is this build's", || nodes.iter().all(|node| version(node) == known));
    if known > held {
        let why = format!("why --section cluster -n {}", nodes[0].at());
        until_prints(0, &why, "the cluster version rose to");
    }
    writer.assert_nothing_is_lost(&nodes);
    until_states_are_equal(&nodes);
}
