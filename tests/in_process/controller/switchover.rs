//! A switchover to a replica that is behind, and the election that follows a switchover.

use super::broker::{Replica, ask, state_where};
use super::{NAME, cluster, group, set, state, until_master};
use crate::nodes::Node;
use raft_namesrv::test_kit;
use std::time::Duration;
use storage::directives::Directive;
use tokio::time::{Instant, sleep};

#[tokio::test(start_paused = true)]
async fn winner_must_reach_the_offset_that_the_master_had_at_the_request() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    let designate = slave.identity().designate();
    master.refuse_questions().await;
    master.update(|me| me.max_offset = 500).await;
    let refused = ask(nodes[0].address(), &designate).await;
    assert!(
        refused.code == 2012 && refused.remark.as_ref().unwrap().contains("500 bytes behind"),
        "{refused:?}"
    );
    assert_eq!(state(&nodes[0]).await.master, Some(1));

    let load = async {
        sleep(Duration::from_secs(1)).await;
        master.update(|me| me.max_offset = 900).await;
        slave.update(|me| me.max_offset = 500).await;
    };
    let (reply, ()) = tokio::join!(ask(nodes[0].address(), &designate), load);
    assert_eq!((reply.code, state(&nodes[0]).await.master), (0, Some(2)));
}

#[tokio::test(start_paused = true)]
async fn unclean_elections_allow_a_winner_that_is_behind() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.refuse_questions().await;
    master.update(|me| me.max_offset = 500).await;
    assert_eq!(set(&nodes[0], "enableElectUncleanMaster=true").await.code, 0);
    assert_eq!(ask(nodes[0].address(), &slave.identity().designate()).await.code, 0);
}

#[tokio::test(start_paused = true)]
async fn winner_that_stays_a_slave_fails_the_switchover_although_the_clock_jumps() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    let brokers = async {
        while state(&nodes[0]).await.set_epoch < 3 {
            sleep(Duration::from_millis(100)).await;
        }
        master.ask(&master.identity().alter_set(1, &[1, 2], 3)).await;
        until_master(&nodes[0], Some(2)).await;
        nodes[0].advance_wall_clock(200_000);
        master.take_role().await;
        slave.sync(&[1, 2]).await;
    };
    let name = NAME.into();
    let (result, ()) = tokio::join!(test_kit::elect(&nodes[0].running, &name, Some(2), false), brokers);
    assert!(result.as_ref().is_err_and(|why| why.contains("does not accept messages")), "{result:?}");
}

/// Replica 2 takes over, and replica 1 steps down late. Returns when the set has grown again.
async fn switch_over(node: &Node, replicas: &[Replica]) -> Instant {
    for replica in replicas {
        replica.refuse_questions().await;
    }
    assert_eq!(ask(node.address(), &replicas[1].identity().designate()).await.code, 0);
    replicas[1].take_role().await;
    sleep(Duration::from_secs(4)).await;
    for replica in replicas {
        replica.take_role().await;
    }
    let before = Instant::now();
    replicas[1].sync(&(1..).take(replicas.len()).collect::<Vec<_>>()).await;
    before
}

#[tokio::test(start_paused = true)]
async fn former_master_wins_only_once_its_sends_have_timed_out() {
    let nodes = cluster(3).await;
    let replicas: [_; 2] = group(&nodes).await;
    let rejoined = switch_over(&nodes[0], &replicas).await;
    let refused = ask(nodes[1].address(), &replicas[0].identity().designate()).await;
    assert!(refused.remark.is_some_and(|remark| remark.contains("has just stepped down")));
    replicas[1].kill().await;
    until_master(&nodes[0], Some(1)).await;
    assert!((3..5).contains(&rejoined.elapsed().as_secs()), "{:?}", rejoined.elapsed());
}

#[tokio::test(start_paused = true)]
async fn another_member_does_not_wait_for_the_former_master() {
    let nodes = cluster(3).await;
    let replicas: [_; 3] = group(&nodes).await;
    let rejoined = switch_over(&nodes[0], &replicas).await;
    replicas[1].kill().await;
    until_master(&nodes[0], Some(3)).await;
    assert!(rejoined.elapsed() < Duration::from_secs(3));
}

type Topics = &'static [(&'static str, u8)];

/// Starts `controller elect`, and gives the master the `later` topics during its wait. Returns its refusal, unless a fence begins.
async fn refusal(nodes: &[Node], master: &Replica, later: Topics) -> Option<String> {
    let fenced = async {
        sleep(Duration::from_secs(5)).await;
        master.update(|me| me.topics = later).await;
        state_where(nodes[0].address(), NAME, "the fence is up", |state| state.set.contains(&-2)).await;
    };
    let name = NAME.into();
    tokio::select! {
        result = test_kit::switch_over(&nodes[1].running, &name, Some(2)) => Some(result.unwrap_err()),
        () = fenced => None,
    }
}

#[tokio::test(start_paused = true)]
async fn winner_that_would_hide_the_messages_of_an_earlier_topic_is_refused() {
    let cases: [(Topics, Topics, Topics, bool); 4] = [
        (&[("orders", 8)], &[("orders", 8)], &[], true),
        (&[("orders", 8)], &[("orders", 8)], &[("orders", 4)], true),
        (&[("orders", 4)], &[("orders", 4)], &[("orders", 8)], false),
        (&[], &[("orders", 8)], &[("deleted", 4)], false),
    ];
    for (number, (of_master, later, of_slave, is_refused)) in cases.into_iter().enumerate() {
        let nodes = cluster(3).await;
        let [master, slave] = group(&nodes).await;
        master.update(|me| me.topics = of_master).await;
        slave.update(|me| me.topics = of_slave).await;
        let refusal = refusal(&nodes, &master, later).await;
        assert_eq!(refusal.is_some(), is_refused, "case {number}: {refusal:?}");
        if let Some(why) = refusal {
            for part in ["1 topic (orders)", "VIP port", "elect g --id 2 --allow-missing-topics"] {
                assert!(why.contains(part), "{why}");
            }
            assert_eq!(state(&nodes[0]).await.set_epoch, 2, "no send has failed");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn missing_topics_hold_back_neither_a_stopping_master_nor_a_winner_that_lists_none() {
    for is_stopping in [true, false] {
        let nodes = cluster(3).await;
        let [master, slave, _third] = group(&nodes).await;
        master.update(|me| me.topics = &[("orders", 8)]).await;
        if is_stopping {
            test_kit::maintain(&nodes[0].running, &NAME.into(), Directive::Stop(1), false).await.unwrap();
        } else {
            slave.refuse_questions().await;
        }
        assert_eq!(refusal(&nodes, &master, &[("orders", 8)]).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn mqadmin_is_told_of_missing_topics_when_it_asks_again() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.update(|me| me.topics = &[("orders", 8)]).await;
    ask(nodes[0].address(), &slave.identity().designate()).await;
    sleep(Duration::from_secs(20)).await;
    let refused = ask(nodes[0].address(), &slave.identity().designate()).await;
    assert!(refused.remark.as_ref().unwrap().contains("1 topic (orders)"), "{refused:?}");
    assert_eq!(state(&nodes[0]).await.set_epoch, 2);
}
