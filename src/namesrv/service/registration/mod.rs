//! Handles REGISTER_BROKER on the node that receives it.
//!
//! ```text
//! digest known, here or at the leader? ────────────────yes──▶ confirm by the leader ──▶ reply
//!                     │ no                                      ▲      │ the table has changed
//!                     ▼                                         │      ▼
//!   parse what is new, compare with the table ──unchanged───────┘   compare again
//!                     │ differs                                        ▲
//!                     ▼                                                │ conflict
//!                   late? ──no──▶ propose the difference ──────────────┴──▶ reply
//! ```
//!
//! Every broker registers in full with every node every 10 to 30 s, so the top line is the hot path: it
//! parses no body and writes nothing. Invariants:
//! - A registration succeeds only if its broker is in this node's table, or if it lost to a higher
//!   stateVersion.
//! - A late registration changes nothing, and succeeds only if the table already contains all of it. Every
//!   proposal carries the group version at which this was checked, so a delayed proposal changes nothing
//!   either.
//! - Waiting for the leader's confirmation runs concurrently with the connection's other requests, but
//!   proposals stay in order.
//!
//! `decision` picks each step, and `pending` executes it. `received` and `parsed` process the body, and
//! `digest_cache` remembers no-op registrations. A follower lets the leader parse a large body, since both receive
//! the same bytes, and learns the result by digest (`leader_digests`). `topic_check` notices that the table may be
//! wrong, and `mismatch` repairs topic changes that were lost, without undoing an operator's `permissions`.

mod conflict_log;
mod decision;
mod digest_cache;
mod implausible_addresses;
mod kept_topics;
mod leader_digests;
mod mismatch;
mod parsed;
mod pending;
mod permissions;
mod received;
mod topic_check;
mod topic_flapping;
mod twins;

pub(super) use pending::{Arrival, begin};

use super::proposer::Proposer;
use crate::controller::Controller;
use crate::limits::TALLIED_NAMES_MAX;
use crate::liveness::Liveness;
use crate::remoting::protocol::registration::RegistrationLimits;
use crate::security::access::AuditLog;
use crate::util::budget::Budgets;
use crate::util::counter::Counter;
use conflict_log::ConflictLog;
use digest_cache::DigestCache;
use implausible_addresses::ImplausibleAddresses;
use kept_topics::KeptTopics;
use raft::Node;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::Name;
use storage::route_info::BrokerKey;
use tokio::sync::Semaphore;
use topic_flapping::TopicFlapping;
use twins::Twins;

/// The state shared by all registrations on a node: caches, counters, and handles to Raft and liveness.
pub(super) struct Registrar {
    node: Arc<Node>,
    liveness: Liveness,
    proposer: Arc<Proposer>,
    limits: RegistrationLimits,
    budgets: Arc<Budgets>,
    digests: Arc<DigestCache>,
    tallied_names: Arc<Semaphore>,
    kept_topics: Arc<KeptTopics>,
    pub(super) counters: Arc<RegistrationCounters>,
    controller: Arc<Controller>,
    audit: Arc<AuditLog>,
    conflicts: ConflictLog,
    flapping: TopicFlapping,
    twins: Twins,
    addresses: ImplausibleAddresses,
}

impl Registrar {
    pub(super) fn new(
        node: Node,
        liveness: Liveness,
        controller: Arc<Controller>,
        proposer: Arc<Proposer>,
        limits: RegistrationLimits,
        budgets: Arc<Budgets>,
        audit: Arc<AuditLog>,
    ) -> Self {
        let node = Arc::new(node);
        let digests = Arc::new(DigestCache::default());
        let kept_topics = Arc::new(KeptTopics::default());
        leader_digests::register_handler(&node, Arc::clone(&digests), Arc::clone(&kept_topics));
        Self {
            node,
            liveness,
            proposer,
            limits,
            budgets,
            digests,
            tallied_names: Arc::new(Semaphore::new(TALLIED_NAMES_MAX)),
            kept_topics,
            counters: Arc::default(),
            controller,
            audit,
            conflicts: ConflictLog::default(),
            flapping: TopicFlapping::default(),
            twins: Twins::default(),
            addresses: ImplausibleAddresses::default(),
        }
    }

    pub(super) fn twins(&self) -> BTreeMap<BrokerKey, BTreeSet<IpAddr>> {
        self.twins.current()
    }

    pub(super) fn kept_topics(&self) -> BTreeMap<Name, Arc<[Name]>> {
        self.kept_topics.current(&self.table())
    }

    fn table(&self) -> Arc<RouteInfo> {
        self.node.table()
    }
}

/// Registrations by outcome, since the process started.
#[derive(Debug, Default)]
pub struct RegistrationCounters {
    /// Recognized by the body digest, without parsing.
    pub known_digest: Counter,
    /// Left to the leader, which had the same body, so this node did not parse it.
    pub known_by_leader: Counter,
    /// Parsed, and found to change nothing.
    pub unchanged: Counter,
    /// Proposed as a difference.
    pub differences: Counter,
    /// Differences that were recomputed because the group version had changed.
    pub conflicts: Counter,
    /// Lost to a higher stateVersion.
    pub outdated: Counter,
    /// Refused: bad checksum, unreadable, late, or a first registration with a single topic.
    pub refused: Counter,
    /// Accepted although no client can connect to the broker's address.
    pub implausible_addresses: Counter,
    /// Failed because no leader confirmed or committed them in time.
    pub no_leader: Counter,
}

#[cfg(test)]
mod tests;
