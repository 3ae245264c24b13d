//! The ordered stream of reports to the leader.

use super::RegistrationStatus;
use super::clock::Now;
use super::messages::{LeaderAnswer, Report, SessionChange, SessionCheck, SessionReport};
use super::sessions::Sessions;
use crate::limits::{REPORT_CHANGES_MAX, REPORT_HEARTBEATS_MAX};
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::route_info::BrokerKey;
use tokio::sync::oneshot;

/// The interval between regular reports, which are sent even if they are empty.
const REPORT_EVERY: Duration = Duration::from_millis(200);
/// The delay after a report that was refused or got no reply.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// The delay after a report that several brokers were waiting for, so that more of them can share the next
/// one.
const LINGER: Duration = Duration::from_micros(500);
/// The due time of an urgent report.
const AT_ONCE: Duration = Duration::ZERO;

/// Queues data for the leader. One report is in flight at a time, so anything that arrives meanwhile is
/// batched. All times are running time.
#[derive(Debug, Default)]
pub(super) struct Reporter {
    process: u64,
    /// The leader, if it is another node.
    pub(super) leader: Option<NodeId>,
    /// The sequence number of the last report.
    sequence: u64,
    in_flight: bool,
    /// The changes since the last report, or `None` if the next report must be a full one.
    changes: Option<Vec<SessionChange>>,
    /// REGISTER requests waiting for their broker's status, each with the number of the last report sent
    /// before it.
    confirmations: Vec<(BrokerKey, u64, oneshot::Sender<RegistrationStatus>)>,
    check: Option<SessionCheck>,
    due: Duration,
    /// No report is sent before this time, even an urgent one.
    not_before: Duration,
}

impl Reporter {
    pub(super) fn new(process: u64) -> Self {
        Self { process, ..Self::default() }
    }

    /// Restarts the stream for a new leader or term, since that leader knows nothing about this node yet.
    pub(super) fn begin(&mut self, leader: Option<NodeId>) {
        let confirmations = std::mem::take(&mut self.confirmations);
        *self = Self { leader, sequence: self.sequence, confirmations, ..Self::new(self.process) };
    }

    /// Queues a session change. The end of a broker's last session is urgent, because a decision may depend
    /// on it.
    pub(super) fn push(&mut self, change: SessionChange) {
        if matches!(change, SessionChange::Ended(_, None, _)) {
            self.due = AT_ONCE;
        }
        match &mut self.changes {
            Some(changes) if changes.len() < REPORT_CHANGES_MAX => changes.push(change),
            _ => {
                self.changes = None;
                self.due = AT_ONCE;
            }
        }
    }

    /// Queues an urgent query for a broker's registration status.
    pub(super) fn confirm(&mut self, broker: &BrokerKey) -> oneshot::Receiver<RegistrationStatus> {
        let (sender, receiver) = oneshot::channel();
        self.confirmations.push((broker.clone(), self.sequence, sender));
        self.due = AT_ONCE;
        receiver
    }

    /// Answers the leader's session check with an immediate report.
    pub(super) fn answer_check(&mut self, from: NodeId, check: SessionCheck) {
        if self.leader == Some(from) {
            self.check = Some(check);
            self.due = AT_ONCE;
        }
    }

    /// Returns the time until the next report, or `None` if there is no leader or a report is in flight.
    pub(super) fn due_in(&self, now: Now) -> Option<Duration> {
        let may_send = self.leader.is_some() && !self.in_flight;
        may_send.then(|| self.due.max(self.not_before).saturating_sub(now.running))
    }

    /// Returns the next report if one is due. Also drops queued data that no report will need.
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
            check: self.check,
            sessions: content,
            heartbeats: unreported.drain(left..).map(|(broker, at)| (broker, now.idle_ms(at))).collect(),
            confirm: confirm.into_iter().cloned().collect(),
        })
    }

    /// Marks a report as no longer in flight. Returns `false` if it went to a previous leader, in which case
    /// its result must be ignored.
    pub(super) fn finish(&mut self, report: &Report) -> bool {
        report.sequence == self.sequence && std::mem::take(&mut self.in_flight)
    }

    /// Handles the leader's reply to the last report. Unanswered requests are repeated in the next one.
    pub(super) fn answered(&mut self, answer: LeaderAnswer) {
        let statuses: BTreeMap<_, _> = answer.statuses.into_iter().collect();
        // The leader must have seen the request's heartbeat, so only a report sent after the request can
        // confirm it.
        let later = self.confirmations.partition_point(|(_, after, _)| *after < self.sequence);
        let later = self.confirmations.split_off(later);
        self.answer_requests(|broker| statuses.get(broker)?.confirmed(answer.term, answer.applied));
        self.confirmations.extend(later);
    }

    /// Schedules a full report, because the last one was refused or got no reply.
    pub(super) fn failed(&mut self, now: Now) {
        self.changes = None;
        self.due = AT_ONCE;
        self.not_before = now.running + RETRY_AFTER;
    }

    /// Answers the waiting requests whose status is known.
    pub(super) fn answer_requests(&mut self, status: impl Fn(&BrokerKey) -> Option<RegistrationStatus>) {
        for (broker, after, sender) in std::mem::take(&mut self.confirmations) {
            match status(&broker) {
                // The request may have timed out.
                Some(status) => _ = sender.send(status),
                None => self.confirmations.push((broker, after, sender)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::messages::{FullReport, TableStatus};
    use super::super::sessions::KeyedHasher;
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

    /// Returns a node whose first, full report was accepted at 0 ms.
    fn node() -> Node {
        let mut node = Node {
            reporter: Reporter::new(7),
            sessions: Sessions::new(KeyedHasher::default(), 100_000),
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
            let change =
                self.sessions.heartbeat(Now::at(ms(at)), session, &key(broker), Strength::Strong, None);
            if let Some(change) = change.unwrap() {
                self.reporter.push(change);
            }
        }
    }

    fn is_full(report: &Report) -> bool {
        matches!(report.sessions, SessionReport::Full(_))
    }

    #[test]
    fn only_a_report_for_several_brokers_delays_the_next() {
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
    fn reports_are_batched_unless_urgent() {
        let mut node = node();
        assert!(node.poll(199).is_none(), "nothing to report");
        assert!(node.poll(200).is_some(), "the leader must see that this node is reachable");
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
            "should carry the newest heartbeat"
        );
        let _waits = node.reporter.confirm(&key(1));
        assert!(node.poll(401).is_none(), "one at a time");
        node.accepted(LeaderAnswer::default());
        assert_eq!(node.poll(401).unwrap().confirm, [key(1)]);
    }

    #[test]
    fn failure_overflow_and_leader_change_trigger_a_full_report() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        node.failed(200);
        assert!(node.poll(249).is_none(), "retried without a delay");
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
        assert!(is_full(&node.poll(501).unwrap()), "the previous leader's reply should be ignored");
        node.reporter.begin(None);
        assert!(node.poll(900).is_none(), "reported without a leader");
    }

    #[test]
    fn report_from_an_earlier_term_does_not_finish_the_current_one() {
        let mut node = node();
        let former = node.poll(200).unwrap();
        node.reporter.begin(Some(LEADER));
        node.poll(201).unwrap();
        assert!(!node.reporter.finish(&former));
        assert!(node.poll(900).is_none(), "the full report is still in flight");
    }

    #[test]
    fn stale_index_does_not_overwrite_another_brokers_heartbeat() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        node.accepted(LeaderAnswer::default());
        node.hear(210, 2);
        node.hear(220, 1);
        node.hear(230, 1);
        assert_eq!(node.poll(400).unwrap().heartbeats, [(key(2), 190), (key(1), 170)]);
    }

    #[test]
    fn excess_heartbeats_follow_in_an_immediate_report() {
        let mut node = node();
        for n in 0..REPORT_HEARTBEATS_MAX + 10 {
            node.hear(1, n);
        }
        node.reporter.begin(Some(LEADER));
        assert!(is_full(&node.poll(2).unwrap()));
        node.accepted(LeaderAnswer::default());
        for n in 0..REPORT_HEARTBEATS_MAX + 10 {
            node.hear(3, n);
        }
        assert_eq!(node.poll(202).unwrap().heartbeats.len(), REPORT_HEARTBEATS_MAX);
        node.accepted(LeaderAnswer::default());
        assert_eq!(node.poll(202).unwrap().heartbeats.len(), 10);
    }

    #[tokio::test]
    async fn request_is_confirmed_only_by_a_report_sent_after_it() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        let mut waits = node.reporter.confirm(&key(1));
        let at = Position { index: 5, number: 0 };
        let answer = |status| LeaderAnswer {
            term: 3,
            applied: 9,
            statuses: vec![(key(1), status)],
            dismissed: vec![],
        };
        node.accepted(answer(TableStatus::Registered(at)));
        assert!(waits.try_recv().is_err(), "the report was sent before the request");
        node.poll(201).unwrap();
        node.accepted(answer(TableStatus::Removing));
        assert!(waits.try_recv().is_err() && node.sessions.not_registered.contains(&key(1)));
        node.poll(401).unwrap();
        node.failed(401);
        assert_eq!(node.poll(451).unwrap().confirm, [key(1)], "the query should be repeated");
        node.accepted(answer(TableStatus::Registered(at)));
        let status = RegistrationStatus::Registered { term: 3, incarnation: at, applied: 9 };
        assert_eq!(waits.await.unwrap(), status);
        assert!(!node.sessions.not_registered.contains(&key(1)));
    }

    #[test]
    fn brokers_omitted_from_a_reply_are_registered() {
        let mut node = node();
        node.hear(1, 1);
        node.poll(200).unwrap();
        let statuses = vec![(key(1), TableStatus::NotRegistered)];
        node.accepted(LeaderAnswer { statuses, ..LeaderAnswer::default() });
        assert!(node.sessions.not_registered.contains(&key(1)));
        node.sessions.heartbeat(Now::at(ms(300)), SessionId(1), &key(1), Strength::Weak, None).unwrap();
        node.poll(400).unwrap();
        node.accepted(LeaderAnswer::default());
        assert!(!node.sessions.not_registered.contains(&key(1)));
    }
}
