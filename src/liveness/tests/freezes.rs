//! Whom a node probes, and when silence removes a broker.

use super::super::{
    ClosedBy, PROBE_STEP, ProbeEnd, ProbeOptions, ProbeTarget, ProbeVerdict, SessionId, Strength,
};
use super::brokers::registered;
use super::world::{NODES, STEP, World};
use super::{key, ms, secs};
use raft::NodeId;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use storage::command::Cause;

const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));

fn offer(world: &mut World, node: NodeId, session: SessionId, peer: IpAddr) -> Option<ProbeTarget> {
    let table = world.table.clone();
    let freezes = &mut world.tracker(node).freezes;
    freezes.options = ProbeOptions { timeout: secs(10), targets_max: 2 };
    freezes.offer(session, peer, &key(0), &table)
}

/// Broker 0, which sends nothing by itself, and the nodes that probe it.
struct Probed {
    world: World,
    targets: Vec<(NodeId, ProbeTarget)>,
}

impl Probed {
    fn by(nodes: &[NodeId]) -> Self {
        let mut world = registered(secs(120), &NODES);
        world.hang(0);
        let target = |node: &NodeId| {
            let session = world.sessions[&(0, *node)];
            (*node, offer(&mut world, *node, session, HOST).unwrap())
        };
        Self { targets: nodes.iter().map(target).collect(), world }
    }

    /// The broker has answered, and the next probe has just begun.
    fn answering(nodes: &[NodeId]) -> Self {
        let mut probed = Self::by(nodes);
        probed.next_probe(ProbeEnd::Answered);
        probed
    }

    /// Ends a probe and begins the next. Returns the time between them.
    fn next_probe(&mut self, end: ProbeEnd) -> Duration {
        let finish = |(node, target): &(_, _)| self.world.tracker(*node).end_probe(target, end);
        let delay = self.targets.iter().map(finish).max().unwrap();
        self.world.run(delay);
        let table = self.world.table.clone();
        for (node, target) in &self.targets {
            assert!(self.world.tracker(*node).begin_probe(target, &table));
        }
        delay
    }

    /// Leaves the probe unanswered for up to `time`, and returns the last verdict.
    fn wait(&mut self, time: Duration, has_new_connection: bool) -> ProbeVerdict {
        let (end, mut verdict) = (self.world.now + time, ProbeVerdict::Wait);
        while self.world.now < end && verdict == ProbeVerdict::Wait {
            self.world.run(PROBE_STEP);
            for (node, target) in &self.targets {
                verdict = self.world.tracker(*node).judge_probe(target, has_new_connection);
            }
        }
        verdict
    }

    #[track_caller]
    fn assert_frozen_after(&mut self, time: Duration) {
        assert_eq!(self.wait(time - PROBE_STEP, true), ProbeVerdict::Wait);
        assert_eq!(self.wait(PROBE_STEP, true), ProbeVerdict::Frozen);
        self.world.run(STEP);
    }
}

#[test]
fn only_a_registered_broker_with_a_long_timeout_is_probed_at_its_own_host() {
    assert_eq!(offer(&mut World::new(), 1, SessionId(1), HOST), None);
    assert_eq!(offer(&mut registered(secs(10), &NODES), 1, SessionId(1), HOST), None);
    let mut world = registered(secs(11), &NODES);
    assert_eq!(offer(&mut world, 1, SessionId(1), [10, 0, 0, 2].into()), None);
    let taken = [1, 1, 2, 3].map(|session| offer(&mut world, 1, SessionId(session), HOST).is_some());
    assert_eq!(taken, [true, false, true, false], "once per session, and up to the limit");
}

#[test]
fn frozen_broker_is_removed_ten_seconds_after_its_last_answer() {
    let mut probed = Probed::answering(&NODES);
    probed.assert_frozen_after(secs(8));
    assert_eq!(probed.world.removed, [(key(0), Cause::Expired { idle_ms: 10_050 })]);
    let (node, target) = &probed.targets[0];
    let table = probed.world.table.clone();
    assert!(!probed.world.tracker(*node).begin_probe(target, &table));
}

#[test]
fn silence_proves_nothing_without_a_new_connection_or_an_earlier_answer() {
    assert_eq!(Probed::answering(&NODES).wait(secs(60), false), ProbeVerdict::GiveUp);
    let mut probed = Probed::by(&NODES);
    probed.next_probe(ProbeEnd::Unanswered);
    assert_eq!(probed.wait(secs(60), true), ProbeVerdict::GiveUp);
}

#[test]
fn broker_gets_time_to_answer_once_the_path_is_back() {
    let mut probed = Probed::answering(&NODES);
    probed.wait(secs(12), false);
    probed.assert_frozen_after(secs(5));

    let mut probed = Probed::answering(&NODES);
    assert_eq!([(); 6].map(|()| probed.next_probe(ProbeEnd::Unanswered).as_secs()), [2, 4, 8, 16, 32, 32]);
    probed.assert_frozen_after(secs(8));
}

#[test]
fn heartbeat_is_a_sign_of_life() {
    let mut probed = Probed::answering(&[2]);
    probed.wait(secs(7), true);
    probed.world.heartbeat(0, 2, Strength::Weak).unwrap();
    probed.assert_frozen_after(secs(10));
}

#[test]
fn time_counts_only_while_the_prober_runs_and_has_a_leader() {
    let mut probed = Probed::answering(&[2]);
    probed.world.run(secs(30));
    probed.assert_frozen_after(secs(8) + PROBE_STEP);

    let mut probed = Probed::answering(&[2]);
    probed.world.cut_off(2);
    assert_eq!(probed.wait(secs(60), true), ProbeVerdict::Wait);
}

#[test]
fn freeze_counts_while_closes_are_distrusted() {
    let mut probed = Probed::by(&NODES);
    probed.world.cut_off(2);
    probed.world.run(secs(3));
    probed.world.cut.clear();
    probed.world.run(ms(500));
    probed.next_probe(ProbeEnd::Answered);
    probed.assert_frozen_after(secs(8));
    assert!(!probed.world.has(0));
}

#[test]
fn node_without_evidence_keeps_the_broker_and_a_later_close_is_no_freeze() {
    let mut probed = Probed::answering(&[1, 2]);
    probed.assert_frozen_after(secs(8));
    let world = &mut probed.world;
    world.run(secs(30));
    assert!(world.has(0));
    world.heartbeat(0, 3, Strength::Strong).unwrap();
    world.run(secs(1));
    world.close(0, 3, ClosedBy::Peer);
    world.run(STEP);
    assert_eq!(world.removed, [(key(0), Cause::Disconnected)]);
}

#[test]
fn broker_that_registers_but_no_longer_answers_is_removed_once() {
    let mut probed = Probed::answering(&NODES);
    probed.assert_frozen_after(secs(8));
    probed.world.register(0, secs(120), &NODES);
    probed.world.hang(0);
    probed.next_probe(ProbeEnd::Unanswered);
    assert_eq!(probed.wait(secs(60), true), ProbeVerdict::GiveUp);
}

#[test]
fn broker_that_answers_with_errors_is_probed_rarely_but_still_judged() {
    let mut probed = Probed::by(&NODES);
    assert_eq!([(); 5].map(|()| probed.next_probe(ProbeEnd::AnsweredWithError).as_secs()), [2, 4, 8, 16, 32]);
    assert_eq!(probed.world.tracker(1).freezes.answering(), 1);
    probed.assert_frozen_after(secs(8));
}
