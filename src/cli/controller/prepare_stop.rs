//! `controller prepare-stop`. It fences a master at most once, and takes back its mark if it fails.

use super::elect;
use super::maintenance::{Options, Replica};
use crate::api::{MaintenanceAction, routes};
use crate::cli::cause::Cause;
use crate::cli::{Failure, http, output, output::Format};
use crate::controller::{GroupStatus, Maintained, StatusQuery};
use std::time::Duration;
use storage::command::Name;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// One run of the command.
struct Stop<'a> {
    broker: Name,
    id: i64,
    options: &'a Options,
    /// The set epoch before the last attempt to hand over, and what came of that attempt.
    handover: Option<(i32, String)>,
}

pub(super) async fn run(replica: &Replica, wait: Duration, options: &Options) -> Result<(), Failure> {
    let (broker, id) = replica.find(&options.target).await?;
    let mut stop = Stop { broker, id, options, handover: None };
    if options.undo {
        return options.print(&stop.ask().await?);
    }
    let was_marked = stop.group().await?.is_some_and(|group| group.is_stopping(id));
    let result = match stop.ask().await {
        Ok(first) => stop.until_spared(first, wait).await,
        Err(failure) if failure.cause == Some(Cause::OutcomeUnknown) => Err(failure),
        Err(failure) => return Err(failure),
    };
    if result.is_err() && !was_marked && !options.dry_run {
        stop.unmark().await;
    }
    let answer = result?;
    if options.target.format() == Format::Json {
        return Ok(output::json(&answer)?);
    }
    answer.warning.iter().for_each(|text| output::warning(text));
    let verdict = match answer.successor {
        Some(successor) => format!("would hand over to replica {successor} (dry run)"),
        None if options.dry_run => "could stop (dry run)".to_owned(),
        None => "may stop".to_owned(),
    };
    Ok(output::line(&format!("{}: replica {id} {verdict}", stop.broker))?)
}

impl Stop<'_> {
    async fn until_spared(&mut self, mut answer: Maintained, wait: Duration) -> Result<Maintained, Failure> {
        let (begun, mut last_obstacle) = (Instant::now(), String::new());
        loop {
            if let Some(successor) = answer.successor.filter(|_| !self.options.dry_run) {
                let set_epoch =
                    self.group().await.map(|group| group.map_or(0, |group| group.sync_state_set_epoch));
                let next = match (set_epoch, &self.handover) {
                    // Every fence raises the set epoch. An attempt that began none has cost nothing.
                    (Ok(now), Some((before, why))) if now != *before => return Err(self.refusal(why)),
                    (Ok(now), _) => self.hand_over(successor, now).await,
                    (Err(failure), _) => Err(failure),
                };
                answer = updated(answer, next);
                continue;
            }
            let Some(why) = answer.obstacle.take() else { return Ok(answer) };
            if self.options.dry_run || begun.elapsed() >= wait {
                return Err(self.refusal(&why));
            }
            if why != last_obstacle {
                output::warning(&format!("waiting: {why}"));
                last_obstacle = why;
            }
            sleep(POLL_INTERVAL).await;
            answer = updated(answer, self.ask().await);
        }
    }

    async fn hand_over(&mut self, successor: i64, set_epoch: i32) -> Result<Maintained, Failure> {
        let result = elect::hand_over(&self.broker, successor, &self.options.target).await;
        let why = result.as_ref().err().map_or("it has become the master again", |failure| &failure.message);
        self.handover = Some((set_epoch, why.to_owned()));
        result?;
        self.ask().await
    }

    async fn ask(&self) -> Result<Maintained, Failure> {
        self.options.send(MaintenanceAction::PrepareStop, &self.broker, Some(self.id)).await
    }

    async fn unmark(&self) {
        let undo = Options::undoing(self.options.target.clone());
        if let Err(failure) = undo.send(MaintenanceAction::PrepareStop, &self.broker, Some(self.id)).await {
            output::warning(&format!(
                "the replica may still be marked as about to stop: {}. Run this command with --undo",
                failure.message
            ));
        }
    }

    async fn group(&self) -> Result<Option<GroupStatus>, Failure> {
        let target = &self.options.target;
        let member = http::any_member(target).await?;
        let query = StatusQuery { broker: Some(self.broker.clone()), ..StatusQuery::default() };
        let view = http::api_at(&member.http, &routes::CONTROLLER.request(&query), target.timeout()).await?;
        Ok(view.groups.into_iter().find(|group| group.broker == self.broker))
    }

    fn refusal(&self, why: &str) -> Failure {
        const ADVICE: &str = ". See `raft-namesrv controller status`";
        let (Self { broker, id, .. }, why) = (self, why.trim_end_matches(ADVICE));
        Failure::refused(format!("replica {id} of {broker} must keep running: {why}{ADVICE}"))
    }
}

/// Keeps the change of an earlier answer. A failure is one more obstacle, since nodes may be restarting too.
fn updated(earlier: Maintained, next: Result<Maintained, Failure>) -> Maintained {
    match next {
        Ok(next) => Maintained { change: earlier.change.or(next.change), ..next },
        Err(failure) => Maintained { obstacle: Some(failure.message), successor: None, ..earlier },
    }
}
