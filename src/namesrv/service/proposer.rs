//! Turns requests into commands and proposes them to Raft. All client writes pass through here.

use super::late;
use super::sender::Sender;
use raft::{Node, NodeId, Proposed, RequestError, WarnLimit};
use std::sync::Arc;
use storage::command::{Change, Origin, RemoveBrokers};
use storage::route_info::Prepared;
use storage::runtime::Runtime;
use storage::{Command, Outcome, Position, RouteInfo};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// Proposes changes on behalf of this node.
pub(super) struct Proposer {
    node: Node,
    node_id: NodeId,
    /// Supplies the wall-clock time, which commands carry for display only.
    runtime: Arc<dyn Runtime>,
}

/// Whether this node is known to have applied every write that was acknowledged before a request arrived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tables {
    CaughtUp,
    MayLag,
}

impl Proposer {
    /// Returns how long ago a command was proposed, at least.
    pub(super) fn least_age_ms(&self, origin: &Origin) -> u64 {
        /// Each of two nodes corrects its clock only if that is 5 s off.
        const CLOCK_DIFFERENCE_MS_MAX: u64 = 10_000;
        let doubt = if origin.node == self.node_id { 0 } else { CLOCK_DIFFERENCE_MS_MAX };
        self.runtime.unix_ms().saturating_sub(origin.unix_ms).saturating_sub(doubt)
    }

    pub(super) fn new(node: Node, node_id: NodeId, runtime: Arc<dyn Runtime>) -> Self {
        Self { node, node_id, runtime }
    }

    /// Proposes a change and waits until this node has applied it. Refuses the change if the sender has lost
    /// its permission or the request is late. For registrations, the caller checks lateness.
    pub(super) async fn propose(
        &self,
        sender: &Sender,
        change: Change,
        deadline: Instant,
    ) -> Result<Proposed, RequestError> {
        self.propose_once(sender, change, Tables::MayLag, deadline).await
    }

    /// Begins the read barrier of a single topic as the request arrives. Brokers can share a connection, and on a slow
    /// link the last would time out if each barrier had to wait for its turn.
    pub(super) fn begin_barrier(&self, deadline: Instant) -> AbortOnDropHandle<Tables> {
        let node = self.node.clone();
        let barrier =
            async move { node.read_barrier(deadline).await.map_or(Tables::MayLag, |_| Tables::CaughtUp) };
        AbortOnDropHandle::new(tokio::spawn(barrier))
    }

    /// Like [`Proposer::propose`], for a single topic. Brokers do not retry, so this does, and checks each time whether
    /// the request has become late.
    pub(super) async fn register_topic(
        &self,
        sender: &Sender,
        change: Change,
        mut tables: Tables,
        deadline: Instant,
    ) -> Result<Proposed, RequestError> {
        let mut unknown = None;
        loop {
            let result = self.propose_once(sender, change.clone(), tables, deadline).await;
            let may_retry = Instant::now() < deadline;
            match result {
                Ok(Proposed { outcome: Outcome::Done { .. }, .. }) => return result,
                Ok(Proposed { outcome: Outcome::Conflict { .. }, .. }) if may_retry => {
                    tables = Tables::CaughtUp
                }
                Err(error @ RequestError::Unknown(_)) if may_retry => {
                    (unknown, tables) = (Some(error), Tables::MayLag)
                }
                // The earlier attempt may have taken effect all the same.
                _ => return unknown.map_or(result, Err),
            }
        }
    }

    async fn propose_once(
        &self,
        sender: &Sender,
        mut change: Change,
        tables: Tables,
        deadline: Instant,
    ) -> Result<Proposed, RequestError> {
        if sender.is_enforced() || may_be_late(&change) {
            if tables == Tables::MayLag {
                self.node.read_barrier(deadline).await?;
            }
            if let Some(done) = check(sender, &mut change, &self.node.table())? {
                return Ok(done);
            }
        }
        let origin = Origin { node: self.node_id, peer: sender.origin(), unix_ms: self.runtime.unix_ms() };
        self.node.propose(Command { origin, change }, deadline).await
    }

    /// Records that the sender's write is being answered.
    pub(super) fn record_answer(&self, sender: &Sender) {
        if !sender.is_oneway {
            sender.session.record_answer(self.node.table().applied_index());
        }
    }
}

fn may_be_late(change: &Change) -> bool {
    match change {
        Change::RemoveBrokers(removals) => is_unregister(removals),
        other => matches!(other, Change::RegisterTopic(_)),
    }
}

/// An operator's removals already name their incarnations.
fn is_unregister(removals: &RemoveBrokers) -> bool {
    !removals.brokers.iter().any(|removal| removal.cause.is_by_operator())
}

/// Checks a change against a table that includes all acknowledged writes. Returns the outcome if nothing is
/// left to propose.
fn check(sender: &Sender, change: &mut Change, table: &RouteInfo) -> Result<Option<Proposed>, RequestError> {
    if !sender.is_permitted(table) {
        return Err(RequestError::refused(
            "the users changed after the request was authorized; send it again",
        ));
    }
    let position = Position { index: table.applied_index(), number: 0 };
    match change {
        Change::RegisterTopic(topic) if late::is_late_topic(sender, table, topic) => Err(refuse_late(sender)),
        Change::RegisterTopic(topic) => {
            *change = Change::RegisterTopicAt(topic.clone(), table.topic_basis(topic));
            // Usually the copy at another node has made the change.
            Ok(match table.prepare(Command { origin: Origin::default(), change: change.clone() }) {
                Prepared::Done(outcome @ Outcome::Done { .. }) => Some(Proposed { position, outcome }),
                _ => None,
            })
        }
        Change::RemoveBrokers(removals) if is_unregister(removals) => {
            bind_incarnations(sender, removals, table)?;
            Ok(removals
                .brokers
                .is_empty()
                .then_some(Proposed { position, outcome: Outcome::Removed { count: 0 } }))
        }
        _ => Ok(None),
    }
}

/// Binds each removal to the current registration, so that a delayed proposal cannot remove a successor.
/// Drops removals of unknown brokers.
fn bind_incarnations(
    sender: &Sender,
    removals: &mut RemoveBrokers,
    table: &RouteInfo,
) -> Result<(), RequestError> {
    for removal in &mut removals.brokers {
        let Some(key) = table.broker_key(&removal.broker, &removal.address) else { continue };
        let Some(live) = table.live(&key) else { continue };
        if late::is_late_unregister(sender, &key, live) {
            return Err(refuse_late(sender));
        }
        removal.incarnation = Some(live.incarnation);
        sender.session.accepted().forget(&key);
    }
    removals.brokers.retain(|removal| removal.incarnation.is_some());
    Ok(())
}

/// Logs a late request, and returns the error for it.
pub(super) fn refuse_late(sender: &Sender) -> RequestError {
    static LATE: WarnLimit = WarnLimit::new();
    if let Some(held_back) = LATE.allow() {
        tracing::info!(peer = %sender.session.peer, held_back, "refused a broker's request that arrived late");
    }
    RequestError::refused("a newer request may have overtaken this one; send it again")
}
