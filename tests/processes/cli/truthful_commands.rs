//! A command's message and exit code match what happened, and name the real cause.

use crate::operator::{healthy, until_exits, until_listed, until_prints};
use crate::process::{
    Node, command_for, failure_of, free_address, leader, run, stable_cluster, stdout_of, until,
};
use std::io::Read;

#[test]
fn settings_set_changes_nothing_when_it_fails() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let at = node.at();
    let key = "enableAllTopicList";
    let value = || stdout_of(&["settings", "get", key, "-n", &at]);
    let (code, text) = failure_of(&["settings", "set", key, "ture", "-n", &at]);
    assert_eq!(
        (code, &*text),
        (1, "raft-namesrv: enableAllTopicList=ture is not true or false; nothing was changed\n")
    );
    assert_eq!(value(), "enableAllTopicList=true\n");
    assert_eq!(stdout_of(&["settings", "set", key, "FALSE", "-n", &at]), "enableAllTopicList=false\n");
    assert_eq!(value(), "enableAllTopicList=false\n");
    assert!(failure_of(&["topics", "-n", &at]).1.contains("topic listing is off (enableAllTopicList"));
}

#[test]
fn imports_read_files_from_windows() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    let at = node.at();
    let file = dir.path().join("file").display().to_string();
    let save = |text: &str| {
        let units = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        std::fs::write(&file, units).unwrap();
    };
    save("{\r\n\u{a0}\"configTable\": {\"n\": {\"k\": \"\u{a0}值 \"}}\r\n}\r\n");
    stdout_of(&["kv", "import", &file, "-n", &at]);
    assert_eq!(stdout_of(&["kv", "get", "n", "k", "-n", &at]), "\u{a0}值 \n");
    save("orderMessageEnable=TRUE \r\n");
    stdout_of(&["settings", "import", &file, "-n", &at]);
    assert!(stdout_of(&["settings", "-n", &at]).contains("\norderMessageEnable=true\n"));

    std::fs::write(&file, b"{\"configTable\":\n{\"n\": {\"k\": \"\xd7\xa2\xca\xcd\"}}}").unwrap();
    assert!(failure_of(&["kv", "import", &file, "-n", &at]).1.contains("file:2: this is not UTF-8"));
    save("orderMessageEnable=false\r\nenableTopicList=ture\r\n");
    assert!(
        failure_of(&["settings", "import", &file, "-n", &at])
            .1
            .contains("file:2: enableTopicList=ture is not")
    );
}

#[test]
fn change_without_a_response_may_have_been_applied() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let at = silent.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        silent.incoming().for_each(|stream| drop(stream.unwrap().read(&mut [0; 1024])))
    });
    let is_unknown =
        |arguments: &[&str]| failure_of(arguments).1.contains("the change may have been applied");
    assert!(is_unknown(&["kv", "put", "n", "k", "v", "-n", &at]));
    assert!(is_unknown(&["drain", "--undo", "--http", &at]));
    assert!(!is_unknown(&["kv", "get", "n", "k", "-n", &at]));
    assert!(!is_unknown(&["drain", "--undo", "--http", &free_address()]));
}

#[test]
fn port_of_the_wrong_protocol_is_identified() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let (_, text) = failure_of(&["status", "-n", &node.http()]);
    assert!(
        text.starts_with(&format!("raft-namesrv: {} is an HTTP port; use --http\n", node.http())),
        "{text}"
    );
    assert!(failure_of(&["topics", "-n", &node.peers()]).1.contains("is a peer port"));
    assert!(failure_of(&["status", "--http", &node.at()]).1.contains("is this the node's HTTP port?"));
}

#[test]
fn drain_warns_or_refuses_when_the_majority_is_at_risk() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    healthy(&nodes[0]);
    let first = nodes.remove((leader(&nodes) + 1) % 3);
    let second = nodes.remove((leader(&nodes) + 1) % 2);
    until_exits(0, &format!("drain --require-quorum --http {}", first.http()));
    // On a busy machine the survey may time out, in which case drain is refused for a different reason.
    let refuses = |why: &str| {
        until(why, || {
            let (_, text) = failure_of(&["drain", "--require-quorum", "--http", &second.http()]);
            text.contains("not drained: stopping node") && text.contains(why)
        });
    };
    refuses("is drained");
    drop(first);
    refuses("is unreachable");
    stdout_of(&["probe", "--http", &second.http()]);
    until("drain succeeds with a warning", || {
        let output = run(&["drain", "--http", &second.http()]);
        output.status.success() && String::from_utf8_lossy(&output.stderr).contains("would lose the majority")
    });
}

#[test]
fn running_members_are_shown_as_reachable_at_a_follower() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    until_listed(&nodes);
    let follower = &nodes[(leader(&nodes) + 1) % 3];
    let peer = free_address();
    let members = format!("1={},4={peer}", nodes[0].peers());
    let flags = ["--node-id", "4", "--peer-listen", &peer, "--members", &members];
    let _fourth = Node::start_unready(&dir.path().join("4"), &flags);
    // Repeating the command is harmless, and the follower never connects to the new member on its own.
    let add = format!("members add 4={peer} --http {}", follower.http());
    until("all members are reachable", || until_exits(0, &add).matches(" yes").count() == 4);
}

#[test]
fn peer_port_that_differs_from_members_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let listed = free_address();
    let listens = free_address();
    let members = format!("1={},2={listed}", free_address());
    let node = Node::start_unready(
        dir.path(),
        &["--node-id", "2", "--members", &members, "--peer-listen", &listens],
    );
    let [listed, listens] = [&listed, &listens].map(|address| address.rsplit_once(':').unwrap().1);
    let text = format!("node 2 listens on port {listens}, but --members says {listed}. Set --peer-listen");
    until_prints(5, &format!("status --http {}", node.http()), &text);
}

#[test]
fn identity_alert_clears_when_the_member_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = stable_cluster(dir.path());
    until_listed(&nodes);
    let at = (leader(&nodes) + 1) % 3;
    let stopped = nodes.remove(at).stop();
    let kept = dir.path().join("kept");
    let key = format!("directory of node {}", at + 1);
    let is_raised = |node: &Node| crate::process::status(node)["alerts"].to_string().contains(&key);
    std::fs::rename(stopped.data(), &kept).unwrap();
    let empty = stopped.start_unready();
    until("both other members raise the alert", || nodes.iter().all(is_raised));
    let stopped = empty.stop().wiped();
    std::fs::rename(kept, stopped.data()).unwrap();
    let _back = stopped.start();
    // The node is serving again, so the leader has accepted it.
    assert!(!is_raised(&nodes[leader(&nodes)]));
    healthy(&nodes[0]);
}

#[test]
fn cluster_script_fails_when_it_kills_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut script = command_for(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/cluster.sh"));
    let output = script.env("DIR", dir.path()).args(["kill", "1"]).output().unwrap();
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("node 1 is not running")
    );
}

#[test]
fn removed_voter_gives_its_reason_once() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    healthy(&nodes[0]);
    let (stays, leaves) = (leader(&nodes), (leader(&nodes) + 1) % 3);
    until_exits(0, &format!("members remove {} -n {}", leaves + 1, nodes[stays].at()));
    // The alert about a half-done change would need two seconds.
    let mut reason = String::new();
    until("the node has known of its removal for a while", || {
        reason = crate::process::get(&nodes[leaves].http(), "/readyz");
        let seconds =
            reason.split("NEW_ID` (for ").nth(1).and_then(|rest| rest.split(' ').next()?.parse().ok());
        seconds >= Some(3)
    });
    assert!(reason.matches("was removed").count() == 1 && !reason.contains("half done"), "{reason}");
}

#[test]
fn alert_string_has_every_alert() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["-DaclMode=enforce"]);
    until("the string has the alert about missing users", || {
        crate::process::status(&node)["alert"]
            .as_str()
            .is_some_and(|alert| alert.contains("there is no user"))
    });
}

#[test]
fn near_miss_of_an_existing_name_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    let secret = dir.path().join("secret").display().to_string();
    std::fs::write(&secret, "sesame-123").unwrap();
    healthy(&node);
    let warns = |command: &str| {
        let output = run(&[&command.split(' ').collect::<Vec<_>>()[..], &["-n", &node.at()]].concat());
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stderr).unwrap().contains("warning: ")
    };
    assert!(!warns("kv put ORDER_TOPIC_CONFIG orders a:1") && !warns("kv put ORDER_TOPIC_CONFIG orders a:2"));
    for command in
        ["kv put order_topic_config t v", "kv put n k\u{200b} v", "brokers --cluster c", "topics --cluster c"]
    {
        assert!(warns(command), "{command}");
    }
    until("the keys arrive in time", || warns("kv delete ORDER_TOPIC_CONFIG Orders"));
    assert!(!warns(&format!("users put ops --role admin --secret-from {secret}")));
    assert!(warns(&format!("users put Ops --role admin --secret-from {secret}")));
}

#[test]
fn output_never_overwrites_an_input() {
    let dir = tempfile::tempdir().unwrap();
    let history = crate::tools::chaos::empty_history(dir.path());
    let [secret, link] = ["secret", "link"].map(|name| dir.path().join(name).display().to_string());
    std::fs::write(&secret, "sesame-123").unwrap();
    std::os::unix::fs::symlink(&secret, &link).unwrap();
    let signed = ["--access-key", "ops", "--secret-key-file", &link, "-n", "127.0.0.1:0"];
    for command in [
        vec!["chaos", "check", &history, "--report", &history],
        [&["backup", &secret][..], &signed].concat(),
        [&["kv", "export", &secret][..], &signed].concat(),
        [&["settings", "export", &secret][..], &signed].concat(),
    ] {
        let (code, text) = failure_of(&command);
        assert!(code == 2 && text.contains("would overwrite"), "{command:?}: {text}");
    }
}

#[test]
fn argument_that_means_something_else_is_not_taken_silently() {
    let said =
        |command: &str| failure_of(&format!("{command} -n 127.0.0.1:0").split(' ').collect::<Vec<_>>()).1;
    assert!(said("backup list").contains("write ./list"));
    assert!(said("alerts ack disk-1 --for 500ms").contains("at least 1s"));
    assert_eq!(said("alerts ack disk-1 --for 1M").matches("means months").count(), 1);
    assert!(!said("alerts ack disk-1 --for 1m").contains("months"));
}

#[test]
fn history_that_an_editor_has_saved_gives_the_same_verdict() {
    let dir = tempfile::tempdir().unwrap();
    let path = crate::tools::chaos::stale_read_history(dir.path());
    let clean = run(&["chaos", "check", &path]);
    let saved = format!("\u{feff}{}\r\n \r\n", std::fs::read_to_string(&path).unwrap().replace('\n', "\r\n"));
    for bytes in [saved.clone().into_bytes(), saved.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(run(&["chaos", "check", &path]), clean);
    }
}

#[test]
fn advice_names_neither_the_command_nor_a_flag_that_it_lacks() {
    let (_, text) = failure_of(&["drain", "--http", &free_address()]);
    assert!(text.contains("with --http") && !text.contains("--addr"), "{text}");
    let (_, text) = failure_of(&["chaos", "--faults", "none", "-n", &free_address()]);
    assert!(text.contains("Check --addr") && !text.contains("NAMESRV_ADDR"), "{text}");

    let dir = tempfile::tempdir().unwrap();
    let mut nodes = crate::process::cluster(dir.path());
    nodes.truncate(1);
    until("status advises the runbook alone", || {
        let text = String::from_utf8(run(&["status", "--http", &nodes[0].http()]).stderr).unwrap();
        text.contains("lost-quorum") && !text.contains("raft-namesrv status")
    });
}

#[test]
fn arguments_in_errors_are_escaped() {
    let forged = "x\nhealthy\u{202e}";
    for command in [
        &["kv", "import", forged][..],
        &["status", "--wait", forged],
        &[forged],
        &["status", &format!("--addr={forged}")],
    ] {
        let (_, text) = failure_of(command);
        assert!(text.contains(r"x\nhealthy\u{202e}") && !text.contains("\nhealthy"), "{text}");
    }
}
