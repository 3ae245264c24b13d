//! Sends session checks and pings to the other members. Pings tell a leaderless node whether it still reaches a majority,
//! which distinguishes an election from a partition.

use super::clock::Now;
use super::messages::{Message, SessionCheck};
use raft::CONTACT_TIMEOUT;
use raft::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A node that has not reached its leader for this long pings the voters.
pub(super) const PING_AFTER: Duration = Duration::from_millis(400);
const PING_EVERY: Duration = Duration::from_millis(200);

/// The members and their reachability from this node.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Whether this node is a voter.
    pub(super) votes: bool,
    pub(super) others: BTreeMap<NodeId, Peer>,
}

/// Another member. All times are running time.
#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) votes: bool,
    /// At most one session check or ping is in flight, so that none pile up for an unresponsive node.
    pub(super) in_flight: bool,
    answered: Option<Duration>,
    ping_due: Duration,
    checked: Option<SessionCheck>,
}

impl Peers {
    /// Syncs with the membership, given as `(id, is_voter)` pairs.
    pub(super) fn set_members(&mut self, this_node: NodeId, members: &[(NodeId, bool)]) {
        self.votes = members.contains(&(this_node, true));
        self.others.retain(|other, _| members.iter().any(|(node, _)| node == other));
        for &(node, votes) in members.iter().filter(|(node, _)| *node != this_node) {
            self.others.entry(node).or_default().votes = votes;
        }
    }

    /// Returns whether any member is known.
    pub(super) fn are_known(&self) -> bool {
        self.votes || !self.others.is_empty()
    }

    pub(super) fn answered(&mut self, now: Now, from: NodeId) {
        self.others.entry(from).and_modify(|peer| peer.answered = Some(now.running));
    }

    /// Returns whether a majority of the voters has replied within [`CONTACT_TIMEOUT`], counting this node if it
    /// votes.
    pub(super) fn has_majority(&self, now: Now) -> bool {
        let voters = self.others.values().filter(|peer| peer.votes);
        let reached = voters.clone().filter_map(|peer| peer.answered);
        let reached = reached.filter(|at| now.running <= *at + CONTACT_TIMEOUT).count();
        (reached + usize::from(self.votes)) * 2 > voters.count() + usize::from(self.votes)
    }
}

impl Peer {
    /// Returns the next message for this peer: the newest session check if it has not been sent, or else a ping if
    /// one is wanted and due.
    pub(super) fn poll(&mut self, now: Now, check: Option<SessionCheck>, ping: bool) -> Option<Message> {
        if self.in_flight {
            return None;
        }
        let checked = std::mem::replace(&mut self.checked, check);
        let mut message = check.filter(|_| check != checked).map(Message::SessionCheck);
        if message.is_none() && ping && self.votes && now.running >= self.ping_due {
            self.ping_due = now.running + PING_EVERY;
            message = Some(Message::Ping);
        }
        self.in_flight = message.is_some();
        message
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::ms;
    use super::*;

    const MEMBERS: [(NodeId, bool); 4] = [(1, true), (2, true), (3, true), (4, false)];

    fn now(n: u64) -> Now {
        Now { running: ms(n), in_service: ms(0) }
    }

    #[test]
    fn majority_requires_recent_replies_from_voters() {
        let mut peers = Peers::default();
        peers.set_members(1, &MEMBERS);
        peers.answered(now(100), 4);
        assert!(!peers.has_majority(now(100)), "a learner must not count");
        peers.answered(now(100), 3);
        assert!(peers.has_majority(now(1_100)));
        assert!(!peers.has_majority(now(1_101)));
        peers.set_members(4, &MEMBERS);
        assert!(!peers.has_majority(now(100)), "a learner needs two voters");
        peers.set_members(4, &[(4, true)]);
        assert!(peers.has_majority(now(0)), "a single node is its own majority");
    }

    #[test]
    fn pings_are_rate_limited_and_go_only_to_voters() {
        let mut peers = Peers::default();
        peers.set_members(1, &MEMBERS);
        let due = [(0, 2), (0, 3), (199, 2), (200, 2), (200, 4)].map(|(at, to)| {
            let peer = peers.others.get_mut(&to).unwrap();
            peer.in_flight = false;
            peer.poll(now(at), None, true) == Some(Message::Ping)
        });
        assert_eq!(due, [true, true, false, true, false]);
    }

    #[test]
    fn newest_check_is_sent_once_after_the_one_in_flight() {
        let mut peer = Peer::default();
        let check = |number| Some(SessionCheck { term: 7, number });
        assert_eq!(peer.poll(now(0), check(1), false), check(1).map(Message::SessionCheck));
        assert_eq!(peer.poll(now(0), check(2), false), None);
        peer.in_flight = false;
        assert_eq!(peer.poll(now(0), check(2), false), check(2).map(Message::SessionCheck));
        peer.in_flight = false;
        assert_eq!(peer.poll(now(0), check(2), false), None);
    }
}
