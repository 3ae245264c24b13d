//! After `restore` or `recover`, the brokers may know of elections that the controller lacks.

use super::broker::{self, REPLICA_INFO, Replica, ask};
use super::{NAME, SHORT_TIMEOUT, node, node_at, state, until_master, until_problem};
use crate::leases::outlast;
use crate::operator::{alerted, alerted_apart_from, until_exits};
use crate::process::{Node, failure_of, history, json_of, stdout_of};

/// Asserts that a broker learns no role and changes nothing, whatever it asks.
async fn assert_told_nothing(node: &Node, replica: &Replica) {
    let me = replica.identity();
    for (request, code) in [
        (me.request(REPLICA_INFO), 1),
        (me.register(), 0),
        (me.elect(), 2012),
        (me.designate(), 2012),
        (me.alter_set(1, &[me.id], 2), 2013),
    ] {
        let reply = ask(node.address, &request).await;
        assert_eq!(
            (reply.code, reply.field("masterBrokerId")),
            (code, None),
            "code {}: {reply:?}",
            request.code
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn restored_controller_adopts_the_master_that_the_brokers_have() {
    let dir = tempfile::tempdir().unwrap();
    let [file, restored] = ["backup", "restored"].map(|name| dir.path().join(name).display().to_string());
    let old = node(&dir.path().join("old"));
    let [deposed, master] = broker::group(&[old.address], NAME, SHORT_TIMEOUT).await;
    until_exits(0, &format!("backup {file} --http {}", old.http()));
    assert_eq!(json_of(&["backup", "show", &file, "--json"])["controlledGroups"], 1);
    until_exits(0, &format!("controller elect {NAME} --force --id 2 --http {}", old.http()));
    master.sync(&[1, 2]).await;
    for replica in [&master, &deposed] {
        replica.take_role().await;
    }
    let address = old.at();
    drop(old);

    stdout_of(&["restore", &file, "--data", &restored]);
    let node = node_at(restored.as_ref(), &address);
    alerted(&node, &["failover-suspended"]);
    until_problem(&node, Some("restored"));
    // The backup's routes name the deposed master, which must not count as its registration.
    outlast(&node, SHORT_TIMEOUT);
    for replica in [&deposed, &master] {
        assert_told_nothing(&node, replica).await;
    }

    master.done(&master.identity().register_route(true, 2)).await;
    let adopted = until_master(&node, Some(2)).await;
    assert!(adopted.master_epoch == 2 && adopted.set == [2] && adopted.set_epoch > 1_000_000, "{adopted:?}");
    assert_eq!(history(&node, NAME, "masterConfirmed").len(), 1);
    master.sync(&[1, 2]).await;
    master.kill().await;
    assert_eq!(until_master(&node, Some(1)).await.master_epoch, 1_003);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn recovered_controller_without_a_master_waits_for_a_forced_election() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, SHORT_TIMEOUT).await;
    let stopped = node.kill();
    master.kill().await;
    stdout_of(&["recover", "--yes", "--data", dir.path().to_str().unwrap()]);
    let node = stopped.start();
    alerted(&node, &["failover-suspended"]);
    outlast(&node, SHORT_TIMEOUT);
    assert_told_nothing(&node, &slave).await;
    let (_, refusal) =
        failure_of(&["controller", "elect", NAME, "--timeout-ms", "20000", "--http", &node.http()]);
    assert!(refusal.contains("elections that the controller lacks"), "{refusal}");

    until_exits(0, &format!("controller elect {NAME} --force --id 2 --http {}", node.http()));
    slave.take_role().await;
    let forced = state(&node).await;
    assert!(
        forced.master == Some(2) && forced.master_epoch > 1_000 && forced.set_epoch > 1_000_000,
        "{forced:?}"
    );
    alerted_apart_from(&node, &["single-copy", "unclean-election"], "refused-brokers");
}
