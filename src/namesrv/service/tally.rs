//! Finds the topics that a master no longer has.
//!
//! Nothing marks a registration as partial. But every complete round of registrations lists the master's *own
//! topic*, the one with the broker's name. If such a registration has fewer topics than the table, a *tally*
//! collects what the connection lists from then on. Topics that it does not see are dropped.
//!
//! Static mappings are counted in the same way, since only the last part of a split registration lists them.
//!
//! A master that creates topics on demand is the exception. It may still hold messages of a topic that it has lost,
//! and only the route brings the next send, which recreates the topic. So its unlisted topics are *kept*.

use crate::remoting::protocol::registration::{PartialRegistration, name_digest};
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::{Name, QueueConfig, StaticTopicInfo};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use twox_hash::XxHash3_64;

/// The own topic can move between the parts of a split registration, so only three of them enclose a whole round.
const ROUNDS_NEEDED: u32 = 3;

/// A broker creates a topic on demand if this one has [`PERM_INHERIT`].
const TEMPLATE_TOPIC: Name = Name::new_static("TBW102");
const PERM_INHERIT: i32 = 1;
/// A broker creates these topics for its consumers, without a route.
const RETRY_PREFIX: &str = "%RETRY%";

/// The topics that a master has listed in consecutive registrations on one connection.
#[derive(Debug)]
pub(super) struct Tally {
    opened_at: u64,
    /// Sorted digests of topics and of mappings. A collision can only keep a topic.
    names: Vec<u32>,
    /// The sorted [`queues_digest`]s and [`epoch_digest`]s of what the table had and the first registration lacked. Anything else in the table
    /// may be newer than the registrations.
    suspects: Arc<[u32]>,
    /// The number of registrations that listed the own topic.
    rounds: u32,
    creates_topics: bool,
    charge: Option<OwnedSemaphorePermit>,
}

/// The result of counting a registration.
#[derive(Debug, Default)]
pub(super) struct Count {
    /// The tally for the next registration, unless it has ended.
    pub(super) tally: Option<Tally>,
    /// The topics to drop, sorted.
    pub(super) unlisted: Vec<Name>,
    /// The topics whose mappings to drop, sorted.
    pub(super) unmapped: Vec<Name>,
    /// The topics that stay although the master lacks them, if the tally has ended.
    pub(super) kept: Option<Vec<Name>>,
    /// The tally has ended, and every topic that this registration lacks is kept.
    pub(super) keeps_the_rest: bool,
}

/// Returns whether a master's registration marks a round. An update of only the own topic does not.
pub(super) fn marks_round(body: &PartialRegistration) -> bool {
    body.topic_count() > 1 && body.may_list(&body.registration.broker)
}

impl Tally {
    /// Adds a registration to a copy of the `open` tally, or opens one. So counting it again changes nothing.
    pub(super) fn count(open: Option<&Self>, table: &RouteInfo, body: &PartialRegistration) -> Count {
        let broker = &body.registration.broker;
        let mut names = body.name_digests();
        let mapped =
            body.registration.static_infos.iter().filter(|(_, info)| info.broker.as_ref() == Some(broker));
        names.extend(mapped.map(|(topic, _)| mapping_digest(topic)));
        names.extend(open.iter().flat_map(|open| &open.names));
        names.sort();
        names.dedup();
        names.shrink_to_fit();
        let tally = Self {
            opened_at: open.map_or_else(|| table.applied_index(), |open| open.opened_at),
            suspects: open.map_or_else(|| suspects(table, body, &names), |open| Arc::clone(&open.suspects)),
            names,
            rounds: open.map_or(0, |open| open.rounds) + u32::from(marks_round(body)),
            creates_topics: listed_template(table, body)
                .map_or(open.is_some_and(|open| open.creates_topics), |queues| {
                    queues.perm & PERM_INHERIT != 0
                }),
            charge: None,
        };
        if tally.rounds < ROUNDS_NEEDED {
            return Count { tally: Some(tally), ..Count::default() };
        }
        tally.end(table, body)
    }

    fn end(&self, table: &RouteInfo, body: &PartialRegistration) -> Count {
        let (broker, cluster) = (&body.registration.broker, &body.registration.cluster);
        // A round lists the cluster's topic too. Without it, these may have been batch updates.
        let is_partial = table.queue(cluster, broker).is_some() && !is_among(&self.names, cluster);
        if is_partial {
            return Count::default();
        }
        let is_kept = |topic: &Name| {
            self.creates_topics && !topic.starts_with(RETRY_PREFIX) && !has_returned(table, topic, broker)
        };
        let is_old = |topic: &Name, queues: QueueConfig| {
            self.suspects.binary_search(&queues_digest(topic, queues)).is_ok()
                && table.last_deletion(topic).is_none_or(|at| at.index <= self.opened_at)
        };
        let (kept, others): (Vec<_>, Vec<_>) =
            unlisted(table, broker, &self.names).partition(|(topic, _)| is_kept(topic));
        let dropped = others.into_iter().filter(|(topic, queues)| is_old(topic, *queues));
        let mut lacking = table.mappings_unlisted_in(&body.registration).peekable();
        let lists_mappings = lacking.peek().is_none();
        let unmapped = lacking.filter(|(topic, info)| {
            self.names.binary_search(&mapping_digest(topic)).is_err()
                && self.suspects.binary_search(&epoch_digest(topic, info)).is_ok()
        });
        Count {
            tally: None,
            unmapped: unmapped.map(|(topic, _)| topic.clone()).collect(),
            unlisted: dropped.map(|(topic, _)| topic.clone()).collect(),
            kept: Some(kept.iter().map(|(topic, _)| (*topic).clone()).collect()),
            keeps_the_rest: lists_mappings && body.topic_count() + kept.len() == table.topic_count(broker),
        }
    }

    /// Returns whether the master has listed a topic since the tally opened.
    pub(super) fn has(&self, topic: &Name) -> bool {
        is_among(&self.names, topic)
    }

    /// Takes one of `permits` for each digest. Returns `None` if there are too few.
    pub(super) fn charged(mut self, permits: &Arc<Semaphore>) -> Option<Self> {
        let digests = u32::try_from(self.names.len() + self.suspects.len()).ok()?;
        self.charge = Some(Arc::clone(permits).try_acquire_many_owned(digests).ok()?);
        Some(self)
    }
}

fn is_among(names: &[u32], topic: &Name) -> bool {
    names.binary_search(&name_digest(topic)).is_ok()
}

/// Returns the topics of a broker name that are not among `names`, sorted.
fn unlisted<'a>(
    table: &'a RouteInfo,
    broker: &Name,
    names: &[u32],
) -> impl Iterator<Item = (&'a Name, QueueConfig)> {
    let topics = table.topics_of([broker]).into_iter().filter(|topic| !is_among(names, topic));
    topics.filter_map(|topic| Some((topic, table.queue(topic, broker)?)))
}

fn suspects(table: &RouteInfo, body: &PartialRegistration, names: &[u32]) -> Arc<[u32]> {
    let sent = &body.registration;
    let topics = unlisted(table, &sent.broker, names).map(|(topic, queues)| queues_digest(topic, queues));
    let mappings = table.mappings_unlisted_in(sent).map(|(topic, info)| epoch_digest(topic, info));
    let mut digests: Vec<u32> = topics.chain(mappings).collect();
    digests.sort_unstable();
    digests.into()
}

/// Hashes a topic's queues on one broker name. The version of its row would not do, since other names change that too.
fn queues_digest(topic: &Name, queues: QueueConfig) -> u32 {
    let numbers = [queues.read, queues.write, queues.perm, queues.sys_flag].map(i32::to_le_bytes);
    (XxHash3_64::oneshot_with_seed(name_digest(topic).into(), numbers.as_flattened()) >> 32) as u32
}

fn mapping_digest(topic: &Name) -> u32 {
    !name_digest(topic)
}

/// Hashes the version of a mapping. A broker raises the epoch with each change.
fn epoch_digest(topic: &Name, info: &StaticTopicInfo) -> u32 {
    (XxHash3_64::oneshot_with_seed(mapping_digest(topic).into(), &info.epoch.to_le_bytes()) >> 32) as u32
}

/// Returns the template as a registration lists it. The table may differ, because `addWritePerm` rewrites it.
fn listed_template(table: &RouteInfo, body: &PartialRegistration) -> Option<QueueConfig> {
    let sent = &body.registration;
    let parsed = sent.topics.iter().find(|config| config.topic == TEMPLATE_TOPIC).map(|config| config.queues);
    // Parsing skips a topic only if the table holds it as sent.
    parsed.or_else(|| table.queue(&TEMPLATE_TOPIC, &sent.broker).filter(|_| body.may_list(&TEMPLATE_TOPIC)))
}

/// Returns whether a late request may have brought the topic back after an operator deleted it. A deletion before this
/// master's time does not count: the topic may have been created again, and have messages.
fn has_returned(table: &RouteInfo, topic: &str, broker: &str) -> bool {
    table.last_deletion(topic).is_some_and(|deleted| {
        deleted.index >= table.master_since(broker)
            && table.topic_row(topic).is_some_and(|row| row.version > deleted)
    })
}
