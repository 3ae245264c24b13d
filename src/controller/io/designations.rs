//! `mqadmin electMaster`. Beside a master, it is the switchover of `controller elect`, which can outlast the request. So the
//! request only queues the work, and waits for a while.

use super::brokers::Brokers;
use super::inquiry::MissingTopics;
use super::operations::must_wait;
use super::switchover::{ALLOWANCE, in_progress};
use crate::controller::decisions::objection::Waiter;
use crate::controller::decisions::observed::Observed;
use crate::controller::decisions::winner::{self, NoElection, Occasion};
use crate::controller::decisions::{fence, replies, rules};
use crate::controller::request::GroupRequest;
use crate::controller::{Caller, Controller, Error};
use crate::liveness::NEXT_HEARTBEAT_WITHIN;
use crate::remoting::protocol::Reply;
use crate::remoting::wire::codes::result::SUCCESS;
use futures_util::{StreamExt, stream};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Name;
use storage::controller::ControlledGroup;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// `mqadmin` gives up after 3 s.
const ANSWERED_WITHIN: Duration = Duration::from_millis(2_500);
/// After that, the master's last word on its settings counts.
const SETTINGS_WAIT: Duration = Duration::from_millis(500);
/// A refusal can come long after the request. Without it, a repeated request would only start over.
const REFUSAL_REPEATED_FOR: Duration = Duration::from_secs(60);
/// How many can run at once, and how many more can wait.
pub(in crate::controller) const DESIGNATIONS_MAX: usize = 256;

/// A queued request.
pub(in crate::controller) struct Designation {
    broker: Name,
    winner: i64,
    peer: Name,
    answer: watch::Sender<Option<Answer>>,
}

struct Answer {
    reply: Reply,
    /// Until this time, a repeated request gets the same reply.
    repeated_until: Instant,
}

/// The answers that are due or are being repeated, by broker name and winner.
#[derive(Default)]
pub(in crate::controller) struct Answers(BTreeMap<(Name, i64), watch::Receiver<Option<Answer>>>);

/// What a request leads to.
enum Course {
    Answered(Reply),
    /// This state of the group has a fence for the same winner.
    Joins(Arc<ControlledGroup>),
    SwitchesOver,
}

/// Returns whether there is a master to stop, and a member that may win now or soon.
fn needs_switchover(seen: &Observed<'_>, winner: i64) -> bool {
    let may_win = match winner::choose(seen, Occasion::Designated { wanted: Some(winner), target: None }) {
        Ok(_) => true,
        Err(NoElection::Unfit(_, why)) => why.is_awaited_by(Waiter::Switchover),
        Err(_) => false,
    };
    may_win && seen.group.master.is_some() && seen.group.sync_state_set.contains(&winner)
}

fn goes_on(broker: &Name, winner: i64) -> Reply {
    replies::election_failed(format!(
        "the switchover of {broker} to replica {winner} goes on, and waits until no acknowledged message or topic can be \
         lost. Repeat this command for its result, or follow it with `raft-namesrv controller status`"
    ))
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
        let reply = match self.elect_unless(broker, winner, needs_switchover, caller).await? {
            Course::Answered(reply) => Some(reply),
            Course::Joins(fenced) => {
                timeout_at(until, self.await_end(broker, &fenced)).await.ok().map(|end| {
                    end.map_or_else(|why| replies::election_failed(why.to_string()), |_| self.elected(broker))
                })
            }
            Course::SwitchesOver => {
                let Some(mut answer) = self.queue(broker, winner, caller) else { return Ok(Reply::busy()) };
                let answer = timeout_at(until, answer.wait_for(Option::is_some)).await;
                answer.ok().and_then(|answer| Some(answer.ok()?.as_ref()?.reply.clone()))
            }
        };
        Ok(reply.unwrap_or_else(|| goes_on(broker, winner)))
    }

    /// Elects or refuses at once, unless a switchover is in progress or `is_planned`.
    async fn elect_unless(
        &self,
        broker: &Name,
        winner: i64,
        is_planned: fn(&Observed<'_>, i64) -> bool,
        caller: &Caller<'_>,
    ) -> Result<Course, Error> {
        let other_course = |seen: &Observed<'_>| match fence::awaited_winner(seen) {
            Some(awaited) if awaited == winner => Some(Course::Joins(Arc::clone(&seen.group))),
            Some(other) => Some(Course::Answered(replies::election_failed(in_progress(broker, other)))),
            None => is_planned(seen, winner).then_some(Course::SwitchesOver),
        };
        let is_behind = |seen: &Observed<'_>, target| {
            other_course(seen).is_none() && must_wait(seen, Some(winner), target, Waiter::Election)
        };
        let target = self.await_catch_up(broker, NEXT_HEARTBEAT_WITHIN, caller, is_behind).await?;
        let decide = |seen: &Observed<'_>| match other_course(seen) {
            Some(course) => (course, None),
            None => {
                let decision = rules::decide(seen, &GroupRequest::Designate(winner), target);
                (Course::Answered(decision.reply), decision.update)
            }
        };
        self.transact(broker, true, caller, decide).await
    }

    /// Queues a switchover, unless the same one is running or was just refused. Returns `None` if the queue is full.
    fn queue(
        &self,
        broker: &Name,
        winner: i64,
        caller: &Caller<'_>,
    ) -> Option<watch::Receiver<Option<Answer>>> {
        let (Answers(answers), now) = (&mut *self.answers.lock(), Instant::now());
        answers.retain(|_, answer| answer.borrow().as_ref().is_none_or(|given| now < given.repeated_until));
        let key = (broker.clone(), winner);
        if !answers.contains_key(&key) {
            let (answer, awaited) = watch::channel(None);
            let designation =
                Designation { broker: broker.clone(), winner, peer: caller.peer.clone(), answer };
            self.designations.try_send(designation).ok()?;
            answers.insert(key.clone(), awaited);
        }
        answers.get(&key).cloned()
    }

    /// Runs until the future is dropped.
    pub(super) async fn run_designations(&self, brokers: &dyn Brokers) {
        let mut queue = self.queued_designations.lock().await;
        let run = |Designation { broker, winner, peer, answer }| async move {
            // The sender's permission was checked before this was queued.
            let caller = Caller { peer, is_permitted: &|_| true, deadline: Instant::now() + ALLOWANCE };
            let (reply, repeated_for) = match self.run_designation(brokers, &broker, winner, &caller).await {
                Ok(reply) => (reply, Duration::ZERO),
                Err(why) => {
                    tracing::warn!(?broker, winner, "`mqadmin electMaster` has failed: {why}");
                    let seconds = REFUSAL_REPEATED_FOR.as_secs();
                    let remark =
                        format!("{why}. For {seconds} s, this node repeats this answer without trying again");
                    (replies::election_failed(remark), REFUSAL_REPEATED_FOR)
                }
            };
            answer.send_replace(Some(Answer { reply, repeated_until: Instant::now() + repeated_for }));
        };
        stream::poll_fn(|cx| queue.poll_recv(cx)).for_each_concurrent(DESIGNATIONS_MAX, run).await;
    }

    async fn run_designation(
        &self,
        brokers: &dyn Brokers,
        broker: &Name,
        winner: i64,
        caller: &Caller<'_>,
    ) -> Result<Reply, Error> {
        if !self.awaits_master(brokers, broker).await {
            return Ok(match self.elect_unless(broker, winner, |_, _| false, caller).await? {
                Course::Answered(reply) => {
                    if reply.code == SUCCESS {
                        tracing::warn!(
                            ?broker,
                            winner,
                            "`mqadmin electMaster` has elected at once, because the master did not answer; its latest messages can be lost"
                        );
                    }
                    reply
                }
                Course::Joins(_) | Course::SwitchesOver => goes_on(broker, winner),
            });
        }
        let fence = || self.node.table().controlled_group(broker).notes.fence;
        match self.hand_over(brokers, broker, Some(winner), MissingTopics::Refuse, caller).await {
            Ok(done) => {
                if let Some(risk) = done.risk {
                    tracing::warn!(?broker, winner, "`mqadmin electMaster` has switched over, but {risk}");
                }
                Ok(self.elected(broker))
            }
            // Another node has begun the same switchover meanwhile.
            Err(_) if fence().is_some_and(|fence| fence.winner == winner) => Ok(goes_on(broker, winner)),
            Err(why) => Err(why),
        }
    }

    /// Returns whether the master answers promptly, or has asked not to lose messages. Any other is replaced at once, as
    /// by Java's controller.
    async fn awaits_master(&self, brokers: &dyn Brokers, broker: &Name) -> bool {
        let master = self.node.table().controlled_group(broker).master;
        master.is_some_and(|master| self.loss_policies.lock().has_asked_to_wait(broker, master))
            || matches!(timeout(SETTINGS_WAIT, self.master_settings(brokers, broker)).await, Ok(Some(_)))
    }

    fn elected(&self, broker: &Name) -> Reply {
        replies::elected(broker, &self.node.table().controlled_group(broker))
    }
}
