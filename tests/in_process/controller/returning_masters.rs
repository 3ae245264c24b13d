//! A master that was alone in its set returns, perhaps with a shorter log, while its slaves keep running.

use super::broker::{self, DEFAULTS, RECOMMENDED, Replica};
use super::short_members::{TIMEOUT, last_election, reach, restart};
use super::{NAME, addresses, cluster, state, until_master};
use crate::nodes::Node;
use raft_namesrv::test_kit;
use storage::directives::Directive;
use tokio::time::sleep;

/// Returns a group without a master. Its last one had 300 bytes, and each further replica has 50 less.
async fn orphans<const N: usize>(nodes: &[Node], settings: &'static str) -> [Replica; N] {
    let group: [Replica; N] = broker::group(&addresses(nodes), NAME, TIMEOUT).await;
    for (replica, missing) in group.iter().zip((0..).step_by(50)) {
        replica.update(|me| me.settings = settings).await;
        reach(replica, 300 - missing).await;
    }
    sleep(TIMEOUT).await;
    group[0].sync(&[1]).await;
    group[0].kill().await;
    until_master(&nodes[0], None).await;
    sleep(TIMEOUT).await;
    group
}

async fn source(slave: &Replica) -> Option<String> {
    slave.take_role().await.field("haServerAddr").map(str::to_owned)
}

#[tokio::test(start_paused = true)]
async fn slave_is_parked_until_the_intact_master_is_elected() {
    let nodes = cluster(3).await;
    let [master, slave] = orphans(&nodes, DEFAULTS).await;
    assert_eq!(source(&slave).await.unwrap(), "127.0.0.1:0");
    restart(&master).await;
    assert_eq!((state(&nodes[0]).await.master, last_election(&nodes[0])), (Some(1), (1, false)));
    // The master has not registered yet.
    assert_eq!(source(&slave).await, Some(master.identity().ha_address()));
}

#[tokio::test(start_paused = true)]
async fn plain_slave_is_not_parked() {
    let nodes = cluster(1).await;
    let _group: [_; 2] = orphans(&nodes, DEFAULTS).await;
    for name in [NAME, "plain"] {
        let plain = Replica::new(&addresses(&nodes), name, 7, TIMEOUT).await;
        assert_eq!(plain.done(&plain.identity().register_route(false, 0)).await.field("haServerAddr"), None);
    }
}

#[tokio::test(start_paused = true)]
async fn default_group_goes_on_with_the_longest_log() {
    for (offset, confirmed, winner) in [(100, 100, 2), (0, 300, 2), (220, 220, 2), (250, 250, 1)] {
        let nodes = cluster(3).await;
        let [master, _longest, _other] = orphans(&nodes, DEFAULTS).await;
        master.update(|me| (me.max_offset, me.confirm_offset) = (offset, confirmed)).await;
        restart(&master).await;
        assert_eq!(state(&nodes[0]).await.master, Some(winner), "{offset}");
        assert_eq!(last_election(&nodes[0]), (winner, winner != 1));
    }
}

/// A starting master answers no question, and the last case has only its earlier word.
#[tokio::test(start_paused = true)]
async fn group_that_asked_to_wait_or_is_paused_leaves_the_choice_to_the_operator() {
    for (at_first, of_slave, problem) in [
        (DEFAULTS, RECOMMENDED, "log-lost"),
        (DEFAULTS, DEFAULTS, "paused"),
        (RECOMMENDED, DEFAULTS, "log-lost"),
    ] {
        let nodes = cluster(1).await;
        let [master, slave] = orphans(&nodes, at_first).await;
        if problem == "paused" {
            test_kit::maintain(&nodes[0].running, &NAME.into(), Directive::Pause, false).await.unwrap();
        }
        slave.update(|me| me.settings = of_slave).await;
        master.update(|me| (me.max_offset, me.confirm_offset, me.ignores) = (100, 100, true)).await;
        restart(&master).await;
        assert_eq!(test_kit::problem(&nodes[0].running, NAME).await.unwrap().unwrap(), problem);
        assert_eq!(source(&slave).await.unwrap(), "127.0.0.1:0");
        test_kit::elect(&nodes[0].running, &NAME.into(), Some(2), true).await.unwrap();
        assert_eq!(source(&master).await, Some(slave.identity().ha_address()));
    }
}

#[tokio::test(start_paused = true)]
async fn excluded_replica_does_not_take_over() {
    let nodes = cluster(1).await;
    let [master, _longest, _other] = orphans(&nodes, DEFAULTS).await;
    test_kit::maintain(&nodes[0].running, &NAME.into(), Directive::Exclude(2), false).await.unwrap();
    reach(&master, 100).await;
    restart(&master).await;
    assert_eq!(last_election(&nodes[0]), (3, true));
}

#[tokio::test(start_paused = true)]
async fn default_group_gives_up_the_tail_that_only_an_excluded_replica_has() {
    for (settings, is_member, offset, wins) in [
        (DEFAULTS, false, 100, true),
        (DEFAULTS, true, 100, true),
        (RECOMMENDED, false, 100, false),
        (RECOMMENDED, true, 100, false),
        (DEFAULTS, false, 0, false),
    ] {
        let nodes = cluster(3).await;
        let [master, slave] = broker::group(&addresses(&nodes), NAME, TIMEOUT).await;
        test_kit::maintain(&nodes[0].running, &NAME.into(), Directive::Exclude(2), false).await.unwrap();
        for replica in [&master, &slave] {
            replica.update(|me| me.settings = settings).await;
            reach(replica, 300).await;
        }
        master.sync(if is_member { &[1, 2] } else { &[1] }).await;
        sleep(TIMEOUT).await;
        master.kill().await;
        until_master(&nodes[0], None).await;
        sleep(TIMEOUT).await;
        reach(&master, offset).await;
        restart(&master).await;
        assert_eq!(state(&nodes[0]).await.master, wins.then_some(1), "{settings}, {is_member}, {offset}");
        assert_eq!(last_election(&nodes[0]), (1, wins));
    }
}

/// With `forceRegister=false`, a broker registers only if a node says that its data has changed.
#[tokio::test(start_paused = true)]
async fn slave_is_made_to_register_until_it_has_joined_its_masters_set() {
    let nodes = cluster(1).await;
    let must_register = async |replica: &Replica, is_master, epoch| {
        let reply = replica.done(&replica.identity().query_data_version(is_master, epoch)).await;
        reply.field("changed") == Some("true")
    };
    let [master, slave] = orphans(&nodes, DEFAULTS).await;
    source(&slave).await;
    assert!(!must_register(&slave, false, 2).await, "there is no master to follow");
    restart(&master).await;
    source(&slave).await;
    master.take_role().await;
    assert_eq!([must_register(&master, true, 3).await, must_register(&slave, false, 3).await], [false, true]);
    assert_eq!(source(&slave).await, Some(master.identity().ha_address()));

    reach(&slave, 300).await;
    master.sync(&[1, 2]).await;
    assert!(!must_register(&slave, false, 3).await);
    let plain = Replica::new(&addresses(&nodes), NAME, 7, TIMEOUT).await;
    plain.done(&plain.identity().register_route(false, 0)).await;
    assert!(!must_register(&plain, false, 0).await);
}

/// It would connect to itself, and drop itself from its set as the next master.
#[tokio::test(start_paused = true)]
async fn master_that_registers_as_a_slave_does_not_get_its_own_address() {
    let nodes = cluster(1).await;
    let [master, _slave] = broker::group(&addresses(&nodes), NAME, TIMEOUT).await;
    assert_eq!(master.done(&master.identity().register_route(false, 2)).await.field("haServerAddr"), None);
}
