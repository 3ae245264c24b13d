//! The starts of nodes: one process per identity, and no way back in time.
//!
//! A node counts the starts of its data directory and draws a random id for each process. Every node remembers the
//! newest start of each other member, and what that member has acknowledged to it. A process whose number, vote or log
//! went back runs on an older copy of the directory. It may have forgotten votes and entries that it acknowledged: it
//! must not vote again. See `docs/design/identity.md`.

use crate::api::Directory;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering::{Equal, Less};
use std::collections::BTreeMap;
use std::io;
use std::sync::OnceLock;
use storage::marker::{Outdated, OutdatedStart, SeenStart};
use storage::{LogId, Vote};
use tokio_util::sync::CancellationToken;

/// One run of a node's process on its data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Start {
    /// How often the directory had been opened, this time included.
    pub(crate) number: u64,
    /// Random id of the process.
    pub(crate) process: u64,
}

/// What another node states of itself in a handshake.
#[derive(Debug, Clone)]
pub(crate) struct StatedStart {
    pub(crate) node_id: u64,
    pub(crate) directory_id: u128,
    pub(crate) start: Start,
    pub(crate) vote: Option<Vote>,
    pub(crate) last: Option<LogId>,
}

/// Why a node takes no Raft traffic of a process. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum StartRefusal {
    /// A start with this number, or a later one, was another process.
    #[error("its data directory has counted {stated} starts, and start {seen} was seen before")]
    OlderStart { stated: u64, seen: u64 },
    /// It knows no vote of a term in which it has voted.
    #[error("its data directory does not know that it voted in term {seen}")]
    OlderVote { seen: u64 },
    /// Entries that it has acknowledged are gone.
    #[error("its log ends before entry {acknowledged}, which it had acknowledged")]
    OlderLog { acknowledged: LogId },
    /// The process that was accepted before still answers at the node's address.
    #[error("another process is this node, and still answers at its address")]
    RunsTwice,
    /// A later start of the node was accepted meanwhile.
    #[error("a later start of this node was seen: this process is the one before, or a copy")]
    Replaced,
    /// The process says itself that its directory may not take part any more.
    #[error("its data directory may not take part in Raft any more")]
    Outdated(Outdated),
    /// Another process answers at the node's address, and this node knows neither of the two.
    #[error("another process answers at the address of this node")]
    AnotherAnswers,
}

impl StartRefusal {
    /// What the refusal proves of the refused process's directory, for good.
    pub(crate) fn outdates(self) -> Option<Outdated> {
        match self {
            Self::OlderStart { .. } | Self::OlderVote { .. } | Self::OlderLog { .. } => {
                Some(Outdated::OlderCopy)
            }
            Self::RunsTwice => Some(Outdated::RunsTwice),
            Self::Outdated(why) => Some(why),
            // Which of the two is the node itself does not follow.
            Self::Replaced | Self::AnotherAnswers => None,
        }
    }
}

/// This node's own start, and what it knows of the starts of others.
pub(crate) struct Starts {
    /// `None`: the data directory does not count starts, and nothing is checked.
    own: Option<Start>,
    outdated: OnceLock<OutdatedStart>,
    known: Mutex<BTreeMap<u64, MemberStart>>,
    /// Held while one of them is saved, so that the newest is saved last.
    saving: Mutex<()>,
    stop: CancellationToken,
}

struct MemberStart {
    directory_id: u128,
    start: Start,
    /// The process before, if it was seen.
    replaced: Option<u64>,
    /// The newest vote that the node has sent this one after it was durable.
    vote: Option<Vote>,
    /// The last entry that the node has acknowledged to this one, as a leader, and this one's vote.
    acknowledged: Option<(Vote, LogId)>,
    /// Ends the connections of this start.
    ended: CancellationToken,
}

/// Votes are ordered by term; within a term the leader's own vote is the later one.
fn rank(vote: Vote) -> (u64, bool) {
    (vote.term, vote.committed)
}

impl MemberStart {
    fn new(directory_id: u128, start: Start, ended: CancellationToken) -> Self {
        Self { directory_id, start, replaced: None, vote: None, acknowledged: None, ended }
    }

    /// The start that takes the place of another, if there was one: what was acknowledged stays.
    fn after(before: Option<&Self>, stated: &StatedStart, ended: CancellationToken) -> Self {
        let new = Self::new(stated.directory_id, stated.start, ended);
        let Some(before) = before else { return new };
        let replaced = Some(before.start.process);
        Self { replaced, vote: before.vote, acknowledged: before.acknowledged, ..new }
    }

    fn is_process(&self, stated: &StatedStart) -> bool {
        (self.directory_id, self.start.process) == (stated.directory_id, stated.start.process)
    }

    /// Whether what a process says counts for this start. The answer of another process, which may have been a copy, may
    /// come late. The vote with which a cluster is bootstrapped is never on disk.
    fn is_noted(&self, process: Option<u64>, vote: Vote) -> bool {
        process == Some(self.start.process) && vote.term > 0
    }

    /// Whether a later process may be this node: it has all that this one has promised.
    fn check(&self, stated: &StatedStart) -> Result<(), StartRefusal> {
        if self.replaced == Some(stated.start.process) {
            return Err(StartRefusal::Replaced);
        }
        let (number, seen) = (stated.start.number, self.start.number);
        if number <= seen {
            return Err(StartRefusal::OlderStart { stated: number, seen });
        }
        let vote = stated.vote.map(rank);
        if vote < self.vote.map(rank) {
            return Err(StartRefusal::OlderVote { seen: self.vote.map_or(0, |vote| vote.term) });
        }
        let Some((leader, acknowledged)) = self.acknowledged else { return Ok(()) };
        // A later leader may have truncated the entry. Under the same one the log only grows.
        match vote.cmp(&Some(rank(leader))) {
            Less => Err(StartRefusal::OlderVote { seen: leader.term }),
            Equal if stated.last < Some(acknowledged) => Err(StartRefusal::OlderLog { acknowledged }),
            _ => Ok(()),
        }
    }
}

impl Starts {
    /// With what the data directory has kept.
    pub(crate) fn new(
        own: Option<Start>,
        outdated: Option<OutdatedStart>,
        seen: Vec<SeenStart>,
        stop: CancellationToken,
    ) -> Self {
        let known = seen.into_iter().map(|seen| {
            let start = Start { number: seen.number, process: seen.process };
            (seen.node_id, MemberStart::new(seen.directory_id, start, stop.child_token()))
        });
        let known = Mutex::new(known.collect());
        Self {
            own,
            outdated: outdated.map(OnceLock::from).unwrap_or_default(),
            known,
            saving: Mutex::default(),
            stop,
        }
    }

    /// This node's own start; `None`: its directory does not count.
    pub(crate) fn own(&self) -> Option<Start> {
        self.own
    }

    /// Why this node may not take part in Raft any more, and since which start.
    pub(crate) fn outdated(&self) -> Option<OutdatedStart> {
        self.outdated.get().copied()
    }

    /// This node may not take part in Raft any more. Gives what to keep on disk, if this is news.
    pub(crate) fn set_outdated(&self, why: Outdated) -> Option<OutdatedStart> {
        let at = OutdatedStart { why, process: self.own?.process };
        self.outdated.set(at).is_ok().then_some(at)
    }

    /// The token that ends the connections of a process, if it is the one that is known of a member.
    pub(crate) fn known(&self, stated: &StatedStart) -> Option<CancellationToken> {
        let known = self.lock();
        let known = known.get(&stated.node_id).filter(|known| known.is_process(stated));
        known.map(|known| known.ended.clone())
    }

    /// Accepts the new process of a member, or refuses it. `there`: the processes that answer now at the addresses of the
    /// member. Gives the token that ends the connections of the process.
    pub(crate) fn accept(
        &self,
        stated: &StatedStart,
        there: &[StatedStart],
    ) -> Result<CancellationToken, StartRefusal> {
        let mut members = self.lock();
        let known = members.get(&stated.node_id).filter(|known| known.directory_id == stated.directory_id);
        if let Some(known) = known {
            if known.is_process(stated) {
                return Ok(known.ended.clone());
            }
            if there.iter().any(|other| known.is_process(other)) {
                return Err(StartRefusal::RunsTwice);
            }
            known.check(stated)?;
        }
        let is_there = there.iter().any(|other| other.start == stated.start);
        // An older copy that answers there proves nothing.
        let another = there.iter().any(|other| known.is_none_or(|known| known.check(other).is_ok()));
        if another && !is_there {
            return Err(StartRefusal::AnotherAnswers);
        }
        let new = MemberStart::after(known, stated, self.stop.child_token());
        let ended = new.ended.clone();
        if let Some(before) = members.insert(stated.node_id, new) {
            before.ended.cancel();
        }
        Ok(ended)
    }

    /// Saves which start of a member is known now, or that none is.
    pub(crate) fn save_seen(&self, node_id: u64, directory: &dyn Directory) -> io::Result<()> {
        let _saving = self.saving.lock();
        let seen = self.lock().get(&node_id).map(|known| {
            let (directory_id, Start { number, process }) = (known.directory_id, known.start);
            SeenStart { node_id, directory_id, number, process }
        });
        match seen {
            Some(seen) => directory.save_seen_start(seen),
            None => directory.forget_seen_start(node_id),
        }
    }

    /// Forgets these processes of a directory that is outdated, if one was accepted before, so that the node itself is not
    /// taken for the one that went back. Gives whether one was.
    pub(crate) fn forget(&self, node_id: u64, processes: [u64; 2]) -> bool {
        let mut known = self.lock();
        let is_known = known.get(&node_id).is_some_and(|known| processes.contains(&known.start.process));
        if is_known && let Some(known) = known.remove(&node_id) {
            known.ended.cancel();
        }
        is_known
    }

    /// Notes a vote that a member's process has sent after it was durable there.
    pub(crate) fn note_vote(&self, node_id: u64, process: Option<u64>, vote: Vote) {
        if let Some(known) = self.lock().get_mut(&node_id)
            && known.is_noted(process, vote)
            && known.vote.map(rank) < Some(rank(vote))
        {
            known.vote = Some(vote);
        }
    }

    /// Notes the last entry that a member's process has acknowledged to this node, which led by this vote.
    pub(crate) fn note_acknowledged(&self, node_id: u64, process: Option<u64>, leader: Vote, last: LogId) {
        if let Some(known) = self.lock().get_mut(&node_id)
            && known.is_noted(process, leader)
            && known.acknowledged.is_none_or(|(vote, at)| (rank(vote), at) < (rank(leader), last))
        {
            known.acknowledged = Some((leader, last));
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, MemberStart>> {
        self.known.lock()
    }
}

#[cfg(test)]
mod tests;
