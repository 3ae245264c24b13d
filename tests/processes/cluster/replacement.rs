//! Wiped, replaced and moved nodes: the commands in alerts and runbooks work as printed.

use crate::operator::{alerted, commands_of, healthy, until_exits, until_listed, until_prints};
use crate::process::{Node, STABLE, cluster, free_address, program, stable_cluster, status, until};

/// Wipes node 3, starts it as before, and then runs the commands that `choose` returns for its alert and
/// address.
fn replace_wiped_node(choose: impl Fn(&str, &str) -> Vec<String>) {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    let wiped = nodes.remove(2).kill().wiped().start_unready();
    let shown = alerted(&nodes[0], &["not-ready-3", "identity-3"]);
    let advice = shown["alerts"][1]["text"].as_str().unwrap().replace("NEW_ID", "4");
    assert!(advice.contains("restart it with an unused `--node-id 4`"), "{advice}");
    nodes.push(wiped.stop().with("--node-id", "4").start_unready());
    for command in choose(&advice, &nodes[2].peers()) {
        until_exits(0, &format!("{command} -n {}", nodes[0].at()));
    }
    until_listed(&nodes);
    assert_eq!(healthy(&nodes[2])["failureTolerance"], 1);
}

#[test]
fn advice_for_a_wiped_disk_works_as_printed() {
    replace_wiped_node(|advice, _| {
        advice.split('`').filter_map(|part| part.strip_prefix("raft-namesrv ")).map(str::to_owned).collect()
    });
}

#[test]
fn wiped_node_is_replaced_step_by_step() {
    replace_wiped_node(|_, peer| {
        vec!["members remove 3".into(), format!("members add 4={peer}"), "members promote 4".into()]
    });
}

#[test]
fn working_voter_is_not_retired_beside_a_dead_one() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    until_exits(0, &format!("transfer --to 1 -n {}", nodes[0].at()));
    until_listed(&nodes);
    nodes.pop();
    let peers = free_address();
    let members = format!("1={},4={peers}", nodes[0].peers());
    let flags = ["--node-id", "4", "--peer-listen", &peers, "--members", &members];
    let _new = Node::start_unready(&dir.path().join("4"), &[&flags[..], STABLE].concat());
    let ids = || {
        status(&nodes[0])["members"].as_array().unwrap().iter().map(|m| m["id"].clone()).collect::<Vec<_>>()
    };
    // At the leader, and at a follower.
    for node in &nodes {
        let refuses = |change: &str, why: &str| {
            let command = format!("members {change} --json -n {}", node.at());
            until_prints(1, &command, why);
        };
        for change in ["remove 2", &format!("replace 2 4={peers}"), &format!("replace 2 4={peers} --dry-run")]
        {
            refuses(change, "node 2 is a working voter, and node 3 is down");
        }
        refuses("remove 2 --force --dry-run", "would have no majority");
        refuses("remove 1 --force --dry-run", "node 1 is the leader");
        refuses("remove 7 --dry-run", "node 7 is not a member");
        refuses(&format!("replace 3 4={} --dry-run", free_address()), "node 4 is unreachable");
        for change in ["remove 3", &format!("replace 3 4={peers}"), &format!("replace 2 4={peers} --force")] {
            until_prints(0, &format!("members {change} --dry-run -n {}", node.at()), "nothing was changed");
        }
    }
    assert_eq!(ids(), [1, 2, 3]);
    until_exits(0, &format!("members replace 2 4={peers} --force -n {}", nodes[0].at()));
    assert_eq!(ids(), [1, 3, 4]);
}

#[test]
fn history_names_who_asked_for_each_change() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    until_exits(0, &format!("transfer --to 1 -n {}", nodes[0].at()));
    until("the version has risen", || {
        nodes.iter().all(|node| status(node)["clusterVersion"].as_u64() > Some(8))
    });
    healthy(&nodes[0]);
    // Node 3 is asked for its own removal.
    for (change, at) in [("remove 2 --dry-run", 0), ("promote 2", 1), ("remove 3", 2)] {
        until_exits(0, &format!("members {change} --http {}", nodes[at].http()));
    }
    until_exits(1, &format!("members remove 9 -n {}", nodes[0].at()));
    let history =
        until_prints(0, &format!("why --section cluster -n {}", nodes[0].at()), "asked to remove node 3");
    let asked: Vec<_> = history.lines().filter(|line| line.contains("asked to")).collect();
    assert!(asked.iter().all(|line| line.contains("loopback@")), "{history}");
    assert!(history.contains("asked to promote node 2"), "{history}");
    assert!(!history.contains("remove node 2") && !history.contains("node 9"), "{history}");
}

/// Starts a node with a runbook command, on its own ports instead of its own host.
fn serve_with(command: &str, peers: &str) -> Node {
    let mut program = program();
    program.args(command.split_whitespace()).args(["--listen", "127.0.0.1:0", "--peer-listen", peers]);
    Node::spawn(program)
}

#[test]
fn the_runbook_replaces_adds_and_removes_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    nodes.pop();
    let (peers, added) = (free_address(), free_address());
    let data = dir.path().join("new");
    let replaced = [
        ("/var/lib/raft-namesrv", data.to_str().unwrap()),
        ("a.example:9876", &nodes[0].at()),
        ("a.example:9976", &nodes[0].peers()),
        ("b.example:9976", &nodes[1].peers()),
        ("d.example:9976", &peers),
        ("e.example:9976", &added),
    ];
    // `lost_data` runs the first two.
    let [_, _, serve, replace, check, serve_more, add, check_more, transfer, rehearse, remove] =
        commands_of("members.md", &replaced);
    nodes.push(serve_with(&serve, &peers));
    let waits = until_prints(5, &format!("status --http {}", nodes[2].http()), "members promote 4");
    assert!(!waits.contains("members remove"), "{waits}");
    until_exits(0, &replace);
    until_prints(0, &check, "the failure of one voter is tolerated");
    until_listed(&nodes);

    nodes.push(serve_with(&serve_more.replace("/new ", "/added "), &added));
    until_exits(0, &add);
    until_exits(0, &check_more);
    until("the new node is a voter", || status(&nodes[3])["role"] == "voter");
    until_listed(&nodes);

    until_exits(0, &format!("transfer --to 5 -n {}", nodes[0].at()));
    until_exits(0, &transfer);
    until_exits(0, &rehearse);
    until_listed(&nodes);
    until_exits(0, &remove);
    nodes.pop();
    until_listed(&nodes);
    assert_eq!(healthy(&nodes[0])["failureTolerance"], 1);
}

#[test]
fn moved_node_is_found_by_peers_operators_and_clients() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    let stopped = nodes.remove(0).kill();
    let peers = free_address();
    let replaced = [
        ("/var/lib/raft-namesrv", stopped.data().to_str().unwrap()),
        ("a.example:9876", &nodes[0].at()),
        ("d.example:9976", &peers),
        ("HOST:PEERPORT", &peers),
        ("e.example:9976", &nodes[0].peers()),
        ("f.example:9976", &nodes[1].peers()),
    ];
    let [serve, update, update_here] = commands_of("move-nodes.md", &replaced);
    nodes.insert(0, serve_with(&serve, &peers));
    until_listed(&nodes);
    until("the new address is recorded", || healthy(&nodes[1])["nodes"][0]["peerAddress"] == peers);
    until_exits(0, &update);
    until_exits(0, &format!("{update_here} -n {}", nodes[0].at()));
}

#[test]
fn node_restarted_alone_reports_the_missing_voters() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    let missing = format!("3={}", nodes[2].peers());
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    // By default the node reports them for only three seconds, and then serves what it has.
    let node = stopped[0].start_once_with(&["-DserveAfterRecoveryWait=false"]);
    until("the status names the missing voters", || {
        status(&node)["notReadyBecause"].to_string().contains(&missing)
    });
    until_prints(5, &format!("status --http {}", node.http()), "no: no-leader\n");
}

#[test]
fn advised_replacement_can_be_pasted_if_members_have_host_names() {
    let dir = tempfile::tempdir().unwrap();
    let peers = [(); 3].map(|()| free_address());
    let names = peers.clone().map(|peer| peer.replace("127.0.0.1", "localhost"));
    let members = format!("1={},2={},3={}", names[0], names[1], names[2]);
    let mut nodes = Vec::from([1, 2, 3].map(|id: usize| {
        let flags = ["--node-id", &id.to_string(), "--members", &members, "--peer-listen", &peers[id - 1]];
        Node::start_unready(&dir.path().join(id.to_string()), &flags)
    }));
    crate::process::all_ready(&nodes);
    // It lists no other member, whose refusal of its calls would replace the alert.
    let _empty =
        nodes.remove(2).kill().wiped().with("--members", &format!("9={}", free_address())).start_unready();
    let mut alert = String::new();
    until("a member that dials node 3 advises its replacement", || {
        alert = nodes.iter().map(|node| status(node)["alert"].to_string()).collect();
        alert.contains(&format!("node 3 at {} ({}) started with an empty", names[2], peers[2]))
    });
    assert!(alert.contains(&format!("`raft-namesrv members replace 3 NEW_ID={}`", names[2])), "{alert}");
}
