//! Decides which brokers to tell about an election (code 1008), as a pure state machine.
//!
//! A notice is oneway, so it is repeated until the broker shows the new epoch or has registered. The order
//! matters. A deposed master must stop accepting messages before its successor stops copying them. And a slave
//! that connects before the new master is ready backs off for 5 s. That is still the lesser harm if the deposed master
//! cannot be told, since it would drop its successor and go on acknowledging with that slave.

use super::observed::{LossPolicy, Observed};
use super::{replies, step_down};
use crate::remoting::wire::RemotingCommand;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::GroupPhase;

/// Users' log filters name this.
const LOG_TARGET: &str = "raft_namesrv::controller::notifier";

/// How long the brokers of one stage may delay the next.
const STAGE_WAIT: Duration = Duration::from_millis(500);
/// Replaces `STAGE_WAIT` for slaves that are told before the winner.
const EARLY_STAGE_WAIT: Duration = Duration::from_secs(2);
/// How long the port of a deposed master gets to show that its process has ended.
const REFUSAL_WAIT: Duration = Duration::from_millis(250);
/// The delay before the first repetition. It then doubles.
const REPEAT_MIN: Duration = Duration::from_secs(1);
const REPEAT_MAX: Duration = Duration::from_secs(60);
/// The delay that follows the third notice.
const REPORT_AT: Duration = Duration::from_secs(4);
/// For this long after an election, the leader also asks the other nodes which replicas are alive.
const RECENT_FOR: Duration = Duration::from_secs(2);

/// The state of one leader's term. All times are this node's in-service time.
#[derive(Debug, Default)]
pub(in crate::controller) struct Notifier {
    groups: BTreeMap<Name, Announcement>,
    /// By broker name: the last epoch after whose election the deposed master's port refused a connection.
    pub(in crate::controller) refused: BTreeMap<Name, i32>,
}

#[derive(Debug)]
struct Announcement {
    master_epoch: i32,
    since: Duration,
    /// By replica id.
    sent: BTreeMap<i64, Schedule>,
}

#[derive(Debug, Clone, Copy)]
struct Schedule {
    first: Duration,
    next: Duration,
    delay: Duration,
}

impl Notifier {
    /// Returns whether a group's election is recent, or is new to this leader.
    pub(in crate::controller) fn is_recent(&self, seen: &Observed<'_>, now: Duration) -> bool {
        let known =
            self.groups.get(seen.broker).filter(|known| known.master_epoch == seen.group.master_epoch);
        known.is_none_or(|known| now < known.since + RECENT_FOR)
    }

    /// Drops the groups that no longer exist. `brokers` is sorted.
    pub(in crate::controller) fn retain(&mut self, brokers: &[Name]) {
        if self.groups.len() > brokers.len() {
            self.groups.retain(|broker, _| brokers.binary_search(broker).is_ok());
            self.refused.retain(|broker, _| brokers.binary_search(broker).is_ok());
        }
    }

    /// Returns the notices that are due in a group, with their target addresses. `seen` may be older than the
    /// `current` tables. `policy` is the group's, by the last answers of its replicas.
    pub(in crate::controller) fn due(
        &mut self,
        seen: &Observed<'_>,
        current: &RouteInfo,
        policy: LossPolicy,
        now: Duration,
    ) -> Vec<(Name, RemotingCommand)> {
        let group = &*seen.group;
        // Send nothing if the epoch has changed since `seen`. A master that has restarted meanwhile would resume the
        // old epoch, perhaps with a shorter log.
        if current.controlled_group(seen.broker).master_epoch != group.master_epoch {
            return Vec::new();
        }
        let fresh = || Announcement { master_epoch: group.master_epoch, since: now, sent: BTreeMap::new() };
        let announcement = self.groups.entry(seen.broker.clone()).or_insert_with(fresh);
        if announcement.master_epoch != group.master_epoch {
            *announcement = fresh();
        }
        let may_be_running =
            group.former_master.is_some_and(|former| group.master != Some(former) && !seen.is_alive(former))
                && self.refused.get(seen.broker) != Some(&group.master_epoch);
        let uninformed = uninformed(seen, may_be_running && policy == LossPolicy::Wait);
        if uninformed.first().is_some_and(|(stage, _)| *stage == Stage::EarlySlaves)
            && now < announcement.since + REFUSAL_WAIT
        {
            return Vec::new();
        }
        let mut due = Vec::new();
        let mut waiting_stage = None;
        for (stage, id) in uninformed {
            if waiting_stage.is_some_and(|waiting| stage > waiting) {
                break;
            }
            let schedule =
                announcement.sent.entry(id).or_insert(Schedule { first: now, next: now, delay: REPEAT_MIN });
            // Stop after two notices if the replica has registered since the election. It may never show the epoch, and
            // its own polls make up for a lost notice.
            let is_done = schedule.delay >= REPORT_AT && seen.has_registered_role(id);
            if now >= schedule.next && !is_done {
                if schedule.delay == REPORT_AT && !seen.has_taken_role(id) {
                    tracing::warn!(target: LOG_TARGET, broker = %seen.broker, id, "a running replica has ignored two notices of its role; check its log, its user and its TLS settings");
                }
                schedule.next = now + schedule.delay;
                schedule.delay = (schedule.delay * 2).min(REPEAT_MAX);
                due.extend(group.address(id).map(|address| (address.clone(), replies::role_notice(group))));
            }
            if now < schedule.first + if stage == Stage::EarlySlaves { EARLY_STAGE_WAIT } else { STAGE_WAIT }
            {
                waiting_stage = Some(stage);
            }
        }
        due
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    FormerMaster,
    EarlySlaves,
    Master,
    Slaves,
}

/// Returns the living replicas that do not show the current epoch, in the order in which to tell them.
fn uninformed(seen: &Observed<'_>, are_slaves_early: bool) -> Vec<(Stage, i64)> {
    let group = &*seen.group;
    let leaver = step_down::leaver(group);
    if group.master.or(leaver).is_none()
        || group.phase != GroupPhase::Active
        || !seen.table.settings().notifies_role_changes()
    {
        return Vec::new();
    }
    let stage = |id: &i64| {
        let stage = match Some(*id) {
            id if id == group.master => Stage::Master,
            id if id == group.former_master => Stage::FormerMaster,
            _ if are_slaves_early => Stage::EarlySlaves,
            _ => Stage::Slaves,
        };
        let shown = seen.shown_epoch(*id);
        // A slave that has never had a role gets no notice. It is starting, and learns its role from the reply to its
        // own request.
        let is_starting = matches!(stage, Stage::EarlySlaves | Stage::Slaves) && shown <= 0;
        (shown < group.master_epoch && !is_starting && seen.is_alive(*id)).then_some((stage, *id))
    };
    let mut all: Vec<_> = group
        .replicas
        .keys()
        .filter(|id| leaver.is_none_or(|leaver| leaver == **id))
        .filter_map(stage)
        .collect();
    all.sort_unstable();
    all
}
