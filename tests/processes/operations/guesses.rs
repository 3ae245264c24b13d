//! What a user types before reading the help.

use super::{Broker, assert_fails, attempt, single_node, succeed};
use crate::process::{command_for, free_address, run};

#[test]
fn forms_of_other_commands_work() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &["-DenableControllerInNamesrv=true"]);
    let _broker = Broker::master(&node, "a", "127.0.0.1:1", &["orders"]);
    for noun in ["alerts", "brokers", "controller", "kv", "members", "settings", "topics", "views"] {
        let listed = attempt(&node, &format!("{noun} list --json"));
        assert!(listed.json().get("error").is_none(), "{noun}: {listed:?}");
    }
    for line in ["brokers list --cluster", "brokers --cluster", "topics list --cluster", "topics --cluster"] {
        let last = if line.contains("list") { "" } else { "list" };
        let has_any =
            |cluster| !succeed(&node, &format!("{line} {cluster} {last} --json")).json()[0].is_null();
        assert!(has_any("C") && !has_any("other"), "{line}");
    }
    super::execute("docs list").line("lost-quorum");

    assert_fails(&node, "drain a", 2, "brokers drain NAME");
    succeed(&node, "brokers drain a");
    assert_fails(&node, "brokers drain a --undo --wait 1s", 2, "--undo");
    succeed(&node, "brokers drain a --undo --dry-run").line("would undrain a");
    succeed(&node, "brokers drain a --undo").line("undrained a");
    assert_eq!(
        succeed(&node, "alerts ack disk-1 --undo").stdout,
        succeed(&node, "alerts unack disk-1").stdout
    );
}

#[test]
fn missing_topic_has_its_code_on_stdout_and_advice_on_stderr() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _broker = Broker::master(&node, "a", "127.0.0.1:1", &["orders"]);
    for (typed, is_similar) in [("ORDERS", true), ("odrers", true), ("order", true), ("prices", false)] {
        let route = attempt(&node, &format!("route {typed}"));
        let line =
            format!("{}: code 17: No topic route info in name server for the topic: {typed}\n", node.at());
        assert_eq!((route.code, &route.stdout, route.stderr.lines().count()), (1, &line, 1), "{route:?}");
        assert!(route.stderr.contains("code 17"), "scripts look for the code: {route:?}");
        assert!(route.stderr.contains(&format!("why {typed}`")), "{route:?}");
        assert_eq!(route.stderr.contains("\"orders\""), is_similar, "{route:?}");
    }
    assert!(attempt(&node, "route order --json").json()[0]["error"].is_string());
}

#[test]
fn route_reports_a_dead_node_once_to_each_reader() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let _broker = Broker::master(&node, "a", "127.0.0.1:1", &["orders"]);
    let dead = free_address();
    let addresses = format!("{dead};{}", node.at());
    let lines =
        |bytes: &[u8]| String::from_utf8_lossy(bytes).lines().filter(|line| line.contains(&dead)).count();
    for (topic, code) in [("orders", 0), ("prices", 1)] {
        let arguments = ["route", topic, "-n", &addresses];
        let apart = run(&arguments);
        assert_eq!(
            (apart.status.code(), lines(&apart.stdout), lines(&apart.stderr)),
            (Some(code), 1, 1),
            "{apart:?}"
        );

        let mut shell = command_for("sh");
        shell.args(["-c", r#"exec "$0" "$@" 2>&1"#, env!("CARGO_BIN_EXE_raft-namesrv")]);
        let merged = shell.args(arguments).output().unwrap();
        assert_eq!((merged.status.code(), lines(&merged.stdout)), (Some(code), 1), "{merged:?}");
    }
    let json = run(&["route", "orders", "--json", "-n", &addresses]);
    assert!(String::from_utf8_lossy(&json.stderr).contains("skipped"), "{json:?}");
}

#[test]
fn brokers_are_grouped_by_name_with_the_worst_first() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let processes = [("b10", "0"), ("b2", "1"), ("drained", "0"), ("b2", "0"), ("masterless", "1")];
    let start =
        |((name, id), port)| Broker::start(&node, name, id, &format!("127.0.0.1:{port}"), &["orders"]);
    let _brokers: Vec<_> = processes.into_iter().zip(1..).map(start).collect();
    succeed(&node, "brokers drain drained");
    let table = succeed(&node, "brokers").stdout;
    let rows = table.lines().skip(1).map(|row| row.split_whitespace().collect::<Vec<_>>()[1..3].join(" "));
    assert!(rows.eq(["masterless 1", "drained 0", "b2 0", "b2 1", "b10 0"]), "{table}");
}

#[test]
fn address_may_be_spelled_differently() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &["-DbrokerProbeTimeoutSeconds=0"]);
    let _brokers =
        ["a", "b"].map(|name| Broker::master(&node, name, &format!("{name}.invalid:1"), &["orders"]));
    let set = "views set v --clients 192.0.2.0/24";
    for (a, b) in [("gateway", "Gateway"), ("gateway", "gateway."), ("[fd00::1]", "[FD00:0::1]")] {
        assert_fails(&node, &format!("{set} --map a.invalid={a} --map b.invalid={b}"), 1, "both appear");
    }
    assert_eq!(succeed(&node, &format!("{set} --map A.invalid=gateway")).stderr, "");
    succeed(&node, "route orders --as-client 192.0.2.1").line("0=gateway:1");
    succeed(&node, "brokers evict A.invalid:1");
    succeed(&node, "why A.invalid:1").line("evicted");
}
