//! What a connection, or all connections of a row, have asked for.

use crate::limits::CALLER_TOPICS_MAX;
use crate::remoting::wire::codes::request::GET_ROUTEINFO_BY_TOPIC;
use crate::security::access::{Demand, Denial, Verdict};
use foldhash::HashSet;
use std::net::IpAddr;
use storage::user::Role;
use tokio::time::Instant;
use twox_hash::XxHash3_64;

/// A hash, and its share of the set's control bytes and spare slots.
const TOPIC_BYTES: usize = 11;

/// A request that was or would be refused.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub(crate) at: Instant,
    pub(crate) verdict: Verdict,
    pub(crate) denial: Denial,
}

#[derive(Debug, Clone)]
pub(crate) struct Activity {
    pub(crate) first: Instant,
    pub(crate) last: Instant,
    pub(crate) requests: u64,
    /// The highest role that a request has needed.
    pub(crate) needed: Role,
    /// The code of a request that `writeNetworks` applies to.
    pub(super) write_code: Option<i32>,
    pub(crate) refusal: Option<Refusal>,
    /// Hashes of the names that were looked up, so that long names cost nothing. `None` once there were too many.
    topics: Option<HashSet<u64>>,
}

impl Activity {
    pub(super) fn new(at: Instant) -> Self {
        let topics = Some(HashSet::default());
        Self {
            first: at,
            last: at,
            requests: 0,
            needed: Role::Client,
            write_code: None,
            refusal: None,
            topics,
        }
    }

    /// Returns the number of topics, or `None` if the caller may use any.
    pub(crate) fn topic_count(&self) -> Option<usize> {
        self.topics.as_ref().map(HashSet::len)
    }

    /// Returns the least and the most that the caller needs. One whose writes are refused can still lose its lookups.
    pub(crate) fn demands(&self, peer: IpAddr) -> [Demand; 2] {
        let least = Demand { code: GET_ROUTEINFO_BY_TOPIC, needed: Role::Client, peer };
        [least, Demand { code: self.write_code.unwrap_or(least.code), needed: self.needed, peer }]
    }

    pub(crate) fn may_use(&self, topic: &str) -> bool {
        self.topics.as_ref().is_none_or(|topics| topics.contains(&hash(topic)))
    }

    /// Returns the memory that the topics need.
    pub(super) fn bytes(&self) -> usize {
        self.topics.as_ref().map_or(0, |topics| topics.capacity() * TOPIC_BYTES)
    }

    pub(super) fn forget_topics(&mut self) {
        self.topics = None;
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
        self.requests += other.requests;
        self.needed = self.needed.max(other.needed);
        self.write_code = self.write_code.or(other.write_code);
        let refused_at = |activity: &Self| activity.refusal.as_ref().map(|refusal| refusal.at);
        if refused_at(other) > refused_at(self) {
            self.refusal.clone_from(&other.refusal);
        }
        match &other.topics {
            Some(topics) => topics.iter().for_each(|topic| self.add_topic(*topic)),
            None => self.forget_topics(),
        }
    }

    /// Takes the topic's [`hash`].
    #[inline]
    pub(super) fn add_topic(&mut self, topic: u64) {
        // `insert` makes room before it looks for the value.
        match self.topics.as_mut().filter(|topics| !topics.contains(&topic)) {
            Some(topics) if topics.len() < CALLER_TOPICS_MAX => drop(topics.insert(topic)),
            Some(_) => self.forget_topics(),
            None => {}
        }
    }
}

pub(super) fn hash(name: &str) -> u64 {
    XxHash3_64::oneshot(name.as_bytes())
}
