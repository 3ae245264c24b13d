//! What a user types before reading the help.

use super::{Broker, assert_fails, attempt, single_node, succeed};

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
