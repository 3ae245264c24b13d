//! The settings file, and the settings that a cluster has then.

use crate::client::{Client, request};
use crate::process::{Node, cluster_with, leader, stdout_of};
use raft_namesrv::wire::codes::request as code;

/// Whether a line of `settings` says this.
fn holds(node: &Node, wanted: &str) -> bool {
    stdout_of(&["settings", "-n", &node.at()]).lines().any(|line| line == wanted)
}

/// The warnings among lines of the log.
fn warnings(log: &[String]) -> Vec<&String> {
    log.iter().filter(|line| line.contains("does not count")).collect()
}

#[test]
fn a_file_with_another_value_gives_one_warning_and_both_values_are_shown() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "orderMessageEnable=true\n").unwrap();
    let mut nodes = cluster_with(dir.path(), &["-c", file.to_str().unwrap()]);
    for node in &nodes {
        assert!(holds(node, "orderMessageEnable=true") && holds(node, "configFile.orderMessageEnable=true"));
        let warned = !warnings(&node.begun).is_empty() || node.has_logged("does not count");
        assert!(!warned, "a new cluster has what its file says");
    }

    let follower = (leader(&nodes) + 1) % 3;
    let ended = nodes.remove(follower).kill();
    std::fs::write(&file, "orderMessageEnable=false\nenableAllTopicList=true\n").unwrap();
    let node = ended.start();
    // Before it serves or just after.
    let mut log = node.begun.clone();
    if warnings(&log).is_empty() {
        log.extend(node.logged_until("does not count"));
    }
    assert!(holds(&node, "orderMessageEnable=true") && holds(&node, "configFile.orderMessageEnable=false"));
    let [warning] = warnings(&log)[..] else { panic!("{log:#?}") };
    let text = "orderMessageEnable=false in the settings file does not count: the cluster has true";
    assert!(warning.contains("WARN") && warning.contains(text), "{warning}");
    assert!(!node.has_logged("does not count"));
}

/// Java's paths mean nothing here; code 319 shows them as in the file.
#[test]
fn javas_paths_and_keys_of_other_parts_are_shown_as_the_file_has_them() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    let text = "kvConfigPath=/d/kv.json\nconfigStorePath=/d/namesrv.conf\nclientWorkerThreads=7\n";
    std::fs::write(&file, text).unwrap();
    let node = Node::start(&dir.path().join("data"), &["-c", file.to_str().unwrap()]);
    for line in text.lines().chain(["rocketmqHome="]) {
        assert!(holds(&node, line), "{line} in {}", stdout_of(&["settings", "-n", &node.at()]));
    }
}

#[test]
fn an_address_before_the_action_is_refused_and_not_ignored() {
    let (code, text) =
        crate::process::failure_of(&["settings", "--addr", "127.0.0.1:1", "set", "enableTopicList", "false"]);
    assert_eq!(code, 2, "{text}");
}

#[test]
fn a_value_cannot_forge_lines_of_code_319() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.properties");
    // Code 318 refuses such a value, but an older build may have stored it.
    std::fs::write(&file, "productEnvName=a\\nadvertiseHttpAddress=forged:1\n").unwrap();
    let node = Node::start(&dir.path().join("data"), &["-c", file.to_str().unwrap()]);
    let mut client = Client::connect(node.address).unwrap();
    let shown = |client: &mut Client| client.done(&request(code::GET_NAMESRV_CONFIG, &[])).body;
    let before = shown(&mut client);
    let text = String::from_utf8_lossy(&before);
    assert!(text.contains("productEnvName=a\\u000aadvertiseHttpAddress=forged:1\n"), "{text}");
    stdout_of(&["brokers", "-n", &node.at()]);

    for control in ["\\n", "\\r", "\\u0085"] {
        let body = format!("orderMessageEnable=true\nproductEnvName=b{control}nodeId=9\n");
        let answer =
            client.ask(&request(code::UPDATE_NAMESRV_CONFIG, &[]).with_body(body.into_bytes())).unwrap();
        assert_eq!(answer.code, 1, "{control}");
    }
    assert_eq!(shown(&mut client), before);
}
