//! `bench`: runs each workload briefly and checks its counts against the node's, but not its performance.

use crate::process::{Node, brokers, failure_of, free_address, json_of, metric, run};
use serde_json::Value;

fn bench(node: &Node, flags: &[&str]) -> Value {
    let at = node.at();
    let pid = node.pid().to_string();
    let shape = ["--seconds", "1", "--topics", "20", "--connections", "2", "--timeout-ms", "30000"];
    json_of(&[&["bench", "--json", "-n", &at, "--pid", &pid], flags, &shape].concat())
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn each_workload_counts_its_requests_and_cleans_up() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let succeeded = |report: &Value, load: usize| report["loads"][load]["succeeded"].as_u64().unwrap();

    let changes = succeeded(&bench(&node, &["registrations", "--change"]), 0);
    let differences: u64 = metric(&node, r#"rocketmq_namesrv_registrations_total{result="difference"}"#);
    // A registration can race with the entries of a node that has just started.
    let repeated: u64 = metric(&node, r#"rocketmq_namesrv_registrations_total{result="recomputed"}"#);
    assert!(
        changes > 0 && differences - repeated == 8 + changes,
        "{changes} counted, {differences} proposed, {repeated} again"
    );

    let paced = bench(&node, &["lookups", "--depth", "5", "--rate", "100"]);
    assert!((1..=100).contains(&succeeded(&paced, 0)), "{paced}");
    assert!(paced["usage"]["residentBytes"].as_u64().unwrap() > 1 << 20, "{paced}");

    assert!(succeeded(&bench(&node, &["lookups", "--spread", "6"]), 0) > 0);

    let mixed = bench(&node, &["mixed"]);
    assert!(succeeded(&mixed, 0) > 0 && succeeded(&mixed, 1) > 0, "{mixed}");
    assert!(brokers(&node).is_empty());

    assert!(succeeded(&bench(&node, &["writes"]), 0) > 0);
    assert!(!run(&["kv", "get", "bench", "0", "-n", &node.at()]).status.success());
}

#[test]
fn only_a_debug_build_warns_about_its_figures() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let output = run(&["bench", "lookups", "--seconds", "1", "--topics", "20", "--json", "-n", &node.at()]);
    assert_eq!(
        String::from_utf8_lossy(&output.stderr).contains("--release"),
        cfg!(debug_assertions),
        "{output:?}"
    );
    assert!(serde_json::from_slice::<Value>(&output.stdout).is_ok(), "{output:?}");
}

#[test]
fn failed_requests_fail_the_benchmark() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let (code, message) =
        failure_of(&["bench", "lookups", "--brokers", "0", "--seconds", "1", "-n", &node.at()]);
    assert!(code == 1 && message.contains("look-ups failed; first error:"), "{message}");
    let (code, message) = failure_of(&["bench", "lookups", "-n", &free_address()]);
    assert!(code == 1 && message.contains("cannot connect"), "{message}");
}

#[test]
fn impossible_fleets_are_refused() {
    for (flags, problem) in [
        ("--spread 9", "exceeds --brokers 8"),
        ("--topics 80001", "would have 80001 topics"),
        ("--topics 1000000 --spread 1", "would have 125000 topics"),
    ] {
        let arguments: Vec<&str> = ["bench", "lookups"].into_iter().chain(flags.split(' ')).collect();
        let (code, message) = failure_of(&arguments);
        assert!(code == 2 && message.contains(problem), "{flags}: {code}, {message}");
    }
}
