//! `serve`: startup, shutdown and startup errors.

use crate::process::{Node, failure_of, json_of, program, run, stdout_of};

#[test]
fn node_prints_javas_boot_line_serves_and_exits_with_zero() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_unready(dir.path(), &[]);
    assert_eq!(node.boot_line(), "The Name Server boot success. serializeType=JSON");
    let status = json_of(&["status", "--json", "-n", &node.at()]);
    assert_eq!(status["nodes"][0]["status"]["ready"], true, "{status}");
    assert_eq!(status["nodes"][0]["status"]["leading"], true, "{status}");
    assert_eq!(node.terminate(), 0);
}

/// Only the ports are configured, because another process may be using the default ones.
#[test]
fn node_without_options_creates_its_own_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = program();
    command.arg("serve").current_dir(dir.path()).env("RAFT_NAMESRV_LISTEN", "127.0.0.1:0");
    let node = Node::spawn(command);
    node.boot_line();
    stdout_of(&["kv", "put", "-n", &node.at(), "NS", "key", "value"]);
    assert_eq!(stdout_of(&["kv", "get", "-n", &node.at(), "NS", "key"]), "value\n");
    let made: Vec<_> =
        std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(made, ["data"]);
}

#[test]
fn json_log_honors_the_configured_level() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let dir = tempfile::tempdir().unwrap();
    let log_at = |level| {
        let mut command = program();
        command.env("RAFT_NAMESRV_LOG", level).args(["serve", "--log-format", "json", "--listen", &address]);
        let output = command.arg("--data").arg(dir.path()).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        // The last line is the error.
        let (log, why) = stderr.trim_end().rsplit_once('\n').unwrap_or(("", &stderr));
        assert!(why.contains(&address), "{stderr}");
        log.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<serde_json::Value>>()
    };
    let lines = log_at("info");
    assert!(lines.iter().all(|line| line["level"] == "INFO"), "{lines:#?}");
    let messages: Vec<&str> = lines.iter().map(|line| line["fields"]["message"].as_str().unwrap()).collect();
    // Settings with default values are logged only at debug level.
    let port = format!(" listenPort={}", taken.local_addr().unwrap().port());
    assert!(
        matches!(messages[..], [start, _waiting] if start.contains(&port) && !start.contains("nodeId=1")),
        "{messages:#?}"
    );
    assert!(
        log_at("debug").iter().any(|line| line.to_string().contains("nodeId=1") && line["level"] == "DEBUG")
    );
    assert_eq!(log_at("warn").len(), 0);
}

/// A script that waits for Java's boot line must not see that line, and must not hang.
#[test]
fn port_in_use_is_exit_code_3_and_names_the_address() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    let ports = ["--listen", "--peer-listen", "--http-listen"];
    for port in ports {
        let mut flags = vec!["serve", "--data", data, port, &address];
        for other in ports.iter().filter(|other| **other != port) {
            flags.extend([*other, "127.0.0.1:0"]);
        }
        let output = run(&flags);
        let text = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(3), "{port}: {text}");
        assert!(text.contains(&address), "{port}: {text}");
        assert!(output.stdout.is_empty(), "{port}: {:?}", String::from_utf8_lossy(&output.stdout));
    }
}

/// The response does not matter, as long as nothing is acknowledged without the log. A supervisor must be
/// able to tell this exit from a configuration error.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs prlimit")]
fn log_write_failure_is_exit_code_4() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_ignoring_sigxfsz(dir.path());
    stdout_of(&["kv", "put", "-n", &node.at(), "NS", "key", "before"]);
    node.limit_file_size(1);
    let after = run(&["kv", "put", "-n", &node.at(), "NS", "key", "after"]);
    assert!(!after.status.success(), "acknowledged without a log: {after:?}");
    let (code, log) = node.wait_for_exit();
    assert_eq!(code, 4, "{log:#?}");
    let last = log.last().unwrap();
    let parts = ["raft-namesrv: the Raft core has died", "Write Log", "File too large"];
    assert!(parts.iter().all(|part| last.contains(part)), "{log:#?}");

    let node = Node::start(dir.path(), &[]);
    assert_eq!(stdout_of(&["kv", "get", "-n", &node.at(), "NS", "key"]), "before\n");
}

#[test]
fn directory_of_another_node_or_process_is_exit_code_1() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    let node = Node::start(dir.path(), &[]);
    let (code, text) = failure_of(&["serve", "--data", data, "--listen", "127.0.0.1:0"]);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains(data), "{text}");
    assert_eq!(node.terminate(), 0);
    let (code, text) = failure_of(&["serve", "--data", data, "--listen", "127.0.0.1:0", "--node-id", "2"]);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains(data) && text.contains('2'), "{text}");
}

#[test]
fn invalid_arguments_are_exit_code_2_and_invalid_settings_1() {
    assert_eq!(failure_of(&["serve", "--members", "1=a:1,1=b:2"]).0, 2);
    assert_eq!(failure_of(&["serve", "--listen", "nowhere"]).0, 2);
    assert_eq!(failure_of(&["no-such-command"]).0, 2);
    let (code, text) = failure_of(&["serve", "--members", "1=a:1,2=b:2"]);
    assert_eq!(code, 1);
    assert!(text.contains("--node-id"), "{text}");
    let (code, text) = failure_of(&["serve", "-c", "/does/not/exist"]);
    assert_eq!(code, 1);
    assert!(text.contains("/does/not/exist"), "{text}");
}

#[test]
fn javas_file_is_read_and_dash_p_prints_effective_settings() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    std::fs::write(&file, "listenPort=19876\nbindAddress=127.0.0.1\norderMessageEnable=true\n").unwrap();
    let printed = stdout_of(&["serve", "-p", "-c", file.to_str().unwrap()]);
    assert!(printed.contains("\nbindAddress=127.0.0.1\nlistenPort=19876\n"), "{printed}");
    assert!(printed.lines().any(|line| line == "peerListen=127.0.0.1:19976"), "{printed}");
    // The environment overrides the file.
    let mut command = program();
    command.env("RAFT_NAMESRV_LISTEN", "127.0.0.2:1").args(["serve", "-p", "-c", file.to_str().unwrap()]);
    let printed = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(printed.contains("\nbindAddress=127.0.0.2\nlistenPort=1\n"), "{printed}");

    let node = Node::start(&dir.path().join("data"), &["-c", file.to_str().unwrap()]);
    let effective = stdout_of(&["settings", "-n", &node.at()]);
    assert!(effective.lines().any(|line| line == "orderMessageEnable=true"), "{effective}");
    // The cluster's value changes; the file's value is still shown.
    stdout_of(&["settings", "set", "orderMessageEnable", "false", "-n", &node.at()]);
    let effective = stdout_of(&["settings", "-n", &node.at()]);
    assert!(effective.lines().any(|line| line == "orderMessageEnable=false"), "{effective}");
    assert!(effective.lines().any(|line| line == "configFile.orderMessageEnable=true"), "{effective}");
}

#[test]
fn dash_p_prints_the_cluster_settings_of_the_file_as_a_valid_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("namesrv.conf");
    let print = |text: &str| {
        std::fs::write(&file, text).unwrap();
        stdout_of(&["serve", "-p", "-c", file.to_str().unwrap()])
    };
    let given = [r"dataDirectory=C:\\users", "orderMessageEnable=true", r"productEnvName=a\\b\u000anodeId=9"];
    let printed = print(&given.join("\n"));
    for line in given {
        assert!(printed.lines().any(|printed| printed == line), "{line} in {printed}");
    }
    assert!(!printed.contains("supportActingMaster"), "the cluster's value is unknown: {printed}");
    assert_eq!(print(&printed), printed);
}

#[test]
fn flag_selects_the_binary_header() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_unready(dir.path(), &["--serialize-type", "rocketmq"]);
    assert_eq!(node.boot_line(), "The Name Server boot success. serializeType=ROCKETMQ");
    assert_eq!(stdout_of(&["topics", "-n", &node.at()]), "");
}

/// The help lists every setting that `-p` prints, with its default, and the file accepts the same names.
#[test]
fn serve_help_lists_all_settings() {
    let help = stdout_of(&["serve", "--help"]);
    let printed = stdout_of(&["serve", "-p", "-DhttpTrustLoopback=false"]);
    for line in printed.lines() {
        assert!(help.contains(line), "{line} in {help}");
    }
    assert!(printed.lines().count() > 25, "{printed}");
    assert!(help.contains("RAFT_NAMESRV_LOG sets the level"), "{help}");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("printed.conf");
    let with_flags = ["--node-id", "7", "--members", "7=a:1,8=b:2", "--listen", "127.0.0.1:1", "--data", "d"];
    let printed = stdout_of(&[&["serve", "-p"], &with_flags[..]].concat());
    std::fs::write(&file, &printed).unwrap();
    assert_eq!(stdout_of(&["serve", "-p", "-c", file.to_str().unwrap()]), printed);
}

#[test]
fn help_and_completions_are_available() {
    let help = stdout_of(&["--help"]);
    for command in
        ["serve", "dev", "play", "status", "route", "topics", "brokers", "kv", "settings", "transfer"]
    {
        assert!(help.contains(command), "{command} in {help}");
    }
    for shell in ["bash", "zsh", "fish"] {
        assert!(stdout_of(&["completions", shell]).contains("raft-namesrv"));
    }
    assert!(run(&["--version"]).status.success());
}
