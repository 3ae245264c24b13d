//! `replaceLostData`: a node that has lost its disk comes back by itself, and no other node is replaced.

use crate::operator::{commands_of, healthy, until_exits, until_listed, until_prints};
use crate::process::{
    Node, STABLE, cluster, cluster_with, failure_of, free_address, stable_cluster, status, stdout_of, until,
};
use crate::security::{Authority, Files};

const SETTING: &str = "-DreplaceLostData=true";

/// Returns the members' ids; those of learners are negative.
fn members(node: &Node) -> Vec<i64> {
    let signed = |member: &serde_json::Value| {
        member["id"].as_i64().unwrap() * if member["voter"] == true { 1 } else { -1 }
    };
    status(node)["members"].as_array().unwrap().iter().map(signed).collect()
}

fn until_members<'a>(nodes: impl IntoIterator<Item = &'a Node>, expected: &[i64]) {
    for node in nodes {
        until(&format!("the members are {expected:?}"), || members(node) == expected);
    }
}

/// Also waits until the version has risen, and the nodes have published their addresses.
fn settled(nodes: Vec<Node>) -> Vec<Node> {
    until_listed(&nodes);
    until("the version has risen", || {
        nodes.iter().map(status).all(|it| it["clusterVersion"] == it["knownVersion"])
    });
    nodes
}

#[test]
fn the_runbook_brings_a_node_back_that_then_starts_with_its_old_settings() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let secret = format!("-DpeerSecretFile={}", files.write("secret", "sesame-of-all-peers"));
    let mut nodes = settled(cluster_with(dir.path(), &[&secret]));
    until_exits(0, &format!("kv put n k kept -n {}", nodes[0].at()));
    let token = files
        .write("token", &stdout_of(&["users", "put", "ops", "--role", "operator", "-n", &nodes[0].at()]));
    for at in 0..3 {
        let node = nodes.remove(at).stop().start_once_with(&["-DhttpTrustLoopback=false"]);
        nodes.insert(at, node);
        healthy(&nodes[at]);
    }
    let replaced = [
        ("-c namesrv.properties ", ""),
        ("file token", &format!("file {token}")),
        ("a.example:9876", &nodes[0].at()),
    ];
    let [serve, check, ..] = commands_of::<11>("members.md", &replaced);
    let flags: Vec<_> = serve.split(' ').skip(1).collect();

    let wiped = nodes.remove(2).kill().wiped();
    let without_token = wiped.start_once_with(&[SETTING]);
    without_token.logged_until("has not taken its place");
    assert_eq!(members(&nodes[0]), [1, 2, 3]);
    let waiting = until_prints(5, &format!("status --http {}", without_token.http()), "replacement-103");
    assert!(waiting.contains("needs a valid token") && !waiting.contains("members add"), "{waiting}");
    let mut stopped = without_token.stop();
    for id in [103, 203] {
        let node = stopped.start_once_with(&flags);
        until_members(nodes.iter().chain([&node]), &[1, 2, id]);
        until_prints(0, &check, "the failure of one voter is tolerated");

        let node = node.stop().start();
        assert_eq!(status(&node)["nodeId"], id);
        until_prints(0, &format!("kv get n k -n {}", node.at()), "kept");
        let rehearse =
            format!("serve --check {} --data {}", node.arguments().join(" "), node.data().display());
        until_prints(0, &rehearse, &format!("node {id} would start"));
        stopped = node.kill().wiped();
    }
}

#[test]
fn founders_with_the_setting_and_certificates_are_replaced_one_after_another() {
    let dir = tempfile::tempdir().unwrap();
    let (files, ca) = (Files(dir.path()), Authority::new());
    let (own, trust) = (files.write("own", &ca.issue("127.0.0.1")), files.write("ca", &ca.0.pem()));
    let tls = [
        format!("-DpeerTlsCertPath={own}"),
        format!("-DpeerTlsKeyPath={own}"),
        format!("-DpeerTlsTrustCertPath={trust}"),
    ];
    let mut nodes = settled(cluster_with(dir.path(), &[SETTING, &tls[0], &tls[1], &tls[2]]));
    until_members(&nodes, &[1, 2, 3]);
    // The last one lists only ids that are gone.
    for expected in [[2, 3, 101], [3, 101, 102], [101, 102, 103]] {
        let node = nodes.remove(0).kill().wiped().start_unready();
        nodes.push(node);
        until_members(&nodes, &expected);
        healthy(&nodes[2]);
    }
}

#[test]
fn waiting_node_reads_a_corrected_token() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = settled(stable_cluster(dir.path()));
    let token = until_exits(0, &format!("users put ops --role operator -n {}", nodes[0].at()));
    let wiped = nodes.remove((crate::process::leader(&nodes) + 1) % 3).kill().wiped();
    let node = wiped.start_once_with(&[SETTING, "--token-file", &files.write("token", "ops:a-mistake")]);
    node.logged_until("needs a valid token");
    files.write("token", &token);
    healthy(&node);
    assert!(members(&node).iter().all(|id| *id > 0) && status(&node)["nodeId"].as_u64() > Some(100));
}

#[test]
fn cluster_is_not_healthy_while_the_successor_of_a_voter_is_a_learner() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = settled(stable_cluster(dir.path()));
    let (peers, at) = (free_address(), nodes[0].at());
    let list = format!("1={},4={peers}", nodes[0].peers());
    let flags = ["--node-id", "4", "--peer-listen", &peers, "--members", &list];
    let new = Node::start_unready(&dir.path().join("4"), &[&flags, STABLE].concat());
    until_exits(0, &format!("members add 4={peers} -n {at}"));
    new.boot_line();
    let learner = new.kill().wiped().start_once_with(&[SETTING]);
    until_members(nodes.iter().chain([&learner]), &[1, 2, 3, -104]);
    // This is what a voter's successor has between the removal of its old id and its promotion.
    let stopped = learner.stop();
    std::fs::write(stopped.data().join("replacement"), "voter").unwrap();

    let without_the_setting = stopped.start();
    until_prints(5, &format!("status --nodes-only -n {at}"), "members promote 104");
    let with_the_setting = without_the_setting.stop().start_once_with(&[SETTING]);
    until_exits(0, &format!("status --wait 60s --nodes-only -n {at}"));
    assert_eq!(members(&with_the_setting), [1, 2, 3, 104]);
}

#[test]
fn nodes_that_have_replaced_themselves_move_together_under_their_first_ids() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = settled(cluster(dir.path()));
    for expected in [[2, 3, 101], [3, 101, 102], [101, 102, 103]] {
        let node = nodes.remove(0).kill().wiped().start_once_with(&[SETTING]);
        nodes.push(node);
        until_members(&nodes, &expected);
        healthy(&nodes[2]);
    }
    let peers = [(); 3].map(|()| free_address());
    let list = format!("1={},2={},3={}", peers[0], peers[1], peers[2]);
    let stopped = Vec::from_iter(nodes.into_iter().map(Node::kill));
    let moved = stopped
        .into_iter()
        .zip(&peers)
        .map(|(node, peer)| node.with("--members", &list).with("--peer-listen", peer));
    let nodes = Vec::from_iter(moved.map(|node| node.start_unready()));
    until("the new addresses are recorded", || {
        (0..3).all(|at| status(&nodes[0])["members"][at]["address"] == *peers[at])
    });
    healthy(&nodes[0]);
}

#[test]
fn emptied_node_with_a_spent_id_says_so_and_its_advice_works() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = settled(cluster(dir.path()));
    let (third, at) = (nodes.remove(2), nodes[0].at());
    let peers = third.peers();
    let wiped = third.kill().wiped();
    until_exits(0, &format!("members remove 3 -n {at}"));
    let node = wiped.start_unready();
    let advice = format!("members add NEW_ID={peers} --promote");
    until("it knows that its id is spent", || status(&node)["alert"].as_str().unwrap().contains(&advice));
    let list = format!("1={},4={peers}", nodes[0].peers());
    let node = node.stop().with("--node-id", "4").with("--members", &list).start_unready();
    until_exits(0, &format!("{} -n {at}", advice.replace("NEW_ID", "4")));
    until_members([&node], &[1, 2, 4]);
}

#[test]
fn nothing_happens_until_there_is_a_leader() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = settled(cluster(dir.path()));
    let (third, second) = (nodes.remove(2).kill().wiped(), nodes.remove(1).kill());
    until("there is no leader", || status(&nodes[0])["leading"] == false);
    let third = third.start_once_with(&[SETTING]);
    third.logged_until("no leader answers");
    assert!(status(&third)["nodeId"] == 3 && !third.has_booted());
    nodes.push(second.start());
    third.boot_line();
    until_members(nodes.iter().chain([&third]), &[1, 2, 103]);
}

#[test]
fn learner_stays_one_and_a_removed_member_stays_out() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = settled(stable_cluster(dir.path()));
    let (peers, at) = (free_address(), nodes[0].at());
    let list = format!("1={},4={peers}", nodes[0].peers());
    let flags = [SETTING, "--node-id", "4", "--peer-listen", &peers, "--members", &list];
    let new = Node::start_unready(&dir.path().join("4"), &[&flags, STABLE].concat());
    new.logged_until("the cluster has no node 4");
    until_exits(0, &format!("members add 4={peers} -n {at}"));
    new.boot_line();

    let replacement = new.kill().wiped().start();
    until_members(&nodes, &[1, 2, 3, -104]);
    healthy(&replacement);
    let stopped = replacement.stop();
    assert_eq!(members(&nodes[0]), [1, 2, 3, -104]);
    until_exits(0, &format!("members remove 104 -n {at}"));
    let removed = stopped.start_unready();
    until("it knows that it was removed", || status(&removed)["role"] == "removed");
    assert_eq!(members(&nodes[0]), [1, 2, 3]);
}

#[test]
fn copied_settings_replace_nobody() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = settled(cluster_with(dir.path(), &[]));
    drop(nodes.remove(2));
    let elsewhere = free_address();
    let list = format!("1={},2={},3={elsewhere}", nodes[0].peers(), nodes[1].peers());
    let flags = [SETTING, "--node-id", "3", "--peer-listen", &elsewhere, "--members", &list];
    Node::start_unready(&dir.path().join("copy"), &flags).logged_until("the cluster has no node 3 at");
    assert_eq!(members(&nodes[0]), [1, 2, 3]);
}

#[test]
fn unfit_settings_and_another_nodes_directory_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["--node-id", "103"]);
    healthy(&node);
    node.stop();
    for (flags, why) in [
        ("--node-id 3 --members 3=a:1,4=b:1", "belongs to node 103"),
        ("--node-id 103 --members 103=a:1,4=b:1", "a nodeId below 100"),
        ("--node-id 3 --members 3=a:1", "members with the other nodes"),
        ("--node-id 3 --members 2=a:1,4=b:1", "members with this node"),
        ("--node-id 3 --members 3=a:1,4=b:1 --peer-listen 0.0.0.0:0 -DinsecurePeers=true", "--token-file"),
    ] {
        let check =
            format!("serve --check {SETTING} --listen 127.0.0.1:0 --data {} {flags}", dir.path().display());
        let (code, text) = failure_of(&check.split(' ').collect::<Vec<_>>());
        assert!(code == 1 && text.contains(why), "{flags}: {text}");
    }
}
