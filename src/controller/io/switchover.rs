//! An operator's side of a planned switchover: its preview, its start, and the wait for its result. The leader
//! ends it even if the operator has gone.

use super::inquiry::{Barrier, Inquiry, MissingTopics};
use super::operations::{explain, must_wait};
use super::topics;
use crate::controller::decisions::candidacy::{Target, may_win, ranked, veto};
use crate::controller::decisions::election::{self, Update};
use crate::controller::decisions::objection::Waiter;
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::replacement::{ReplacementObjection, may_replace};
use crate::controller::decisions::winner::{self, NoElection, Occasion};
use crate::controller::decisions::{fence, recovery};
use crate::controller::{Brokers, Caller, Controller, Error, RETRY_DELAY};
use crate::liveness::Survey;
use futures_util::future::{FutureExt, join};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::{ControlledGroup, ElectionReason, GroupChange};
use storage::outcome::Event;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The winner catches up before the fence, while sends still flow. This outlasts a long garbage collection.
const CATCH_UP_WAIT: Duration = Duration::from_secs(5);
/// How long an unheard master gets to reconnect, before it is replaced without a fence.
const RETURN_WAIT: Duration = Duration::from_secs(5);
/// Added to each wait, for reading and committing.
pub(super) const ALLOWANCE: Duration = Duration::from_secs(5);
/// The winner may need a poll to learn of its role, and a slave two attempts to connect.
const SERVICE_WAIT: Duration = Duration::from_secs(30);

/// What an election would do.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct Preview {
    /// The winner's replica id.
    pub(crate) winner: Option<i64>,
    /// Whether the election would go ahead, despite any objections.
    pub(crate) allowed: bool,
    /// What speaks against the winner.
    pub(crate) objections: Vec<String>,
    /// How far the winner's log is behind the longest.
    pub(crate) bytes_at_risk: Option<i64>,
}

/// How an operator elects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Manner {
    Fenced(MissingTopics),
    Immediate,
    Forced,
}

/// The result of a switchover, up to its election.
pub(super) struct Handover {
    /// `None` if the winner already was the master.
    change: Option<GroupChange>,
    /// Why it was not lossless.
    pub(super) risk: Option<String>,
    was_fenced: bool,
}

pub(super) fn in_progress(broker: &Name, winner: i64) -> String {
    format!("a switchover of {broker} to replica {winner} is in progress; wait for it to end")
}

/// A winner outside the set is an unclean choice, and the master would never wait for it.
fn is_fenceable(seen: &Observed<'_>, winner: i64) -> bool {
    Target::of(seen).is_some() && seen.group.sync_state_set.contains(&winner)
}

/// Returns the start of the fence, or the election if there is no master to stop, or `None` if `id` is the master.
fn begin(
    seen: &Observed<'_>,
    id: Option<i64>,
    target: Option<Target>,
    inquiry: &Inquiry,
    missing: MissingTopics,
    unix_ms: u64,
) -> Result<Option<Update>, String> {
    let broker = seen.broker;
    if let Some(winner) = fence::awaited_winner(seen) {
        return Err(in_progress(broker, winner));
    }
    let elected = match election::hold(seen, Occasion::Designated { wanted: id, target }) {
        Ok(elected) => elected,
        Err(NoElection::MasterStays) => return Ok(None),
        Err(why) => return Err(explain(why, broker, id, false)),
    };
    let Some(winner) = elected.group.master.filter(|id| is_fenceable(seen, *id)) else {
        return Ok(Some(elected));
    };
    inquiry.check(seen, missing)?;
    let limit = fence::limit(inquiry.settings.map(|master| master.reaction).unwrap_or_default());
    Ok(Some(match inquiry.barrier(seen) {
        Barrier::Fence => fence::start(&seen.group, winner, unix_ms, limit),
        Barrier::StepDown => fence::start(&election::without_master(&seen.group), winner, unix_ms, limit),
    }))
}

impl Controller {
    /// Returns what an election would do, and why it would not be lossless.
    pub(crate) async fn preview(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        id: Option<i64>,
        manner: Manner,
        caller: &Caller<'_>,
    ) -> Result<(Preview, Option<String>), Error> {
        let (is_fenced, force) = (matches!(manner, Manner::Fenced(_)), manner == Manner::Forced);
        let inquiry =
            if is_fenced { self.prepare(brokers, broker, id, caller).await? } else { Inquiry::default() };
        let id = id.or(inquiry.winner);
        let caller = &caller.with_time(CATCH_UP_WAIT + ALLOWANCE);
        let target = self.await_fit_winner(broker, id, caller).await?;
        let describe = |seen: &Observed<'_>| {
            let result = if force {
                recovery::force_election(seen, id, self.runtime.unix_ms())
            } else {
                election::hold(seen, Occasion::Designated { wanted: id, target })
            };
            let (winner, refusal) = match result {
                Ok(update) => (update.group.master, None),
                Err(NoElection::MasterStays) => (seen.group.master, None),
                Err(why @ NoElection::Unfit(id, _)) => (Some(id), Some(why)),
                Err(why) => (id, Some(why)),
            };
            let all = ranked(seen);
            let own = all.iter().find(|c| Some(c.id) == winner);
            let objections = own.into_iter().flat_map(|c| {
                [veto(seen, c.id), may_win(seen, c, target)]
                    .map(|verdict| Some(NoElection::Unfit(c.id, verdict.err()?)))
            });
            let objections = objections.flatten().filter(|why| Some(*why) != refusal);
            let longest = seen
                .group
                .replicas
                .keys()
                .filter_map(|id| seen.newest(*id))
                .map(|s| s.heartbeat.max_offset)
                .max();
            let is_fenced = is_fenced && winner.is_some_and(|id| is_fenceable(seen, id));
            let obstacle = match manner {
                Manner::Fenced(missing) if is_fenced && refusal.is_none() => {
                    begin(seen, id, target, &inquiry, missing, 0).err()
                }
                _ => None,
            };
            let preview = Preview {
                winner,
                allowed: refusal.is_none() && obstacle.is_none(),
                objections: refusal
                    .into_iter()
                    .chain(objections)
                    .map(|why| explain(why, broker, id, force))
                    .chain(obstacle)
                    .collect(),
                bytes_at_risk: own
                    .zip(longest)
                    .map(|(own, longest)| longest.saturating_sub(own.max_offset).max(0)),
            };
            (preview, inquiry.risk(is_fenced.then(|| inquiry.barrier(seen))))
        };
        self.transact(broker, true, caller, |seen| (describe(seen), None)).await
    }

    /// Like [`Controller::elect`], but behind a fence if there is a master to stop. Also returns why the switchover
    /// was not lossless.
    pub(crate) async fn switch_over(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        id: Option<i64>,
        missing: MissingTopics,
        caller: &Caller<'_>,
    ) -> Result<(Option<GroupChange>, Option<String>), Error> {
        let Handover { change, risk, was_fenced } =
            self.hand_over(brokers, broker, id, missing, caller).await?;
        if let Some(change) = change.as_ref().filter(|_| was_fenced)
            && !self.await_service(brokers, broker).await
        {
            let risk = risk.map(|risk| format!("; {risk}")).unwrap_or_default();
            let why = format!(
                "{change}{risk}. It does not accept messages yet; see `raft-namesrv controller status`"
            );
            return Err(Error::Refused(why));
        }
        Ok((change, risk))
    }

    /// Like [`Controller::switch_over`], but does not wait until the winner serves.
    pub(super) async fn hand_over(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        id: Option<i64>,
        missing: MissingTopics,
        caller: &Caller<'_>,
    ) -> Result<Handover, Error> {
        let mut inquiry = self.prepare(brokers, broker, id, caller).await?;
        let id = id.or(inquiry.winner);
        let caller = &caller.with_time(CATCH_UP_WAIT + ALLOWANCE);
        let target = self.await_fit_winner(broker, id, caller).await?;
        let decide = |seen: &Observed<'_>| {
            let begun = begin(seen, id, target, &inquiry, missing, self.runtime.unix_ms());
            (begun.clone(), begun.ok().flatten())
        };
        let begun = self.transact(broker, true, caller, decide).await?.map_err(Error::Refused)?;
        let Some(Update { group, change }) = begun else {
            return Ok(Handover { change: None, risk: None, was_fenced: false });
        };
        let Some(fence) = group.notes.fence else {
            return Ok(Handover { change: Some(change), risk: inquiry.risk(None), was_fenced: false });
        };

        let change = self.see_fence_through(brokers, broker, &group, inquiry.baseline, caller).await?;
        // Topics can change during the fence. The old master keeps its own for 3 s after it has become a slave.
        inquiry.topics = topics::compare(brokers, &group, fence.winner).await;
        let risk =
            inquiry.risk(Some(if group.master.is_some() { Barrier::Fence } else { Barrier::StepDown }));
        Ok(Handover { change: Some(change), risk, was_fenced: true })
    }

    /// Waits for the election that ends the fence of `fenced`, and asks the brokers meanwhile if it follows the `baseline`.
    async fn see_fence_through(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        fenced: &ControlledGroup,
        baseline: Option<i32>,
        caller: &Caller<'_>,
    ) -> Result<GroupChange, Error> {
        let done = CancellationToken::new();
        let probing = async {
            if fenced.master.is_none() || baseline == Some(fenced.set_epoch - 1) {
                self.probe_fence(brokers, broker, fenced, caller, &done).await;
            }
        };
        join(self.await_end(broker, fenced).inspect(|_| done.cancel()), probing).await.0
    }

    /// Picks the winner and asks the brokers, unless no fence can follow.
    async fn prepare(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        wanted: Option<i64>,
        caller: &Caller<'_>,
    ) -> Result<Inquiry, Error> {
        // A master that has only lost its connections is still acknowledging, and needs a fence.
        let may_be_running = |seen: &Observed<'_>, _| {
            matches!(
                may_replace(seen, None),
                Err(ReplacementObjection::NoWitness | ReplacementObjection::MayReturn)
            )
        };
        self.await_catch_up(broker, RETURN_WAIT, &caller.with_time(RETURN_WAIT + ALLOWANCE), may_be_running)
            .await?;
        let pick = |seen: &Observed<'_>| {
            let winner = match winner::choose(seen, Occasion::Designated { wanted, target: None }) {
                // An objection may pass in the meantime.
                Ok((id, _)) | Err(NoElection::Unfit(id, _)) => Some(id),
                Err(_) => None,
            };
            ((Arc::clone(&seen.group), winner.filter(|id| is_fenceable(seen, *id))), None)
        };
        Ok(match self.transact(broker, true, &caller.with_time(ALLOWANCE), pick).await? {
            (group, Some(winner)) => self.inquire(brokers, broker, &group, winner).await,
            (_, None) => Inquiry::default(),
        })
    }

    /// Waits until the master has taken its role, and has enough replicas in sync to accept messages.
    async fn await_service(&self, brokers: &dyn Brokers, broker: &Name) -> bool {
        let needed = self.master_settings(brokers, broker).await.map_or(1, |master| master.needed_in_sync);
        let serves = |table: &RouteInfo| {
            let survey = Survey::default();
            let mut seen = self.observe(table, broker, &survey);
            // The election was a moment ago, even if a clock that has been corrected since says otherwise.
            seen.registered_role = self.troubles.lock().registered_roles.heard(&seen);
            (seen.has_taken_role(seen.group.master?) && seen.group.sync_state_set.len() >= needed)
                .then_some(())
        };
        self.await_tables(SERVICE_WAIT, serves).await.is_some()
    }

    async fn await_fit_winner(
        &self,
        broker: &Name,
        id: Option<i64>,
        caller: &Caller<'_>,
    ) -> Result<Option<Target>, Error> {
        self.await_catch_up(broker, CATCH_UP_WAIT, caller, |seen, target| {
            must_wait(seen, id, target, Waiter::Switchover)
        })
        .await
    }

    pub(super) async fn await_end(
        &self,
        broker: &Name,
        started: &ControlledGroup,
    ) -> Result<GroupChange, Error> {
        let ended = |table: &RouteInfo| {
            let group = table.controlled_group(broker);
            (group.version != started.version && group.notes.fence.is_none()).then(|| ending(table, broker))
        };
        let winner = started.notes.fence.map(|fence| fence.winner);
        let limit = Duration::from_millis(started.notes.fence.map_or(0, |fence| fence.limit_ms));
        let what = match self.await_tables(limit + ALLOWANCE, ended).await.flatten() {
            Some(GroupChange::MasterElected(won))
                if Some(won.id) == winner && won.reason == ElectionReason::Designated =>
            {
                return Ok(GroupChange::MasterElected(won));
            }
            Some(change @ GroupChange::FenceAborted { .. }) => change.to_string(),
            Some(GroupChange::MasterElected(won)) if won.reason == ElectionReason::NoMaster => {
                format!(
                    "the switchover was aborted, because the winner failed or did not catch up in time: {won}"
                )
            }
            Some(change) => {
                format!("the switchover was overtaken, so messages can be lost as in any failover: {change}")
            }
            None => "this node has not seen the result of the switchover".to_owned(),
        };
        Err(Error::Refused(format!("{what}. See `raft-namesrv controller status`")))
    }

    async fn await_tables<T>(&self, limit: Duration, read: impl Fn(&RouteInfo) -> Option<T>) -> Option<T> {
        let until = Instant::now() + limit;
        loop {
            let found = read(&self.node.table());
            if found.is_some() || Instant::now() >= until {
                return found;
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Returns the change that ended a group's last fence.
fn ending(table: &RouteInfo, name: &Name) -> Option<GroupChange> {
    let changes = table.change_feed().filter_map(|record| match &record.event {
        Event::GroupChanged { broker, change } if broker == name => Some(&**change),
        _ => None,
    });
    let ending = changes.fold(None, |ending, change| match change {
        GroupChange::FenceStarted { .. } => None,
        GroupChange::FenceAborted { .. } | GroupChange::MasterElected(_) | GroupChange::MasterLost { .. } => {
            ending.or(Some(change))
        }
        _ => ending,
    });
    ending.cloned()
}
