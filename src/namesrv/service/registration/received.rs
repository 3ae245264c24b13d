//! A received registration body, which is either recognized by its digest or parsed and compared with the
//! table.

use super::Registrar;
use super::digest_cache::InProgress;
use super::leader_digests;
use super::parsed::{Comparison, KnownTopics, ParsedRegistration};
use super::topic_check::TopicCheck;
use crate::namesrv::service::tally::{Count, Tally};
use crate::namesrv::service::{is_key_too_long, queued};
use crate::remoting::protocol::registration::{RegistrationHeader, inflated_bytes};
use crate::remoting::protocol::{Reply, remarks};
use crate::util::budget::Charge;
use bytes::Bytes;
use raft::util::{Cost, Queue, Step};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use storage::command::{MASTER_ID, Name};
use storage::limits::BROKER_KEY_BYTES_MAX;
use storage::route_info::{BrokerKey, RegistrationCheck};
use storage::{Position, RouteInfo};
use tokio::time::Instant;

/// The approximate maximum number of topics in a body that does not count as large.
const FEW_TOPICS: usize = 200;
/// The assumed expansion of a compressed body. Topic tables are very repetitive.
const COMPRESSION_RATIO: usize = 64;

/// Header and body of a registration.
pub(super) struct ReceivedRegistration {
    header: Arc<RegistrationHeader>,
    body: Bytes,
    digest: OnceLock<u128>,
    /// Held while the registration is parsed, compared and proposed.
    charge: Option<Charge>,
    deadline: Instant,
    /// Whether a step has been queued.
    has_begun: AtomicBool,
}

impl ReceivedRegistration {
    pub(super) fn new(header: RegistrationHeader, body: Bytes, deadline: Instant) -> Self {
        let has_begun = AtomicBool::new(false);
        Self { header: Arc::new(header), body, digest: OnceLock::new(), charge: None, deadline, has_begun }
    }

    async fn compute<T: Send + 'static>(
        &self,
        cost: Cost,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Reply> {
        let step = if self.has_begun.fetch_or(cost.is_high(), Ordering::Relaxed) {
            Step::Later
        } else {
            Step::First
        };
        queued::until(self.deadline, queued::run(Queue::Writes, step, cost, work)).await
    }

    pub(super) fn key(&self) -> &BrokerKey {
        &self.header.key
    }

    pub(super) fn broker(&self) -> &Name {
        &self.header.broker
    }

    pub(super) fn is_of_master(&self) -> bool {
        self.header.id == Some(MASTER_ID)
    }

    /// Checks the length of the broker's key. As in Java, a bad checksum is reported first.
    ///
    /// # Errors
    /// Returns the reply that refuses the registration.
    pub(super) fn check_key(&self) -> Result<(), Reply> {
        if !is_key_too_long(self.key()) {
            return Ok(());
        }
        self.check_crc()?;
        let bytes = self.key().name_bytes();
        Err(Reply::error(remarks::too_many_bytes("clusterName and brokerAddr", bytes, BROKER_KEY_BYTES_MAX)))
    }

    pub(super) fn check_crc(&self) -> Result<(), Reply> {
        self.header.check_crc(&self.body)
    }

    /// Returns the body digest, computing it on first use.
    pub(super) fn digest(&self) -> u128 {
        *self.digest.get_or_init(|| self.header.body_digest(&self.body))
    }

    /// Returns the digest, unless it must not be remembered.
    pub(super) fn digest_without_doubt(&self, topic_check: TopicCheck) -> Option<u128> {
        (!topic_check.leave_doubt()).then(|| self.digest())
    }

    /// Returns the current group version if the digest is recorded as a no-op at that version.
    pub(super) fn known_at(&self, registrar: &Registrar) -> Option<Position> {
        registrar.digests.unchanged_by(&registrar.table(), self.key(), self.digest())
    }

    /// Leaves a large body to the leader, to avoid parsing it. Returns the current group version if the
    /// leader has found that the body is a no-op at that version.
    pub(super) async fn leave_to_leader(&self, registrar: &Registrar) -> Option<Position> {
        if !self.is_large() {
            return None;
        }
        if let Some(version) = leader_digests::await_entry(&registrar.node, || self.known_at(registrar)).await
        {
            return Some(version);
        }
        // Reserve half of the remaining time for parsing and proposing locally.
        let deadline = self.deadline - self.deadline.saturating_duration_since(Instant::now()) / 2;
        let version = leader_digests::ask(&registrar.node, self.key(), self.digest(), deadline).await?;
        registrar.node.wait_applied(version.index, deadline).await.ok()?;
        let table = registrar.table();
        registrar.digests.insert(&table, self.key(), Some(self.digest()), version, None);
        (table.group_version(self.broker()) == version).then_some(version)
    }

    /// Reports the body as in progress to other nodes until the returned guard is dropped.
    pub(super) fn mark_in_progress(&self, registrar: &Registrar) -> InProgress {
        registrar.digests.begin(self.digest())
    }

    /// Returns the topics that parsing may skip.
    fn known_topics(&self, registrar: &Registrar) -> Option<Arc<KnownTopics>> {
        let known = registrar.digests.known_topics(self.key());
        known.filter(|known| !self.header.compressed && known.is_usable(&registrar.table()))
    }

    /// Charges the memory needed for parsing, waiting for the budget if necessary. Small bodies are not
    /// charged.
    ///
    /// # Errors
    /// Returns a refusal if the body is too large or invalid, or SYSTEM_BUSY if the deadline passes first.
    pub(super) async fn charge(&mut self, registrar: &Registrar) -> Result<(), Reply> {
        if !self.is_large() || self.charge.is_some() {
            return Ok(());
        }
        let header = Arc::clone(&self.header);
        let body = self.body.clone();
        let limits = registrar.limits;
        let bytes = if header.compressed {
            self.compute(self.parse_cost(), move || inflated_bytes(&header, &body, limits)).await??
        } else {
            body.len() as u64
        };
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.charge = registrar.budgets.registrations.charge_by(self.deadline, bytes).await;
        if self.charge.is_some() { Ok(()) } else { Err(Reply::busy()) }
    }

    /// Releases the charge if very little was parsed. A small change that is waiting for a slow disk must not
    /// keep others from being batched into its log entry.
    pub(super) fn release_charge_if_mostly_skipped(&mut self, parsed: &ParsedRegistration) {
        let read = parsed.registration();
        if !parsed.is_whole() && read.topics.len() <= FEW_TOPICS && read.static_infos.is_empty() {
            self.release_charge();
        }
    }

    /// Releases the charge. Call this once the parsed body is no longer needed.
    pub(super) fn release_charge(&mut self) {
        self.charge = None;
    }

    /// Returns whether the body may hold more than a few topics, allowing for compression.
    pub(super) fn is_large(&self) -> bool {
        self.parse_cost().is_high()
    }

    fn parse_cost(&self) -> Cost {
        let ratio = if self.header.compressed { COMPRESSION_RATIO } else { 1 };
        Cost::parse(self.body.len().saturating_mul(ratio))
    }

    /// Returns the cost of comparing the parsed topics with the table.
    fn compare_cost(&self, parsed: &ParsedRegistration, table: &RouteInfo) -> Cost {
        if !parsed.is_whole() {
            return Cost::rows(parsed.registration().topics.len());
        }
        // Finding the topics to delete scans the table.
        let deletes = table.settings().delete_topic_with_broker_registration;
        self.parse_cost() + Cost::rows(if deletes { table.rows_on(self.broker()) } else { 0 })
    }

    /// Parses the body, skipping topics that are already in the table.
    pub(super) async fn parse(&self, registrar: &Registrar) -> Result<ParsedRegistration, Reply> {
        let header = Arc::clone(&self.header);
        let body = self.body.clone();
        let limits = registrar.limits;
        let known = self.known_topics(registrar);
        // Known topics are only hashed.
        let cost = if known.is_some() { Cost::copy(body.len()) } else { self.parse_cost() };
        let parse = move || ParsedRegistration::new(&header, &body, known, limits);
        self.compute(cost, parse).await?
    }

    async fn parse_whole(&self, registrar: &Registrar) -> Result<ParsedRegistration, Reply> {
        let header = Arc::clone(&self.header);
        let body = self.body.clone();
        let limits = registrar.limits;
        let parse = move || ParsedRegistration::new(&header, &body, None, limits);
        self.compute(self.parse_cost(), parse).await?
    }

    /// See [`Tally::count`].
    pub(super) async fn count(
        &self,
        registrar: &Registrar,
        open: Option<Arc<Tally>>,
        parsed: &Arc<ParsedRegistration>,
    ) -> Result<Count, Reply> {
        let (table, parsed) = (registrar.table(), Arc::clone(parsed));
        let cost = Cost::rows(table.rows_on(&parsed.registration().broker) + parsed.body().topic_count());
        self.compute(cost, move || Tally::count(open.as_deref(), &table, parsed.body())).await
    }

    /// Compares the registration with the table, and caches its digest if it is a no-op. Reparses the body in
    /// full if necessary.
    pub(super) async fn compare(
        &mut self,
        registrar: &Registrar,
        parsed: &mut Arc<ParsedRegistration>,
    ) -> Result<Comparison, Reply> {
        loop {
            let table = registrar.table();
            let sent = Arc::clone(parsed);
            let cost = self.compare_cost(parsed, &table);
            let compared = self.compute(cost, move || sent.compare(&table)).await?;
            let Some(mut comparison) = compared else {
                self.charge(registrar).await?;
                *parsed = Arc::new(self.parse_whole(registrar).await?);
                continue;
            };
            if comparison.check == RegistrationCheck::Unchanged {
                let digest = self.digest_without_doubt(comparison.topic_check);
                let table = registrar.table();
                let topics = comparison.known_topics.take();
                registrar.digests.insert(&table, self.key(), digest, comparison.version, topics);
            }
            return Ok(comparison);
        }
    }

    /// Caches the digest of a registration that changes nothing at this group version.
    pub(super) fn remember_digest(&self, registrar: &Registrar, version: Position, topic_check: TopicCheck) {
        let digest = self.digest_without_doubt(topic_check);
        registrar.digests.insert(&registrar.table(), self.key(), digest, version, None);
    }

    /// Caches the digest of a registration that was applied at `position`. If it sets all parsed topics, they
    /// need not be compared with the table again.
    pub(super) async fn remember(
        &self,
        registrar: &Registrar,
        position: Position,
        parsed: &Arc<ParsedRegistration>,
        sets_all_topics: bool,
        topic_check: TopicCheck,
    ) {
        let topics = if sets_all_topics {
            parsed.known_topics(position)
        } else {
            let table = registrar.table();
            let sent = Arc::clone(parsed);
            let cost = self.compare_cost(parsed, &table);
            self.compute(cost, move || sent.known_topics_at(&table, position)).await.ok().flatten()
        };
        let table = registrar.table();
        registrar.digests.insert(
            &table,
            &self.header.key,
            self.digest_without_doubt(topic_check),
            position,
            topics,
        );
    }
}
