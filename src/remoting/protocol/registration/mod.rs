//! Parses REGISTER_BROKER in stages: the header, the body digest, and only then the checksum and the body.
//!
//! A broker sends its full registration to every node every 10 to 30 s, and the bytes are nearly always
//! unchanged. A node therefore computes the digest first ([`RegistrationHeader::body_digest`]) and parses the
//! body ([`parse_part`]) only if the digest is new.

mod blocks;
mod compressed;
mod excess;
mod header;
mod plain;
mod shapes;

pub use blocks::Blocks;
pub(crate) use blocks::name_digest;
pub use header::RegistrationHeader;

use super::{Reply, name_limits, remarks};
use crate::remoting::wire::RemotingCommand;
use blocks::SkippedTopics;
use storage::command::{Basis, DataVersion, Name, QueueConfig, Registration, StaticTopicInfo, TopicConfig};
use storage::sorted_by_name;

/// Size limits for a registration. A registration that exceeds them is rejected entirely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegistrationLimits {
    /// Maximum size of the inflated body, in bytes.
    pub inflated_bytes: u64,
    /// Maximum number of topics. The same limit applies separately to static topics.
    pub topics: usize,
}

impl Default for RegistrationLimits {
    fn default() -> Self {
        Self { inflated_bytes: 256 << 20, topics: 200_000 }
    }
}

/// Maximum number of filter servers per broker.
pub const FILTER_SERVERS_MAX: usize = 1_000;

/// The first RocketMQ version (3.0.11) that wraps the topic table together with the filter servers.
const WRAPPED_SINCE: i32 = 37;
/// The first RocketMQ version (5.0.0) whose compressed bodies end with a static-topic section.
const STATIC_TOPICS_SINCE: i32 = 413;

/// A parsed registration body.
#[derive(Debug, Default)]
struct Body {
    data_version: DataVersion,
    topics: Vec<TopicConfig>,
    /// The blocks of the topic table, and the topics that were skipped.
    table: (Blocks, SkippedTopics),
    /// `None` for an explicit null, which keeps the currently registered servers.
    filter_servers: Option<Vec<Name>>,
    static_infos: Vec<(Name, StaticTopicInfo)>,
}

/// A registration that may omit the topics in known blocks.
#[derive(Debug)]
pub struct PartialRegistration {
    /// The parsed registration. Its `topics` exclude the skipped ones.
    pub registration: Registration,
    /// The blocks of the topic table; `None` if the table has duplicate names or is not JSON.
    pub blocks: Option<Blocks>,
    skipped: SkippedTopics,
}

impl PartialRegistration {
    /// Returns the number of topics in the body, including skipped ones.
    #[must_use]
    pub fn topic_count(&self) -> usize {
        self.registration.topics.len() + self.skipped.topics
    }

    /// Returns whether every topic was parsed.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.skipped.topics == 0
    }

    /// Returns whether any of `topics` may have been skipped. There are no false negatives.
    #[must_use]
    pub fn may_have_skipped(&self, topics: &[Name]) -> bool {
        !self.is_whole()
            && self.blocks.as_ref().is_none_or(|blocks| self.skipped.may_contain(blocks, topics.iter()))
    }

    /// Returns whether the body may list a topic, parsed or skipped. There are no false negatives.
    pub(crate) fn may_list(&self, topic: &Name) -> bool {
        self.registration.topics.binary_search_by(|config| config.topic.cmp(topic)).is_ok()
            || self.may_have_skipped(std::slice::from_ref(topic))
    }

    /// Returns the [`name_digest`] of each topic in the body, including skipped ones.
    pub(crate) fn name_digests(&self) -> Vec<u32> {
        match &self.blocks {
            Some(blocks) => blocks.name_digests().to_vec(),
            None => self.registration.topics.iter().map(|config| name_digest(&config.topic)).collect(),
        }
    }
}

/// Parses a complete registration with the default limits. Does not verify the checksum.
///
/// # Errors
/// Returns the reply to send if the registration is incomplete, malformed or too large.
pub fn parse_registration(command: &RemotingCommand) -> Result<Registration, Reply> {
    let header = RegistrationHeader::parse(command);
    Ok(parse_part(&header, &command.body, None, RegistrationLimits::default())?.registration)
}

/// Parses a registration, skipping the topics in known blocks. The result is the same as parsing everything
/// and then removing the skipped topics: no name is both skipped and parsed.
///
/// # Errors
/// Returns the reply to send if the registration is incomplete, malformed or too large.
pub fn parse_part(
    header: &RegistrationHeader,
    body: &[u8],
    known: Option<&Blocks>,
    limits: RegistrationLimits,
) -> Result<PartialRegistration, Reply> {
    let id = header.require()?;
    let parsed = parse_body(header, body, known, limits)
        .map_err(|why| Reply::error(remarks::bad_body("registration", excess::explain(why, limits))))?;
    let (blocks, skipped) = parsed.table;
    let topics: Vec<_> = sorted_by_name(&parsed.topics, |topic| &topic.topic).into_iter().cloned().collect();
    let names_are_unique = topics.len() + skipped.topics == blocks.topics()
        && !skipped.may_contain(&blocks, topics.iter().map(|topic| &topic.topic));
    if !names_are_unique && skipped.topics > 0 {
        return parse_part(header, body, None, limits);
    }
    let registration = Registration {
        cluster: header.key.cluster.clone(),
        broker: header.broker.clone(),
        id,
        address: header.key.address.clone(),
        ha_address: header.ha_address.clone(),
        zone: header.zone.clone(),
        acting_master: header.acting_master,
        heartbeat_timeout_ms: header.heartbeat_timeout_ms,
        data_version: parsed.data_version,
        filter_servers: parsed.filter_servers,
        topics,
        basis: Basis::Whole,
        static_infos: sorted_by_name(&parsed.static_infos, |(topic, _)| topic).into_iter().cloned().collect(),
    };
    // Skipped topics were already checked when their block was first parsed.
    name_limits::check_registration(&registration)?;
    Ok(PartialRegistration { registration, blocks: names_are_unique.then_some(blocks), skipped })
}

/// Returns the inflated size of a body in bytes. Parsing it needs about as much memory.
///
/// # Errors
/// Returns the reply to send if the body is not a valid zlib stream or is too large.
pub fn inflated_bytes(
    header: &RegistrationHeader,
    body: &[u8],
    limits: RegistrationLimits,
) -> Result<u64, Reply> {
    if !header.compressed || header.version < WRAPPED_SINCE {
        return Ok(body.len() as u64);
    }
    let bytes_max = limits.inflated_bytes;
    match compressed::inflated_bytes(body, bytes_max) {
        Ok(bytes) if bytes <= bytes_max => Ok(bytes),
        Ok(_) => Err(Reply::error(remarks::too_many_inflated_bytes(bytes_max))),
        Err(why) => Err(Reply::error(remarks::bad_body("registration", why))),
    }
}

fn parse_body(
    header: &RegistrationHeader,
    body: &[u8],
    known: Option<&Blocks>,
    limits: RegistrationLimits,
) -> Result<Body, &'static str> {
    let wrapped = header.version >= WRAPPED_SINCE;
    if body.is_empty() {
        // A missing wrapper means an empty filter server list, not an absent one.
        return Ok(Body { filter_servers: wrapped.then(Vec::new), ..Body::default() });
    }
    if !wrapped {
        return plain::parse_table(body, limits.topics);
    }
    if header.compressed {
        return compressed::parse(body, header.version >= STATIC_TOPICS_SINCE, limits);
    }
    plain::parse_wrapper(body, known, limits.topics)
}

/// Parses the body of QUERY_DATA_VERSION. Returns `None` if it is empty or null.
///
/// # Errors
/// Returns the reply to send if the body is not a data version.
pub(super) fn parse_data_version(body: &[u8]) -> Result<Option<DataVersion>, Reply> {
    if body.is_empty() {
        return Ok(None);
    }
    plain::parse_data_version(body).map_err(|why| Reply::error(remarks::bad_body("data version", why)))
}

/// Parses the queues in the body of REGISTER_TOPIC. An empty body has none.
///
/// # Errors
/// Returns the reply to send if the body is not a topic route.
pub(super) fn parse_queues(body: &[u8]) -> Result<Vec<(Name, QueueConfig)>, Reply> {
    if body.is_empty() {
        return Ok(Vec::new());
    }
    plain::parse_queues(body).map_err(|why| {
        Reply::error(remarks::bad_body("topic route", excess::explain(why, RegistrationLimits::default())))
    })
}

#[cfg(test)]
mod tests;
