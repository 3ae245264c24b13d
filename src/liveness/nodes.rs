//! The leader's view of all nodes' sessions. Its own sessions are updated directly; those of other nodes come
//! from reports.

use super::clock::Now;
use super::messages::{End, Findings, FullReport, Report, SessionChange, SessionReport};
use super::peers::Peers;
use super::{NodeStatus, Strength};
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use storage::Position;
use storage::route_info::BrokerKey;

/// A node counts as reachable for this long after its last report. This also bounds the wait for its full
/// report and for its answer to a session check.
pub(super) const REACHABLE_FOR: Duration = Duration::from_secs(1);
/// How many of a node's previous processes are remembered, to recognize their late reports.
const FORMER_PROCESSES: usize = 8;
/// How late a report from a previous process can arrive.
const LATE_REPORTS: Duration = Duration::from_secs(10);

/// A node and its sessions. All times are running time.
#[derive(Debug, Default)]
pub(super) struct NodeView {
    pub(super) process: Option<u64>,
    /// The node's previous processes, each with the time until which its reports may arrive.
    former: VecDeque<(u64, Duration)>,
    sequence: u64,
    /// The deadline for the node's first report.
    awaited_until: Duration,
    last_report: Option<Duration>,
    pub(super) reachable: bool,
    /// Whether the node is a voter. `None` for this node and for non-members.
    votes: Option<bool>,
    /// Each broker's strongest session on the node.
    pub(super) sessions: BTreeMap<BrokerKey, Strength>,
    /// For each strong session that has dismissed a disconnect: the registration that the disconnect named.
    pub(super) vouched: BTreeMap<BrokerKey, Position>,
    pub(super) findings: Findings,
    /// The node's disconnects that were dismissed since the last reply to it.
    pub(super) dismissed: BTreeSet<BrokerKey>,
    pub(super) check_answered: u64,
}

impl NodeView {
    fn is_awaited(&self, now: Now) -> bool {
        self.process.is_none() && now.running <= self.awaited_until
    }

    /// Returns whether a report is in sequence.
    pub(super) fn is_next(&self, now: Now, report: &Report) -> bool {
        let same_process = self.process == Some(report.process);
        match &report.sessions {
            SessionReport::Full(_) if same_process => report.sequence > self.sequence,
            // Reject late reports from a previous process, but only for a while: reports from two successive
            // processes can arrive out of order.
            SessionReport::Full(_) => {
                !self.former.iter().any(|(former, until)| *former == report.process && now.running < *until)
            }
            // A node that was unreachable must send its idle times in a full report, because it may still
            // have unread data in its sockets.
            SessionReport::Incremental(_) => {
                same_process && self.reachable && report.sequence == self.sequence + 1
            }
        }
    }

    /// Records an in-sequence report. If it comes from a new process, returns the brokers that had a session
    /// with the previous one.
    pub(super) fn accept(&mut self, now: Now, report: &Report) -> Vec<BrokerKey> {
        self.sequence = report.sequence;
        self.last_report = Some(now.running);
        self.reachable = true;
        let former = self.process.replace(report.process).filter(|former| *former != report.process);
        let Some(former) = former else { return Vec::new() };
        self.former.push_front((former, now.running + LATE_REPORTS));
        self.former.truncate(FORMER_PROCESSES);
        self.dismissed.clear();
        self.vouched.clear();
        self.check_answered = 0;
        std::mem::take(&mut self.sessions).into_keys().collect()
    }

    /// Replaces the sessions with those in a full report, and returns the resulting changes. A missing
    /// session counts as closed by the node unless the report says otherwise. If `first` is set, the start
    /// times are unknown, so the sessions delay removals but do not resolve pending disconnects.
    pub(super) fn replace(&mut self, full: &FullReport, first: bool) -> Vec<SessionChange> {
        let sessions = full.sessions.iter().map(|(broker, strength, _)| (broker.clone(), *strength));
        let before = std::mem::replace(&mut self.sessions, sessions.collect());
        let left = |broker: &BrokerKey| self.sessions.get(broker).copied();
        let weakened = before.iter().filter(|(broker, had)| left(broker) < Some(**had));
        let mut ends: BTreeMap<_, _> = weakened.map(|(broker, _)| (broker, End::ByNode)).collect();
        for (broker, ..) in full.departed.iter().filter(|(.., by_peer)| *by_peer) {
            ends.entry(broker).and_modify(|end| *end = End::ByPeer);
        }
        ends.extend(full.disconnects.iter().map(|(broker, at)| (broker, End::Disconnect(*at))));
        let opened = self.sessions.iter().filter(|(broker, has)| !first && before.get(broker) < Some(has));
        let opened = opened.map(|(broker, has)| SessionChange::Opened(broker.clone(), *has));
        let ended = ends.into_iter().map(|(key, end)| SessionChange::Ended(key.clone(), left(key), end));
        opened.chain(ended).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Nodes {
    views: BTreeMap<NodeId, NodeView>,
}

impl Nodes {
    /// Returns the view of a node, creating an empty one if the node is new to this leader.
    pub(super) fn view(&mut self, now: Now, node: NodeId) -> &mut NodeView {
        let awaited_until = now.running + REACHABLE_FOR;
        self.views.entry(node).or_insert_with(|| NodeView { awaited_until, ..NodeView::default() })
    }

    /// Syncs with the membership, and returns the brokers that had a session on a dropped node. A departed
    /// member is dropped only once it is unreachable.
    pub(super) fn set_members(&mut self, now: Now, peers: &Peers) -> Vec<BrokerKey> {
        for view in self.views.values_mut() {
            view.votes = None;
        }
        for (node, peer) in &peers.others {
            self.view(now, *node).votes = Some(peer.votes);
        }
        let dropped = self.views.extract_if(.., |_, view| view.votes.is_none() && !view.reachable);
        dropped.flat_map(|(_, view)| view.sessions.into_keys()).collect()
    }

    /// Marks nodes that stopped reporting as unreachable, and returns the brokers with a session there.
    pub(super) fn sweep(&mut self, now: Now) -> Vec<BrokerKey> {
        let mut lost = Vec::new();
        for view in self.views.values_mut() {
            if view.reachable && view.last_report.is_some_and(|at| now.running > at + REACHABLE_FOR) {
                view.reachable = false;
                lost.extend(view.sessions.keys().cloned());
            }
        }
        lost
    }

    /// Takes the dismissed disconnects, which the node may drop.
    pub(super) fn take_dismissed(&mut self, node: NodeId) -> Vec<BrokerKey> {
        self.views.get_mut(&node).into_iter().flat_map(|view| std::mem::take(&mut view.dismissed)).collect()
    }

    /// Returns whether every voter has sent a full report or is unreachable.
    pub(super) fn all_voters_known(&self, now: Now) -> bool {
        !self.views.values().any(|view| view.votes == Some(true) && view.is_awaited(now))
    }

    pub(super) fn reachable(&self) -> impl Iterator<Item = &NodeView> {
        self.views.values().filter(|view| view.reachable)
    }

    /// Returns whether a broker has a session on any reachable node.
    pub(super) fn has_session(&self, broker: &BrokerKey) -> bool {
        self.with_session(broker).next().is_some()
    }

    /// Returns the reachable nodes on which a broker has a session.
    pub(super) fn with_session(&self, broker: &BrokerKey) -> impl Iterator<Item = NodeId> {
        let views =
            self.views.iter().filter(|(_, view)| view.reachable && view.sessions.contains_key(broker));
        views.map(|(node, _)| *node)
    }

    /// Returns whether every other member that is reachable or still expected to report has answered a session check.
    pub(super) fn answered(&self, now: Now, number: u64) -> bool {
        let checked = |view: &&NodeView| view.votes.is_some() && (view.reachable || view.is_awaited(now));
        self.views.values().filter(checked).all(|view| view.check_answered >= number)
    }

    pub(super) fn status(&self, now: Now) -> impl Iterator<Item = NodeStatus> {
        self.views.iter().map(move |(node, view)| NodeStatus {
            node: *node,
            reachable: view.reachable,
            since_report: view.last_report.map(|at| now.running.saturating_sub(at)),
        })
    }
}
