//! What a master's registration reveals about the table, besides the changes that it makes.

use super::mismatch::Mismatch;
use crate::namesrv::service::tally::marks_round;
use crate::remoting::protocol::registration::PartialRegistration;
use storage::RouteInfo;
use storage::command::{Basis, MASTER_ID, Registration};
use storage::route_info::RegistrationCheck;

/// The default describes a body that was recognized by its digest.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TopicCheck {
    pub(super) mismatch: Option<Mismatch>,
    /// The body has a single topic.
    pub(super) is_increment: bool,
    /// It lists every topic and static mapping that the table has for its broker.
    pub(super) lists_all: bool,
    /// It does not, although it marks a round. So the master may have lost topics.
    pub(super) lacks_topics: bool,
    /// It brings back a topic that an operator has deleted.
    pub(super) restores_topic: bool,
}

impl TopicCheck {
    pub(super) fn of(table: &RouteInfo, body: &PartialRegistration, check: &RegistrationCheck) -> Self {
        let sent = &body.registration;
        let difference = match check {
            _ if sent.id != MASTER_ID => return Self::default(),
            RegistrationCheck::Refused(_) => return Self::default(),
            RegistrationCheck::Unchanged => None,
            RegistrationCheck::Differs(difference) => Some(&**difference),
        };
        let held = table.topic_count(&sent.broker);
        let set = || difference.iter().flat_map(|difference| &difference.topics).map(|config| &config.topic);
        let is_new = |topic: &str| held == 0 || table.queue(topic, &sent.broker).is_none();
        let added = set().filter(|topic| is_new(topic)).count();
        let lists_all = body.topic_count() + difference.map_or(0, dropped) >= held + added
            && table.mappings_unlisted_in(sent).next().is_none();
        Self {
            mismatch: Mismatch::find(table, sent),
            is_increment: body.topic_count() == 1,
            lists_all,
            lacks_topics: !lists_all && marks_round(body),
            restores_topic: set().any(|topic| table.deleted_at(topic) > 0 && is_new(topic)),
        }
    }

    /// Returns whether the table may be wrong although the body changes nothing. The body's digest must then not be
    /// remembered, or no node would look at it again.
    pub(super) fn leave_doubt(self) -> bool {
        self.mismatch.is_some() || self.lacks_topics
    }
}

fn dropped(difference: &Registration) -> usize {
    match &difference.basis {
        Basis::Difference { absent, .. } => absent.len(),
        Basis::Whole => 0,
    }
}
