//! What a replica keeps on disk. Offsets count messages instead of bytes.

use super::Release;
use crate::invariants::losses::Loss;

/// An entry of the epoch file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Epoch {
    pub(super) number: i32,
    pub(super) start: usize,
}

#[derive(Default)]
pub(crate) struct Store {
    pub(crate) log: Vec<u64>,
    pub(super) epochs: Vec<Epoch>,
    pub(super) confirmed: usize,
    /// For the invariants: why the log may lack messages that the replica has reported.
    pub(crate) flaw: Option<Loss>,
    /// For the invariants: the epoch file has missed an entry.
    pub(super) has_misfiled: bool,
}

impl Store {
    pub(super) fn last_epoch(&self) -> Epoch {
        self.epochs.last().copied().unwrap_or(Epoch { number: -1, start: 0 })
    }

    /// The epoch in the replica's heartbeats.
    pub(crate) fn shown_epoch(&self) -> i32 {
        self.last_epoch().number
    }

    /// The length of the log, if it has reached this epoch.
    pub(crate) fn length_in(&self, epoch: i32) -> Option<usize> {
        (self.last_epoch().number >= epoch).then_some(self.log.len())
    }

    /// An epoch is skipped unless both its number and its start exceed the last one's.
    pub(super) fn record(&mut self, epoch: Epoch) {
        if self.epochs.last().is_none_or(|last| epoch.number > last.number && epoch.start > last.start) {
            self.epochs.push(epoch);
        }
        self.has_misfiled |= !self.epochs.contains(&epoch);
    }

    pub(super) fn begin_epoch(&mut self, number: i32) {
        self.epochs.retain(|epoch| epoch.number < number);
        self.record(Epoch { number, start: self.log.len() });
    }

    /// A last entry that starts beyond the log counts as endless.
    pub(super) fn end_of(&self, epoch: Epoch) -> usize {
        let end = if epoch.start > self.log.len() { usize::MAX } else { self.log.len() };
        self.epochs.iter().find(|next| next.number > epoch.number).map_or(end, |next| next.start)
    }

    /// Cuts the log to the end of the newest epoch that `peer` has too, without comparing messages. Returns the
    /// offset to report, or `None` if there is no such epoch.
    pub(super) fn truncate_for(&mut self, peer: &Self, release: Release) -> Option<usize> {
        if self.epochs.is_empty() {
            return Some(self.log.len());
        }
        let common = *self.epochs.iter().rfind(|epoch| peer.epochs.contains(epoch))?;
        let cut = self.end_of(common).min(peer.end_of(common));
        if cut < self.log.len() {
            self.log.truncate(cut);
            self.confirmed = self.confirmed.min(cut);
        }
        if release == Release::V533 {
            self.epochs.retain(|epoch| epoch.start < cut);
        }
        Some(cut)
    }

    /// A power cut. The epoch file may then be ahead of the log.
    pub(crate) fn lose_tail(&mut self, messages: usize) {
        self.log.truncate(self.log.len().saturating_sub(messages));
        self.confirmed = self.confirmed.min(self.log.len());
        self.flaw.get_or_insert(Loss::AllCopies);
    }

    /// The epoch file and the confirmed offset survive.
    pub(super) fn lose_log(&mut self) {
        self.log.clear();
        self.flaw.get_or_insert(Loss::AllCopies);
    }

    /// What the manual tells an operator to do with a replica that cannot follow.
    pub(crate) fn wipe(&mut self) {
        *self = Self { flaw: Some(Loss::AllCopies), has_misfiled: self.has_misfiled, ..Self::default() };
    }
}
