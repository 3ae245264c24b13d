//! The rolling upgrades to cluster version 5, which adds the controller, and to 7, which adds its notes.

use super::broker::{Identity, METADATA, State, ask};
use super::{NAME, TIMEOUT, group, set, until_master};
use crate::nodes::{Node, assert_hashes_agree, same_revision, simulated, upgrade_next};
use storage::ClusterVersion;

async fn assert_controller_is_refused(node: &Node) {
    let me = Identity::new(NAME, 1, "broker.test:10911", TIMEOUT);
    let mut replies = vec![set(node, "enableElectUncleanMaster=true").await];
    for request in [me.request(METADATA), me.apply_id(), me.elect()] {
        replies.push(ask(node.address(), &request).await);
    }
    for reply in replies {
        let remark = reply.remark.unwrap_or_default();
        assert!(reply.code == 1 && remark.contains("needs cluster version 5"), "{}: {remark}", reply.code);
    }
}

#[tokio::test(start_paused = true)]
async fn controller_starts_once_all_members_are_upgraded() {
    let mut nodes = simulated::cluster_with(3, |config| config.known_version = ClusterVersion::FOURTH).await;
    // Version 4 stores this setting, without any effect.
    assert_eq!(set(&nodes[0], "enableControllerInNamesrv=true").await.code, 0);
    for _ in 0..3 {
        same_revision(&nodes).await;
        for node in &nodes {
            assert_controller_is_refused(node).await;
        }
        assert_hashes_agree(&nodes).await;
        upgrade_next(&mut nodes).await;
    }
    for node in &nodes {
        node.settled().await;
        assert!(!node.running.node.table().settings().allows_unclean_election());
    }
    assert_hashes_agree(&nodes).await;

    assert_eq!(set(&nodes[0], "enableElectUncleanMaster=true").await.code, 0);
    let [master, _slave] = group(&nodes).await;
    master.kill().await;
    assert_eq!(until_master(&nodes[0], Some(2)).await, State::new(Some(2), 2, &[2], 3));
    assert_hashes_agree(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn restarts_and_directives_are_recorded_once_all_members_are_upgraded() {
    let mut nodes = simulated::cluster_with(3, |config| config.known_version = ClusterVersion::SIXTH).await;
    assert_eq!(set(&nodes[0], "enableControllerInNamesrv=true").await.code, 0);
    for upgraded in 0..=3 {
        same_revision(&nodes).await;
        let name = format!("g{upgraded}");
        let [_master, slave] = super::broker::group(&super::addresses(&nodes), &name, TIMEOUT).await;
        slave.kill().await;
        super::outlast_timeout().await;
        slave.done(&slave.identity().register()).await;
        assert_hashes_agree(&nodes).await;
        let group = nodes[0].running.node.table().controlled_group(&name);
        assert_eq!(group.notes.restarted.contains(&2), upgraded == 3);
        let paused = raft_namesrv::test_kit::maintain(
            &nodes[0].running,
            &name.into(),
            storage::directives::Directive::Pause,
            false,
        )
        .await;
        assert_eq!(paused.is_ok(), upgraded == 3, "{paused:?}");
        assert_hashes_agree(&nodes).await;
        if upgraded < 3 {
            upgrade_next(&mut nodes).await;
        }
    }
}
