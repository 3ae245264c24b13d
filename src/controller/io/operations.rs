//! The operator's commands: status, an immediate election, and import.

use crate::controller::decisions::candidacy::Target;
use crate::controller::decisions::election::{self, Update};
use crate::controller::decisions::objection::Waiter;
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::recovery::{self, ForeignGroup};
use crate::controller::decisions::winner::{NoElection, Occasion};
use crate::controller::reports::hidden::HiddenTopic;
use crate::controller::reports::status::{GroupStatus, StatusQuery};
use crate::controller::reports::uncopied::Uncopied;
use crate::controller::{Caller, Controller, Error, RETRY_DELAY};
use crate::liveness::NEXT_HEARTBEAT_WITHIN;
use std::time::Duration;
use storage::command::Name;
use storage::controller::GroupChange;
use tokio::time::{Instant, sleep};

impl Controller {
    /// Returns the status of the selected groups, including unknown ones whose brokers this node refuses.
    pub(crate) async fn status(
        &self,
        query: &StatusQuery,
        deadline: Instant,
    ) -> Result<Vec<GroupStatus>, Error> {
        let table = self.fresh_table(deadline).await?;
        let mut brokers = self.summary().refused;
        brokers.extend(table.controlled_groups().map(|(broker, _)| broker.clone()));
        brokers.retain(|broker| query.broker.as_ref().is_none_or(|wanted| wanted == broker));
        brokers.sort_unstable();
        brokers.dedup();
        let survey = self.survey(&brokers, deadline).await?;
        let mut groups = Vec::new();
        for broker in &brokers {
            groups.push(self.group_status(self.observe(&table, broker, &survey), query.topics_max()));
            if query.all_topics {
                tokio::task::yield_now().await;
            }
        }
        Ok(groups)
    }

    fn group_status(&self, mut seen: Observed<'_>, topics_max: usize) -> GroupStatus {
        // The answers are for the next status, since this one must not wait for a broker.
        self.ask_for_loss_policy(&seen);
        seen.loss_policy = self.loss_policies.lock().presumed(&seen);
        let (status, broker) = (GroupStatus::of(&seen, self.runtime.unix_ms()), seen.broker);
        let troubles = self.troubles.lock();
        let uncopied =
            troubles.uncopied.of(broker).map(|(id, found)| Uncopied::new(id, &found.reported, topics_max));
        GroupStatus {
            hidden_topics: HiddenTopic::all(&troubles.hidden, seen.table, broker).take(topics_max).collect(),
            hidden_topic_count: seen.group.master.map_or(0, |_| troubles.hidden.count(broker)),
            uncopied_topics: uncopied.collect(),
            ..status
        }
    }

    /// Makes `id`, or the best other replica, the master. Returns `None` if it already is.
    pub(crate) async fn elect(
        &self,
        broker: &Name,
        id: Option<i64>,
        force: bool,
        caller: &Caller<'_>,
    ) -> Result<Option<GroupChange>, Error> {
        let is_behind = |seen: &Observed<'_>, target| must_wait(seen, id, target, Waiter::Election);
        let target = if force {
            None
        } else {
            self.await_catch_up(broker, NEXT_HEARTBEAT_WITHIN, caller, is_behind).await?
        };
        let decide = |seen: &Observed<'_>| {
            let result = if force {
                recovery::force_election(seen, id, self.runtime.unix_ms())
            } else {
                election::hold(seen, Occasion::Designated { wanted: id, target })
            };
            match result {
                Ok(update) => (Ok(Some(update.change.clone())), Some(update)),
                Err(NoElection::MasterStays) => (Ok(None), None),
                Err(why) => (Err(Error::Refused(explain(why, broker, id, force))), None),
            }
        };
        self.transact(broker, true, caller, decide).await?
    }

    /// Gives a slave time to report the offset that the master has now, and returns that.
    pub(in crate::controller) async fn await_catch_up(
        &self,
        broker: &Name,
        limit: Duration,
        caller: &Caller<'_>,
        is_behind: impl Fn(&Observed<'_>, Option<Target>) -> bool,
    ) -> Result<Option<Target>, Error> {
        let until = Instant::now() + limit;
        let table = self.fresh_table(caller.deadline).await?;
        let mut target = None;
        loop {
            let survey = self.survey(std::slice::from_ref(broker), caller.deadline).await?;
            let seen = self.observe(&table, broker, &survey);
            self.ask_for_loss_policy(&seen);
            target = target.or_else(|| Target::of(&seen));
            if !is_behind(&seen, target) || Instant::now() >= until {
                return Ok(target);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Copies a group from another controller. Returns `None` if this one already has it.
    pub(crate) async fn import(
        &self,
        broker: &Name,
        source: &ForeignGroup,
        is_dry_run: bool,
        caller: &Caller<'_>,
    ) -> Result<Option<GroupChange>, Error> {
        let decide = |seen: &Observed<'_>| match recovery::import(seen, source) {
            Ok(update) => {
                let change = update.as_ref().map(|Update { change, .. }| change.clone());
                (Ok(change), update.filter(|_| !is_dry_run))
            }
            Err(why) => (Err(Error::Refused(why)), None),
        };
        self.transact(broker, true, caller, decide).await?
    }
}

/// Returns whether an operator's election meets an objection that this `waiter` gives time to pass.
pub(super) fn must_wait(
    seen: &Observed<'_>,
    wanted: Option<i64>,
    target: Option<Target>,
    waiter: Waiter,
) -> bool {
    let result = election::hold(seen, Occasion::Designated { wanted, target });
    matches!(result, Err(NoElection::Unfit(_, why)) if why.is_awaited_by(waiter))
}

pub(in crate::controller) fn explain(why: NoElection, broker: &str, id: Option<i64>, force: bool) -> String {
    let what = match (why, id, force) {
        (NoElection::Unfit(id, why), ..) => return why.explain(broker, id),
        (NoElection::UnknownGroup, ..) => format!("the controller has no group named {broker}"),
        (NoElection::Outdated, ..) => {
            format!("the brokers of {broker} may know of elections that the controller lacks")
        }
        (_, Some(id), true) => format!("replica {id} of {broker} is not running"),
        (_, Some(id), false) => {
            format!("replica {id} of {broker} is not a running member of the SyncStateSet")
        }
        (_, None, true) => format!("no other replica of {broker} is running"),
        (_, None, false) => format!("no other member of the SyncStateSet of {broker} is running"),
    };
    format!("{what}; see `raft-namesrv controller status`")
}
