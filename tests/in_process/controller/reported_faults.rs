//! Faults that users reported against Java's controller. Those that involve an operator or a node's flags are in
//! `tests/processes/controller`.

use super::broker::{self, Connection, HEARTBEAT_EVERY, Replica, State, ask};
use super::{
    NAME, TIMEOUT, addresses, assert_no_election, cluster, elections, group, outlast_timeout, route, routed,
    set, state, until_master,
};
use crate::nodes::{self, until};
use std::time::Duration;
use storage::controller::ElectionReason;
use tokio::time::{Instant, sleep};

/// <https://github.com/apache/rocketmq/issues/11045>
#[tokio::test(start_paused = true)]
async fn late_close_of_an_old_connection_deposes_no_master() {
    let nodes = cluster(3).await;
    let [master, _slave] = group(&nodes).await;
    let old = master.reconnect().await;
    assert_eq!(old.len(), 3);
    drop(old);
    assert_no_election(&nodes[0]).await;
}

/// <https://github.com/apache/rocketmq/issues/4800>
#[tokio::test(start_paused = true)]
async fn master_that_reaches_only_one_follower_stays() {
    let nodes = cluster(3).await;
    let [master, _slave] = group(&nodes).await;
    let leader = nodes::leader(&nodes).await;
    master.leave(leader).await;
    master.leave((leader + 1) % 3).await;
    assert_no_election(&nodes[leader]).await;
}

/// <https://github.com/apache/rocketmq/issues/10812>
#[tokio::test(start_paused = true)]
async fn slave_that_reaches_only_a_follower_joins_the_set_and_wins() {
    let nodes = cluster(3).await;
    let leader = nodes::leader(&nodes).await;
    let master = Replica::join(&[nodes[leader].address()], NAME, 1, TIMEOUT).await;
    let mut slave = Replica::join(&[nodes[(leader + 1) % 3].address()], NAME, 2, TIMEOUT).await;
    master.done(&master.identity().alter_set(1, &[1, 2], 1)).await;
    master.kill().await;
    assert_eq!(slave.notice(2).await, State::new(Some(2), 2, &[2], 3));
}

/// <https://github.com/apache/rocketmq/issues/5712>
#[tokio::test(start_paused = true)]
async fn new_leader_replaces_a_master_that_it_never_heard() {
    let mut nodes = cluster(3).await;
    let leader = nodes::leader(&nodes).await;
    let master = Replica::join(&[nodes[leader].address()], NAME, 1, TIMEOUT).await;
    let _slave = Replica::join(&addresses(&nodes), NAME, 2, TIMEOUT).await;
    master.sync(&[1, 2]).await;
    master.hang().await;
    let _killed = nodes.remove(leader).kill().await;
    assert_eq!(until_master(&nodes[0], Some(2)).await, State::new(Some(2), 2, &[2], 3));
}

/// <https://github.com/apache/rocketmq/issues/5009>
#[tokio::test(start_paused = true)]
async fn election_that_cannot_be_written_is_held_later_and_only_once() {
    let nodes = cluster(3).await;
    let [master, _slave] = group(&nodes).await;
    nodes.iter().for_each(|node| node.hang_disk(true));
    master.kill().await;
    outlast_timeout().await;
    assert!(nodes.iter().all(|node| elections(node).len() == 1));
    nodes.iter().for_each(|node| node.hang_disk(false));
    until_master(&nodes[0], Some(2)).await;
    outlast_timeout().await;
    assert_eq!(state(&nodes[0]).await, State::new(Some(2), 2, &[2], 3));
}

/// <https://github.com/apache/rocketmq/issues/9717>, <https://github.com/apache/rocketmq/issues/10416>
#[tokio::test(start_paused = true)]
async fn hung_master_with_open_connections_is_replaced_at_its_timeout() {
    let nodes = cluster(3).await;
    let [master, _slave] = group(&nodes).await;
    outlast_timeout().await;
    master.hang().await;
    let hung = Instant::now();
    until("there is an election", async || elections(&nodes[0]).len() == 2).await;
    let took = hung.elapsed();
    assert!((TIMEOUT - HEARTBEAT_EVERY..TIMEOUT + Duration::from_millis(500)).contains(&took), "{took:?}");
    let election = &elections(&nodes[0])[1];
    assert_eq!((election.id, election.reason), (2, ElectionReason::TimedOut));
}

/// <https://github.com/apache/rocketmq/issues/10875>, <https://github.com/apache/rocketmq/issues/8380>
#[tokio::test(start_paused = true)]
async fn dead_master_causes_an_election_and_dead_slaves_do_not() {
    let nodes = cluster(3).await;
    let [master, killed, hung, _survivor] = group(&nodes).await;
    killed.kill().await;
    hung.hang().await;
    outlast_timeout().await;
    assert_eq!(state(&nodes[0]).await, State::new(Some(1), 1, &[1, 2, 3, 4], 2));
    master.kill().await;
    let died = Instant::now();
    assert_eq!(until_master(&nodes[0], Some(4)).await, State::new(Some(4), 2, &[4], 3));
    assert!(died.elapsed() < Duration::from_millis(1_500), "{:?}", died.elapsed());
    assert_eq!(elections(&nodes[0])[1].reason, ElectionReason::Disconnected);
}

/// <https://github.com/apache/rocketmq/issues/10578>
#[tokio::test(start_paused = true)]
async fn highest_offset_wins_by_any_margin() {
    let nodes = cluster(1).await;
    for lead in [1, 3 << 30, 1 << 32, i64::MAX] {
        let name = format!("ahead-by-{lead}");
        let [master, _behind, ahead] = broker::group(&addresses(&nodes), &name, TIMEOUT).await;
        ahead.update(|me| me.max_offset = lead).await;
        master.kill().await;
        assert_eq!(broker::until_master(nodes[0].address(), &name, Some(3)).await.master_epoch, 2);
    }
}

/// <https://github.com/apache/rocketmq/issues/5631>
#[tokio::test(start_paused = true)]
async fn registering_broker_is_not_told_of_a_dead_master() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    slave.kill().await;
    let register = slave.identity().register();
    assert_eq!(slave.done(&register).await.field("masterAddress"), Some(&*master.address()));
    master.kill().await;
    sleep(HEARTBEAT_EVERY).await;
    assert_eq!(slave.done(&register).await.field("masterAddress"), None);
    assert_eq!(state(&nodes[0]).await.master, Some(1), "the dead master is still on record");
}

/// <https://github.com/apache/rocketmq/issues/7293>
#[tokio::test(start_paused = true)]
async fn set_change_in_a_group_without_a_master_is_refused() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.sync(&[1]).await;
    master.kill().await;
    let before = until_master(&nodes[0], None).await;
    for sender in [&master, &slave] {
        let alter = sender.identity().alter_set(before.master_epoch, &[1, 2], before.set_epoch);
        let reply = ask(nodes[0].address(), &alter).await;
        assert!(reply.code == 2002 && reply.remark.as_ref().unwrap().contains("is:{null}"), "{reply:?}");
    }
    assert_eq!(state(&nodes[0]).await, before);
}

/// <https://github.com/apache/rocketmq/issues/6316>
#[tokio::test(start_paused = true)]
async fn of_two_masters_the_one_with_the_higher_epoch_is_routed() {
    let nodes = cluster(3).await;
    let [old, new] = group(&nodes).await;
    old.refuse_questions().await;
    assert_eq!(ask(nodes[0].address(), &new.identity().designate()).await.code, 0);
    for (replica, epoch) in [(&old, 1), (&new, 2), (&old, 1)] {
        replica.reconnect().await;
        replica.done(&replica.identity().register_route(true, epoch)).await;
        assert_eq!(route(&nodes[1]).await, routed([(0, &new)]));
    }
}

/// <https://github.com/apache/rocketmq/issues/6662>
#[tokio::test(start_paused = true)]
async fn deposed_master_leaves_the_route_and_is_told_when_it_is_heard_again() {
    let nodes = cluster(3).await;
    let [mut deposed, winner] = group(&nodes).await;
    deposed.hang().await;
    let elected = until_master(&nodes[0], Some(2)).await;
    assert_eq!(route(&nodes[0]).await, routed([(0, &winner)]));
    outlast_timeout().await;
    deposed.drain_notices();
    deposed.resume().await;
    let resumed = Instant::now();
    assert_eq!(deposed.notice(2).await, elected);
    assert!(resumed.elapsed() < Duration::from_secs(1), "{:?}", resumed.elapsed());
}

/// <https://github.com/apache/rocketmq/issues/5663>. The fix is in the broker, which relies on this behavior.
#[tokio::test(start_paused = true)]
async fn set_change_whose_reply_was_lost_shows_at_every_node() {
    let nodes = cluster(3).await;
    let [master, _slave] = group(&nodes).await;
    master.sync(&[1]).await;
    let leader = nodes::leader(&nodes).await;
    let lagging = &nodes[(leader + 1) % 3];
    lagging.hang_disk(true);
    let mut unread = Connection::open(nodes[leader].address()).await.unwrap();
    unread.send(&master.identity().alter_set(1, &[1, 2], 3)).await.unwrap();
    until("the set is committed", async || state(&nodes[leader]).await.set == [1, 2]).await;
    let grown = State::new(Some(1), 1, &[1, 2], 4);
    let reply = ask(lagging.address(), &master.identity().request(broker::REPLICA_INFO)).await;
    assert!(reply.code == 1 || State::of(&reply) == grown, "a lagging node reported the old set: {reply:?}");
    lagging.hang_disk(false);
    for node in &nodes {
        assert_eq!(state(node).await, grown);
    }
}

/// <https://github.com/apache/rocketmq/issues/4771>
#[tokio::test(start_paused = true)]
async fn unclean_election_is_off_by_default_and_recorded_as_unclean() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.sync(&[1]).await;
    master.kill().await;
    until_master(&nodes[0], None).await;
    for request in [slave.identity().elect(), slave.identity().designate()] {
        assert_eq!(slave.ask(&request).await.code, 2012);
    }
    assert_eq!(set(&nodes[0], "enableElectUncleanMaster=true").await.code, 0);
    slave.done(&slave.identity().elect()).await;
    let unclean: Vec<_> = elections(&nodes[0]).iter().map(|won| (won.id, won.is_unclean)).collect();
    assert_eq!(unclean, [(1, false), (2, true)]);
}

/// <https://github.com/apache/rocketmq/issues/5745>, <https://github.com/apache/rocketmq/issues/4808>
#[tokio::test(start_paused = true)]
async fn replica_keeps_its_id_at_a_new_address() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    slave.kill().await;
    let mut moved = Replica::new(&addresses(&nodes), NAME, 2, TIMEOUT).await;
    moved.done(&moved.identity().register()).await;
    moved.resume().await;
    moved.take_role().await;
    assert_eq!(route(&nodes[0]).await, routed([(0, &master), (2, &moved)]));
    master.kill().await;
    assert_eq!(moved.notice(2).await.master, Some(2));
    let info = moved.done(&moved.identity().request(broker::REPLICA_INFO)).await;
    assert_eq!(info.field("masterAddress"), Some(&*moved.address()));
}

/// <https://github.com/apache/rocketmq/issues/6873>
#[tokio::test(start_paused = true)]
async fn masters_that_fall_silent_together_are_not_replaced_at_once() {
    let nodes = cluster(1).await;
    let mut groups: Vec<[Replica; 2]> = Vec::new();
    for number in 0..6 {
        groups.push(broker::group(&addresses(&nodes), &format!("g{number}"), TIMEOUT).await);
    }
    // First all brokers, then only the masters.
    for silent in [2, 1] {
        for replica in groups.iter().flat_map(|group| &group[..silent]) {
            replica.hang().await;
        }
        outlast_timeout().await;
        // The slaves are heard again before their masters.
        for replica in [1, 0].into_iter().flat_map(|at| groups.iter().map(move |group| &group[at])) {
            replica.resume().await;
            sleep(Duration::from_millis(50)).await;
        }
        outlast_timeout().await;
        assert_eq!(elections(&nodes[0]).len(), groups.len(), "{silent} silent per group");
    }
    // A silence that lasts is real.
    for [master, _] in &groups {
        master.hang().await;
    }
    until("all masters are replaced", async || elections(&nodes[0]).len() == 2 * groups.len()).await;
}
