//! A parsed registration, either complete or without the topics that are already in the table.
//!
//! Parsing may skip topics only while the table holds them exactly as the broker sends them:
//! - The table contained them at some group version ([`KnownTopics`]), for the same id and acting-master
//!   flag.
//! - Since then, the broker group has changed only in the queues of specific topics
//!   ([`RouteInfo::topics_changed_since`]), none of which was skipped.
//! - Topics missing from a body are not deleted (`deleteTopicWithBrokerRegistration` is off).
//!
//! The parsed remainder then represents the whole registration, as a difference from the current table.

use super::mismatch::keep_permissions;
use super::topic_check::TopicCheck;
use crate::remoting::protocol::Reply;
use crate::remoting::protocol::registration::{
    Blocks, PartialRegistration, RegistrationHeader, RegistrationLimits, parse_part,
};
use std::sync::Arc;
use storage::command::{Basis, Name, Registration};
use storage::route_info::RegistrationCheck;
use storage::{Position, RouteInfo};

/// Block digests of one registration's topics, all of which were in the table at a given group version.
#[derive(Debug)]
pub(super) struct KnownTopics {
    pub(super) broker: Name,
    pub(super) id: i64,
    pub(super) acting_master: Option<bool>,
    /// The group version at which the table contained all of these topics.
    pub(super) version: Position,
    pub(super) blocks: Blocks,
}

impl KnownTopics {
    /// Returns whether parsing may skip any of these topics, given `table`.
    pub(super) fn is_usable(&self, table: &RouteInfo) -> bool {
        !table.settings().delete_topic_with_broker_registration
            && table.topics_changed_since(&self.broker, self.version).is_some()
    }
}

#[derive(Debug)]
pub(super) struct ParsedRegistration {
    part: PartialRegistration,
    known: Option<Arc<KnownTopics>>,
}

/// The result of comparing a registration with a table.
pub(super) struct Comparison {
    /// The effect that applying the registration would have.
    pub(super) check: RegistrationCheck,
    /// The group version in that table.
    pub(super) version: Position,
    /// The topics to skip next time, if the registration changes nothing.
    pub(super) known_topics: Option<KnownTopics>,
    pub(super) topic_check: TopicCheck,
}

impl ParsedRegistration {
    /// Parses a registration, skipping known topics.
    pub(super) fn new(
        header: &RegistrationHeader,
        body: &[u8],
        known: Option<Arc<KnownTopics>>,
        limits: RegistrationLimits,
    ) -> Result<Self, Reply> {
        let part = parse_part(header, body, known.as_ref().map(|known| &known.blocks), limits)?;
        Ok(Self { part, known })
    }

    /// Returns the registration without the skipped topics.
    pub(super) fn registration(&self) -> &Registration {
        &self.part.registration
    }

    pub(super) fn body(&self) -> &PartialRegistration {
        &self.part
    }

    pub(super) fn is_whole(&self) -> bool {
        self.part.is_whole()
    }

    /// Compares the registration with a table. Returns `None` if a skipped topic may have changed, in which
    /// case the body must be parsed in full.
    pub(super) fn compare(&self, table: &RouteInfo) -> Option<Comparison> {
        let version = table.group_version(&self.part.registration.broker);
        let mut check = if self.is_whole() {
            table.check_registration(&self.part.registration)
        } else {
            table.check_registration(&self.as_difference(table, version)?)
        };
        if let RegistrationCheck::Differs(difference) = &mut check {
            keep_permissions(table, difference);
        }
        let unchanged = check == RegistrationCheck::Unchanged;
        let known_topics = unchanged.then(|| self.known_topics_at(table, version)).flatten();
        let topic_check = TopicCheck::of(table, &self.part, &check);
        Some(Comparison { check, version, known_topics, topic_check })
    }

    /// Expresses the parsed topics as a difference from `table`.
    fn as_difference(&self, table: &RouteInfo, version: Position) -> Option<Registration> {
        let known = self.known.as_ref()?;
        let parsed = &self.part.registration;
        if (&known.broker, known.id, known.acting_master) != (&parsed.broker, parsed.id, parsed.acting_master)
            || table.settings().delete_topic_with_broker_registration
            || self.part.may_have_skipped(&table.topics_changed_since(&known.broker, known.version)?)
        {
            return None;
        }
        let topic_count = u32::try_from(self.part.topic_count()).ok()?;
        let basis = Basis::Difference { group_version: version, topic_count, absent: Vec::new() };
        Some(Registration { basis, ..parsed.clone() })
    }

    /// Returns the topics to skip next time, if the table contains all parsed topics. The caller must ensure
    /// that it contains the skipped topics at this version.
    pub(super) fn known_topics_at(&self, table: &RouteInfo, version: Position) -> Option<KnownTopics> {
        let parsed = &self.part.registration;
        if table.group_version(&parsed.broker) != version || !table.holds_topics(parsed) {
            return None;
        }
        self.known_topics(version)
    }

    /// Returns the topics to skip next time. The caller must ensure that the table contained all of them at
    /// this version.
    pub(super) fn known_topics(&self, version: Position) -> Option<KnownTopics> {
        let parsed = &self.part.registration;
        Some(KnownTopics {
            broker: parsed.broker.clone(),
            id: parsed.id,
            acting_master: parsed.acting_master,
            version,
            blocks: self.part.blocks.clone()?,
        })
    }
}

#[cfg(test)]
mod tests;
