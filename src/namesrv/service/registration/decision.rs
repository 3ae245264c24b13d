//! Decides what to do with a registration after each comparison with the table.

use super::mismatch::{invalidation, without_topics};
use super::parsed::Comparison;
use crate::namesrv::service::late::{is_late_registration, is_superseded};
use crate::namesrv::service::sender::Sender;
use storage::command::{Name, Registration};
use storage::deliberate_bug::Bug;
use storage::route_info::{BrokerKey, RegistrationCheck};
use storage::{Outcome, Position, RouteInfo};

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
}

pub(super) fn decide(comparison: Comparison, situation: Situation<'_>) -> Step {
    let Situation { sender, key, sent, table, at_leader, was_settled, has_invalidated, unlisted, has_time } =
        situation;
    let Comparison { check, version, findings, .. } = comparison;
    // A broker can send two different topic tables under one data version. As in Java, the second is ignored. It is
    // accepted only when the broker sends it again.
    let is_second_table = was_settled && (!findings.is_increment || Bug::SecondTableIsIgnored.is_on());
    if !(has_invalidated || is_second_table)
        && findings.mismatch.is_some_and(|mismatch| mismatch.is_repairable(sender, table, key, sent))
    {
        return Step::Invalidate(invalidation(sent, version));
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
