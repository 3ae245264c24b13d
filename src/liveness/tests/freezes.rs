//! Whom a node probes, when silence suspends a master, and what ends that.

use super::super::{
    ClosedBy, PROBE_STEP, ProbeEnd, ProbeOptions, ProbeTarget, ProbeVerdict, SessionId, Strength,
};
use super::brokers::registered;
use super::world::{NODES, Proposals, World};
use super::{key, ms, secs};
use SuspensionCause::{Frozen, Unwitnessed, Woken};
use raft::NodeId;
use std::time::Duration;
use storage::command::{Cause, ClusterEvent, Registration, SuspensionCause};
use storage::outcome::Event;
use storage::{Change, ClusterVersion};

/// Time for a report and for the leader's next round of decisions.
const REPORTED: Duration = ms(500);

fn offer(world: &mut World, node: NodeId, session: SessionId) -> Option<ProbeTarget> {
    let table = world.table.clone();
    let freezes = &mut world.tracker(node).freezes;
    freezes.options = ProbeOptions { timeout: secs(10), targets_max: 2 };
    freezes.offer(session, ([10, 0, 0, 1], 1).into(), &key(0), &table)
}

/// Broker 0, which sends nothing by itself, and the nodes that probe it.
struct Probed {
    world: World,
    targets: Vec<(NodeId, ProbeTarget)>,
}

impl Probed {
    fn by(nodes: &[NodeId]) -> Self {
        let mut world = registered(secs(120), &NODES);
        world.commit(&[Change::RaiseClusterVersion(ClusterVersion::KNOWN)]);
        world.hang(0);
        let target = |node: &NodeId| {
            let session = world.sessions[&(0, *node)];
            (*node, offer(&mut world, *node, session).unwrap())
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
            for at in 0..self.targets.len() {
                verdict = self.judge(at, has_new_connection);
            }
        }
        verdict
    }

    #[track_caller]
    fn assert_frozen_after(&mut self, time: Duration) {
        assert_eq!(self.wait(time - PROBE_STEP, true), ProbeVerdict::Wait);
        assert_eq!(self.wait(PROBE_STEP, true), ProbeVerdict::Frozen);
        self.world.run(REPORTED);
    }

    fn suspended() -> Self {
        let mut probed = Self::answering(&NODES);
        probed.assert_frozen_after(secs(8));
        assert_eq!(probed.history(), [Frozen]);
        probed
    }

    fn judge(&mut self, at: usize, has_new_connection: bool) -> ProbeVerdict {
        let ((node, target), table) = (&self.targets[at], self.world.table.clone());
        self.world.tracker(*node).judge_probe(target, has_new_connection, &table)
    }

    /// Ends the probe of one node.
    fn end_at(&mut self, node: NodeId, end: ProbeEnd) -> Duration {
        let (_, target) = self.targets.iter().find(|(id, _)| *id == node).unwrap();
        self.world.tracker(node).end_probe(target, end)
    }

    fn history(&self) -> Vec<SuspensionCause> {
        let causes = self.world.table.change_feed().filter_map(|record| match &record.event {
            Event::Cluster(event) => match &**event {
                ClusterEvent::Suspension(suspension) => Some(suspension.cause),
                _ => None,
            },
            _ => None,
        });
        causes.collect()
    }

    #[track_caller]
    fn assert_history_after(&mut self, time: Duration, expected: &[SuspensionCause]) {
        self.world.run(time);
        assert_eq!(self.history(), expected);
    }
}

#[test]
fn only_a_registered_broker_with_a_long_timeout_is_probed() {
    assert_eq!(offer(&mut World::new(), 1, SessionId(1)), None);
    assert_eq!(offer(&mut registered(secs(10), &NODES), 1, SessionId(1)), None);
    let mut world = registered(secs(11), &NODES);
    let taken = [1, 1, 2, 3].map(|session| offer(&mut world, 1, SessionId(session)).is_some());
    assert_eq!(taken, [true, false, true, false], "once per session, and up to the limit");
}

#[test]
fn frozen_master_is_suspended_until_its_timeout_removes_it() {
    let mut probed = Probed::suspended();
    assert_eq!(probed.world.tracker(1).freezes.answering(), 0);
    probed.assert_history_after(secs(100), &[Frozen]);
    assert_eq!(probed.judge(0, true), ProbeVerdict::Frozen, "the probe still waits for the answer");
    probed.world.run_until_removed(0, secs(12));
    assert!(matches!(probed.world.removed[..], [(_, Cause::Expired { idle_ms: 120_000.. })]));
    assert_eq!((probed.history(), probed.judge(0, true)), (vec![Frozen], ProbeVerdict::GiveUp));
}

#[test]
fn any_sign_of_life_at_one_node_ends_a_suspension_and_voids_the_other_verdicts() {
    let signs: [fn(&mut Probed, NodeId); 4] = [
        |probed, node| assert_eq!(probed.end_at(node, ProbeEnd::Answered), secs(2)),
        |probed, node| assert_eq!(probed.end_at(node, ProbeEnd::AnsweredWithError), secs(2)),
        |probed, node| probed.world.heartbeat(0, node, Strength::Weak).unwrap(),
        |probed, node| probed.world.register(0, secs(120), &[node]),
    ];
    for (sign, node) in signs.into_iter().flat_map(|sign| [(sign, 1), (sign, 2)]) {
        let mut probed = Probed::suspended();
        sign(&mut probed, node);
        probed.assert_history_after(REPORTED, &[Frozen, Woken]);
        // Only the nodes whose probes are still unanswered are left.
        probed.world.kill(node);
        probed.world.elect(3);
        probed.assert_history_after(secs(30), &[Frozen, Woken]);
        assert_eq!(probed.judge(2, true), ProbeVerdict::GiveUp);
    }
}

#[test]
fn master_that_freezes_again_is_suspended_again() {
    let mut probed = Probed::suspended();
    probed.next_probe(ProbeEnd::Answered);
    probed.assert_frozen_after(secs(8));
    assert_eq!(probed.history(), [Frozen, Woken, Frozen]);
}

#[test]
fn suspension_lasts_while_one_witness_is_left() {
    let mut probed = Probed::suspended();
    probed.world.kill(1);
    probed.world.elect(2);
    probed.assert_history_after(secs(3), &[Frozen]);
    probed.world.start(1);
    probed.end_at(2, ProbeEnd::Unanswered);
    probed.world.close(0, 3, ClosedBy::ThisNode);
    probed.assert_history_after(secs(3), &[Frozen]);
    assert_eq!(probed.judge(2, true), ProbeVerdict::Frozen);
    probed.end_at(3, ProbeEnd::Unanswered);
    probed.assert_history_after(REPORTED, &[Frozen, Unwitnessed]);
}

#[test]
fn suspension_ends_when_its_witnesses_restart_or_are_cut_off() {
    let mut probed = Probed::suspended();
    for node in NODES {
        probed.world.kill(node);
        probed.world.start(node);
    }
    probed.world.elect(2);
    probed.assert_history_after(REPORTED, &[Frozen, Unwitnessed]);

    let mut probed = Probed::suspended();
    probed.end_at(1, ProbeEnd::Unanswered);
    probed.end_at(2, ProbeEnd::Unanswered);
    probed.world.cut_off(3);
    probed.assert_history_after(secs(1) + REPORTED, &[Frozen, Unwitnessed]);
}

#[test]
fn suspended_master_that_is_killed_is_removed_without_becoming_writable() {
    let mut probed = Probed::suspended();
    probed.world.proposals = Proposals::Refused;
    probed.world.kill_broker(0);
    for node in NODES {
        probed.end_at(node, ProbeEnd::Unanswered);
    }
    probed.assert_history_after(secs(2), &[Frozen]);
    probed.world.proposals = Proposals::Applied;
    probed.world.run_until_removed(0, secs(2));
    assert_eq!(
        (probed.history(), &probed.world.removed[..]),
        (vec![Frozen], &[(key(0), Cause::Disconnected)][..])
    );
}

#[test]
fn verdict_does_not_outlast_the_registration_that_it_is_about() {
    let mut probed = Probed::answering(&[1, 2]);
    probed.assert_frozen_after(secs(8));
    probed.world.register(0, secs(120), &[3]);
    probed.world.kill(3);
    probed.assert_history_after(secs(3), &[]);
    assert_eq!(probed.judge(0, true), ProbeVerdict::GiveUp);
}

#[test]
fn frozen_slave_is_left_alone() {
    let mut probed = Probed::answering(&NODES);
    let master = Registration::of_master(key(0).cluster, "b0".into(), key(0).address);
    probed.world.commit(&[Change::RegisterBroker(Box::new(Registration { id: 1, ..master }))]);
    probed.assert_frozen_after(secs(8));
    assert!(probed.history().is_empty() && probed.world.has(0));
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
    assert_eq!(probed.history(), [Frozen]);
}

#[test]
fn connected_node_without_evidence_prevents_a_suspension() {
    let mut probed = Probed::answering(&[1, 2]);
    probed.assert_frozen_after(secs(8));
    probed.assert_history_after(secs(30), &[]);
    probed.world.kill(3);
    probed.assert_history_after(secs(1) + REPORTED, &[Frozen]);
}

#[test]
fn broker_that_registers_but_no_longer_answers_is_suspended_once() {
    let mut probed = Probed::suspended();
    for node in NODES {
        probed.world.heartbeat(0, node, Strength::Strong).unwrap();
    }
    probed.next_probe(ProbeEnd::Unanswered);
    assert_eq!(probed.wait(secs(60), true), ProbeVerdict::GiveUp);
    assert_eq!(probed.history(), [Frozen, Woken]);
}

#[test]
fn broker_that_answers_with_errors_is_probed_rarely_but_still_judged() {
    let mut probed = Probed::by(&NODES);
    assert_eq!([(); 5].map(|()| probed.next_probe(ProbeEnd::AnsweredWithError).as_secs()), [2, 4, 8, 16, 32]);
    assert_eq!(probed.world.tracker(1).freezes.answering(), 1);
    probed.assert_frozen_after(secs(8));
}
