//! The settings file, and how it relates to the cluster's settings.

use crate::client::{Client, request};
use crate::operator::{until_exits, until_prints};
use crate::process::{
    Node, cluster_with, exit_status, failure_of, get, leader, program, status, stdout_of, until,
};
use raft_namesrv::test_kit::wire::codes::request as code;

/// Returns whether `settings` prints exactly this line.
fn has_setting(node: &Node, wanted: &str) -> bool {
    stdout_of(&["settings", "-n", &node.at()]).lines().any(|line| line == wanted)
}

/// Returns the log lines that warn of an ignored setting.
fn warnings(log: &[String]) -> Vec<&String> {
    log.iter().filter(|line| line.contains("settings file is ignored")).collect()
}

#[test]
fn edited_setting_takes_effect_and_an_untouched_one_does_not_undo_a_command() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(
        &file,
        "orderMessageEnable=true\nenableTopicList=true\nreturnOrderTopicConfigToBroker=false\n",
    )
    .unwrap();
    let mut nodes = cluster_with(dir.path(), &["-c", file.to_str().unwrap()]);
    for node in &nodes {
        assert!(has_setting(node, "orderMessageEnable=true"));
        let warned = !warnings(&node.startup_log).is_empty() || node.has_logged("settings file is ignored");
        assert!(!warned, "a new cluster takes its settings from the file");
    }
    stdout_of(&["settings", "set", "enableTopicList", "false", "-n", &nodes[0].at()]);

    // One line is edited, one is untouched, one is deleted only at this node, and one is new.
    let follower = (leader(&nodes) + 1) % 3;
    let stopped = nodes.remove(follower).kill();
    std::fs::write(&file, "orderMessageEnable=false\nenableTopicList=true\nenableAllTopicList=false\n")
        .unwrap();
    let node = stopped.start();
    for line in [
        "orderMessageEnable=false",
        "enableTopicList=false",
        "configFile.enableTopicList=true",
        "returnOrderTopicConfigToBroker=false",
        "enableAllTopicList=false",
    ] {
        assert!(has_setting(&node, line), "{line}");
    }
    until("the others have the edit", || {
        nodes.iter().all(|node| has_setting(node, "orderMessageEnable=false"))
    });
    // The warning may come just before or just after the node starts serving.
    let mut log = node.startup_log.clone();
    if warnings(&log).is_empty() {
        log.extend(node.logged_until("settings file is ignored"));
    }
    assert!(log.iter().any(|line| line.contains("orderMessageEnable=false was edited")), "{log:#?}");
    let [warning] = warnings(&log)[..] else { panic!("{log:#?}") };
    let text = "enableTopicList=true in the settings file is ignored: the cluster has false";
    assert!(warning.contains("WARN") && warning.contains(text), "{warning}");

    // An edit counts once.
    stdout_of(&["settings", "set", "orderMessageEnable", "true", "-n", &node.at()]);
    assert!(has_setting(&node.kill().start(), "orderMessageEnable=true"));
}

#[test]
fn below_version_10_a_node_without_a_record_changes_nothing_and_notices_the_next_edit() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "").unwrap();
    let flags = ["-c", file.to_str().unwrap(), "-DclusterVersionMax=9"];
    let stopped = Node::start(&dir.path().join("data"), &flags).kill();
    std::fs::remove_file(stopped.data().join("given-settings")).unwrap();
    std::fs::write(&file, "orderMessageEnable=true\n").unwrap();
    let node = stopped.start();
    assert!(has_setting(&node, "orderMessageEnable=false"));
    std::fs::write(&file, "orderMessageEnable=true\nenableTopicList=false\n").unwrap();
    let node = node.kill().start();
    assert!(has_setting(&node, "orderMessageEnable=false") && has_setting(&node, "enableTopicList=false"));
}

#[test]
fn late_restart_does_not_undo_a_command_and_a_line_that_all_have_lost_is_undone() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "enableTopicList=false\n").unwrap();
    let mut nodes = cluster_with(dir.path(), &["-c", file.to_str().unwrap()]);
    std::fs::write(&file, "enableElectUncleanMaster=true\n").unwrap();
    for restarted in 1..=3 {
        let node = nodes.remove(0).stop().start();
        assert!(has_setting(&node, &format!("enableElectUncleanMaster={}", restarted == 1)));
        assert!(has_setting(&node, &format!("enableTopicList={}", restarted == 3)));
        let told = if restarted == 3 {
            "so it is true again"
        } else {
            "`raft-namesrv settings set enableTopicList true`"
        };
        if !node.startup_log.concat().contains(told) {
            node.logged_until(told);
        }
        if restarted == 1 {
            until_exits(0, &format!("settings set enableElectUncleanMaster false -n {}", node.at()));
        }
        until("the tables have replaced the record", || !node.data().join("given-settings").exists());
        nodes.push(node);
    }
}

#[test]
fn edit_without_a_majority_does_not_stop_lookups_and_takes_effect_with_one() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "").unwrap();
    let nodes = cluster_with(dir.path(), &["-c", file.to_str().unwrap()]);
    let stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    std::fs::write(&file, "orderMessageEnable=true\n").unwrap();
    let alone = stopped[0].start();
    assert!(has_setting(&alone, "orderMessageEnable=false"));
    let node = alone.kill().start();
    std::fs::write(&file, "").unwrap();
    let other = stopped[1].start();
    until("both have the edit", || {
        [&node, &other].iter().all(|node| has_setting(node, "orderMessageEnable=true"))
    });
}

#[test]
fn only_an_edit_to_an_invalid_value_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "enableTopicList=maybe\norderMessageEnable=true\n").unwrap();
    let stopped =
        Node::start(&dir.path().join("data"), &["-c", file.to_str().unwrap()]).kill().start().kill();
    std::fs::write(&file, "enableTopicList=maybe\norderMessageEnable=ture\n").unwrap();
    let data = stopped.data().to_str().unwrap();
    let (_, error) =
        failure_of(&["serve", "--listen", "127.0.0.1:0", "--data", data, "-c", file.to_str().unwrap()]);
    assert!(
        error.contains("namesrv.conf:2: orderMessageEnable=ture is not true or false; correct"),
        "{error}"
    );
}

#[test]
fn misspelled_key_or_variable_stops_only_a_node_without_data() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let serve = ["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()];
    let (_, error) = failure_of(&[&serve[..], &["-Dmember=1=127.0.0.1:1"]].concat());
    assert!(error.contains("no setting is named member; write members"), "{error}");
    let with_variable = || {
        let mut command = program();
        command.args(serve).env("RAFT_NAMESRV_MEMBER", "1=127.0.0.1:1");
        command
    };
    let mut child = with_variable().stderr(std::process::Stdio::piped()).spawn().unwrap();
    assert!(!exit_status(&mut child).success());
    let error = std::io::read_to_string(child.stderr.take().unwrap()).unwrap();
    assert!(error.contains("write RAFT_NAMESRV_MEMBERS"), "{error}");
    assert!(!data.exists());

    Node::start(&data, &[]).kill();
    Node::start(&data, &["-Dmember=1=127.0.0.1:1"]).kill();
    Node::spawn(with_variable()).boot_line();
}

#[test]
fn peer_secret_that_is_the_path_of_a_file_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (data, file) = (dir.path().join("data"), dir.path().join("a-long-enough-name-for-a-secret"));
    std::fs::write(&file, "the secret that was meant to be used").unwrap();
    let secret = format!("-DpeerSecret={}", file.display());
    let (_, error) =
        failure_of(&["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap(), &secret]);
    assert!(error.contains("set peerSecretFile") && !error.contains("a-long-enough"), "{error}");
    std::fs::remove_file(&file).unwrap();
    Node::start(&data, &[&secret]);
}

/// Java's paths have no effect, but code 319 echoes them from the file.
#[test]
fn unused_java_settings_are_echoed_from_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    let text = "kvConfigPath=/d/kv.json\nconfigStorePath=/d/namesrv.conf\nclientWorkerThreads=7\n";
    std::fs::write(&file, text).unwrap();
    let node = Node::start(&dir.path().join("data"), &["-c", file.to_str().unwrap()]);
    for line in text.lines().chain(["rocketmqHome="]) {
        assert!(has_setting(&node, line), "{line} in {}", stdout_of(&["settings", "-n", &node.at()]));
    }
}

#[test]
fn java_key_that_can_hold_a_password_is_shown_nowhere() {
    let dir = tempfile::tempdir().unwrap();
    let flags = [
        r#"-DsocksProxyConfig={"0.0.0.0/0":{"addr":"proxy:1080","password":"made-up"}}"#,
        "-DmetricsGrpcExporterHeader=Authorization:made-up",
        "-DmetricsGrpcExporterTarget=https://ops:made-up@collector",
    ];
    let node = Node::start(dir.path(), &flags);
    assert!(has_setting(&node, "socksProxyConfig=(hidden)"));
    let replies = ["settings", "config", "log"].map(|path| get(&node.http(), &format!("/api/v1/{path}")));
    assert!(replies.iter().all(|reply| reply.starts_with("HTTP/1.1 200")), "{replies:#?}");
    let printed = stdout_of(&[&["serve", "-p"], &flags[..]].concat());
    for text in replies.into_iter().chain([printed, stdout_of(&["settings", "-n", &node.at()])]) {
        assert!(!text.contains("made-up"), "{text}");
    }
}

#[test]
fn address_before_the_subcommand_is_used() {
    let (code, text) = failure_of(&["settings", "--addr", "127.0.0.1:1", "set", "enableTopicList", "false"]);
    assert!(code == 1 && text.contains("cannot connect to 127.0.0.1:1:"), "{text}");
}

#[test]
fn value_cannot_forge_lines_of_code_319() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.properties");
    // Code 318 rejects such a value, but an older release may have stored it.
    std::fs::write(&file, "productEnvName=a\\nadvertiseHttpAddress=forged:1\n").unwrap();
    let node = Node::start(&dir.path().join("data"), &["-c", file.to_str().unwrap()]);
    let mut client = Client::connect(node.address).unwrap();
    let shown = |client: &mut Client| client.call_ok(&request(code::GET_NAMESRV_CONFIG, &[])).body;
    let before = shown(&mut client);
    let text = String::from_utf8_lossy(&before);
    assert!(text.contains("productEnvName=a\\u000aadvertiseHttpAddress=forged:1\n"), "{text}");
    stdout_of(&["brokers", "-n", &node.at()]);

    for control in ["\\n", "\\r", "\\u0085"] {
        let body = format!("orderMessageEnable=true\nproductEnvName=b{control}nodeId=9\n");
        let response =
            client.call(&request(code::UPDATE_NAMESRV_CONFIG, &[]).with_body(body.into_bytes())).unwrap();
        assert_eq!(response.code, 1, "{control}");
    }
    assert_eq!(shown(&mut client), before);
}

/// Docker's `--env-file`, and the list form of `environment` in Compose, pass quotes on.
#[test]
fn variables_of_flags_may_be_quoted() {
    for (variable, value, line) in [
        ("RAFT_NAMESRV_MEMBERS", "1=127.0.0.1:9976", "members=1=127.0.0.1:9976"),
        ("RAFT_NAMESRV_HTTP_LISTEN", "0.0.0.0:81", "httpListen=0.0.0.0:81"),
        ("RAFT_NAMESRV_PEER_LISTEN", "127.0.0.1:82", "peerListen=127.0.0.1:82"),
        ("RAFT_NAMESRV_LISTEN", "127.0.0.1:83", "listenPort=83"),
        ("RAFT_NAMESRV_ADVERTISE_ADDRESS", "a:1", "advertiseAddress=a:1"),
        ("RAFT_NAMESRV_ADVERTISE_HTTP_ADDRESS", "a:2", "advertiseHttpAddress=a:2"),
        ("RAFT_NAMESRV_ADOPT_FROM", "a:1;b:1", "adoptFrom=a:1;b:1"),
        ("RAFT_NAMESRV_NODE_ID", "7", "nodeId=7"),
        ("ROCKETMQ_SERIALIZE_TYPE", "rocketmq", "serializeType=ROCKETMQ"),
    ] {
        for quoted in [format!("\"{value}\""), format!("'{value}'")] {
            let output = program().env(variable, &quoted).args(["serve", "-p"]).output().unwrap();
            let shown = String::from_utf8_lossy(&output.stdout);
            assert!(shown.lines().any(|shown| shown == line), "{variable}={quoted}: {output:?}");
        }
    }
}

#[test]
fn version_is_held_until_the_line_goes_and_a_late_line_only_warns() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    let restart = |node: Node, text: &str| {
        std::fs::write(&file, text).unwrap();
        node.stop().start()
    };
    let (_, error) = failure_of(&["serve", "-p", "-DclusterVersionMax=8"]);
    assert!(error.contains("clusterVersionMax=8 is not a cluster version from 9 on"), "{error}");
    std::fs::write(&file, "clusterVersionMax=9").unwrap();
    let node = Node::start(&dir.path().join("data"), &["-c", file.to_str().unwrap()]);
    let shows = |node: &Node, command, text| until_prints(0, &format!("{command} -n {}", node.at()), text);
    shows(&node, "status", "clusterVersionMax=9 at node 1 holds the cluster version");
    assert_eq!(status(&node)["clusterVersion"], 9);

    let node = restart(node, "");
    shows(&node, "why --section cluster", "the cluster version rose to 11");
    let node = restart(node, "clusterVersionMax=9");
    assert!(node.startup_log.iter().any(|line| line.contains("clusterVersionMax=9 has no effect")));
    shows(&node, "status", "clusterVersionMax=9 at node 1 has no effect");
}
