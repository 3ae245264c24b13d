//! Tests for the leader's replies, leader changes and report handling, one rule per test.

use super::super::messages::{
    FullReport, LeaderAnswer, Message, Reply, Report, ReportAnswer, SessionReport, TableStatus,
};
use super::super::tracker::Confirmation;
use super::super::{ClosedBy, LivenessOptions, RegistrationStatus, SessionId, SessionsFull, Strength};
use super::brokers::{assert_about, registered};
use super::world::{NODES, Proposals, STEP, World};
use super::{key, ms, secs};
use raft::NodeId;
use std::time::Duration;

/// Returns the message that is due from one node to another.
fn poll(world: &mut World, from: NodeId, to: NodeId) -> Message {
    world.tracker(from).poll().into_iter().find(|(node, _)| *node == to).unwrap().1
}

// Registration status.

/// Asks for a broker's registration status, as a REGISTER_BROKER request does.
fn confirm(world: &mut World, node: NodeId, broker: usize) -> Confirmation {
    world.with_table(node, |tracker, table| tracker.confirm(&key(broker), table))
}

/// Returns the leader's reply, which must arrive within one step.
fn confirmed(world: &mut World, node: NodeId, broker: usize) -> RegistrationStatus {
    confirm(world, node, broker).unwrap_or_else(|mut answer| {
        world.run(STEP);
        answer.try_recv().unwrap()
    })
}

/// Returns the expected status of broker 0.
fn status(world: &World) -> RegistrationStatus {
    let incarnation = world.table.live(&key(0)).unwrap().incarnation;
    RegistrationStatus::Registered { term: world.term, incarnation, applied: world.last_index() }
}

#[test]
fn every_node_gets_the_registration_status_promptly() {
    for node in NODES {
        let mut world = registered(secs(120), &[node]);
        assert_eq!(confirmed(&mut world, node, 0), status(&world));
        world.heartbeat(1, node, Strength::Weak).unwrap();
        assert_eq!(confirmed(&mut world, node, 1), RegistrationStatus::NotRegistered);
        let not_registered = |world: &mut World, broker| {
            world.with_table(node, |tracker, table| tracker.is_not_registered(&key(broker), table))
        };
        assert_eq!([0, 1].map(|broker| not_registered(&mut world, broker)), [false, true]);
    }
}

#[test]
fn request_waits_while_its_brokers_removal_is_in_flight() {
    for node in NODES {
        let mut world = registered(secs(10), &[node]);
        world.proposals = Proposals::Pending;
        world.hang(0);
        world.run(secs(11));
        world.heartbeat(0, node, Strength::Strong).unwrap();
        let mut answer = confirm(&mut world, node, 0).unwrap_err();
        world.run(secs(2));
        assert!(answer.try_recv().is_err(), "the removal may be applied after the reply");
        let batch = world.pending.remove(0);
        world.commit_removals(&batch);
        world.run(ms(250));
        assert_eq!(answer.try_recv(), Ok(RegistrationStatus::NotRegistered));
    }
}

#[test]
fn reply_from_an_older_term_does_not_confirm_a_registration() {
    let mut world = registered(secs(120), &[2]);
    let mut answer = confirm(&mut world, 2, 0).unwrap_err();
    let report = poll(&mut world, 2, 1);
    let former = world.with_table(1, |tracker, table| tracker.receive(2, report.clone(), table));
    let term = world.term;
    world.elect(3);
    world.tracker(2).sent(1, &report, Some(former));
    assert!(answer.try_recv().is_err(), "accepted a reply from the former leader");
    let report = poll(&mut world, 2, 3);
    let incarnation = world.table.live(&key(0)).unwrap().incarnation;
    let statuses = vec![(key(0), TableStatus::Registered(incarnation))];
    let leader = Some(LeaderAnswer { term, statuses, ..LeaderAnswer::default() });
    world.tracker(2).sent(3, &report, Some(Reply::Report(ReportAnswer { accepted: true, leader })));
    assert!(answer.try_recv().is_err(), "accepted a reply from an earlier term");
    world.run(ms(250));
    assert_eq!(answer.try_recv(), Ok(status(&world)));
}

#[test]
fn leader_without_quorum_lease_does_not_confirm_a_registration() {
    for node in NODES {
        let mut world = registered(secs(120), &[node]);
        world.lease_lost = true;
        let mut answer = confirm(&mut world, node, 0).unwrap_err();
        world.run(secs(2));
        assert!(answer.try_recv().is_err());
        world.lease_lost = false;
        world.run(ms(250));
        assert_eq!(answer.try_recv(), Ok(status(&world)));
    }
}

// A new leader.

/// The grace period is `min(timeout, max(10 s, timeout / 4))`.
#[test]
fn new_leader_extends_leases_to_the_grace_period() {
    for (timeout, grace) in [(6, 6), (20, 10), (120, 30)] {
        let mut world = registered(secs(timeout), &NODES);
        world.hang(0);
        world.run(secs(timeout - 1));
        world.elect(2);
        assert_about(world.run_until_removed(0, secs(grace + 1)), secs(grace));
    }
}

#[test]
fn new_leader_waits_for_reports_from_all_reachable_voters() {
    let mut world = registered(secs(20), &NODES);
    world.hang(0);
    world.run(secs(19));
    world.cut_off(3);
    world.elect(2);
    assert_about(world.run_until_removed(0, secs(12)), secs(1 + 10));

    for reports in [true, false] {
        let mut world = registered(secs(120), &[2, 3]);
        world.cut_off(3);
        world.close(0, 2, ClosedBy::Peer);
        world.elect(1);
        world.run(ms(900));
        assert_eq!(world.proposed, 0);
        if reports {
            world.cut.clear();
        }
        world.run(ms(400));
        assert_eq!(world.has(0), reports, "a session at an unreachable node must not keep the broker");
    }
}

/// The lowest reported idle time counts, including those of departed brokers.
#[test]
fn new_leader_uses_reported_idle_times() {
    for closed in [false, true] {
        let mut world = registered(secs(120), &[2]);
        if closed {
            world.close(0, 2, ClosedBy::ThisNode);
        } else {
            world.hang(0);
        }
        world.run(secs(50));
        world.elect(3);
        world.run(secs(10));
        world.elect(1);
        assert_about(world.run_until_removed(0, secs(61)), secs(60));
    }
    for leader in NODES {
        let mut world = registered(secs(120), &[2, 3]);
        world.hang(0);
        world.run(secs(50));
        world.heartbeat(0, 3, Strength::Weak).unwrap();
        world.elect(leader);
        assert_about(world.run_until_removed(0, secs(121)), secs(120));
    }
}

#[test]
fn unreported_broker_starts_with_zero_idle_time() {
    let mut world = registered(secs(20), &[3]);
    world.hang(0);
    world.run(secs(15));
    world.kill(3);
    world.elect(2);
    assert_about(world.run_until_removed(0, secs(21)), secs(20));
}

/// A node keeps only open disconnects for the next leader, including one that directly follows a dismissed
/// one.
#[test]
fn new_leader_receives_open_disconnects() {
    for node in [1, 2] {
        let mut world = registered(secs(120), &[node]);
        world.proposals = Proposals::Refused;
        world.kill_broker(0);
        world.heartbeat(0, node, Strength::Strong).unwrap();
        world.kill_broker(0);
        world.run(STEP);
        world.proposals = Proposals::Applied;
        world.elect(3);
        world.run_until_removed(0, secs(1));
    }
    let mut world = registered(secs(120), &[1]);
    world.kill_broker(0);
    world.heartbeat(0, 1, Strength::Weak).unwrap();
    world.close(0, 1, ClosedBy::ThisNode);
    world.elect(3);
    world.run(secs(5));
    assert!(world.has(0), "the former leader had dismissed the disconnect");
}

// Reports.

/// Returns node 2's next report to the leader.
fn next_report(world: &mut World, after: Duration) -> Report {
    world.now += after;
    match poll(world, 2, 1) {
        Message::Report(report) => report,
        other => panic!("{other:?}"),
    }
}

fn receive(world: &mut World, report: &Report) -> Reply {
    let message = Message::Report(report.clone());
    world.with_table(1, |tracker, table| tracker.receive(2, message, table))
}

const REFUSED: Reply = Reply::Report(ReportAnswer { accepted: false, leader: None });

#[test]
fn sequence_gap_is_refused_and_triggers_a_full_report() {
    let mut world = registered(secs(120), &[2]);
    let report = next_report(&mut world, ms(200));
    assert!(matches!(report.sessions, SessionReport::Incremental(_)));
    let later = Report { sequence: report.sequence + 1, ..report.clone() };
    assert_eq!(receive(&mut world, &later), REFUSED);
    assert_eq!(world.tracker(1).totals().counters.report_gaps, 1);
    world.tracker(2).sent(1, &Message::Report(report.clone()), Some(REFUSED));
    let full = next_report(&mut world, ms(50));
    assert!(matches!(&full.sessions, SessionReport::Full(full) if full.sessions.len() == 1));
    assert_ne!(receive(&mut world, &full), REFUSED);
    assert_eq!(receive(&mut world, &report), REFUSED, "accepted an older report");
}

/// A node that was unreachable may still have unread data in its sockets.
#[test]
fn node_must_send_a_full_report_after_being_unreachable() {
    let mut world = registered(secs(120), &[2]);
    let report = next_report(&mut world, ms(200));
    world.nodes.get_mut(&2).unwrap().paused = true;
    world.run(ms(1_200));
    assert_eq!(receive(&mut world, &report), REFUSED);
    let next = Report { sessions: SessionReport::Full(FullReport::default()), ..report };
    assert_ne!(receive(&mut world, &next), REFUSED);
}

/// Reports from two successive processes can arrive out of order.
#[test]
fn late_report_from_a_previous_process_is_refused_for_ten_seconds() {
    let mut world = registered(secs(120), &[2]);
    let report = next_report(&mut world, ms(200));
    let full = Report { sessions: SessionReport::Full(FullReport::default()), ..report };
    world.kill(2);
    world.start(2);
    world.run(secs(9));
    assert_eq!(receive(&mut world, &full), REFUSED);
    world.run(secs(2));
    assert_ne!(receive(&mut world, &full), REFUSED);
}

#[test]
fn leader_does_not_wait_for_a_removed_node() {
    let mut world = registered(secs(120), &[1, 2]);
    world.nodes.get_mut(&3).unwrap().paused = true;
    for node in [1, 2] {
        world.tracker(node).set_members(&[(1, true), (2, true)]);
    }
    world.kill_broker(0);
    world.run(STEP);
    assert!(!world.has(0));
}

#[test]
fn leader_knows_the_idle_times_of_all_brokers() {
    let mut world = registered(secs(120), &[2]);
    world.register(1, secs(120), &[3]);
    world.hang(0);
    world.run(ms(10_200));
    for (node, leads) in [(1, true), (2, false)] {
        let reply = world.with_table(node, |tracker, table| tracker.receive(3, Message::IdleTimes, table));
        let Reply::IdleTimes(idle) = reply else {
            assert!(!leads);
            continue;
        };
        let idle: Vec<_> = idle.into_iter().map(|(broker, ms)| (broker, ms / 1_000)).collect();
        assert_eq!((leads, idle), (true, vec![(key(0), 10), (key(1), 0)]));
    }
}

#[test]
fn full_session_table_refuses_a_broker_without_tracking_it() {
    let mut world = World::with(LivenessOptions { sessions_max: 2, ..LivenessOptions::new(0) });
    for node in NODES {
        for broker in 0..2 {
            world.heartbeat(broker, node, Strength::Weak).unwrap();
        }
        assert_eq!(world.heartbeat(2, node, Strength::Strong), Err(SessionsFull));
        world.heartbeat(0, node, Strength::Strong).unwrap();
        assert_eq!(world.tracker(node).totals().counters.sessions_refused, 1);
        assert_eq!(world.tracker(node).idle_times().get(&key(2)), None);
    }
    world.elect(1);
    let SessionReport::Full(full) = next_report(&mut world, STEP).sessions else {
        panic!("expected a full report")
    };
    assert_eq!(full.sessions.len(), 2);
}

#[test]
fn heartbeats_are_batched_into_reports_and_never_proposed() {
    const BROKERS: usize = 1_000;
    let mut world = World::new();
    for broker in 0..BROKERS {
        world.register(broker, secs(120), &NODES);
    }
    world.run(secs(1));
    let reports = |world: &mut World| [2, 3].map(|node| world.tracker(node).totals().counters.reports_sent);
    let entries = world.last_index();
    let bytes = world.bytes_sent;
    let before = reports(&mut world);
    world.run(secs(5));
    let sent = reports(&mut world);
    assert_eq!([sent[0] - before[0], sent[1] - before[1]], [25, 25], "one every 200 ms");
    assert_eq!((world.last_index(), world.proposed), (entries, 0));
    let per_heartbeat = (world.bytes_sent - bytes) / (5 * BROKERS * 2);
    assert!(per_heartbeat < 30, "{per_heartbeat} report bytes per heartbeat and node");
}

/// A leader sends no reports, so it must not queue data for them.
#[test]
fn connection_churn_at_the_leader_does_not_accumulate_state() {
    let mut world = World::new();
    for n in 0..200 {
        let session = SessionId(1_000_000 + n);
        world.tracker(1).heartbeat(session, &key(1), Strength::Weak, None).unwrap();
        world.tracker(1).close(session, ClosedBy::ThisNode);
        world.run(STEP);
    }
    world.elect(2);
    let Message::Report(report) = poll(&mut world, 1, 2) else { panic!("expected a report") };
    assert!(report.heartbeats.len() <= 1, "the same broker is reported {} times", report.heartbeats.len());
}
