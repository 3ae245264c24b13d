//! Leadership, members and backups through an embedded node.

#[allow(dead_code, reason = "its `main` only chooses a directory and ports")]
#[path = "../../../examples/operations.rs"]
mod example;

use super::faults::put;
use super::{alone, on_free_ports};
use crate::nodes::{PATIENCE, until};
use crate::ports::{free_address, reserve_ports};
use futures_util::FutureExt;
use raft_namesrv::{Client, Error, LocalCluster, Node, NodeBuilder};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tokio::time::timeout;

/// So that a busy machine causes no election.
fn stable(node: NodeBuilder) -> NodeBuilder {
    node.set("electionTimeoutMinMillis", 1_500).set("electionTimeoutMaxMillis", 3_000)
}

async fn newcomer(id: u64, data: &Path, member: &Node) -> Node {
    let peer = free_address();
    let members = [(member.id(), member.peer_address().to_string()), (id, peer.clone())];
    let builder = Node::builder(id, data).listen("127.0.0.1:0").peer_listen(peer).members(members);
    stable(builder).start().await.unwrap()
}

async fn voters(node: &Node) -> Vec<u64> {
    node.status().await.members.iter().filter(|member| member.voter).map(|member| member.id).collect()
}

fn is_private(path: &Path) -> bool {
    let has_private_contents = || fs::read_dir(path).unwrap().all(|entry| is_private(&entry.unwrap().path()));
    fs::metadata(path).unwrap().permissions().mode() & 0o077 == 0
        && (path.metadata().is_ok_and(|found| found.is_file()) || has_private_contents())
}

#[tokio::test]
async fn the_example_finds_its_data_after_losing_all_nodes() {
    let dir = tempfile::tempdir().unwrap();
    timeout(3 * PATIENCE, example::run(dir.path(), reserve_ports().start)).await.unwrap().unwrap();
}

#[tokio::test]
async fn unsafe_changes_are_refused_at_any_node() {
    let mut cluster = LocalCluster::start_with(3, stable).await.unwrap();
    let leader = cluster.leader().await.unwrap();
    let (asked, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let node = cluster.node(asked).unwrap().clone();
    assert!(matches!(node.add_member(4, "nowhere").await, Err(Error::Invalid(_))));
    assert!(matches!(node.add_member(0, "127.0.0.1:1").await, Err(Error::Invalid(_))));
    assert!(matches!(node.add_member(4, free_address()).await, Err(Error::Refused(_))));
    assert!(matches!(node.remove_member(leader).await, Err(Error::Refused(_))));
    assert!(matches!(node.transfer_leadership(Some(9)).await, Err(Error::Refused(_))));
    assert_eq!(voters(&node).await, [1, 2, 3]);

    cluster.kill(other).unwrap();
    let leading = cluster.node(leader).unwrap();
    let is_missed = async || leading.status().await.members.iter().any(|member| !member.reachable);
    until("the leader misses the node", is_missed).await;
    assert!(matches!(node.remove_member(asked).await, Err(Error::Refused(_))), "no majority would run");
    for _repeated in 0..2 {
        node.remove_member(other).await.unwrap();
    }
    assert!(!voters(&node).await.contains(&other));

    cluster.kill(leader).unwrap();
    until("the node has no leader", async || node.leader().is_none()).await;
    let dir = tempfile::tempdir().unwrap();
    assert!(matches!(node.backup(dir.path().join("backup")).await, Err(Error::Unavailable(_))));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    assert!(matches!(node.transfer_leadership(None).await, Err(Error::Unavailable(_))));
    cluster.kill(asked).unwrap();
    assert_eq!(node.remove_member(leader).await, Err(Error::Stopped));
}

#[tokio::test]
async fn changes_of_members_end_without_their_caller_and_can_be_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::start_with(3, stable).await.unwrap();
    let leader = cluster.leader().await.unwrap();
    let (node, lost) = (cluster.node(leader % 3 + 1).unwrap().clone(), (leader + 1) % 3 + 1);

    let four = newcomer(4, &dir.path().join("4"), &node).await;
    assert!(node.add_member(4, four.peer_address()).now_or_never().is_none());
    until("node 4 votes", async || voters(&node).await == [1, 2, 3, 4]).await;
    node.add_member(4, four.peer_address()).await.unwrap();

    cluster.kill(lost).unwrap();
    let five = newcomer(5, &dir.path().join("5"), &node).await;
    assert!(node.replace_member(lost, 5, five.peer_address()).now_or_never().is_none());
    let expected: Vec<_> = (1..=5).filter(|id| *id != lost).collect();
    until("node 5 has replaced the lost one", async || voters(&node).await == expected).await;
    node.replace_member(lost, 5, five.peer_address()).await.unwrap();
    put(&Client::new(five.address()).unwrap(), "usable").await;
}

#[tokio::test]
async fn bad_files_and_directories_change_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new, file, link] = ["old", "new", "backup", "link"].map(|name| dir.path().join(name));
    let node = alone(on_free_ports(&old)).await;
    put(&Client::new(node.address()).unwrap(), "kept").await;
    std::os::unix::fs::symlink(&file, &link).unwrap();
    for destination in [&link, dir.path(), &dir.path().join("missing/backup")] {
        assert!(matches!(node.backup(destination).await, Err(Error::Invalid(_))), "{destination:?}");
    }
    let revision = node.backup(&file).await.unwrap();
    assert!(is_private(&file));
    let again = on_free_ports(&old).restore(&file).await;
    assert!(matches!(&again, Err(Error::Invalid(why)) if why.contains("remove the call")), "{again:?}");

    let (whole, cut) = (fs::read(&file).unwrap(), dir.path().join("cut"));
    fs::write(&cut, &whole[..whole.len() - 1]).unwrap();
    for backup in [&cut, &dir.path().join("missing")] {
        assert!(matches!(on_free_ports(&new).restore(backup).await, Err(Error::Invalid(_))));
        assert!(!new.try_exists().unwrap());
    }

    let restored = on_free_ports(&new).restore(&file).await.unwrap();
    assert!(["log", "snapshots"].iter().all(|part| is_private(&new.join(part))));
    let restored = alone(restored).await;
    let value = Client::new(restored.address()).unwrap().get_kv("n", "k").await.unwrap();
    assert!(value.value.as_deref() == Some("kept") && value.revision > revision, "{value:?}");
    // Its port was not known when it was restored.
    let second = newcomer(2, &dir.path().join("second"), &restored).await;
    until("it can grow", async || restored.add_member(2, second.peer_address()).await.is_ok()).await;
}
