//! The tasks behind a node's liveness: one that follows the table and decides, and for each other member one that sends
//! messages.

use super::clock::LATENESS_MAX;
use super::driver::{Driver, Liveness};
use super::leader::Decision;
use super::messages::{Message, Reply};
use super::removals::ProposalEnd;
use super::tracker::Nothing;
use crate::peer_channels;
use raft::{AppliedEntry, Node, NodeId, ProposeError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::command::{Origin, Removal, RemoveBrokers, SetEvictionGuard};
use storage::{Change, Command};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior, sleep};
use tokio_util::task::AbortOnDropHandle;

/// Between two ticks.
const TICK_EVERY: Duration = Duration::from_millis(90);
const _: () = assert!(TICK_EVERY.as_millis() * 2 < LATENESS_MAX.as_millis(), "a tick is no pause");
/// Between two looks at the members, once some are known.
const MEMBERS_EVERY: Duration = Duration::from_secs(1);
/// For a message and its answer.
const MESSAGE_WITHIN: Duration = Duration::from_secs(1);
/// For a proposal.
const PROPOSE_WITHIN: Duration = Duration::from_millis(2_500);
/// After an unknown outcome: from then on nothing more of the proposal can enter the log.
const DOUBT_FOR: Duration = Duration::from_secs(1);

impl Liveness {
    /// Starts reporting and deciding; a second call does nothing. Must be called within a Tokio runtime.
    pub fn start(&self, node: Node) {
        if self.driver.node.swap(Some(Arc::new(node.clone()))).is_none() {
            spawn(&self.driver, follow(self.driver.clone(), node));
        }
    }
}

fn spawn(driver: &Driver, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<Option<()>> {
    tokio::spawn(driver.stop.clone().run_until_cancelled_owned(task))
}

/// Follows members, leadership and table, and decides when this node leads.
async fn follow(driver: Arc<Driver>, node: Node) {
    // Subscribed before the table is read: nothing falls between the two.
    let (mut entries, mut leadership) = (node.entries(), node.leadership());
    leadership.mark_changed();
    let follow_all = || driver.with(|tracker, now| tracker.follow_all(now, &node.table()));
    follow_all();
    let (mut senders, mut members_due) = (BTreeMap::new(), Instant::now());
    let mut tick = tokio::time::interval(TICK_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = tick.tick() => {}
            changed = leadership.changed() => {
                let Ok(now) = changed.map(|()| *leadership.borrow_and_update()) else { return };
                driver.with(|tracker, _| tracker.set_leadership(now.term, now.leader, now.leading));
            }
            entry = entries.recv() => {
                match entry {
                    Ok(entry) if !entry.replaced => applied(&driver, &node, &entry),
                    Ok(_) | Err(RecvError::Lagged(_)) => follow_all(),
                    Err(RecvError::Closed) => return,
                }
                if !entries.is_empty() {
                    continue;
                }
            }
            () = driver.decider.notified() => {}
        }
        if Instant::now() >= members_due && follow_members(&driver, &node, &mut senders) {
            members_due = Instant::now() + MEMBERS_EVERY;
        }
        decide(&driver, &node);
    }
}

fn applied(driver: &Driver, node: &Node, entry: &AppliedEntry) {
    for session in driver.with(|tracker, now| tracker.applied(now, entry, &node.table())) {
        // The receiver is gone when the server has stopped, and it has closed all connections.
        let _ = driver.expired.send(session);
    }
}

/// Keeps one sending task for each other member. Gives whether any member is known.
fn follow_members(
    driver: &Arc<Driver>,
    node: &Node,
    senders: &mut BTreeMap<NodeId, AbortOnDropHandle<Option<()>>>,
) -> bool {
    let members: Vec<_> = node.status().members.iter().map(|m| (m.member.id, m.voter)).collect();
    // Set each time: a member that left is dropped only once it is unreachable.
    driver.with(|tracker, now| tracker.set_members(now, &members));
    senders.retain(|to, _| members.iter().any(|(id, _)| id == to));
    for &(to, _) in members.iter().filter(|(id, _)| *id != driver.node_id) {
        let start = || AbortOnDropHandle::new(spawn(driver, send(driver.clone(), node.clone(), to)));
        senders.entry(to).or_insert_with(start);
    }
    !members.is_empty()
}

fn decide(driver: &Arc<Driver>, node: &Node) {
    let decision = driver.with_leader(|tracker, now, leader| {
        tracker.tick(now, leader);
        leader.map(|leader| (tracker.decide(now, leader), leader.term))
    });
    let Some((Decision { removals, guard }, term)) = decision else { return };
    if !removals.is_empty() {
        spawn(driver, propose_removals(driver.clone(), node.clone(), term, removals));
    }
    if let Some(active) = guard {
        spawn(driver, propose_guard(driver.clone(), node.clone(), term, active));
    }
}

/// Sends what is due to another member, one message at a time.
async fn send(driver: Arc<Driver>, node: Node, to: NodeId) {
    let mut urgent = driver.urgent.subscribe();
    loop {
        urgent.mark_unchanged();
        let message = match driver.with(|tracker, now| tracker.poll(now, to)) {
            Ok(message) => message,
            Err(nothing) => {
                wait(&driver, &mut urgent, nothing).await;
                continue;
            }
        };
        match deliver(&node, to, &message).await {
            Ok(reply) => driver.with(|tracker, now| tracker.answered(now, to, reply)),
            Err(reason) => {
                tracing::debug!(to, reason, "liveness message got no answer");
                driver.with(|tracker, now| tracker.failed(now, to, &message));
            }
        }
    }
}

/// Waits until there may be something to send.
async fn wait(driver: &Driver, urgent: &mut watch::Receiver<()>, nothing: Nothing) {
    tokio::select! {
        biased;
        // The end of the channel does not matter: look again.
        _ = urgent.changed() => {}
        // Registrations that have arrived with the one that waits go into the same report.
        () = driver.report.notified(), if nothing.is_leader => tokio::task::yield_now().await,
        () = sleep(nothing.look_again) => {}
    }
}

async fn deliver(node: &Node, to: NodeId, message: &Message) -> Result<Reply, String> {
    let bytes = message.encode().map_err(|error| error.to_string())?;
    let reply = node.message(to, peer_channels::LIVENESS, bytes, Instant::now() + MESSAGE_WITHIN).await;
    let reply = reply.map_err(|error| error.to_string())?;
    Reply::decode(&reply).map_err(|error| error.to_string())
}

async fn propose_removals(driver: Arc<Driver>, node: Node, term: u64, brokers: Vec<Removal>) {
    let change = Change::RemoveBrokers(RemoveBrokers { brokers, decided_in_term: Some(term) });
    let end = propose(&driver, &node, term, change).await;
    driver.with(|tracker, now| tracker.proposed(now, term, end));
}

async fn propose_guard(driver: Arc<Driver>, node: Node, term: u64, active: bool) {
    // The table shows the outcome.
    propose(&driver, &node, term, Change::SetEvictionGuard(SetEvictionGuard { active })).await;
}

/// Proposes what the leader of a term decided.
async fn propose(driver: &Driver, node: &Node, term: u64, change: Change) -> ProposalEnd {
    let origin = Origin { node: driver.node_id, peer: "".into(), unix_ms: driver.runtime.unix_ms() };
    let deadline = Instant::now() + PROPOSE_WITHIN;
    match node.propose_in_term(term, Command { origin, change }, deadline).await {
        Ok(proposed) => ProposalEnd::Applied(proposed.position.index),
        Err(error) => {
            tracing::debug!(term, %error, "a decision was not proposed; it is made again from what is then known");
            if matches!(error, ProposeError::Refused(_)) {
                return ProposalEnd::Refused;
            }
            sleep(DOUBT_FOR).await;
            ProposalEnd::Unknown(node.status().last.map_or(0, |id| id.index))
        }
    }
}
