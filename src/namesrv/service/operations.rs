//! Executes an operator's commands. [`crate::namesrv::operations`] decides what they change.

use super::sender::{Sender, Source};
use super::{Progress, Service, queued};
use crate::liveness::Liveness;
use crate::namesrv::handlers::replies;
use crate::namesrv::health::Observations;
use crate::namesrv::operations::{self, DRAINED_MS, Operation, Refused, Report, Verb};
use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::protocol::Reply;
use crate::remoting::wire::RemotingCommand;
use raft::Node;
use raft::util::{Cost, Queue, Step};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::{Change, RouteInfo};
use tokio::time::Instant;

impl Service {
    /// Adds what only this node's registrations and questions to brokers show.
    pub(crate) fn with_own_findings(&self, mut seen: Observations) -> Observations {
        let with_uncopied_topics = self.controller.groups_with_uncopied_topics();
        let (twins, kept_topics) = (self.registrar.twins(), self.registrar.kept_topics());
        seen.add_refused(self.broker_proofs.refused(&self.table()));
        Observations { twins, kept_topics, with_uncopied_topics, ..seen }
    }

    pub(super) fn operate(
        &self,
        source: Source<'_>,
        command: &RemotingCommand,
        table: &RouteInfo,
    ) -> Progress {
        let operation = match Operation::parse(command) {
            Ok(operation) => operation,
            Err(why) => return Progress::Done(Reply::error(why)),
        };
        if self.is_stopping.load(Ordering::Relaxed) {
            return Progress::Done(Reply::error("the node is stopping"));
        }
        let timeout = self.options.request_deadline;
        let deadline = Instant::now() + timeout;
        let sender = Sender::new(source, table, None);
        let (node, liveness, proposer) =
            (self.node.clone(), self.liveness.clone(), Arc::clone(&self.proposer));
        let execute = async move {
            let drained = operation.subject.clone().filter(|_| matches!(operation.verb, Verb::Drain));
            let (change, mut report) = plan(operation, &node, &liveness, deadline).await?;
            if let Some(change) = change.filter(|_| !report.dry_run) {
                // Planning scans all topics, and must not use up the time for the proposal.
                let done = proposer.propose(&sender, change, Instant::now() + timeout).await;
                let done = done.map_err(|error| replies::of_failed_write(&error))?;
                report.complete(done.position.index, &done.outcome);
            }
            let json = serde_json::to_vec(&report).map_err(|error| Reply::error(error.to_string()))?;
            let reply = Reply::with_body(json.into());
            Ok(match drained.and_then(|name| Some(proposer.least_age_ms(node.table().drain(&name)?))) {
                Some(ms) => reply.with(DRAINED_MS, &ms.to_string()),
                None => reply,
            })
        };
        let reply = async move { execute.await.unwrap_or_else(|refusal| refusal) };
        Progress::OrderedUntil(deadline, Box::pin(async move { Progress::Done(reply.await) }))
    }
}

/// Plans against tables that include every acknowledged write, so that a dry run can be trusted.
async fn plan(
    operation: Operation,
    node: &Node,
    liveness: &Liveness,
    deadline: Instant,
) -> Result<(Option<Change>, Report), Reply> {
    node.read_barrier(deadline).await.map_err(|error| replies::of_read_error(&error))?;
    // Read before the observations, so that a broker that registers in between is not removed.
    let table = node.table();
    let seen = match operation.verb {
        Verb::Evict | Verb::Release => Observations::collect(liveness, deadline).await,
        _ => Observations::default(),
    };
    queued::run(Queue::Writes, Step::First, Cost::HIGH, move || operations::plan(&operation, &table, &seen))
        .await?
        .map_err(|refused| match refused {
            Refused::NotFound(why) => Reply::error(why).with(REPLY_FIELD, ErrorCode::NotFound.as_str()),
            Refused::Other(why) => Reply::error(why),
        })
}
