//! An operator's side of a planned switchover: its preview, its start, and the wait for its result. The leader
//! ends it even if the operator has gone.

use super::candidacy::{Objection, Target, may_win, ranked, veto};
use super::election::{self, NoElection};
use super::observed::Observed;
use super::operations::explain;
use super::{Caller, Controller, Error, RETRY_DELAY, fence, recovery};
use crate::liveness::Survey;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::controller::{ControlledGroup, ElectionReason, GroupChange};
use storage::outcome::Event;
use tokio::time::{Instant, sleep};

/// The winner catches up before the fence, while sends still flow. This outlasts a long garbage collection.
const CATCH_UP_WAIT: Duration = Duration::from_secs(5);
/// Added to each wait, for reading and committing.
const ALLOWANCE: Duration = Duration::from_secs(5);
/// The winner may need a poll to learn of its role, and a slave two attempts to connect.
const SERVICE_WAIT: Duration = Duration::from_secs(30);

/// What an election would do.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Preview {
    pub(crate) winner: Option<i64>,
    /// Whether the election would go ahead, despite any objections.
    pub(crate) allowed: bool,
    pub(crate) objections: Vec<String>,
    /// How far the winner's log is behind the longest.
    pub(crate) bytes_at_risk: Option<i64>,
    /// Whether there is a master that a fence would stop.
    #[serde(skip)]
    pub(crate) is_fenceable: bool,
}

/// A winner outside the set is an unclean choice, and the master would never wait for it.
fn is_fenceable(seen: &Observed<'_>, winner: i64) -> bool {
    seen.table.keeps_group_notes()
        && Target::of(seen).is_some()
        && seen.group.sync_state_set.contains(&winner)
}

fn extended<'a>(caller: &Caller<'a>) -> Caller<'a> {
    Caller { peer: caller.peer.clone(), deadline: Instant::now() + CATCH_UP_WAIT + ALLOWANCE, ..*caller }
}

impl Controller {
    pub(crate) async fn preview(
        &self,
        broker: &Name,
        id: Option<i64>,
        force: bool,
        caller: &Caller<'_>,
    ) -> Result<Preview, Error> {
        let caller = &extended(caller);
        let target = self.await_fit_winner(broker, id, caller).await?;
        let describe = |seen: &Observed<'_>| {
            let result = if force {
                recovery::force_election(seen, id, self.runtime.unix_ms())
            } else {
                election::designated(seen, id, target)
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
            Preview {
                winner,
                allowed: refusal.is_none(),
                objections: refusal
                    .into_iter()
                    .chain(objections)
                    .map(|why| explain(why, broker, id, force))
                    .collect(),
                bytes_at_risk: own
                    .zip(longest)
                    .map(|(own, longest)| longest.saturating_sub(own.max_offset).max(0)),
                is_fenceable: winner.is_some_and(|id| is_fenceable(seen, id)),
            }
        };
        self.transact(broker, true, caller, |seen| (describe(seen), None)).await
    }

    /// Like [`Controller::elect`], but behind a fence if there is a master to stop. Also returns whether there was.
    /// For `reaction`, see [`fence::limit`].
    pub(crate) async fn switch_over(
        &self,
        broker: &Name,
        id: Option<i64>,
        reaction: Duration,
        caller: &Caller<'_>,
    ) -> Result<(Option<GroupChange>, bool), Error> {
        let caller = &extended(caller);
        let target = self.await_fit_winner(broker, id, caller).await?;
        let limit = fence::limit(reaction);
        let decide = |seen: &Observed<'_>| {
            if let Some(running) = seen.group.notes.fence {
                return (
                    Err(format!(
                        "a switchover of {broker} to replica {} is in progress; wait for it to end",
                        running.winner
                    )),
                    None,
                );
            }
            match election::designated(seen, id, target) {
                Ok(update) => {
                    let winner = update.group.master.filter(|id| is_fenceable(seen, *id));
                    let update = winner
                        .map_or(update, |id| fence::start(&seen.group, id, self.runtime.unix_ms(), limit));
                    (Ok(Some(update.clone())), Some(update))
                }
                Err(NoElection::MasterStays) => (Ok(None), None),
                Err(why) => (Err(explain(why, broker, id, false)), None),
            }
        };
        match self.transact(broker, true, caller, decide).await?.map_err(Error::Refused)? {
            Some(update) if update.group.notes.fence.is_some() => {
                Ok((Some(self.await_end(broker, &update.group, limit).await?), true))
            }
            update => Ok((update.map(|update| update.change), false)),
        }
    }

    /// Elects the winner of the fence with this set epoch, which the caller has seen reach the fenced master's offset.
    pub(crate) async fn finish_fence(
        &self,
        broker: &Name,
        set_epoch: i32,
        caller: &Caller<'_>,
    ) -> Result<(), Error> {
        let decide = |seen: &Observed<'_>| {
            ((), fence::finish(seen, None).filter(|_| seen.group.set_epoch == set_epoch))
        };
        self.transact(broker, true, &extended(caller), decide).await
    }

    /// Waits until the master has taken its role, and has enough replicas in sync to accept messages.
    pub(crate) async fn await_service(&self, broker: &Name, min_in_sync: usize) -> bool {
        let serves = |table: &RouteInfo| {
            let survey = Survey::default();
            let seen = Observed::new(table, broker, &survey);
            (seen.has_taken_role(seen.group.master?) && seen.group.sync_state_set.len() >= min_in_sync)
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
            let result = election::designated(seen, id, target);
            matches!(result, Err(NoElection::Unfit(_, Objection::Behind(_) | Objection::Unheard(_))))
        })
        .await
    }

    async fn await_end(
        &self,
        broker: &Name,
        started: &ControlledGroup,
        limit: Duration,
    ) -> Result<GroupChange, Error> {
        let ended = |table: &RouteInfo| {
            let group = table.controlled_group(broker);
            (group.version != started.version && group.notes.fence.is_none()).then(|| ending(table, broker))
        };
        let winner = started.notes.fence.map(|fence| fence.winner);
        let what = match self.await_tables(limit + ALLOWANCE, ended).await.flatten() {
            Some(GroupChange::MasterElected(won))
                if Some(won.id) == winner && won.reason == ElectionReason::Designated =>
            {
                return Ok(GroupChange::MasterElected(won));
            }
            Some(change @ GroupChange::FenceAborted { .. }) => change.to_string(),
            Some(change) => format!("the switchover was overtaken: {change}"),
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
    let changes = table.audit().filter_map(|record| match &record.event {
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
