//! The winner of an election comes from the SyncStateSet or has a longer log than its only member, and an acknowledged message is on the master and on every
//! other member of the set.
//!
//! The exceptions are the [`Loss`]es that the manual lists. Each excuses only the messages that it has
//! touched, so a run in which one occurs still checks all others.

use super::losses::Loss;
use crate::controlled::{State, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;
use storage::command::Name;
use storage::controller::{ControlledGroup, ElectionReason, GroupChange};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Message {
    pub(crate) offset: usize,
    pub(crate) content: u64,
    /// The epoch of the master that accepted it.
    pub(crate) epoch: i32,
    /// The known limitation that would excuse its loss. Cleared once all replicas have the message.
    pub(crate) risk: Option<Loss>,
}

impl Message {
    fn is_on(&self, replica: &State) -> bool {
        replica.store.log.get(self.offset) == Some(&self.content)
    }
}

#[derive(Default)]
pub(crate) struct InSync {
    /// The acknowledged messages of each group, except those whose loss has been excused.
    acknowledged: BTreeMap<Name, Vec<Message>>,
    /// By group: the epoch of the last election that an operator forced despite a warning that it is unclean.
    forced: BTreeMap<Name, i32>,
    /// By group: the winner of the fence that is up.
    fences: BTreeMap<Name, i64>,
    /// The replicas that `mqadmin` was asked to elect. A node that has not heard the master's settings does so at once, also during a fence.
    pub(crate) designated: BTreeSet<(Name, i64)>,
    /// The master epochs that have ended behind a fence.
    fenced: BTreeSet<(Name, i32)>,
    /// By group: the last master epoch that has ended with a step-down. Its successor must have all of its messages.
    stepped_down: BTreeMap<Name, i32>,
    pub(crate) count: u64,
}

impl InSync {
    /// Checks a change against the group's state before it. Anyone may win the first election.
    pub(crate) fn check_winner(
        &mut self,
        group: &Name,
        before: &ControlledGroup,
        change: &GroupChange,
    ) -> Result<(), String> {
        self.follow_fence(group, before, change);
        let GroupChange::MasterElected(election) = change else { return Ok(()) };
        // Only a loss that was excused already can follow, since the winner has more than the set.
        let offsets = |is_in_sync| election.candidates.iter().filter(move |c| c.is_in_sync == is_in_sync);
        let outlasts_set = election.is_unclean
            && before.master.is_none()
            && before.sync_state_set.len() == 1
            && offsets(false)
                .any(|c| c.id == election.id && offsets(true).all(|member| member.max_offset < c.max_offset));
        if election.reason == ElectionReason::Forced && election.is_unclean {
            self.forced.insert(group.clone(), election.master_epoch);
        } else if before.master_epoch > 0 && !before.sync_state_set.contains(&election.id) && !outlasts_set {
            return Err(format!(
                "the SyncStateSet of {group} was {:?}, but {election}",
                before.sync_state_set
            ));
        }
        Ok(())
    }

    /// Excuses the loss of the messages before this epoch, as after a forced election.
    pub(crate) fn give_up_messages(&mut self, group: &Name, master_epoch: i32) {
        self.forced.insert(group.clone(), master_epoch);
    }

    fn follow_fence(&mut self, group: &Name, before: &ControlledGroup, change: &GroupChange) {
        match change {
            GroupChange::FenceStarted { id } => _ = self.fences.insert(group.clone(), *id),
            GroupChange::FenceAborted { .. } | GroupChange::MasterLost { .. } => {
                _ = self.fences.remove(group)
            }
            GroupChange::MasterElected(won) => {
                let is_planned =
                    self.fences.remove(group) == Some(won.id) && won.reason == ElectionReason::Designated;
                // An operator can also elect once the master that has stepped down is gone.
                let is_gone = |leaver| {
                    before.notes.restarted.contains(&leaver) || won.candidates.iter().all(|c| c.id != leaver)
                };
                let is_abandoned = before.master.is_none() && before.former_master.is_some_and(is_gone);
                if is_planned && !is_abandoned && !self.designated.contains(&(group.clone(), won.id)) {
                    self.fenced.insert((group.clone(), before.master_epoch));
                    if before.master.is_none() {
                        self.stepped_down.insert(group.clone(), before.master_epoch - 1);
                    }
                }
            }
            _ => {}
        }
    }

    pub(crate) fn acknowledged(&mut self, group: &Name, mut messages: Vec<Message>) {
        // These are the losses that a fence is there to prevent.
        for message in
            messages.iter_mut().filter(|message| self.fenced.contains(&(group.clone(), message.epoch)))
        {
            message.risk.take_if(|risk| matches!(risk, Loss::SteppedDown | Loss::DroppedSlave));
        }
        self.count += messages.len() as u64;
        self.acknowledged.entry(group.clone()).or_default().extend(messages);
    }

    /// Checks all replicas of a group against the controller's newest `view`. Returns the cause of each new loss.
    pub(crate) fn check(
        &mut self,
        group: &Name,
        view: &View,
        replicas: &mut [MutexGuard<'_, State>],
    ) -> Result<Vec<Loss>, String> {
        let messages = self.acknowledged.entry(group.clone()).or_default();
        let members: Vec<&State> = replicas
            .iter()
            .map(|state| &**state)
            .filter(|state| state.id.is_some_and(|id| view.set.contains(&id)))
            .collect();
        let master =
            members.iter().find(|state| state.is_master() && state.master_epoch() == view.master_epoch);
        for message in &mut *messages {
            if replicas.iter().all(|state| message.is_on(state)) {
                message.risk = None;
                continue;
            }
            let is_forced = self.forced.get(group) > Some(&message.epoch);
            // The slaves of a group that waits have left the set, but follow a returning master too.
            let is_cut = replicas
                .iter()
                .any(|state| state.asks_to_wait() && state.store.flaw == Some(Loss::ShorterLog))
                && !replicas.iter().any(|state| message.is_on(state));
            message.risk = message
                .risk
                .or_else(|| unpreventable(message, &members, is_forced))
                .or(is_cut.then_some(Loss::ShorterLog));
            let must_have = |state: &State| {
                state.store.flaw.is_none() || master.is_some_and(|master| master.id == state.id)
            };
            if message.risk.is_none()
                && let Some(state) = members.iter().find(|state| must_have(state) && !message.is_on(state))
            {
                return Err(format!(
                    "replica {:?} of {group} lacks the acknowledged {message:?} in {view:?}",
                    state.id
                ));
            }
        }
        let Some(master) = master else { return Ok(Vec::new()) };
        let is_promised = |message: &&Message| {
            self.stepped_down.get(group) == Some(&message.epoch)
                && view.master_epoch == message.epoch + 2
                && message.risk == Some(Loss::Asynchronous)
        };
        if let Some(lost) = messages.iter().filter(is_promised).find(|message| !message.is_on(master)) {
            return Err(format!(
                "the master of {group} stepped down, but its successor lacks the acknowledged {lost:?}"
            ));
        }
        let losses =
            messages.extract_if(.., |message| !message.is_on(master)).filter_map(|lost| lost.risk).collect();
        let log = master.store.log.clone();
        for state in replicas
            .iter_mut()
            .filter(|state| state.is_running() && !state.is_stuck() && state.store.log == log)
        {
            state.store.flaw = None;
        }
        Ok(losses)
    }
}

/// Returns the excuse for a message that no member of the set has. There is none if the controller could have
/// prevented the loss.
fn unpreventable(message: &Message, members: &[&State], is_forced: bool) -> Option<Loss> {
    if members.iter().any(|state| message.is_on(state)) {
        return None;
    }
    // The controller learns of a restart with code 1003. From then on it must not trust that replica's disk.
    let hidden =
        |state: &&State| state.store.flaw.filter(|flaw| *flaw != Loss::AllCopies || !state.has_joined());
    members.iter().find_map(hidden).or(is_forced.then_some(Loss::Forced))
}
