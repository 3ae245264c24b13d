//! A model of the log's contents after a sequence of operations.

use super::content::entry;
use std::collections::BTreeMap;
use std::io;
use storage::log::Log;
use storage::{LogId, Vote};

/// One call to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Appends `count` entries of one term, starting at index `first`.
    Append { term: u64, first: u64, count: u64 },
    /// Saves a vote.
    Vote(Vote),
    /// Removes all entries after this one.
    TruncateAfter(LogId),
    /// Removes all entries up to and including this one.
    Purge(LogId),
}

/// The state of a log. Payloads are omitted because they derive from the log ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Model {
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    /// Maps each index to its term.
    pub terms: BTreeMap<u64, u64>,
}

impl Model {
    pub fn apply(&mut self, operation: Operation) {
        match operation {
            Operation::Append { term, first, count } => {
                self.terms.extend((first..first + count).map(|index| (index, term)));
            }
            Operation::Vote(vote) => self.vote = Some(vote),
            Operation::TruncateAfter(last) => self.terms.retain(|index, _| *index <= last.index),
            Operation::Purge(upto) => {
                self.terms.retain(|index, _| *index > upto.index);
                self.purged = Some(upto);
            }
        }
    }

    /// Returns the last entry, or the last purged entry if the log is empty.
    pub fn last(&self) -> Option<LogId> {
        let last = self.terms.last_key_value().map(|(&index, &term)| LogId { term, index });
        last.or(self.purged)
    }

    /// Returns the id of the entry at an index.
    pub fn id(&self, index: u64) -> Option<LogId> {
        self.terms.get(&index).map(|&term| LogId { term, index })
    }

    /// Groups consecutive entries of the same term as (term, first index, count).
    pub fn runs(&self) -> Vec<(u64, u64, u64)> {
        let mut runs: Vec<(u64, u64, u64)> = Vec::new();
        for (&index, &term) in &self.terms {
            match runs.last_mut() {
                Some((last, first, count)) if *last == term && *first + *count == index => *count += 1,
                _ => runs.push((term, index, 1)),
            }
        }
        runs
    }

    /// Reads the whole log and verifies each entry's payload.
    pub fn read(log: &dyn Log) -> io::Result<Self> {
        const READ_BYTES_MAX: usize = 4 << 20;
        let state = log.state();
        let mut model = Self { vote: state.vote, purged: state.purged, terms: BTreeMap::new() };
        let mut next = state.purged.map_or(0, |purged| purged.index + 1);
        let end = state.last.map_or(0, |last| last.index + 1);
        while next < end {
            for found in log.read(next..end, READ_BYTES_MAX)? {
                if found.id.index != next || found != entry(found.id) {
                    return Err(io::Error::other(format!("wrong entry {} at index {next}", found.id)));
                }
                model.terms.insert(next, found.id.term);
                next += 1;
            }
        }
        if model.last() != state.last {
            return Err(io::Error::other(format!(
                "the log reports {state:?} but ends at {:?}",
                model.last()
            )));
        }
        if state.committed > state.last {
            return Err(io::Error::other(format!("committed beyond the end: {state:?}")));
        }
        Ok(model)
    }
}
