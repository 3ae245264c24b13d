//! What all registrations of a node share.

use super::conflict_log::ConflictLog;
use super::counters::RegistrationCounters;
use super::digest_cache::DigestCache;
use super::implausible_addresses::ImplausibleAddresses;
use super::leader_digests;
use super::topic_flapping::TopicFlapping;
use crate::liveness::Liveness;
use crate::namesrv::service::proposer::Proposer;
use crate::namesrv::service::repairs::Repairs;
use crate::remoting::protocol::registration::RegistrationLimits;
use crate::security::access::AuditLog;
use crate::util::budget::Budgets;
use raft::Node;
use std::sync::Arc;
use storage::RouteInfo;

/// The state that outlives one registration: digests, counters, and the way to Raft and to liveness.
pub(in crate::namesrv::service) struct Registrar {
    pub(super) node: Arc<Node>,
    pub(super) liveness: Liveness,
    pub(super) proposer: Arc<Proposer>,
    pub(super) limits: RegistrationLimits,
    pub(super) budgets: Arc<Budgets>,
    pub(super) digests: Arc<DigestCache>,
    pub(in crate::namesrv::service) repairs: Arc<Repairs>,
    pub(super) counters: Arc<RegistrationCounters>,
    pub(super) audit: Arc<AuditLog>,
    pub(super) conflicts: ConflictLog,
    pub(super) flapping: TopicFlapping,
    pub(super) addresses: ImplausibleAddresses,
}

impl Registrar {
    pub(in crate::namesrv::service) fn new(
        node: Node,
        liveness: Liveness,
        proposer: Arc<Proposer>,
        limits: RegistrationLimits,
        budgets: Arc<Budgets>,
        counters: Arc<RegistrationCounters>,
        audit: Arc<AuditLog>,
    ) -> Self {
        let (node, digests) = (Arc::new(node), Arc::new(DigestCache::default()));
        leader_digests::answer_at(&node, Arc::clone(&digests));
        Self {
            node,
            liveness,
            proposer,
            limits,
            budgets,
            digests,
            repairs: Arc::default(),
            counters,
            audit,
            conflicts: ConflictLog::default(),
            flapping: TopicFlapping::default(),
            addresses: ImplausibleAddresses::default(),
        }
    }

    pub(super) fn table(&self) -> Arc<RouteInfo> {
        self.node.table()
    }
}
