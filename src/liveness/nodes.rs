//! The sessions of all nodes as the leader knows them: its own at once, the others from their reports.

use super::clock::Now;
use super::messages::{End, FullReport, Report, SessionChange, SessionReport};
use super::peers::Peers;
use super::{NodeStatus, Strength};
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use storage::route_info::BrokerKey;

/// A node is reachable while its last report is younger than this. Also the longest wait for its full report and for
/// its answer to a probe.
pub(super) const REACHABLE_FOR: Duration = Duration::from_secs(1);
/// Former processes of a node whose late reports are recognised.
const FORMER_PROCESSES: usize = 8;
/// How late a report of a former process can arrive.
const LATE_REPORTS: Duration = Duration::from_secs(10);

/// A node with its sessions. All moments are running time.
#[derive(Debug, Default)]
pub(super) struct NodeView {
    pub(super) process: Option<u64>,
    /// Its former processes, and until when a report of each may arrive.
    former: VecDeque<(u64, Duration)>,
    sequence: u64,
    /// Until when the leader waits for its first report.
    awaited_until: Duration,
    last_report: Option<Duration>,
    pub(super) reachable: bool,
    /// Whether it votes; `None` unless it is another member.
    votes: Option<bool>,
    /// The strongest session of each broker there.
    pub(super) sessions: BTreeMap<BrokerKey, Strength>,
    /// Its disconnects that were settled since the last answer to it.
    pub(super) settled: BTreeSet<BrokerKey>,
    pub(super) probe_answered: u64,
}

impl NodeView {
    fn is_awaited(&self, now: Now) -> bool {
        self.process.is_none() && now.running <= self.awaited_until
    }

    /// Whether a report follows the one before.
    pub(super) fn is_next(&self, now: Now, report: &Report) -> bool {
        let same_process = self.process == Some(report.process);
        match &report.sessions {
            SessionReport::Full(_) if same_process => report.sequence > self.sequence,
            // It may be a late one of a former process. Not for ever: reports of two processes that began one after the
            // other can arrive in the wrong order.
            SessionReport::Full(_) => {
                !self.former.iter().any(|(former, until)| *former == report.process && now.running < *until)
            }
            // A node that was unreachable has to say when it heard its brokers: it may not have read yet what waits in
            // its sockets.
            SessionReport::Incremental(_) => {
                same_process && self.reachable && report.sequence == self.sequence + 1
            }
        }
    }

    /// Notes that the next report came. If that is of a new process, gives the brokers with a session at the former one.
    pub(super) fn accept(&mut self, now: Now, report: &Report) -> Vec<BrokerKey> {
        (self.sequence, self.last_report, self.reachable) = (report.sequence, Some(now.running), true);
        let former = self.process.replace(report.process).filter(|former| *former != report.process);
        let Some(former) = former else { return Vec::new() };
        self.former.push_front((former, now.running + LATE_REPORTS));
        self.former.truncate(FORMER_PROCESSES);
        self.settled.clear();
        self.probe_answered = 0;
        std::mem::take(&mut self.sessions).into_keys().collect()
    }

    /// Takes the sessions of a full report over, and gives the changes that lead to them. A session that vanished, and not
    /// by the peer, was ended by the node. When the sessions of the `first` report opened is not known: they only hold
    /// their brokers.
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
    /// The view of a node; an empty one when the node is new to this leader.
    pub(super) fn view(&mut self, now: Now, node: NodeId) -> &mut NodeView {
        let awaited_until = now.running + REACHABLE_FOR;
        self.views.entry(node).or_insert_with(|| NodeView { awaited_until, ..NodeView::default() })
    }

    /// Follows the members. One that left counts until it is unreachable. Gives the brokers with a session at a node that
    /// is dropped.
    pub(super) fn set_members(&mut self, now: Now, peers: &Peers) -> Vec<BrokerKey> {
        self.views.values_mut().for_each(|view| view.votes = None);
        peers.others.iter().for_each(|(node, peer)| self.view(now, *node).votes = Some(peer.votes));
        let dropped = self.views.extract_if(.., |_, view| view.votes.is_none() && !view.reachable);
        dropped.flat_map(|(_, view)| view.sessions.into_keys()).collect()
    }

    /// Finds nodes whose reports have ceased. Gives the brokers with a session there.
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

    /// The disconnects that a node may drop.
    pub(super) fn take_settled(&mut self, node: NodeId) -> Vec<BrokerKey> {
        self.views.get_mut(&node).into_iter().flat_map(|view| std::mem::take(&mut view.settled)).collect()
    }

    /// Whether each voter has sent its full report or is unreachable.
    pub(super) fn all_voters_known(&self, now: Now) -> bool {
        !self.views.values().any(|view| view.votes == Some(true) && view.is_awaited(now))
    }

    /// Whether a broker has a session at any reachable node.
    pub(super) fn has_session(&self, broker: &BrokerKey) -> bool {
        self.views.values().any(|view| view.reachable && view.sessions.contains_key(broker))
    }

    /// Whether all other members that are reachable, or still awaited, have answered a probe.
    pub(super) fn answered(&self, now: Now, number: u64) -> bool {
        let probed = |view: &&NodeView| view.votes.is_some() && (view.reachable || view.is_awaited(now));
        self.views.values().filter(probed).all(|view| view.probe_answered >= number)
    }

    pub(super) fn status(&self, now: Now) -> impl Iterator<Item = NodeStatus> {
        self.views.iter().map(move |(node, view)| NodeStatus {
            node: *node,
            reachable: view.reachable,
            since_report: view.last_report.map(|at| now.running.saturating_sub(at)),
        })
    }
}
