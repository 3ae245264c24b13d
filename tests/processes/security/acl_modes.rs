//! One access policy for the cluster, and the way there from nodes that each have their own.

use super::{Files, connect, signed, words};
use crate::client::{Client, request};
use crate::operator::{alerted, until_exits, until_prints};
use crate::process::{Node, all_ready, cluster_with, failure_of, status, stdout_of, until};
use raft_namesrv::test_kit::wire::codes::request as code;
use storage::ClusterVersion;

const REFUSED: i32 = 16;
const HELD: &str = "clusterVersionMax=9";

/// The result codes of an unsigned read and an unsigned write.
fn unsigned(node: &Node) -> [i32; 2] {
    unsigned_on(&mut connect(node))
}

fn unsigned_on(client: &mut Client) -> [i32; 2] {
    let fields = [("namespace", "n"), ("key", "k"), ("value", "v")];
    [106, 100].map(|code| client.call(&request(code, &fields)).unwrap().code)
}

/// Three nodes with a user. All read the file `conf`, which a test rewrites before it restarts one.
fn cluster(files: Files, settings: &str) -> Vec<Node> {
    let nodes = cluster_with(files.0, &["-c", &files.write("conf", settings)]);
    files.add_user(&nodes[0], "admin");
    nodes
}

fn restart_first(nodes: &mut Vec<Node>) {
    let node = nodes.remove(0).stop().start();
    nodes.push(node);
    all_ready(nodes);
}

fn set(node: &Node, key_and_value: &str) {
    until_exits(0, &format!("settings set {key_and_value} --http {}", node.http()));
}

fn until_version(nodes: &[Node], version: u8) {
    until("all nodes have the version", || {
        nodes.iter().all(|node| status(node)["clusterVersion"] == version)
    });
}

fn until_alert_says(node: &Node, text: &str) {
    until(text, || status(node)["alert"].as_str().unwrap().contains(text));
}

#[test]
fn one_command_reaches_the_open_connections_of_all_nodes_and_no_old_line_undoes_it() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = cluster(files, "aclMode=warn\nwriteNetworks=");
    until_version(&nodes, ClusterVersion::KNOWN.0);
    let mut open: Vec<_> = nodes.iter().map(connect).collect();
    for (setting, expected) in [
        ("aclMode enforce", [REFUSED; 2]),
        ("aclOpenReads true", [0, REFUSED]),
        ("aclMode warn", [0, 0]),
        ("writeNetworks 192.0.2.0/24", [0, REFUSED]),
        ("aclMode ENFORCE", [0, REFUSED]),
        ("aclOpenReads false", [REFUSED; 2]),
    ] {
        set(&nodes[1], setting);
        until(setting, || open.iter_mut().all(|client| unsigned_on(client) == expected));
    }
    for lines in ["aclMode=warn\nwriteNetworks=", "", "", ""] {
        files.write("conf", lines);
        restart_first(&mut nodes);
        assert_eq!(unsigned(&nodes[2]), [REFUSED; 2]);
    }
    let shown = connect(&nodes[2]).call_ok(&signed(request(code::GET_NAMESRV_CONFIG, &[]), "admin")).body;
    assert!(str::from_utf8(&shown).unwrap().contains("\nwriteNetworks=192.0.2.0/24\n"));
    until_prints(0, &format!("why setting aclMode --http {}", nodes[0].http()), "loopback@127.0.0.1");
}

#[test]
fn late_restart_with_a_replaced_edit_does_not_open_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let [first, wide, narrow] = ["192.0.2.0/24", "127.0.0.0/8", "192.0.2.0/25"];
    let mut nodes = cluster(files, &format!("writeNetworks={first}"));
    until_version(&nodes, ClusterVersion::KNOWN.0);
    let restart = |nodes: &mut Vec<Node>, at: usize, networks: &str| {
        files.write("conf", &format!("writeNetworks={networks}"));
        let node = nodes.remove(at).stop().start();
        nodes.insert(at, node);
        all_ready(nodes);
    };
    restart(&mut nodes, 0, wide);
    until("the edit counts", || unsigned(&nodes[2]) == [0, 0]);
    restart(&mut nodes, 0, narrow);
    until("the correction counts", || unsigned(&nodes[2]) == [0, REFUSED]);

    restart(&mut nodes, 1, wide);
    let said = nodes[1].logged_until("has replaced that edit").pop().unwrap();
    assert!(said.contains("`raft-namesrv settings set writeNetworks 127.0.0.0/8`"), "{said}");
    assert_eq!(unsigned(&nodes[1]), [0, REFUSED]);

    // After a start with unchanged lines, the same line is an edit.
    restart(&mut nodes, 2, first);
    until("it has reported", || {
        until_exits(0, &format!("backup {} --http {}", files.path("backup"), nodes[0].http()));
        let (_, table) = storage::backup::read(&std::fs::read(files.path("backup")).unwrap()[..]).unwrap();
        std::fs::remove_file(files.path("backup")).unwrap();
        table.edits_missed_by(3).next().is_none()
    });
    restart(&mut nodes, 2, wide);
    until("the edit counts again", || unsigned(&nodes[0]) == [0, 0]);
}

#[test]
fn only_the_command_changes_an_access_setting_and_it_locks_nobody_out_by_mistake() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DenableControllerInNamesrv=true -DaclOpenReads=true");
    let refusal = |line: &str| failure_of(&words(&format!("settings {line} -n {}", node.at()))).1;
    assert!(refusal("set aclMode enforce").contains("there is no user"));
    assert!(refusal("set aclMode strict").contains("is not off, warn or enforce"));
    assert!(refusal("set writeNetworks ,").contains("nothing was changed"));
    let import = files.write("import", "orderMessageEnable=true\naclMode=off");
    assert!(refusal(&format!("import {import}")).contains("settings set aclMode"));
    for code in [code::UPDATE_NAMESRV_CONFIG, 1009] {
        for line in ["aclMode=off", "aclOpenReads=false", "writeNetworks=10.0.0.1"] {
            let update =
                request(code, &[]).with_body(format!("orderMessageEnable=true\n{line}").into_bytes());
            assert_eq!(connect(&node).call(&update).unwrap().code, REFUSED);
        }
    }
    let shown = stdout_of(&["settings", "-n", &node.at()]);
    assert!(
        shown.contains("aclMode=warn\naclOpenReads=true\n") && shown.contains("orderMessageEnable=false")
    );
    assert!(!stdout_of(&["settings", "export", "-", "-n", &node.at()]).contains("aclOpenReads"));
}

#[test]
fn enforce_refuses_everyone_without_a_user() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DaclMode=enforce");
    assert_eq!(unsigned(&node), [REFUSED; 2]);
    until_alert_says(&node, "refuses every broker and client");
    files.add_user(&node, "admin");
    let delete = format!("users delete admin --http {}", node.http());
    assert!(failure_of(&words(&delete)).1.contains("open to nobody"));
    until_exits(0, &format!("{delete} --force"));
    assert_eq!(unsigned(&node), [REFUSED; 2]);
    set(&node, "aclMode warn");
    assert_eq!(unsigned(&node), [0, 0]);
}

#[test]
fn alert_lasts_while_a_node_asks_for_more_than_the_cluster_does() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = cluster(files, "aclMode=enforce");
    set(&nodes[0], "aclMode warn");
    files.write("conf", "aclMode=enforce\ntls.server.mode=disabled");
    restart_first(&mut nodes);
    assert_eq!(unsigned(&nodes[2]), [0, 0]);
    until_alert_says(&nodes[2], "`raft-namesrv settings set aclMode enforce`");
    until_alert_says(
        &nodes[0],
        "`tls.server.mode=disabled` at node 1; `tls.server.mode=permissive` at node 2, 3",
    );
    alerted(&nodes[0], &["acl-modes"]);
    until_exits(0, &format!("status --nodes-only --http {}", nodes[0].http()));
    set(&nodes[0], "aclMode enforce");
    for _ in 0..2 {
        restart_first(&mut nodes);
    }
    until_exits(0, &format!("status --http {}", nodes[0].http()));
}

#[test]
fn below_version_10_one_enforcing_node_locks_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = cluster(files, HELD);
    files.write("conf", &format!("{HELD}\naclMode=enforce"));
    restart_first(&mut nodes);
    // The third node now hears only the one that enforces.
    let _second = nodes.remove(0).stop();
    until_alert_says(&nodes[0], "`aclMode=enforce` at node 1; `aclMode=warn` at node 3");
    until("it admits what it did", || unsigned(&nodes[0]) == [0, 0]);
    assert_eq!(unsigned(&nodes[1]), [REFUSED; 2]);
}

#[test]
fn version_rises_only_once_every_node_would_admit_what_it_does() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = cluster_with(files.0, &["-c", &files.write("conf", &format!("{HELD}\naclMode=enforce"))]);
    let set_early = format!("settings set aclMode warn --http {}", nodes[0].http());
    assert!(failure_of(&words(&set_early)).1.contains("each node has its own aclMode"));
    let mut restart_with = |all: &[&str]| {
        for lines in all {
            files.write("conf", lines);
            restart_first(&mut nodes);
        }
    };
    // The lists are the same set.
    restart_with(&[
        "aclMode=enforce\nwriteNetworks=127.0.0.1,10.0.0.0/8",
        "aclMode=enforce\nwriteNetworks=10.1.0.0/8;127.0.0.1/32",
        "aclMode=enforce",
    ]);
    until_alert_says(
        &nodes[0],
        "`writeNetworks=` at node 3; `writeNetworks=10.0.0.0/8,127.0.0.1/32` at node 1, 2",
    );
    files.add_user(&nodes[0], "admin");
    until_alert_says(
        &nodes[2],
        "such as `aclMode=enforce`, `aclOpenReads=false`, `writeNetworks=10.0.0.0/8,127.0.0.1/32`",
    );
    until_exits(0, &format!("users delete admin --force --http {}", nodes[0].http()));
    until_version(&nodes, 9);

    files.write("conf", "aclMode=enforce\nwriteNetworks=127.0.0.1,10.0.0.0/8");
    let last = nodes.pop().unwrap().stop().start();
    nodes.push(last);
    until("only the missing user is left", || status(&nodes[0])["alerts"].as_array().unwrap().len() == 1);
    until_alert_says(&nodes[0], "keeps the cluster version from rising");
    until_version(&nodes, 9);
    assert_eq!(unsigned(&nodes[2]), [0, 0]);

    files.add_user(&nodes[0], "admin");
    until_version(&nodes, ClusterVersion::KNOWN.0);
    assert!(nodes.iter().all(|node| unsigned(node) == [REFUSED; 2]));
    until_prints(
        0,
        &format!("why setting writeNetworks --http {}", nodes[0].http()),
        "from (empty) to 10.0.0.0/8,127.0.0.1/32",
    );
}

#[test]
fn restored_node_is_as_strict_as_the_backup_and_as_its_settings_from_its_first_request() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let node = files.node("-DwriteNetworks=192.0.2.1");
    files.add_user(&node, "admin");
    until_exits(0, &format!("backup {} --http {}", files.path("backup"), node.http()));
    drop(node);
    let restored = files.path("restored");
    let printed = stdout_of(&["restore", &files.path("backup"), "--data", &restored]);
    assert!(printed.contains("192.0.2.1/32") && printed.contains("aclMode"), "{printed}");
    let node = Node::start(restored.as_ref(), &["-DaclMode=enforce", "-DwriteNetworks="]);
    assert_eq!(unsigned(&node), [REFUSED; 2]);
    set(&node, "aclMode warn");
    assert_eq!(unsigned(&node), [0, REFUSED]);

    let stopped = node.stop();
    stdout_of(&["recover", "--data", &restored, "--yes"]);
    assert_eq!(unsigned(&stopped.start()), [0, REFUSED]);
}

/// Release 0.2.0 wrote this file at a node that enforced only because the other voters did.
#[test]
fn node_that_has_inherited_its_mode_stays_as_strict() {
    for (inherited, expected) in [("changes", [0, REFUSED]), ("everything", [REFUSED; 2])] {
        let dir = tempfile::tempdir().unwrap();
        let files = Files(dir.path());
        let node = files.node(&format!("-c {}", files.write("conf", HELD)));
        files.add_user(&node, "admin");
        let stopped = node.stop();
        let file = stopped.data().join("inherited-acl");
        std::fs::write(&file, format!("\"{inherited}\"")).unwrap();
        let node = stopped.start();
        assert_eq!(unsigned(&node), expected);

        files.write("conf", "");
        let node = node.stop().start();
        assert_eq!(unsigned(&node), expected);
        until("the tables have replaced the file", || !file.exists());
        assert_eq!(unsigned(&node.stop().start()), expected);
    }
}
