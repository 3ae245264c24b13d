//! `controller import`. Another cluster stands in for the Java controller.

use super::broker::{self, REPLICA_INFO, State, ask};
use super::{LONG_TIMEOUT, NAME, node, node_at, state, until_master, until_problem};
use crate::operator::{alerted, commands_of, until_prints};
use crate::process::{Node, free_address, run};
use serde_json::Value;

/// Imports all groups, and returns the exit code and the only row.
fn import(source: &Node, target: &Node, flags: &[&str]) -> (i32, Value) {
    let (from, to) = (source.at(), target.at());
    let command = ["controller", "import", "--from", &from, "--names-from", &from, "-n", &to];
    let output = run(&[&command[..], &["--json", "--timeout-ms", "20000"], flags].concat());
    let mut rows: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    (output.status.code().unwrap(), rows[0].take())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn group_moves_with_its_epochs_and_a_stale_source_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let source = node(&dir.path().join("source"));
    let address = free_address();
    let replicas = broker::group::<2>(&[source.address, address.parse().unwrap()], NAME, LONG_TIMEOUT).await;
    let [slave, master] = &replicas;
    slave.refuse_questions().await;
    master.done(&master.identity().designate()).await;
    master.sync(&[1, 2]).await;
    for replica in &replicas {
        replica.take_role().await;
        replica.leave(1).await;
    }
    let target = node_at(&dir.path().join("target"), &address);
    let result = |flags: &[&str]| {
        let (code, row) = import(&source, &target, flags);
        assert_eq!(code, 0, "{row}");
        row["result"].clone()
    };
    assert_eq!(result(&["--dry-run"]), "would-import");
    assert_eq!(ask(target.address, &master.identity().request(REPLICA_INFO)).await.code, 2008);
    assert_eq!([result(&[]), result(&[])], ["imported", "unchanged"]);
    assert_eq!(state(&target).await, State::new(Some(2), 2, &[1, 2], 4));
    alerted(&target, &["failover-suspended"]);

    slave.resume().await;
    until_problem(&target, Some("imported"));
    master.resume().await;
    until_problem(&target, None);
    assert_eq!(result(&[]), "unchanged");
    let next_id = ask(target.address, &master.identity().request(broker::NEXT_ID)).await;
    assert_eq!(next_id.field("nextBrokerId"), Some("3"));

    // Only the target sees the master go, so the source falls behind.
    master.leave(1).await;
    let elected = until_master(&target, Some(1)).await;
    assert_eq!(elected, State::new(Some(1), 3, &[1], 5));
    let (code, row) = import(&source, &target, &[]);
    assert!(code == 1 && row["error"].as_str().unwrap().contains("master epoch 3"), "{code}: {row}");
    assert_eq!(state(&target).await, elected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn runbook_previews_and_imports() {
    let dir = tempfile::tempdir().unwrap();
    let (source, target) = (node(&dir.path().join("source")), node(&dir.path().join("target")));
    let replicas = broker::group::<2>(&[source.address], NAME, LONG_TIMEOUT).await;
    for replica in &replicas {
        replica.take_role().await;
    }
    let (from, to) = (source.at(), format!("{} --names-from {}", target.at(), source.at()));
    let [preview, import] =
        commands_of("move-controller.md", &[("'a:9878;b:9878;c:9878'", &from), ("a:9876", &to)]);
    until_prints(0, &preview, "would");
    until_prints(0, &import, NAME);
    until_prints(0, &import, "unchanged");
    assert_eq!(state(&target).await, state(&source).await);
}
