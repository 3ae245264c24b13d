//! `mqadmin electMaster` in a group whose master is running. If that has `allAckInSyncStateSet=true`, it is fenced first,
//! which can outlast the request. So the request only queues the work, and waits for a while.

use super::brokers::Brokers;
use super::inquiry::Inquiry;
use super::switchover::{ALLOWANCE, begin, is_fenceable};
use crate::controller::decisions::candidacy::Target;
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::winner::{self, Occasion};
use crate::controller::decisions::{fence, replies, rules};
use crate::controller::request::GroupRequest;
use crate::controller::{Caller, Controller, Error};
use crate::remoting::protocol::Reply;
use futures_util::{StreamExt, stream};
use std::time::Duration;
use storage::command::Name;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

/// `mqadmin` gives up after 3 s.
const ANSWERED_WITHIN: Duration = Duration::from_millis(2_500);
/// After that, the master's last word on its settings counts.
const SETTINGS_WAIT: Duration = Duration::from_millis(500);
/// How many can run at once, and how many more can wait.
pub(in crate::controller) const DESIGNATIONS_MAX: usize = 256;

/// A queued request.
pub(in crate::controller) struct Designation {
    broker: Name,
    winner: i64,
    target: Option<Target>,
    peer: Name,
    reply: oneshot::Sender<Result<Reply, Error>>,
}

impl Controller {
    /// Handles code 1002 with `designateElect`.
    pub(in crate::controller) async fn designate(
        &self,
        broker: &Name,
        winner: i64,
        caller: &Caller<'_>,
    ) -> Result<Reply, Error> {
        let until = Instant::now() + ANSWERED_WITHIN;
        let target = self.await_winner(broker, Some(winner), caller).await?;
        let decide = |seen: &Observed<'_>| {
            let may_win = winner::choose(seen, Occasion::Designated { wanted: Some(winner), target }).is_ok();
            if fence::awaited_winner(seen) == Some(winner) || may_win && is_fenceable(seen, winner) {
                return (None, None);
            }
            let decision = rules::decide(seen, &GroupRequest::Designate(winner), target);
            (Some(decision.reply), decision.update)
        };
        if let Some(reply) = self.transact(broker, true, caller, decide).await? {
            return Ok(reply);
        }
        let (reply, replied) = oneshot::channel();
        let designation =
            Designation { broker: broker.clone(), winner, target, peer: caller.peer.clone(), reply };
        if self.designations.try_send(designation).is_err() {
            return Ok(Reply::busy());
        }
        timeout_at(until, replied).await.ok().and_then(Result::ok).unwrap_or_else(|| {
            Ok(replies::election_failed(format!(
                "the switchover of {broker} to replica {winner} goes on, and waits until no acknowledged message can be lost. \
                 Repeat this command, or follow it with `mqadmin getSyncStateSet` or `raft-namesrv controller status`"
            )))
        })
    }

    /// Runs until the future is dropped.
    pub(super) async fn run_designations(&self, brokers: &dyn Brokers) {
        let mut queue = self.queued_designations.lock().await;
        let run = |designation: Designation| async move {
            let result = self.run_designation(brokers, &designation).await;
            // The request may have been answered already.
            drop(designation.reply.send(result));
        };
        stream::poll_fn(|cx| queue.poll_recv(cx)).for_each_concurrent(DESIGNATIONS_MAX, run).await;
    }

    async fn run_designation(
        &self,
        brokers: &dyn Brokers,
        designation: &Designation,
    ) -> Result<Reply, Error> {
        let Designation { ref broker, winner, target, .. } = *designation;
        let inquiry = self.inquire_briefly(brokers, broker, winner).await;
        // The sender's permission was checked before this was queued.
        let caller = &Caller {
            peer: designation.peer.clone(),
            is_permitted: &|_| true,
            deadline: Instant::now() + ALLOWANCE,
        };
        let decide = |seen: &Observed<'_>| {
            if fence::awaited_winner(seen) == Some(winner) {
                return (Ok((*seen.group).clone()), None);
            }
            match inquiry
                .as_ref()
                .map(|inquiry| begin(seen, Some(winner), target, inquiry, self.runtime.unix_ms()))
            {
                Some(Ok(Some(update))) if update.group.notes.fence.is_some() => {
                    (Ok(update.group.clone()), Some(update))
                }
                Some(Err(why)) => (Err(replies::election_failed(why)), None),
                _ => {
                    let decision = rules::decide(seen, &GroupRequest::Designate(winner), target);
                    (Err(decision.reply), decision.update)
                }
            }
        };
        let fenced = match self.transact(broker, true, caller, decide).await? {
            Ok(fenced) => fenced,
            Err(reply) => return Ok(reply),
        };
        let baseline = inquiry.and_then(|inquiry| inquiry.baseline);
        Ok(match self.see_fence_through(brokers, broker, &fenced, baseline, caller).await {
            Ok(_) => replies::elected(broker, &self.node.table().controlled_group(broker)),
            Err(why) => replies::election_failed(why.to_string()),
        })
    }

    /// Returns `None` if there is no fence to begin. It does not wait for the topics.
    async fn inquire_briefly(&self, brokers: &dyn Brokers, broker: &Name, winner: i64) -> Option<Inquiry> {
        let group = self.node.table().controlled_group(broker);
        let master = group.master.filter(|_| group.notes.fence.is_none_or(|fence| fence.winner != winner))?;
        match timeout(SETTINGS_WAIT, self.master_settings(brokers, broker)).await {
            Ok(Some(settings)) if settings.awaits_whole_set => {
                let baseline = self.baseline(brokers, broker).await;
                Some(Inquiry { settings: Some(settings), baseline, ..Inquiry::default() })
            }
            Ok(Some(_)) => None,
            _ => self.loss_policies.lock().has_asked_to_wait(broker, master).then(Inquiry::default),
        }
    }
}
