//! Broker names that enter or leave controller mode.

use super::broker::{CLEAN, Identity, Replica, ask};
use super::{NAME, TIMEOUT, addresses, cluster, elections, group, outlast_timeout, state};
use crate::nodes::{Node, until};
use raft_namesrv::test_kit;

#[tokio::test(start_paused = true)]
async fn plain_master_of_a_controlled_name_is_told_why_it_is_refused() {
    let nodes = cluster(1).await;
    let node = nodes[0].address();
    let [master, slave] = group(&nodes).await;
    assert_eq!(
        ask(node, &slave.identity().register_route(true, 0)).await.code,
        0,
        "it may have been deposed"
    );
    slave.kill().await;
    master.kill().await;
    outlast_timeout().await;

    let plain = Identity::new(NAME, 0, "plain.test:10911", TIMEOUT);
    for claimant in [&slave.identity(), &plain] {
        let reply = ask(node, &claimant.register_route(true, 0)).await;
        assert!(reply.code == 1 && reply.remark.unwrap().contains("cleanBrokerMetadata"));
    }
    assert_eq!(ask(node, &plain.request(CLEAN)).await.code, 0);
    assert_eq!(ask(node, &plain.register_route(true, 0)).await.code, 0);
}

#[tokio::test(start_paused = true)]
async fn only_the_plain_master_wins_the_first_election_even_after_it_has_stopped() {
    let nodes = cluster(3).await;
    let slave = Replica::new(&addresses(&nodes), NAME, 1, TIMEOUT).await;
    let master = Replica::new(&addresses(&nodes), NAME, 2, TIMEOUT).await;
    master.done(&master.identity().register_route(true, 0)).await;
    slave.done(&slave.identity().apply_id()).await;
    slave.resume().await;
    for _ in 0..2 {
        for request in [slave.identity().elect(), slave.identity().designate()] {
            let reply = slave.ask(&request).await;
            assert!(reply.code == 2012 && reply.remark.unwrap().contains("plain master"));
        }
        master.kill().await;
        until("it has left", async || nodes[0].running.node.table().group(NAME).is_none()).await;
    }
    master.done(&master.identity().apply_id()).await;
    master.done(&master.identity().elect()).await;
    assert_eq!(state(&nodes[1]).await.master, Some(2));
}

async fn stop(nodes: &[Node], broker: &Replica) {
    broker.kill().await;
    until("it has left", async || nodes.iter().all(|node| node.running.node.table().group(NAME).is_none()))
        .await;
}

/// Runs a plain master and stops it. Returns it, and a new replica that has its id.
async fn after_plain_master(nodes: &[Node]) -> [Replica; 2] {
    let new = Replica::new(&addresses(nodes), NAME, 1, TIMEOUT).await;
    let plain = Replica::new(&addresses(nodes), NAME, 2, TIMEOUT).await;
    plain.done(&plain.identity().register_route(true, 0)).await;
    stop(nodes, &plain).await;
    new.done(&new.identity().apply_id()).await;
    new.resume().await;
    [plain, new]
}

async fn assert_waits(replica: &Replica) {
    for request in [replica.identity().elect(), replica.identity().designate()] {
        let reply = replica.ask(&request).await;
        assert!(reply.code == 2012 && reply.remark.as_ref().unwrap().contains("plain master"), "{reply:?}");
    }
}

fn last_is_unclean(node: &Node) -> bool {
    elections(node).last().unwrap().is_unclean
}

#[tokio::test(start_paused = true)]
async fn empty_replica_waits_for_a_plain_master_that_stopped_before_it_started() {
    let nodes = cluster(3).await;
    let [plain, new] = after_plain_master(&nodes).await;
    assert_waits(&new).await;
    let (code, text) = test_kit::problem_with_text(&nodes[1].running, NAME).await.unwrap().unwrap();
    assert!(code == "plain-master" && text.contains(&plain.address()) && text.contains("--force"), "{text}");
    // Its address is enough, since a master may have no message.
    plain.done(&plain.identity().apply_id()).await;
    plain.done(&plain.identity().elect()).await;
    assert_eq!((state(&nodes[0]).await.master, last_is_unclean(&nodes[0])), (Some(2), false));
}

#[tokio::test(start_paused = true)]
async fn replica_with_messages_does_not_wait_for_a_stopped_plain_master() {
    let nodes = cluster(1).await;
    let [_plain, moved] = after_plain_master(&nodes).await;
    moved.update(|me| me.max_offset = 500).await;
    moved.done(&moved.identity().elect()).await;
    assert!(!last_is_unclean(&nodes[0]));
}

#[tokio::test(start_paused = true)]
async fn wait_for_a_stopped_plain_master_ends_after_an_hour_or_by_force_with_an_alert() {
    for is_forced in [false, true] {
        let nodes = cluster(1).await;
        let [_plain, new] = after_plain_master(&nodes).await;
        nodes[0].advance_wall_clock(3_500_000);
        assert_waits(&new).await;
        if is_forced {
            test_kit::elect(&nodes[0].running, &NAME.into(), None, true).await.unwrap();
        } else {
            nodes[0].advance_wall_clock(100_000);
            new.done(&new.identity().elect()).await;
        }
        assert!(last_is_unclean(&nodes[0]));
    }
}

#[tokio::test(start_paused = true)]
async fn removed_group_is_awaited_only_if_a_plain_master_has_run_since() {
    for has_run_plain in [false, true] {
        let nodes = cluster(1).await;
        let [master] = group(&nodes).await;
        stop(&nodes, &master).await;
        outlast_timeout().await;
        assert_eq!(ask(nodes[0].address(), &master.identity().request(CLEAN)).await.code, 0);
        if has_run_plain {
            let [_plain, new] = after_plain_master(&nodes).await;
            assert_waits(&new).await;
        } else {
            let [_new] = group(&nodes).await;
            assert!(!last_is_unclean(&nodes[0]));
        }
    }
}
