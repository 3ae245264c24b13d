//! `controller elect` in a group with RocketMQ's default settings, whose master is told to step down first.

use super::broker::{Replica, State, ask};
use super::short_members::{last_election, reach};
use super::{NAME, cluster, group, outlast_timeout, set, state, until_master};
use crate::nodes::{self, Node};
use raft_namesrv::test_kit;
use std::time::Duration;
use storage::directives::Directive;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

type Command = AbortOnDropHandle<Result<(), String>>;

/// Starts the command, and waits for the master's notice. The master has then stored more than the slave has.
async fn begin(node: &Node, master: &mut Replica) -> Command {
    master.use_default_settings().await;
    let running = node.running.clone();
    let command = tokio::spawn(async move { test_kit::elect(&running, &NAME.into(), Some(2), false).await });
    assert_eq!(master.notice(2).await.master, Some(-2));
    reach(master, 500).await;
    AbortOnDropHandle::new(command)
}

/// An open transaction can keep a master from registering for a minute after it has stopped taking sends.
async fn refuse_sends(master: &Replica) {
    master
        .update(|me| {
            me.settings =
                "allAckInSyncStateSet=false\nminInSyncReplicas=1\ninSyncReplicas=1\nbrokerRole=SLAVE"
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn winner_is_elected_once_the_master_refuses_sends_and_it_has_the_whole_log() {
    for catches_up_first in [false, true] {
        let nodes = cluster(3).await;
        let [mut master, mut slave] = group(&nodes).await;
        slave.use_default_settings().await;
        let command = begin(&nodes[1], &mut master).await;
        if catches_up_first {
            reach(&slave, 500).await
        } else {
            refuse_sends(&master).await
        }
        sleep(Duration::from_secs(5)).await;
        assert_eq!(slave.ask(&slave.identity().elect()).await.code, 2012);
        assert_eq!(test_kit::problem(&nodes[0].running, NAME).await.unwrap().unwrap(), "switching");
        assert!(test_kit::peek_alerts(&nodes[0].running).is_empty());
        assert_eq!(slave.drain_notices(), 0);

        if catches_up_first {
            refuse_sends(&master).await
        } else {
            reach(&slave, 500).await
        }
        assert_eq!(slave.notice(3).await.master, Some(2));
        slave.take_role().await;
        assert_eq!((command.await.unwrap(), last_election(&nodes[0])), (Ok(()), (2, false)));
    }
}

#[tokio::test(start_paused = true)]
async fn leader_finishes_without_the_command_and_the_winner_is_not_parked() {
    let nodes = cluster(3).await;
    let [mut master, slave] = group(&nodes).await;
    drop(begin(&nodes[(nodes::leader(&nodes).await + 1) % 3], &mut master).await);
    for (replica, epoch) in [(&master, 2), (&slave, 1)] {
        let reply = replica.done(&replica.identity().register_route(false, epoch)).await;
        assert_eq!(reply.field("haServerAddr"), None);
    }
    sleep(Duration::from_secs(5)).await;
    assert_eq!(state(&nodes[0]).await.master, None);
    reach(&slave, 500).await;
    until_master(&nodes[0], Some(2)).await;
    assert_eq!(last_election(&nodes[0]), (2, false));
}

#[tokio::test(start_paused = true)]
async fn abort_gives_the_role_back_in_a_new_epoch() {
    for (winner_dies, within) in [(false, 21), (true, 2)] {
        let nodes = cluster(3).await;
        let [mut master, slave] = group(&nodes).await;
        let command = begin(&nodes[1], &mut master).await;
        let began = Instant::now();
        refuse_sends(&master).await;
        if winner_dies {
            slave.kill().await;
        }
        assert_eq!(master.notice(3).await, State::new(Some(1), 3, &[1], 4));
        assert!(began.elapsed().as_secs() < within, "{:?}", began.elapsed());
        assert!(command.await.unwrap().unwrap_err().contains("aborted"));
        assert_eq!(last_election(&nodes[0]), (1, false));
    }
}

#[tokio::test(start_paused = true)]
async fn winner_of_a_master_with_a_buffer_waits_for_the_commit() {
    const BUFFERED: &str = "allAckInSyncStateSet=false\nminInSyncReplicas=1\ninSyncReplicas=1\nbrokerRole=SLAVE\n\
                            transientStorePoolEnable=true";
    let nodes = cluster(3).await;
    let [mut master, mut slave] = group(&nodes).await;
    slave.use_default_settings().await;
    let command = begin(&nodes[1], &mut master).await;
    reach(&slave, 500).await;
    master.update(|me| me.settings = BUFFERED).await;
    // Its periodic registration, in the middle of its change of role.
    master.done(&master.identity().register_route(false, 1)).await;
    sleep(Duration::from_secs(3)).await;
    reach(&master, 600).await;
    master.done(&master.identity().register_route(false, 2)).await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(state(&nodes[0]).await.master, None);

    reach(&slave, 600).await;
    assert_eq!(slave.notice(3).await.master, Some(2));
    slave.take_role().await;
    assert_eq!((command.await.unwrap(), last_election(&nodes[0])), (Ok(()), (2, false)));
}

#[tokio::test(start_paused = true)]
async fn connections_that_close_and_return_elect_no_winner_that_is_behind() {
    // The milliseconds for which the winner and the master are away. A proxy that restarts takes both.
    for (winner_away, master_away) in [(0, 1_000), (1_000, 1_000), (1_400, 1_800), (4_000, 4_900)] {
        let nodes = cluster(3).await;
        let [mut master, slave] = group(&nodes).await;
        let _command = begin(&nodes[1], &mut master).await;
        refuse_sends(&master).await;
        let away = async |replica: &Replica, ms| {
            if ms > 0 {
                replica.kill().await;
                sleep(Duration::from_millis(ms)).await;
                replica.resume().await;
            }
        };
        tokio::join!(away(&slave, winner_away), away(&master, master_away));
        sleep(Duration::from_secs(3)).await;
        assert_ne!(state(&nodes[0]).await.master, Some(2), "{winner_away}, {master_away}");
    }
}

#[tokio::test(start_paused = true)]
async fn excluded_master_gets_its_role_back() {
    let nodes = cluster(1).await;
    let [mut master, _slave] = group(&nodes).await;
    let _command = begin(&nodes[0], &mut master).await;
    test_kit::maintain(&nodes[0].running, &NAME.into(), Directive::Exclude(1), false).await.unwrap();
    assert_eq!(master.notice(3).await.master, Some(1));
}

#[tokio::test(start_paused = true)]
async fn death_of_the_master_makes_it_a_failover() {
    // After an epoch without messages, a broker does not record the next one.
    for (copied, epoch, is_unclean) in [(0, 1, true), (0, 0, true), (500, 1, false)] {
        let nodes = cluster(3).await;
        let [mut master, slave] = group(&nodes).await;
        let command = begin(&nodes[1], &mut master).await;
        master.update(|me| (me.confirm_offset, me.epoch) = (0, epoch)).await;
        reach(&slave, copied).await;
        master.kill().await;
        let killed = Instant::now();
        assert!(command.await.unwrap().unwrap_err().contains("messages can be lost"));
        assert!(killed.elapsed() < Duration::from_secs(2), "{:?}", killed.elapsed());
        assert_eq!(last_election(&nodes[0]), (2, is_unclean));
    }
}

#[tokio::test(start_paused = true)]
async fn master_keeps_its_role_if_the_nodes_send_no_notices() {
    let nodes = cluster(1).await;
    let [master, _slave] = group(&nodes).await;
    master.use_default_settings().await;
    assert_eq!(set(&nodes[0], "notifyBrokerRoleChanged=false").await.code, 0);
    assert!(test_kit::elect(&nodes[0].running, &NAME.into(), Some(2), false).await.is_err());
    assert_eq!(state(&nodes[0]).await, State::new(Some(1), 1, &[1, 2], 4));
}

#[tokio::test(start_paused = true)]
async fn master_keeps_its_role_if_a_slave_would_then_act_as_master() {
    const ACTING: &str =
        "allAckInSyncStateSet=false\nminInSyncReplicas=1\ninSyncReplicas=1\nenableSlaveActingMaster=true";
    for (acting, is_told_to_step_down) in [(0, false), (1, false), (2, true)] {
        let nodes = cluster(1).await;
        let replicas: [_; 3] = group(&nodes).await;
        replicas[0].use_default_settings().await;
        replicas[acting].update(|me| me.settings = ACTING).await;
        assert!(test_kit::elect(&nodes[0].running, &NAME.into(), Some(2), false).await.is_err());
        assert_eq!(state(&nodes[0]).await.master_epoch > 1, is_told_to_step_down, "{acting}");
    }
}

#[tokio::test(start_paused = true)]
async fn operator_can_elect_in_a_paused_group_once_the_master_is_gone() {
    for uses_mqadmin in [false, true] {
        let nodes = cluster(3).await;
        let [mut master, slave] = group(&nodes).await;
        let name = NAME.into();
        test_kit::maintain(&nodes[0].running, &name, Directive::Pause, false).await.unwrap();
        let _command = begin(&nodes[1], &mut master).await;
        let elect = async || {
            if uses_mqadmin {
                let reply = ask(nodes[0].address(), &slave.identity().designate()).await;
                if reply.code == 0 { Ok(()) } else { Err(reply.remark.unwrap().to_string()) }
            } else {
                test_kit::elect(&nodes[0].running, &name, Some(2), false).await
            }
        };
        assert!(elect().await.unwrap_err().contains("switchover of g to replica 2"));

        master.kill().await;
        outlast_timeout().await;
        assert_eq!(test_kit::problem(&nodes[0].running, NAME).await.unwrap().unwrap(), "paused");
        assert_eq!((elect().await, last_election(&nodes[0])), (Ok(()), (2, true)));
    }
}
