//! Finds the topics that a master no longer has.
//!
//! Nothing marks a registration as partial. But every complete round of registrations lists the master's *own
//! topic*, the one with the broker's name. If such a registration has fewer topics than the table, a *tally*
//! collects what the connection lists from then on. Topics that it does not see are dropped.

use crate::remoting::protocol::registration::{PartialRegistration, name_digest};
use std::sync::Arc;
use storage::command::Name;
use storage::{ClusterVersion, RouteInfo};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The own topic can move between the parts of a split registration, so only three of them enclose a whole round.
const ROUNDS_NEEDED: u32 = 3;

/// The topics that a master has listed in consecutive registrations on one connection.
#[derive(Debug)]
pub(super) struct Tally {
    /// A topic that was set after this revision may be newer than the registrations.
    opened_at: u64,
    /// Sorted digests. A collision can only keep a topic.
    names: Vec<u32>,
    /// The number of registrations that listed the own topic.
    rounds: u32,
    charge: Option<OwnedSemaphorePermit>,
}

/// The result of counting a registration.
#[derive(Debug, Default)]
pub(super) struct Count {
    /// The tally for the next registration, unless it has ended.
    pub(super) tally: Option<Tally>,
    /// The topics to drop, sorted.
    pub(super) unlisted: Vec<Name>,
}

/// Returns whether a master's registration marks a round. An update of only the own topic does not.
pub(super) fn marks_round(body: &PartialRegistration) -> bool {
    body.topic_count() > 1 && body.may_list(&body.registration.broker)
}

impl Tally {
    /// Adds a registration to a copy of the `open` tally, or opens one. So counting it again changes nothing.
    pub(super) fn count(open: Option<&Self>, table: &RouteInfo, body: &PartialRegistration) -> Count {
        let mut names = body.name_digests();
        names.extend(open.iter().flat_map(|open| &open.names));
        names.sort();
        names.dedup();
        names.shrink_to_fit();
        let tally = Self {
            opened_at: open.map_or_else(|| table.revision().map_or(0, |id| id.index), |open| open.opened_at),
            names,
            rounds: open.map_or(0, |open| open.rounds) + u32::from(marks_round(body)),
            charge: None,
        };
        if tally.rounds < ROUNDS_NEEDED {
            return Count { tally: Some(tally), unlisted: Vec::new() };
        }
        Count { tally: None, unlisted: tally.unlisted(table, body) }
    }

    fn unlisted(&self, table: &RouteInfo, body: &PartialRegistration) -> Vec<Name> {
        let (broker, cluster) = (&body.registration.broker, &body.registration.cluster);
        let is_unlisted = |topic: &Name| self.names.binary_search(&name_digest(topic)).is_err();
        // A round lists the cluster's topic too. Without it, these may have been batch updates.
        let is_partial = table.queue(cluster, broker).is_some() && is_unlisted(cluster);
        if is_partial || table.cluster_version() < ClusterVersion::SEVENTH {
            return Vec::new();
        }
        let is_old =
            |topic: &Name| table.topic_row(topic).is_some_and(|row| row.version.index <= self.opened_at);
        let topics = table.topics_of([broker]).into_iter();
        topics.filter(|topic| is_unlisted(topic) && is_old(topic)).cloned().collect()
    }

    /// Takes one of `permits` for each name. Returns `None` if there are too few.
    pub(super) fn charged(mut self, permits: &Arc<Semaphore>) -> Option<Self> {
        let names = u32::try_from(self.names.len()).ok()?;
        self.charge = Some(Arc::clone(permits).try_acquire_many_owned(names).ok()?);
        Some(self)
    }
}
