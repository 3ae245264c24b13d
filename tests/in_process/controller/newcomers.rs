//! A master waits for every replica of its last proposal until it learns of a higher set epoch. So a proposal
//! whose newcomer is refused must raise that epoch.

use super::broker::{Replica, State, ask};
use super::{cluster, group, outlast_timeout, state};
use crate::nodes::Node;
use std::time::Duration;

/// Returns a group whose replica 3 is outside the set, in set epoch 3.
async fn with_outsider(nodes: &[Node]) -> [Replica; 3] {
    let replicas = group(nodes).await;
    replicas[0].sync(&[1, 2]).await;
    replicas
}

async fn propose(node: &Node, master: &Replica, members: &[i64]) -> i32 {
    ask(node.address(), &master.identity().alter_set(1, members, 3)).await.code
}

#[tokio::test(start_paused = true)]
async fn newcomer_that_dies_while_it_is_awaited_raises_the_set_epoch() {
    let nodes = cluster(3).await;
    let [master, _slave, newcomer] = with_outsider(&nodes).await;
    master.update(|me| me.max_offset = 500).await;
    let death = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        newcomer.kill().await;
    };
    assert_eq!(tokio::join!(propose(&nodes[0], &master, &[1, 2, 3]), death).0, 2006);
    assert_eq!(state(&nodes[1]).await, State::new(Some(1), 1, &[1, 2], 4));
}

#[tokio::test(start_paused = true)]
async fn hung_newcomer_does_not_keep_a_dropped_member_in_the_set() {
    let nodes = cluster(3).await;
    let [master, _dropped, newcomer] = with_outsider(&nodes).await;
    newcomer.hang().await;
    outlast_timeout().await;
    assert_eq!(propose(&nodes[0], &master, &[1, 3]).await, 2006);
    assert_eq!(state(&nodes[1]).await, State::new(Some(1), 1, &[1], 4));
}

#[tokio::test(start_paused = true)]
async fn cleaned_newcomer_raises_the_set_epoch() {
    let nodes = cluster(3).await;
    let [master, _slave, newcomer] = with_outsider(&nodes).await;
    let clean = newcomer.identity().request(super::broker::CLEAN).with("brokerControllerIdsToClean", "3");
    master.done(&clean.with("isCleanLivingBroker", "true")).await;
    assert_eq!(propose(&nodes[0], &master, &[1, 2, 3]).await, 2003);
    assert_eq!(state(&nodes[1]).await, State::new(Some(1), 1, &[1, 2], 4));
}

/// The master's proposal of replica 3 never arrives here.
#[tokio::test(start_paused = true)]
async fn loss_of_an_outsider_raises_the_set_epoch_once() {
    let nodes = cluster(3).await;
    let [_master, _slave, newcomer] = with_outsider(&nodes).await;
    let settled = async || {
        tokio::time::sleep(Duration::from_secs(30)).await;
        state(&nodes[0]).await
    };
    assert_eq!(settled().await, State::new(Some(1), 1, &[1, 2], 3));
    newcomer.kill().await;
    assert_eq!(settled().await, State::new(Some(1), 1, &[1, 2], 4));
    newcomer.resume().await;
    outlast_timeout().await;
    newcomer.hang().await;
    assert_eq!(settled().await, State::new(Some(1), 1, &[1, 2], 5));
}

#[tokio::test(start_paused = true)]
async fn dead_member_needs_no_further_set_epoch_unless_its_master_was_unheard() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    slave.kill().await;
    outlast_timeout().await;
    master.sync(&[1]).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(state(&nodes[0]).await.set_epoch, 3);

    // Behind a partition, the slave may have come and gone.
    master.hang().await;
    outlast_timeout().await;
    master.resume().await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(state(&nodes[0]).await, State::new(Some(1), 1, &[1], 4));
}
