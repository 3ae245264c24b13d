//! Tracks when each node was running and which peers it could reach, and so what it could know and decide.

use crate::host::Moment;
use crate::network::Disconnect;
use crate::roster::Roster;
use raft::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A running node that is isolated for this long has lost its majority, even allowing for late
/// packets.
const MAJORITY_LOST_AFTER: Duration = Duration::from_secs(2);

/// After a pause this long, a node does not trust a disconnect that predates it.
const LONG_PAUSE: Duration = Duration::from_millis(3_200);

/// A close that a pause has caused is read within this time after it. Just below the node's own second.
const OLD_CLOSE_WITHIN: Duration = Duration::from_millis(950);

/// After this long without a majority, a node may have noticed the loss.
const MAYBE_LOST_AFTER: Duration = Duration::from_millis(500);
/// A node may treat a pause this long as a long pause.
const MAYBE_LONG_PAUSE: Duration = Duration::from_millis(2_900);

/// How long a node may distrust disconnects after a partition, since stale traffic may precede them: a second
/// to reconnect to restarted peers, the node's own 10 s, and the broker's next heartbeat.
const DISTRUST_AFTER_PARTITION: Duration = Duration::from_secs(12);
const DISTRUST_AFTER_PAUSE: Duration = Duration::from_secs(3);

/// A sample counts as current for this long.
const SAMPLE_TOLERANCE: Duration = Duration::from_millis(40);

/// One process of a node.
#[derive(Debug)]
struct Process {
    started: Moment,
    ended: Option<Moment>,
    /// Intervals in which it was not running.
    paused: Vec<(Moment, Moment)>,
    /// Intervals in which it had no path to a majority.
    isolated: Vec<(Moment, Moment)>,
    /// Intervals in which it may have been without a majority.
    cut_off: Vec<(Moment, Moment)>,
}

/// Adds the time since the previous sample, `interval` ago, to a list of intervals.
fn extend(intervals: &mut Vec<(Moment, Moment)>, now: Moment, interval: Duration) {
    let begin = now.saturating_sub(interval);
    match intervals.last_mut() {
        Some((_, end)) if *end >= begin => *end = now,
        _ => intervals.push((begin, now)),
    }
}

impl Process {
    /// Returns the longest running time between `from` and `to` without a loss of majority, which resets the
    /// count.
    fn countable_idle(&self, from: Moment, to: Moment) -> Duration {
        let mut longest = Duration::ZERO;
        let mut from = from;
        for (begin, end) in self.isolated.iter().filter(|(begin, end)| *end >= *begin + MAJORITY_LOST_AFTER) {
            if *end > from && *begin < to {
                longest = longest.max(self.running_time(from, (*begin + MAJORITY_LOST_AFTER).min(to)));
                from = *end;
            }
        }
        longest.max(self.running_time(from, to))
    }

    /// Returns false if the process certainly lost its majority or had a long pause since the remote end
    /// last sent. Isolation at startup does not count, because it had no majority to lose.
    fn is_steady(&self, &Disconnect { last_sent, last_read, at: to, .. }: &Disconnect) -> bool {
        let longer = |intervals: &[(Moment, Moment)], than: Duration, from: Moment| {
            let before = |begin: &Moment| *begin <= self.started + SAMPLE_TOLERANCE;
            let mut later = intervals.iter().filter(|(begin, _)| !before(begin));
            later.any(|(begin, end)| *end > from && *end >= *begin + than && *begin + than < to)
        };
        // A pause that ended by then was followed by a heartbeat, and not at once by the close.
        let outlived = last_read.min(to.saturating_sub(OLD_CLOSE_WITHIN)) + SAMPLE_TOLERANCE;
        self.started <= last_sent
            && !longer(&self.isolated, MAJORITY_LOST_AFTER, last_sent)
            && !longer(&self.paused, LONG_PAUSE, last_sent.max(outlived))
    }

    fn distrusts_disconnects_until(&self) -> Moment {
        let last = |intervals: &[(Moment, Moment)], least: Duration, after: Duration| {
            let long = intervals.iter().filter(|(begin, end)| *end >= *begin + least);
            long.map(|(_, end)| *end + after).max().unwrap_or_default()
        };
        last(&self.cut_off, MAYBE_LOST_AFTER, DISTRUST_AFTER_PARTITION).max(last(
            &self.paused,
            MAYBE_LONG_PAUSE,
            DISTRUST_AFTER_PAUSE,
        ))
    }

    fn running_time(&self, from: Moment, to: Moment) -> Duration {
        let from = from.max(self.started);
        let to = self.ended.map_or(to, |ended| ended.min(to));
        let paused = self.paused.iter().map(|(begin, end)| (*end).min(to).saturating_sub((*begin).max(from)));
        to.saturating_sub(from).saturating_sub(paused.sum())
    }
}

/// A node's links to the other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Connectivity {
    pub(crate) is_running: bool,
    /// Running peers that are linked in both directions.
    pub(crate) linked_peers: Vec<NodeId>,
    /// Running peers that are linked in one direction only.
    pub(crate) half_linked_peers: Vec<NodeId>,
    /// Together with `linked_peers`, the node certainly has a majority.
    pub(crate) has_majority: bool,
    /// No chain of links, in any direction, leads to a majority.
    pub(crate) is_isolated: bool,
    /// Packet loss is low and disks are not stalled.
    pub(crate) healthy: bool,
}

#[derive(Default)]
pub(crate) struct Reachability {
    pub(crate) roster: Roster,
    processes: BTreeMap<NodeId, Vec<Process>>,
    connectivities: BTreeMap<NodeId, (Moment, Connectivity)>,
    /// Term, node and time of the latest election.
    leader: Option<(u64, NodeId, Moment)>,
}

impl Reachability {
    pub(crate) fn started(&mut self, now: Moment, node: NodeId) {
        self.processes.entry(node).or_default().push(Process {
            started: now,
            ended: None,
            paused: Vec::new(),
            isolated: Vec::new(),
            cut_off: Vec::new(),
        });
        self.connectivities.remove(&node);
    }

    pub(crate) fn ended(&mut self, now: Moment, node: NodeId) {
        if let Some(process) = self.processes.get_mut(&node).and_then(|processes| processes.last_mut()) {
            process.ended.get_or_insert(now);
        }
        self.connectivities.remove(&node);
    }

    /// Records a node's connectivity. The previous sample was `interval` ago.
    pub(crate) fn sample(
        &mut self,
        now: Moment,
        interval: Duration,
        node: NodeId,
        connectivity: Connectivity,
    ) {
        if let Some(process) = self.processes.get_mut(&node).and_then(|processes| processes.last_mut()) {
            if !connectivity.is_running {
                extend(&mut process.paused, now, interval);
            } else if connectivity.is_isolated {
                extend(&mut process.isolated, now, interval);
            }
            if connectivity.is_running && (!connectivity.has_majority || !connectivity.healthy) {
                extend(&mut process.cut_off, now, interval);
            }
        }
        let before = self.connectivities.remove(&node).filter(|(_, before)| *before == connectivity);
        self.connectivities.insert(node, before.unwrap_or((now, connectivity)));
    }

    pub(crate) fn elected(&mut self, now: Moment, term: u64, node: NodeId) {
        if self.leader.is_none_or(|(newest, ..)| newest < term) {
            self.leader = Some((term, node, now));
        }
    }

    pub(crate) fn forget_leader(&mut self) {
        self.leader = None;
    }

    /// Returns the most recently elected node.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.leader.map(|(_, node, _)| node)
    }

    /// Returns an upper bound on the idle time that a node could count between `from` and `to`. A process
    /// that started in between may rely on the other nodes' reports.
    pub(crate) fn countable_idle(&self, node: NodeId, from: Moment, to: Moment) -> Duration {
        let reported =
            self.processes.get(&node).and_then(|all| all.last()).is_some_and(|last| last.started > from);
        let relevant = self.processes.iter().filter(|(other, _)| reported || **other == node);
        let processes = relevant.flat_map(|(_, processes)| processes);
        processes.map(|process| process.countable_idle(from, to)).max().unwrap_or_default()
    }

    /// Whether a node neither lost its majority nor had a long pause since the remote end last sent. Borderline
    /// cases count as steady.
    pub(crate) fn is_steady(&self, disconnect: &Disconnect) -> bool {
        let processes = self.processes.get(&disconnect.node).into_iter().flatten();
        processes
            .rev()
            .find(|process| process.started <= disconnect.at)
            .is_some_and(|process| process.is_steady(disconnect))
    }

    /// Whether every node trusts disconnects at `now`.
    pub(crate) fn disconnects_are_trusted(&self, now: Moment) -> bool {
        self.processes
            .values()
            .filter_map(|all| all.last())
            .all(|process| process.distrusts_disconnects_until() <= now)
    }

    /// Returns the number of a node's current process, and its connectivity.
    pub(crate) fn connectivity(&self, node: NodeId) -> Option<(usize, &Connectivity)> {
        Some((self.processes.get(&node)?.len(), &self.connectivities.get(&node)?.1))
    }

    /// Returns the latest leader and the time of its election, once `warmup` has passed.
    pub(crate) fn established_leader(&self, now: Moment, warmup: Duration) -> Option<(NodeId, Moment)> {
        let (_, leader, elected) = self.leader?;
        (now >= elected + warmup).then_some((leader, elected))
    }

    /// Returns when the node became isolated, if it is running and isolated.
    pub(crate) fn isolated_since(&self, now: Moment, node: NodeId) -> Option<Moment> {
        let (begin, end) = self.processes.get(&node)?.last()?.isolated.last()?;
        (*end + SAMPLE_TOLERANCE >= now).then_some(*begin)
    }

    /// Whether the node was isolated at `at`, as confirmed by a later sample.
    pub(crate) fn is_isolated_at(&self, at: Moment, node: NodeId) -> bool {
        let isolated = self.processes.get(&node).and_then(|all| all.last()?.isolated.last());
        isolated.is_some_and(|(begin, end)| *begin <= at && *end >= at)
    }

    /// Returns the leader that can decide removals, the nodes that follow it, and the time since which it has
    /// had all available reports. Returns `None` if no node can decide or the leader was elected too
    /// recently.
    pub(crate) fn decider(&self, now: Moment, warmup: Duration) -> Option<Decider> {
        let (_, leader, elected) = self.leader?;
        let (since, connectivity) = self.connectivities.get(&leader)?;
        if !connectivity.is_running
            || !connectivity.healthy
            || !connectivity.has_majority
            || now < elected + warmup
        {
            return None;
        }
        // Reports to the previous leader are lost, except from nodes that also report to this one.
        let all = connectivity.linked_peers.len() + 1 == self.roster.nodes.len();
        let knows_since = if all { *since } else { elected.max(*since) };
        let followers = connectivity.linked_peers.iter().copied().filter(|node| {
            !self.roster.in_transit.contains(node)
                && self.connectivities.get(node).is_some_and(|(_, connectivity)| {
                    connectivity.is_running && connectivity.linked_peers.contains(&leader)
                })
        });
        Some(Decider { knows_since, nodes: std::iter::once(leader).chain(followers).collect() })
    }
}

/// The result of [`Reachability::decider`].
#[derive(Debug)]
pub(crate) struct Decider {
    pub(crate) knows_since: Moment,
    pub(crate) nodes: Vec<NodeId>,
}
