//! What a replica knows and stores. A master acknowledges a message once its whole SyncStateSet has it, as
//! with `allAckInSyncStateSet=true`.
//!
//! Unlike a real broker, a replica remembers its view and its unanswered proposals across restarts. Otherwise
//! a request of its previous process could lose messages, which no controller can prevent.

use super::link::Order;
use crate::host::Moment;
use raft::NodeId;
use raft_namesrv::wire::RemotingCommand;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::task::Waker;
use std::time::Duration;
use storage::controller::ControlledGroup;
use tokio::sync::mpsc::UnboundedSender;

/// A master drops a slave from the set after this long without contact.
const LAG_MAX: Duration = Duration::from_millis(1_500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Message {
    epoch: i32,
    content: u64,
}

/// A group's state, as the controller tells it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) master: Option<i64>,
    pub(crate) master_epoch: i32,
    pub(crate) set: BTreeSet<i64>,
    pub(crate) set_epoch: i32,
}

impl View {
    pub(crate) fn of(group: &ControlledGroup) -> Self {
        let ControlledGroup { master, master_epoch, set_epoch, .. } = *group;
        Self { master, master_epoch, set: group.sync_state_set.clone(), set_epoch }
    }

    /// Returns `None` unless the reply has both epochs. A reply to code 1001 confirms the master that the
    /// request names.
    pub(super) fn parse(reply: &RemotingCommand, request: &RemotingCommand) -> Option<Self> {
        let field = |key| reply.field(key).or_else(|| request.field(key));
        let body: Value = serde_json::from_slice(&reply.body).ok()?;
        let set_epoch = match body["syncStateSetEpoch"].as_i64() {
            Some(epoch) => epoch.try_into().ok()?,
            None => field("syncStateSetEpoch")?.parse().ok()?,
        };
        Some(Self {
            master: field("masterBrokerId").and_then(|id| id.parse().ok()),
            master_epoch: field("masterEpoch")?.parse().ok()?,
            set: body["syncStateSet"].as_array()?.iter().filter_map(Value::as_i64).collect(),
            set_epoch,
        })
    }
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) id: Option<i64>,
    pub(crate) log: Vec<Message>,
    /// The newest view that had a master.
    pub(crate) view: View,
    /// The replicas that it has proposed in this set epoch. Any such proposal may still be committed.
    proposed: BTreeSet<i64>,
    /// The counter of its data version.
    pub(super) role_changes: u64,
    process: Process,
}

/// The state that ends with a process.
#[derive(Default)]
struct Process {
    role: Option<Role>,
    /// The open connections.
    links: BTreeMap<NodeId, UnboundedSender<Order>>,
    /// While the process hangs, the tasks that wait for it to wake up.
    parked: Option<Vec<Waker>>,
}

struct Role {
    since: Moment,
    /// The log length that a slave needs to join the set. All messages before it may have been acknowledged.
    required: usize,
    /// For each slave, its log length and the time of the last contact.
    slaves: BTreeMap<i64, (usize, Moment)>,
}

impl State {
    /// Until a process has a role, it neither registers nor sends regular heartbeats.
    pub(super) fn has_role(&self) -> bool {
        self.process.role.is_some()
    }

    /// Whether the process has a role and does not hang.
    pub(crate) fn is_running(&self) -> bool {
        self.has_role() && self.process.parked.is_none()
    }

    pub(crate) fn is_master(&self) -> bool {
        self.has_role() && self.view.master == self.id
    }

    pub(crate) fn is_connected_to(&self, node: NodeId) -> bool {
        self.process.links.contains_key(&node)
    }

    /// Returns the epoch of the last message, or -1.
    pub(super) fn stored_epoch(&self) -> i32 {
        self.log.last().map_or(-1, |message| message.epoch)
    }

    pub(super) fn end_process(&mut self) {
        self.process = Process::default();
    }

    pub(super) fn hang(&mut self) {
        self.process.parked.get_or_insert_default();
    }

    pub(super) fn wake(&mut self) {
        self.process.parked.take().into_iter().flatten().for_each(Waker::wake);
    }

    /// Returns whether the process hangs. If so, `waker` is woken with it.
    pub(super) fn parks(&mut self, waker: &Waker) -> bool {
        self.process.parked.as_mut().map(|parked| parked.push(waker.clone())).is_some()
    }

    pub(super) fn links(&mut self) -> &mut BTreeMap<NodeId, UnboundedSender<Order>> {
        &mut self.process.links
    }

    pub(super) fn order_all(&self, order: fn() -> Order) {
        for link in self.process.links.values() {
            drop(link.send(order()));
        }
    }

    /// Adopts what is newer in a view. Returns whether the replica took a role, which it registers at once.
    pub(super) fn learn(&mut self, now: Moment, view: &View) -> bool {
        if view.master.is_none() || view.master_epoch < self.view.master_epoch {
            return false;
        }
        let takes_role = !self.has_role() || view.master_epoch > self.view.master_epoch;
        if view.set_epoch > self.view.set_epoch {
            self.view = view.clone();
            self.proposed.clear();
        }
        if takes_role {
            self.process.role = Some(Role { since: now, required: self.log.len(), slaves: BTreeMap::new() });
            self.role_changes += 1;
            self.order_all(|| Order::Register);
        }
        takes_role
    }

    pub(super) fn append(&mut self, content: u64) {
        self.log.push(Message { epoch: self.view.master_epoch, content });
    }

    /// If `slave` follows this master, truncates its log to their common prefix and copies up to `batch`
    /// messages.
    pub(super) fn serve(&mut self, now: Moment, slave: &mut Self, batch: usize) {
        let follows = slave.is_running() && slave.view.master_epoch == self.view.master_epoch;
        let (Some(id), Some(role)) = (slave.id.filter(|_| follows), &mut self.process.role) else { return };
        let common = self.log.iter().zip(&slave.log).take_while(|(ours, theirs)| ours == theirs).count();
        slave.log.truncate(common);
        slave.log.extend(self.log[common..].iter().take(batch));
        role.slaves.insert(id, (slave.log.len(), now));
    }

    /// Returns the messages that every actual and proposed member of the set has.
    pub(super) fn acknowledge(&mut self) -> &[Message] {
        let Some(role) = &mut self.process.role else { return &[] };
        let slaves = self.view.set.union(&self.proposed).filter(|id| Some(**id) != self.id);
        let copied = slaves.map(|id| role.slaves.get(id).map_or(0, |(length, _)| *length));
        let length = copied.min().unwrap_or(self.log.len());
        role.required = role.required.max(length);
        &self.log[..length]
    }

    /// Returns the set that this master should propose, if it differs from the current one.
    pub(super) fn propose_set(&mut self, now: Moment) -> Option<BTreeSet<i64>> {
        let role = self.process.role.as_ref().filter(|_| self.is_master())?;
        let is_recent = |id: &i64| now < role.slaves.get(id).map_or(role.since, |(_, at)| *at) + LAG_MAX;
        let caught_up = role.slaves.iter().filter(|(_, (length, _))| *length >= role.required);
        let slaves = self.view.set.iter().chain(caught_up.map(|(id, _)| id)).copied().filter(is_recent);
        let set: BTreeSet<i64> = slaves.chain(self.id).collect();
        self.proposed.extend(&set);
        (set != self.view.set).then_some(set)
    }
}
