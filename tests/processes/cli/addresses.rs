//! Commands with several addresses, some of them unreachable, and with addresses from the environment.

use crate::process::{Node, cluster, failure_of, free_address, program, run, stdout_of, until};

const ADVICE: &str = "is it running? Set the address with --addr or NAMESRV_ADDR";

/// During an outage, the operator still needs responses from the remaining nodes.
#[test]
fn unreachable_address_is_reported_and_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let closed = free_address();
    stdout_of(&["kv", "put", "NS", "key", "value", "-n", &node.at()]);
    let commands: [&[&str]; 8] = [
        &["brokers"],
        &["alerts"],
        &["topics", "--json"],
        &["settings", "get", "enableTopicList"],
        &["settings", "--json"],
        &["kv", "get", "NS", "key"],
        &["status"],
        &["status", "--json"],
    ];
    for command in commands {
        let alone = run(&[command, &["-n", &node.at()]].concat());
        assert!(alone.status.success(), "{command:?}: {alone:?}");
        for addresses in [[closed.clone(), node.at()], [node.at(), closed.clone()]] {
            let output = run(&[command, &["-n", &addresses.join(";")]].concat());
            let stdout = String::from_utf8(output.stdout).unwrap();
            let stderr = String::from_utf8(output.stderr).unwrap();
            assert_eq!(output.status.code(), Some(0), "{command:?}: {stderr}");
            // A command that needs only one response never tries the second address.
            let is_contacted = command[0] != "brokers" || addresses[0] == closed;
            assert_eq!(
                stderr.contains("skipped") && stderr.contains(&closed),
                is_contacted,
                "{command:?}: {stderr}"
            );
            if command[0] == "status" {
                assert!(stdout.contains("leader"), "{command:?}: {stdout}");
            } else {
                assert_eq!(stdout.as_bytes(), alone.stdout, "{command:?}");
            }
        }
        let (code, stderr) = failure_of(&[command, &["-n", &closed]].concat());
        assert!(code == 1 && stderr.contains(&closed) && stderr.contains(ADVICE), "{command:?}: {stderr}");
    }
    for command in [&["settings", "get", "noSuchKey"][..], &["kv", "get", "NS", "other"]] {
        let (code, stderr) = failure_of(&[command, &["-n", &format!("{closed},{}", node.at())]].concat());
        let missing =
            stderr.contains("no setting is named noSuchKey") || stderr.contains("no entry NS/other");
        assert!(code == 1 && missing && stderr.contains(&closed), "{command:?}: {stderr}");
    }
}

#[test]
fn addr_flag_overrides_the_environment() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let closed = free_address();
    let put = ["kv", "put", "NS", "key", "value"];
    let named = program().env("NAMESRV_ADDR", node.at()).args(put).output().unwrap();
    assert!(named.status.success(), "{named:?}");
    assert_eq!(stdout_of(&["kv", "get", "NS", "key", "-n", &node.at()]), "value\n");
    let not_running = program().env("NAMESRV_ADDR", &closed).args(put).output().unwrap();
    assert!(String::from_utf8(not_running.stderr).unwrap().contains(&closed));
    let by_flag = program().env("NAMESRV_ADDR", &closed).args(put).args(["-n", &node.at()]).output().unwrap();
    assert!(by_flag.status.success(), "{by_flag:?}");
}

#[test]
fn no_leader_error_points_to_the_runbook() {
    const RUNBOOK: &str = "`raft-namesrv docs lost-quorum`";
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let survivor = nodes.pop().unwrap();
    drop(nodes);
    let mut text = String::new();
    until("the node reports the lost quorum", || {
        let output = run(&["status", "-n", &survivor.at()]);
        text = String::from_utf8(output.stderr).unwrap();
        text.contains("no-quorum")
    });
    assert!(text.contains(RUNBOOK), "{text}");
    let put = ["kv", "put", "NS", "key", "value", "--timeout-ms", "20000", "-n", &survivor.at()];
    let (_, text) = failure_of(&put);
    assert!(text.contains("no leader is known") && text.contains(RUNBOOK), "{text}");
}
