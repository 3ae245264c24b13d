//! Behavior of Java's controller that this one deliberately lacks.

use super::broker::{CLEAN, Identity, NEXT_ID, REPLICA_INFO, Replica, State, ask};
use super::{NAME, TIMEOUT, addresses, cluster, group, outlast_timeout, state, until_master};

/// Java raises it once per attempt, so by three.
#[tokio::test(start_paused = true)]
async fn failed_election_raises_the_epoch_once() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.sync(&[1]).await;
    master.kill().await;
    until_master(&nodes[0], None).await;
    assert_eq!(slave.ask(&slave.identity().elect()).await.code, 2012);
    outlast_timeout().await;
    assert_eq!(state(&nodes[0]).await, State::new(None, 2, &[1], 3));
}

#[tokio::test(start_paused = true)]
async fn first_election_needs_a_known_id() {
    let nodes = cluster(1).await;
    let known = Replica::new(&addresses(&nodes), NAME, 1, TIMEOUT).await;
    known.done(&known.identity().apply_id()).await;
    let unknown = Identity { id: 7, ..known.identity() };
    for request in [unknown.elect(), unknown.designate()] {
        assert_eq!(known.ask(&request).await.code, 2012);
    }
    assert_eq!(state(&nodes[0]).await, State::new(None, 0, &[], 0));
}

#[tokio::test(start_paused = true)]
async fn next_id_is_never_taken() {
    let nodes = cluster(1).await;
    let [first] = group(&nodes).await;
    let skipping = Replica::new(&addresses(&nodes), NAME, 3, TIMEOUT).await;
    first.done(&skipping.identity().apply_id()).await;
    assert_eq!(first.done(&first.identity().request(NEXT_ID)).await.field("nextBrokerId"), Some("4"));
}

/// Java ignores the ids and removes the whole group.
#[tokio::test(start_paused = true)]
async fn cleaning_living_brokers_removes_only_the_named_ones() {
    let nodes = cluster(1).await;
    let [master, _kept, removed] = group(&nodes).await;
    let clean = master.identity().request(CLEAN).with("isCleanLivingBroker", "true");
    for (ids, left, set_epoch) in [("9", &[1, 2, 3][..], 2), ("3", &[1, 2], 3)] {
        master.done(&clean.clone().with("brokerControllerIdsToClean", ids)).await;
        assert_eq!(state(&nodes[0]).await, State::new(Some(1), 1, left, set_epoch));
    }
    assert_eq!(removed.ask(&removed.identity().register()).await.code, 2010);
}

#[tokio::test(start_paused = true)]
async fn epochs_survive_a_clean() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    let me = master.identity();
    slave.kill().await;
    master.kill().await;
    outlast_timeout().await;
    assert_eq!(ask(nodes[0].address(), &me.request(CLEAN)).await.code, 0);
    assert_eq!(ask(nodes[0].address(), &me.request(REPLICA_INFO)).await.code, 2008);
    let _new = Replica::join(&addresses(&nodes), NAME, 1, TIMEOUT).await;
    assert_eq!(state(&nodes[0]).await, State::new(Some(1), 2, &[1], 3));
}

/// Java forgets the master and the epochs, and lets the next applicant start the group anew.
#[tokio::test(start_paused = true)]
async fn cleaning_the_last_member_of_the_set_elects_no_one() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.sync(&[1]).await;
    master.kill().await;
    until_master(&nodes[0], None).await;
    slave.done(&slave.identity().request(CLEAN).with("brokerControllerIdsToClean", "1")).await;
    assert_eq!(slave.ask(&slave.identity().elect()).await.code, 2012);
    assert_eq!(state(&nodes[0]).await, State::new(None, 2, &[], 4));
}
