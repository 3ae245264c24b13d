//! The ordered stream of reports to the leader.

use super::RegistrationStatus;
use super::clock::Now;
use super::messages::{LeaderAnswer, Probe, Report, SessionChange, SessionReport};
use super::sessions::Sessions;
use crate::limits::{REPORT_CHANGES_MAX, REPORT_HEARTBEATS_MAX};
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::route_info::BrokerKey;
use tokio::sync::oneshot;

/// Between two reports when nothing is urgent, whether there is anything to report or not.
const REPORT_EVERY: Duration = Duration::from_millis(200);
/// After a report that got no answer or was refused, before the next.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// The same after a report that several brokers wait for: more of them share the next one.
const LINGER: Duration = Duration::from_micros(500);
/// When an urgent report is due.
const AT_ONCE: Duration = Duration::ZERO;

/// What waits for the leader, and what is on its way. One report is on its way at a time, so that what comes meanwhile
/// travels together. All moments are running time.
#[derive(Debug, Default)]
pub(super) struct Reporter {
    process: u64,
    /// The leader, when it is another node.
    pub(super) leader: Option<NodeId>,
    /// Number of the last report.
    sequence: u64,
    in_flight: bool,
    /// What changed since the last report. `None`: the next one is a full one.
    changes: Option<Vec<SessionChange>>,
    /// REGISTER requests that wait for their broker's status, each with the number of the last report before it.
    confirmations: Vec<(BrokerKey, u64, oneshot::Sender<RegistrationStatus>)>,
    probe: Option<Probe>,
    due: Duration,
    /// Even an urgent report waits until then.
    not_before: Duration,
}

impl Reporter {
    pub(super) fn new(process: u64) -> Self {
        Self { process, ..Self::default() }
    }

    /// Another leader, or the same one in another term: it knows nothing of this node yet.
    pub(super) fn begin(&mut self, leader: Option<NodeId>) {
        let confirmations = std::mem::take(&mut self.confirmations);
        *self = Self { leader, sequence: self.sequence, confirmations, ..Self::new(self.process) };
    }

    /// A session changed. The end of a broker's last one goes at once, since a decision may wait for it.
    pub(super) fn push(&mut self, change: SessionChange) {
        if matches!(change, SessionChange::Ended(_, None, _)) {
            self.due = AT_ONCE;
        }
        match &mut self.changes {
            Some(changes) if changes.len() < REPORT_CHANGES_MAX => changes.push(change),
            _ => (self.changes, self.due) = (None, AT_ONCE),
        }
    }

    /// A REGISTER waits for the registration status of its broker. Goes at once.
    pub(super) fn confirm(&mut self, broker: &BrokerKey) -> oneshot::Receiver<RegistrationStatus> {
        let (sender, receiver) = oneshot::channel();
        self.confirmations.push((broker.clone(), self.sequence, sender));
        self.due = AT_ONCE;
        receiver
    }

    /// The leader probes: the next report goes at once and answers it.
    pub(super) fn answer_probe(&mut self, from: NodeId, probe: Probe) {
        if self.leader == Some(from) {
            (self.probe, self.due) = (Some(probe), AT_ONCE);
        }
    }

    /// How long until the next report; `None` without a leader, and while a report is on its way.
    pub(super) fn due_in(&self, now: Now) -> Option<Duration> {
        let may_send = self.leader.is_some() && !self.in_flight;
        may_send.then(|| self.due.max(self.not_before).saturating_sub(now.running))
    }

    /// The next report, when one is due. Drops what no report will need.
    pub(super) fn poll(&mut self, now: Now, sessions: &mut Sessions) -> Option<Report> {
        self.confirmations.retain(|(.., sender)| !sender.is_closed());
        if self.changes.is_none() {
            sessions.unreported = None;
        }
        if !self.due_in(now)?.is_zero() {
            return None;
        }
        let content = match self.changes.replace(Vec::new()) {
            Some(changes) => SessionReport::Incremental(changes),
            None => SessionReport::Full(sessions.full_report(now)),
        };
        let unreported = sessions.unreported.get_or_insert_default();
        let left = unreported.len().saturating_sub(REPORT_HEARTBEATS_MAX);
        let confirm: BTreeSet<_> = self.confirmations.iter().map(|(broker, ..)| broker).collect();
        self.due = if left > 0 { AT_ONCE } else { now.running + REPORT_EVERY };
        self.not_before = now.running + if confirm.len() > 1 { LINGER } else { Duration::ZERO };
        self.sequence += 1;
        self.in_flight = true;
        Some(Report {
            process: self.process,
            sequence: self.sequence,
            probe: self.probe,
            sessions: content,
            heartbeats: unreported.drain(left..).map(|(broker, at)| (broker, now.idle_ms(at))).collect(),
            confirm: confirm.into_iter().cloned().collect(),
        })
    }

    /// Ends the wait for a report. `false`: it went to a former leader, and its end changes nothing.
    pub(super) fn finish(&mut self, report: &Report) -> bool {
        report.sequence == self.sequence && std::mem::take(&mut self.in_flight)
    }

    /// The leader answered the last report. Requests that it does not answer go with the next one.
    pub(super) fn answered(&mut self, answer: LeaderAnswer) {
        let statuses: BTreeMap<_, _> = answer.statuses.into_iter().collect();
        // The leader must have seen a request's heartbeat: only a report that left after the request confirms it.
        let later = self.confirmations.partition_point(|(_, after, _)| *after < self.sequence);
        let later = self.confirmations.split_off(later);
        self.answer_requests(|broker| statuses.get(broker)?.confirmed(answer.term, answer.applied));
        self.confirmations.extend(later);
    }

    /// The node refused the last report, or did not answer: a full one follows.
    pub(super) fn failed(&mut self, now: Now) {
        (self.changes, self.due, self.not_before) = (None, AT_ONCE, now.running + RETRY_AFTER);
    }

    /// Answers the waiting requests whose status is known.
    pub(super) fn answer_requests(&mut self, status: impl Fn(&BrokerKey) -> Option<RegistrationStatus>) {
        for (broker, after, sender) in std::mem::take(&mut self.confirmations) {
            match status(&broker) {
                // The request may have reached its deadline.
                Some(status) => _ = sender.send(status),
                None => self.confirmations.push((broker, after, sender)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::messages::{FullReport, TableStatus};
    use super::super::sessions::Keyed;
    use super::super::tests::{key, ms};
    use super::super::{SessionId, Strength};
    use super::*;
    use storage::Position;

    const LEADER: NodeId = 2;

    struct Node {
        reporter: Reporter,
        sessions: Sessions,
        /// The last report.
        sent: Option<Report>,
    }

    fn now(n: u64) -> Now {
        Now { running: ms(n), in_service: ms(n) }
    }

    /// A node whose first, full report was taken at 0 ms.
    fn node() -> Node {
        let mut node = Node {
            reporter: Reporter::new(7),
            sessions: Sessions::new(Keyed::default(), 100_000),
            sent: None,
        };
        assert!(node.poll(0).is_none(), "no leader is known");
        node.reporter.begin(Some(LEADER));
        assert_eq!(node.poll(0).unwrap().sessions, SessionReport::Full(FullReport::default()));
        node.accepted(LeaderAnswer::default());
        node
    }

    impl Node {
        fn poll(&mut self, at: u64) -> Option<Report> {
            self.sent = Some(self.reporter.poll(now(at), &mut self.sessions)?);
            self.sent.clone()
        }

        fn accepted(&mut self, answer: LeaderAnswer) {
            let report = self.sent.as_ref().unwrap();
            if self.reporter.finish(report) {
                self.sessions.answered(report, &answer);
                self.reporter.answered(answer);
            }
        }

        fn failed(&mut self, at: u64) {
            assert!(self.reporter.finish(self.sent.as_ref().unwrap()));
            self.reporter.failed(now(at));
        }

        fn hear(&mut self, at: u64, broker: usize) {
            let session = SessionId(broker as u64);
            let change = self.sessions.heartbeat(ms(at), session, &key(broker), Strength::Strong, None);
            change.unwrap().into_iter().for_each(|change| self.reporter.push(change));
        }
    }

    fn is_full(report: &Report) -> bool {
        matches!(report.sessions, SessionReport::Full(_))
    }

    #[test]
    fn only_a_report_for_several_brokers_makes_the_next_one_linger() {
        for (brokers, wait) in [(1, Duration::ZERO), (2, LINGER)] {
            let mut node = node();
            let mut waiting: Vec<_> = (0..brokers).map(|n| node.reporter.confirm(&key(n))).collect();
            node.poll(1).unwrap();
            node.accepted(LeaderAnswer::default());
            waiting.push(node.reporter.confirm(&key(9)));
            assert_eq!(node.reporter.due_in(now(1)), Some(wait));
        }
    }

    #[test]
    fn reports_go_in_batches_and_what_is_urgent_at_once() {
        let mut node = node();
        assert!(node.poll(199).is_none(), "nothing to report");
        assert!(node.poll(200).is_some(), "the leader must see that this node is there");
        node.accepted(LeaderAnswer::default());
        node.hear(210, 1);
        node.hear(390, 1);
        assert!(node.poll(399).is_none());
        let report = node.poll(400).unwrap();
        let opened = SessionChange::Opened(key(1), Strength::Strong);
        assert_eq!(report.sessions, SessionReport::Incremental(vec![opened]));
        assert_eq!(
            (report.sequence, report.heartbeats),
            (3, vec![(key(1), 10)]),
            "with the newest heartbeat"
        );
        let _waits = node.reporter.confirm(&key(1));
        assert!(node.poll(401).is_none(), "one at a time");
        node.accepted(LeaderAnswer::default());
        assert_eq!(node.poll(401).unwrap().confirm, [key(1)]);
    }

    #[test]
    fn failure_refusal_overflow_and_another_leader_turn_into_a_full_report() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        node.failed(200);
        assert!(node.poll(249).is_none(), "not at once");
        let report = node.poll(250).unwrap();
        let SessionReport::Full(full) = &report.sessions else { panic!("{report:?}") };
        assert_eq!(full.sessions, [(key(1), Strength::Strong, 249)]);
        node.accepted(LeaderAnswer::default());

        for n in 0..=REPORT_CHANGES_MAX {
            node.reporter.push(SessionChange::Opened(key(n), Strength::Weak));
        }
        assert!(is_full(&node.poll(251).unwrap()));
        node.accepted(LeaderAnswer::default());

        node.poll(500).unwrap();
        node.reporter.begin(Some(LEADER));
        node.accepted(LeaderAnswer::default());
        assert!(
            is_full(&node.poll(501).unwrap()),
            "the answer to the former leader's report changes nothing"
        );
        node.reporter.begin(None);
        assert!(node.poll(900).is_none(), "to the leader only");
    }

    #[test]
    fn the_end_of_a_report_of_an_earlier_term_is_not_that_of_the_next_one() {
        let mut node = node();
        let former = node.poll(200).unwrap();
        node.reporter.begin(Some(LEADER));
        node.poll(201).unwrap();
        assert!(!node.reporter.finish(&former));
        assert!(node.poll(900).is_none(), "the full report is still on its way");
    }

    #[test]
    fn a_broker_does_not_overwrite_the_heartbeat_that_has_its_former_place() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        node.accepted(LeaderAnswer::default());
        [(210, 2), (220, 1), (230, 1)].into_iter().for_each(|(at, broker)| node.hear(at, broker));
        assert_eq!(node.poll(400).unwrap().heartbeats, [(key(2), 190), (key(1), 170)]);
    }

    #[test]
    fn many_heartbeats_go_on_at_once() {
        let mut node = node();
        for n in 0..REPORT_HEARTBEATS_MAX + 10 {
            node.hear(1, n);
        }
        assert!(is_full(&{
            node.reporter.begin(Some(LEADER));
            node.poll(2).unwrap()
        }));
        node.accepted(LeaderAnswer::default());
        for n in 0..REPORT_HEARTBEATS_MAX + 10 {
            node.hear(3, n);
        }
        assert_eq!(node.poll(202).unwrap().heartbeats.len(), REPORT_HEARTBEATS_MAX);
        node.accepted(LeaderAnswer::default());
        assert_eq!(node.poll(202).unwrap().heartbeats.len(), 10);
    }

    #[tokio::test]
    async fn a_request_waits_for_an_answer_to_a_report_that_left_after_it() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        let mut waits = node.reporter.confirm(&key(1));
        let at = Position { index: 5, number: 0 };
        let answer =
            |status| LeaderAnswer { term: 3, applied: 9, statuses: vec![(key(1), status)], settled: vec![] };
        node.accepted(answer(TableStatus::Registered(at)));
        assert!(waits.try_recv().is_err(), "that report left before");
        node.poll(201).unwrap();
        node.accepted(answer(TableStatus::Removing));
        assert!(waits.try_recv().is_err() && node.sessions.not_registered.contains(&key(1)));
        node.poll(401).unwrap();
        node.failed(401);
        assert_eq!(node.poll(451).unwrap().confirm, [key(1)], "asked again");
        node.accepted(answer(TableStatus::Registered(at)));
        let status = RegistrationStatus::Registered { term: 3, incarnation: at, applied: 9 };
        assert_eq!(waits.await.unwrap(), status);
        assert!(!node.sessions.not_registered.contains(&key(1)));
    }

    #[test]
    fn brokers_that_an_answer_does_not_mention_are_registered() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        let statuses = vec![(key(1), TableStatus::NotRegistered)];
        node.accepted(LeaderAnswer { statuses, ..LeaderAnswer::default() });
        assert!(node.sessions.not_registered.contains(&key(1)));
        node.sessions.heartbeat(ms(300), SessionId(1), &key(1), Strength::Weak, None).unwrap();
        node.poll(400).unwrap();
        node.accepted(LeaderAnswer::default());
        assert!(!node.sessions.not_registered.contains(&key(1)));
    }
}
