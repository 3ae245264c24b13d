//! Decides what to do with a registration after each comparison with the table.

use super::mismatch::{invalidation, without_topics};
use super::parsed::Comparison;
use crate::namesrv::service::late::{is_late_registration, is_superseded};
use crate::namesrv::service::sender::Sender;
use storage::command::{Name, Registration, UnlistedMappings};
use storage::deliberate_bug::Bug;
use storage::route_info::{BrokerKey, RegistrationCheck};
use storage::{Outcome, Position, RouteInfo};

/// The history records each drop, so it is kept short. Further mappings get another.
const MAPPINGS_PER_DROP_MAX: usize = 64;

/// What a node knows about a registration, besides the comparison.
pub(super) struct Situation<'a> {
    pub(super) sender: &'a Sender,
    pub(super) key: &'a BrokerKey,
    pub(super) sent: &'a Registration,
    /// Read after the comparison, so that anything applied later turns a proposal into a conflict.
    pub(super) table: &'a RouteInfo,
    /// A group version that the leader had after the registration arrived.
    pub(super) at_leader: Option<Position>,
    /// The connection was settled when the registration arrived.
    pub(super) was_settled: bool,
    pub(super) has_invalidated: bool,
    /// The topics that a tally has found unlisted.
    pub(super) unlisted: Vec<Name>,
    /// The topics whose static mappings it has found unlisted.
    pub(super) unmapped: Vec<Name>,
    pub(super) has_time: bool,
}

/// The next step for a registration.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The table matches the registration, at a version that the leader has confirmed.
    Accept,
    /// The table matches the registration, but may be stale.
    Confirm,
    /// The registration is late, but the table contains all of it.
    ConfirmSuperseded,
    RefuseLate,
    Refuse(Outcome),
    /// The table refuses the registration, but may be stale.
    CatchUp,
    CompareAgain,
    /// Propose this [`invalidation`], and compare again.
    Invalidate(Box<Registration>),
    /// Propose this difference.
    Apply(Box<Registration>),
    /// Propose this removal of unlisted topics, and compare again.
    Drop(Box<Registration>),
    /// Propose this removal of unlisted mappings, and compare again.
    DropMappings(UnlistedMappings),
}

pub(super) fn decide(comparison: Comparison, situation: Situation<'_>) -> Step {
    let Situation {
        sender,
        key,
        sent,
        table,
        at_leader,
        was_settled,
        has_invalidated,
        unlisted,
        mut unmapped,
        has_time,
    } = situation;
    let Comparison { check, version, topic_check, .. } = comparison;
    // A broker can send two different topic tables under one data version. As in Java, the second is ignored. It is
    // accepted only when the broker sends it again.
    let is_second_table = was_settled && (!topic_check.is_increment || Bug::SecondTableIsIgnored.is_on());
    if !(has_invalidated || is_second_table)
        && topic_check.mismatch.is_some_and(|mismatch| mismatch.is_repairable(sender, table, key, sent))
    {
        return Step::Invalidate(invalidation(sent, version));
    }
    // The master's registration as it was compared. A later one may have set the mappings anew.
    let compared = table.live(key).map(|live| live.incarnation).filter(|at| *at <= version);
    if let Some(incarnation) = compared
        && check == RegistrationCheck::Unchanged
        && !unmapped.is_empty()
        && !sender.session.is_closed_by_peer()
    {
        unmapped.truncate(MAPPINGS_PER_DROP_MAX);
        let (broker, address) = (sent.broker.clone(), sent.address.clone());
        return Step::DropMappings(UnlistedMappings { broker, address, incarnation, topics: unmapped });
    }
    match check {
        RegistrationCheck::Unchanged if !unlisted.is_empty() && !sender.session.is_closed_by_peer() => {
            Step::Drop(Box::new(without_topics(sent, version, unlisted)))
        }
        RegistrationCheck::Unchanged if at_leader == Some(version) => Step::Accept,
        RegistrationCheck::Unchanged => Step::Confirm,
        RegistrationCheck::Refused(outcome) if at_leader.is_some() => Step::Refuse(outcome),
        RegistrationCheck::Refused(_) => Step::CatchUp,
        RegistrationCheck::Differs(difference) if !is_late_registration(sender, table, &difference) => {
            Step::Apply(difference)
        }
        // What overtook this registration may be its own copy, which another node proposed.
        RegistrationCheck::Differs(_) if has_time && table.group_version(&sent.broker) != version => {
            Step::CompareAgain
        }
        RegistrationCheck::Differs(difference) if is_superseded(table, key, &difference) => {
            Step::ConfirmSuperseded
        }
        RegistrationCheck::Differs(_) => Step::RefuseLate,
    }
}
