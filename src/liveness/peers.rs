//! Probes and pings to the other members, and whether this node reaches a majority while it has no leader. During an
//! election it does, when it is cut off it does not.

use super::clock::{CONTACT_FOR, Now};
use super::messages::{Message, Probe};
use raft::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A node that has not reached its leader for this long pings the voters.
pub(super) const PING_AFTER: Duration = Duration::from_millis(400);
const PING_EVERY: Duration = Duration::from_millis(200);

/// The members as this node reaches them.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Whether this node is a voter.
    votes: bool,
    pub(super) others: BTreeMap<NodeId, Peer>,
}

/// Another member. All moments are running time.
#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) votes: bool,
    /// One probe or ping is on its way at a time, so that none pile up for a node that does not answer.
    pub(super) in_flight: bool,
    answered: Option<Duration>,
    ping_due: Duration,
    probed: Option<Probe>,
}

impl Peers {
    /// Follows the members, `(id, votes)`.
    pub(super) fn set_members(&mut self, this_node: NodeId, members: &[(NodeId, bool)]) {
        self.votes = members.contains(&(this_node, true));
        self.others.retain(|other, _| members.iter().any(|(node, _)| node == other));
        for &(node, votes) in members.iter().filter(|(node, _)| *node != this_node) {
            self.others.entry(node).or_default().votes = votes;
        }
    }

    /// Whether any member is known.
    pub(super) fn are_known(&self) -> bool {
        self.votes || !self.others.is_empty()
    }

    pub(super) fn answered(&mut self, now: Now, from: NodeId) {
        self.others.entry(from).and_modify(|peer| peer.answered = Some(now.running));
    }

    /// Whether a majority of the voters, this node included if it is one, has answered within [`CONTACT_FOR`].
    pub(super) fn has_majority(&self, now: Now) -> bool {
        let voters = self.others.values().filter(|peer| peer.votes);
        let reached = voters.clone().filter_map(|peer| peer.answered);
        let reached = reached.filter(|at| now.running <= *at + CONTACT_FOR).count();
        (reached + usize::from(self.votes)) * 2 > voters.count() + usize::from(self.votes)
    }
}

impl Peer {
    /// The next message to it: this leader's newest probe, once, or else a ping if one is wanted and due.
    pub(super) fn poll(&mut self, now: Now, probe: Option<Probe>, ping: bool) -> Option<Message> {
        if self.in_flight {
            return None;
        }
        let probed = std::mem::replace(&mut self.probed, probe);
        let mut message = probe.filter(|_| probe != probed).map(Message::Probe);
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
    fn a_majority_of_the_voters_must_have_answered_lately() {
        let mut peers = Peers::default();
        peers.set_members(1, &MEMBERS);
        peers.answered(now(100), 4);
        assert!(!peers.has_majority(now(100)), "a learner is no voter");
        peers.answered(now(100), 3);
        assert!(peers.has_majority(now(1_100)));
        assert!(!peers.has_majority(now(1_101)));
        peers.set_members(4, &MEMBERS);
        assert!(!peers.has_majority(now(100)), "a learner needs two voters");
        peers.set_members(4, &[(4, true)]);
        assert!(peers.has_majority(now(0)), "a node alone is its majority");
    }

    #[test]
    fn pings_are_paced_and_go_to_voters() {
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
    fn the_newest_probe_goes_once_and_after_the_one_on_its_way() {
        let mut peer = Peer::default();
        let probe = |number| Some(Probe { term: 7, number });
        assert_eq!(peer.poll(now(0), probe(1), false), probe(1).map(Message::Probe));
        assert_eq!(peer.poll(now(0), probe(2), false), None);
        peer.in_flight = false;
        assert_eq!(peer.poll(now(0), probe(2), false), probe(2).map(Message::Probe));
        peer.in_flight = false;
        assert_eq!(peer.poll(now(0), probe(2), false), None);
    }
}
