//! What a replica knows, and how it changes its role.

use super::Settings;
use super::buffer::Buffer;
use super::link::Order;
use super::replication::{Downstream, Upstream};
use super::sends::Send;
use super::sets::Sets;
use super::store::Store;
use super::topics::Topics;
use crate::host::Moment;
use raft::NodeId;
use raft_namesrv::test_kit::wire::RemotingCommand;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::task::Waker;
use storage::controller::ControlledGroup;
use tokio::sync::mpsc::UnboundedSender;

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
    pub(super) settings: Settings,
    pub(crate) id: Option<i64>,
    pub(crate) store: Store,
    pub(super) topics: Topics,
    pub(super) role_changes: u64,
    /// No promotion completes before this time.
    pub(super) indexing_until: Moment,
    /// Its host is off, so its peers do not see their connections close.
    pub(super) has_vanished: bool,
    /// For the invariants: the last set epoch in which it proposed a set without slaves.
    pub(crate) asked_to_be_alone_in: Option<i32>,
    pub(super) process: Process,
}

/// The state that ends with a process.
#[derive(Default)]
pub(super) struct Process {
    /// It serves replication and takes notices, which it does before it contacts the controller.
    pub(super) is_listening: bool,
    /// The controller has answered its code 1003.
    pub(super) has_joined: bool,
    pub(super) is_stopping: bool,
    /// Until this time, its `controllerAddr` names another controller.
    pub(super) foreign_until: Moment,
    /// Until this time, it cannot connect to a node.
    pub(super) refused_until: Moment,
    /// Its next change to the master's role fails halfway.
    fails_promotion: bool,
    /// It has stored the epoch that it won, and proposes sets, but is still a slave.
    pub(super) is_half_promoted: bool,
    /// No proposal of a set reaches a node.
    pub(super) loses_proposals: bool,
    pub(super) role: Option<Role>,
    /// The role that it is changing to, which blocks later ones.
    next_role: Option<Role>,
    pub(super) sets: Sets,
    /// The open connections to the nodes.
    links: BTreeMap<NodeId, UnboundedSender<Order>>,
    /// While the process hangs, the tasks that wait for it to wake up.
    parked: Option<Vec<Waker>>,
    /// `haServerAddr` in the last answer to a registration.
    pub(super) source: Option<String>,
    /// The source that has yet to answer a request for its topics.
    pub(super) asked_for_topics: Option<String>,
    pub(super) next_copy: Moment,
    pub(super) upstream: Option<Upstream>,
    pub(super) next_dial: Moment,
    /// Its last handshake showed that its store does not fit its source's.
    pub(super) is_stuck: bool,
    pub(super) slaves: BTreeMap<i64, Downstream>,
    /// When each slave had last been sent the whole log.
    pub(super) caught_up: BTreeMap<i64, Moment>,
    pub(super) sends: Vec<Send>,
    pub(super) buffer: Buffer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Role {
    master: i64,
    epoch: i32,
}

impl State {
    /// Until a process has a role, it neither registers nor sends regular heartbeats.
    pub(super) fn has_role(&self) -> bool {
        self.process.role.is_some()
    }

    pub(super) fn is_responsive(&self) -> bool {
        self.process.is_listening && self.process.parked.is_none()
    }

    /// Whether the process has a role, and neither hangs nor stops.
    pub(crate) fn is_running(&self) -> bool {
        self.has_role() && self.is_responsive() && !self.process.is_stopping
    }

    pub(crate) fn is_master(&self) -> bool {
        self.process.role.is_some_and(|role| Some(role.master) == self.id)
    }

    pub(super) fn is_slave(&self) -> bool {
        self.has_role() && !self.is_master() && self.process.next_role.is_none()
    }

    /// Whether it follows the master that does not exist.
    pub(crate) fn has_stepped_down(&self) -> bool {
        self.process.role.is_some_and(|role| role.master < 0)
    }

    pub(crate) fn master_epoch(&self) -> i32 {
        self.process.role.map_or(0, |role| role.epoch)
    }

    /// Whether its settings ask the controller to wait for confirmed messages.
    pub(crate) fn asks_to_wait(&self) -> bool {
        self.settings.awaits_whole_set
    }

    pub(crate) fn has_joined(&self) -> bool {
        self.process.has_joined
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.process.is_stuck
    }

    pub(crate) fn is_connected_to(&self, node: NodeId) -> bool {
        self.process.links.contains_key(&node)
    }

    pub(crate) fn fail_next_promotion(&mut self) {
        self.process.fails_promotion = true;
    }

    pub(crate) fn lose_all_proposals(&mut self) {
        self.process.loses_proposals = true;
    }

    pub(crate) fn break_link(&mut self) {
        self.process.upstream = None;
    }

    pub(crate) fn confirmed(&self) -> usize {
        self.store.confirmed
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

    /// Acts on a notice or a reply. Only a higher master epoch that has a master changes anything.
    pub(super) fn change_role(&mut self, now: Moment, view: &View) -> bool {
        let is_news = view.master_epoch > self.master_epoch() && self.process.next_role.is_none();
        let Some(master) = view.master.filter(|_| is_news) else { return false };
        if self.is_master() && view.master != self.id {
            // Only a master calls its whole log confirmed.
            let copied = self.process.slaves.values().filter_map(|link| link.reported).min();
            self.store.confirmed = self.store.confirmed.min(copied.unwrap_or(usize::MAX));
        } else {
            self.commit(now);
        }
        if self.process.role.is_none_or(|role| role.master != master) {
            self.close_links();
        }
        if view.master == self.id {
            self.process.sets.take(&view.set, view.set_epoch);
            self.store.begin_epoch(view.master_epoch);
        }
        self.process.is_half_promoted =
            view.master == self.id && std::mem::take(&mut self.process.fails_promotion);
        if let Some(role) = self.process.role.as_mut().filter(|_| self.process.is_half_promoted) {
            role.epoch = view.master_epoch;
            return true;
        }
        self.process.next_role = Some(Role { master, epoch: view.master_epoch });
        self.finish_role_change(now);
        true
    }

    pub(super) fn finish_role_change(&mut self, now: Moment) {
        let is_ready = now >= self.indexing_until || self.is_master();
        if let Some(role) = self.process.next_role.take_if(|role| is_ready || Some(role.master) != self.id) {
            self.process.role = Some(role);
            self.role_changes += 1;
            self.process.buffer.delays_registration = self.process.buffer.messages > 0;
            if !self.process.buffer.delays_registration {
                self.advance_version(now);
            }
        }
    }
}
