//! Deprecated aliases have the same effect or value as their current names.

use super::{document, http, private_file, start};
use crate::binary;
use crate::client::{Client, registration};
use crate::process::until;

const OLD_VARIABLE: &str = "RAFT_NAMESRV_SESSION_PAIRS_MAX";
const NEW_VARIABLE: &str = "RAFT_NAMESRV_SESSIONS_MAX";

#[test]
fn session_pairs_max_sets_sessions_max_from_every_source() {
    let dir = tempfile::tempdir().unwrap();
    let sessions_max = |file: &str, variables: &[(&str, &str)], flags: &[&str]| -> u64 {
        let mut serve = binary::command();
        serve.args(["serve", "-p", "-c", &private_file(dir.path(), file)]).args(flags);
        let printed =
            String::from_utf8(serve.envs(variables.iter().copied()).output().unwrap().stdout).unwrap();
        printed.lines().find_map(|line| line.strip_prefix("sessionsMax=")).unwrap().parse().unwrap()
    };
    assert_eq!(sessions_max("sessionPairsMax=1", &[], &[]), 1);
    // Source precedence applies regardless of which name is used.
    assert_eq!(sessions_max("sessionsMax=1", &[(OLD_VARIABLE, "2")], &[]), 2);
    assert_eq!(sessions_max("sessionPairsMax=1", &[(NEW_VARIABLE, "2")], &[]), 2);
    assert_eq!(sessions_max("", &[(NEW_VARIABLE, "2")], &["-DsessionPairsMax=3"]), 3);
    assert_eq!(sessions_max("", &[(OLD_VARIABLE, "2")], &["-DsessionsMax=3"]), 3);
    // Within the file or the environment, the current name wins.
    assert_eq!(sessions_max("sessionsMax=1\nsessionPairsMax=2", &[], &[]), 1);
    assert_eq!(sessions_max("", &[(NEW_VARIABLE, "1"), (OLD_VARIABLE, "2")], &[]), 1);
}

#[test]
fn session_pairs_max_logs_a_deprecation_warning() {
    let dir = tempfile::tempdir().unwrap();
    let mut serve = binary::serve(dir.path());
    serve.env(OLD_VARIABLE, "7");
    let node = start(serve);
    let mentions = |line: &&String| line.contains("sessionPairsMax") || line.contains(OLD_VARIABLE);
    let lines: Vec<_> = node.startup_log.iter().filter(mentions).collect();
    assert!(matches!(lines[..], [line] if line.contains("is deprecated; use sessionsMax")), "{lines:?}");
    assert_eq!(http::json(&node, "GET", "/api/v1/config", "")["node"]["sessionsMax"], "7");
}

#[test]
fn old_name_of_idle_ms_has_the_same_value() {
    let dir = tempfile::tempdir().unwrap();
    let node = binary::cluster(dir.path(), 1, &[]).remove(0);
    let mut broker = Client::connect(node.address).unwrap();
    broker.call_ok(&registration("broker-a", "0", "127.0.0.1:10911", &["orders", "payments"]));
    until("both documents have an idle time", || {
        let printed = document(&format!("brokers --timeout-ms 60000 -n {}", node.at()));
        [printed, http::json(&node, "GET", "/api/v1/brokers", "")].iter().all(|brokers| {
            assert_eq!(brokers[0]["silenceMs"], brokers[0]["idleMs"]);
            brokers[0]["idleMs"].is_u64()
        })
    });
}

#[test]
fn old_name_of_alert_has_the_same_value() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = binary::cluster(dir.path(), 1, &[]);
    // A node that is waiting to be added raises an alert.
    let contact = format!("1={}", nodes[0].peers());
    nodes.push(binary::member(dir.path(), 2, "127.0.0.1:0", &contact, &[]));
    until("the waiting node has an alert", || {
        let status = http::json(&nodes[1], "GET", "/api/v1/status", "");
        assert_eq!(status["notice"], status["alert"]);
        status["alert"] != ""
    });
}
