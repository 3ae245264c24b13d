//! A registration as it was received: recognised by its digest, or parsed and compared with the table.

use super::digest_cache::InProgress;
use super::known_topics::KnownTopics;
use super::leader_digests;
use super::parsed::{Comparison, ParsedRegistration};
use super::registrar::Registrar;
use crate::namesrv::service::broker_key::is_too_long;
use crate::remoting::protocol::registration::{RegistrationHeader, inflated_bytes};
use crate::remoting::protocol::{Reply, remarks};
use crate::util::budget::Charge;
use bytes::Bytes;
use raft::util::{Cost, Priority, offload};
use std::sync::{Arc, OnceLock};
use storage::Position;
use storage::command::Name;
use storage::limits::BROKER_KEY_BYTES_MAX;
use storage::route_info::{BrokerKey, RegistrationCheck};
use tokio::time::Instant;

/// About as many topics as a body has that is not large.
const FEW_TOPICS: usize = 200;
/// How much a compressed body is assumed to grow when it is inflated. Topic tables are very repetitive.
const COMPRESSION_RATIO: usize = 64;

/// Header and body of a registration.
pub(super) struct ReceivedRegistration {
    header: Arc<RegistrationHeader>,
    body: Bytes,
    digest: OnceLock<u128>,
    /// Held while it is parsed, compared and proposed.
    charge: Option<Charge>,
}

impl ReceivedRegistration {
    pub(super) fn new(header: RegistrationHeader, body: Bytes) -> Self {
        Self { header: Arc::new(header), body, digest: OnceLock::new(), charge: None }
    }

    pub(super) fn key(&self) -> &BrokerKey {
        &self.header.key
    }

    pub(super) fn broker(&self) -> &Name {
        &self.header.broker
    }

    /// Checks the length of the names. As in Java, a wrong checksum is named first.
    ///
    /// # Errors
    /// The reply that refuses the registration.
    pub(super) fn check_key(&self) -> Result<(), Reply> {
        if !is_too_long(self.key()) {
            return Ok(());
        }
        self.check_crc()?;
        let bytes = self.key().name_bytes();
        Err(Reply::error(remarks::too_many_bytes("clusterName and brokerAddr", bytes, BROKER_KEY_BYTES_MAX)))
    }

    pub(super) fn check_crc(&self) -> Result<(), Reply> {
        self.header.check_crc(&self.body)
    }

    /// Computed at the first call.
    pub(super) fn digest(&self) -> u128 {
        *self.digest.get_or_init(|| self.header.body_digest(&self.body))
    }

    /// The group version of now, if the digest is known to change nothing at it.
    pub(super) fn known_at(&self, registrar: &Registrar) -> Option<Position> {
        registrar.digests.unchanged_by(&registrar.table(), self.key(), self.digest())
    }

    /// Asks the leader, where that may save parsing a large body. Returns the group version of now if the leader knows
    /// that the body changes nothing at it.
    pub(super) async fn ask_leader(&self, registrar: &Registrar, deadline: Instant) -> Option<Position> {
        if !self.is_large() {
            return None;
        }
        // The other half of the time is left for parsing and proposing it here.
        let deadline = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        let version = leader_digests::ask(&registrar.node, self.key(), self.digest(), deadline).await?;
        registrar.node.wait_applied(version.index, deadline).await.ok()?;
        let table = registrar.table();
        registrar.digests.insert(&table, self.key(), self.digest(), version, None);
        (table.group_version(self.broker()) == version).then_some(version)
    }

    /// Lets other nodes know that this one works on the body, until the result is dropped.
    pub(super) fn begin(&self, registrar: &Registrar) -> InProgress {
        registrar.digests.begin(self.digest())
    }

    /// The topics that parsing may skip.
    fn known_topics(&self, registrar: &Registrar) -> Option<Arc<KnownTopics>> {
        let known = registrar.digests.known_topics(self.key());
        known.filter(|known| !self.header.compressed && known.is_usable(&registrar.table()))
    }

    /// Charges what parsing it will take, and waits for room in the budget. A small body is not charged.
    ///
    /// # Errors
    /// The reply that refuses it: too large, unreadable, or SYSTEM_BUSY when there is no room in time.
    pub(super) async fn charge(&mut self, registrar: &Registrar, deadline: Instant) -> Result<(), Reply> {
        if !self.is_large() || self.charge.is_some() {
            return Ok(());
        }
        let (header, body, limits) = (Arc::clone(&self.header), self.body.clone(), registrar.limits);
        let bytes = if header.compressed {
            compute(self.parse_cost(), move || inflated_bytes(&header, &body, limits)).await??
        } else {
            body.len() as u64
        };
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.charge = registrar.budgets.registrations.charge_by(deadline, bytes).await;
        if self.charge.is_some() { Ok(()) } else { Err(Reply::busy()) }
    }

    /// Gives the charge back if next to nothing was parsed: a small change that waits for a slow disk must not keep others
    /// from sharing its entry.
    pub(super) fn give_back_skipped(&mut self, parsed: &ParsedRegistration) {
        let read = parsed.registration();
        if !parsed.is_whole() && read.topics.len() <= FEW_TOPICS && read.static_infos.is_empty() {
            self.give_back();
        }
    }

    /// Gives the charge back: nothing of the parsed body is left.
    pub(super) fn give_back(&mut self) {
        self.charge = None;
    }

    /// Whether the body is, or may be once it is inflated, more than a few topics.
    pub(super) fn is_large(&self) -> bool {
        self.parse_cost().is_high()
    }

    fn parse_cost(&self) -> Cost {
        let ratio = if self.header.compressed { COMPRESSION_RATIO } else { 1 };
        Cost::parse(self.body.len().saturating_mul(ratio))
    }

    /// The cost of comparing the parsed topics with the table.
    fn compare_cost(&self, parsed: &ParsedRegistration) -> Cost {
        if parsed.is_whole() { self.parse_cost() } else { Cost::rows(parsed.registration().topics.len()) }
    }

    /// Parses it, but skips the topics that the table is known to have.
    pub(super) async fn parse(&self, registrar: &Registrar) -> Result<ParsedRegistration, Reply> {
        let (header, body, limits) = (Arc::clone(&self.header), self.body.clone(), registrar.limits);
        let known = self.known_topics(registrar);
        // Known topics are only hashed.
        let cost = if known.is_some() { Cost::copy(body.len()) } else { self.parse_cost() };
        let parse = move || ParsedRegistration::new(&header, &body, known, limits);
        compute(cost, parse).await?
    }

    pub(super) async fn parse_whole(&self, registrar: &Registrar) -> Result<ParsedRegistration, Reply> {
        let (header, body, limits) = (Arc::clone(&self.header), self.body.clone(), registrar.limits);
        let parse = move || ParsedRegistration::new(&header, &body, None, limits);
        compute(self.parse_cost(), parse).await?
    }

    /// Compares it with the table, and remembers its digest if it changes nothing. Parses it whole if need be.
    pub(super) async fn compare(
        &mut self,
        registrar: &Registrar,
        parsed: &mut Arc<ParsedRegistration>,
        deadline: Instant,
    ) -> Result<Comparison, Reply> {
        loop {
            let table = registrar.table();
            let sent = Arc::clone(parsed);
            let compared = compute(self.compare_cost(parsed), move || sent.compare(&table)).await?;
            let Some(mut comparison) = compared else {
                self.charge(registrar, deadline).await?;
                *parsed = Arc::new(self.parse_whole(registrar).await?);
                continue;
            };
            if comparison.check == RegistrationCheck::Unchanged {
                let (table, topics) = (registrar.table(), comparison.known_topics.take());
                let (key, version) = (&self.header.key, comparison.version);
                registrar.digests.insert(&table, key, self.digest(), version, topics);
            }
            return Ok(comparison);
        }
    }

    /// Remembers the digest of a registration that the table has since this position.
    pub(super) async fn remember(
        &self,
        registrar: &Registrar,
        position: Position,
        parsed: &Arc<ParsedRegistration>,
    ) {
        let table = registrar.table();
        let sent = Arc::clone(parsed);
        let topics = compute(self.compare_cost(parsed), move || sent.known_topics_at(&table, position)).await;
        let (table, topics) = (registrar.table(), topics.ok().flatten());
        registrar.digests.insert(&table, &self.header.key, self.digest(), position, topics);
    }
}

async fn compute<T: Send + 'static>(
    cost: Cost,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Reply> {
    offload(cost, Priority::Low, work).await.map_err(|_| Reply::error("the registration was aborted"))
}
