//! How a master accepts and acknowledges messages, and drops slaves that lag.

use super::State;
use crate::host::Moment;
use crate::invariants::in_sync::Message;
use crate::invariants::losses::Loss;
use std::collections::BTreeSet;
use std::time::Duration;

const SEND_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A master drops a slave that has been behind for this long.
const LAG_MAX: Duration = Duration::from_millis(1_500);

/// A message that waits for slaves. It outlives the master's role.
pub(super) struct Send {
    message: Message,
    deadline: Moment,
}

impl State {
    /// Returns how many replicas must be in sync for this master to acknowledge.
    pub(crate) fn needed_in_sync(&self) -> usize {
        let settings = self.settings;
        settings.min_in_sync.max(if settings.awaits_whole_set { 1 } else { settings.in_sync_replicas })
    }

    /// Returns whether this master waits for a replica that the controller has yet to admit.
    pub(crate) fn has_newcomer(&self) -> bool {
        !self.process.sets.proposed.is_subset(&self.process.sets.agreed)
    }

    /// The queued proposals reach no node.
    pub(crate) fn lose_proposals(&mut self) {
        self.process.sets.queue.clear();
    }

    pub(crate) fn accept(&mut self, now: Moment, content: u64) {
        let sets = &self.process.sets;
        if self.is_running()
            && self.is_master()
            && sets.local.len().max(sets.proposed.len()) >= self.settings.min_in_sync
        {
            let offset = self.store.log.len();
            let is_reported = self.process.slaves.values().any(|link| link.reported > Some(offset));
            let risk =
                (is_reported && offset < self.store.last_epoch().start).then_some(Loss::ReportedInAdvance);
            let message = Message { offset, content, epoch: self.master_epoch(), risk };
            self.store.log.push(content);
            self.process.buffer.messages += usize::from(self.settings.buffers_log);
            self.process.sends.push(Send { message, deadline: now + SEND_TIMEOUT });
        }
    }

    /// Returns the messages that are acknowledged now. Neither the role nor the size of the set is checked again.
    pub(super) fn acknowledge(&mut self, now: Moment) -> Vec<Message> {
        let reported = |id: &i64| {
            if Some(*id) == self.id {
                Some(self.store.log.len())
            } else {
                self.process.slaves.get(id)?.reported
            }
        };
        let lowest = self.process.sets.awaited().iter().map(reported).min().flatten();
        let copied = match self.settings {
            settings if settings.awaits_whole_set => lowest,
            settings if settings.in_sync_replicas > 1 => {
                self.process.slaves.keys().filter_map(reported).max()
            }
            _ => Some(self.store.log.len()),
        };
        if self.is_master() {
            let is_alone = self.process.sets.local.len() == 1 || !self.settings.awaits_whole_set;
            self.store.confirmed =
                if is_alone { self.max_offset() } else { lowest.unwrap_or(self.store.confirmed) };
        }
        let risk = self.risk();
        self.process.sends.retain(|send| now < send.deadline);
        let done = self.process.sends.extract_if(.., |send| Some(send.message.offset) < copied);
        done.map(|send| Message { risk: send.message.risk.or(risk), ..send.message }).collect()
    }

    /// Returns why an acknowledgment now would not wait for every replica that can be elected.
    fn risk(&self) -> Option<Loss> {
        let sets = &self.process.sets;
        if !self.settings.awaits_whole_set {
            Some(Loss::Asynchronous)
        } else if !sets.agreed.is_subset(&sets.awaited()) {
            Some(if self.is_master() { Loss::DroppedSlave } else { Loss::SteppedDown })
        } else {
            sets.overlooks_a_proposal().then_some(Loss::EarlierProposal)
        }
    }

    /// The periodic check. It repeats a shrinking that failed, but never a growth.
    pub(super) fn shrink_set(&mut self, now: Moment) {
        let keeps_up = |id: &i64| {
            Some(*id) == self.id || self.process.caught_up.get(id).is_some_and(|at| now < *at + LAG_MAX)
        };
        let set: BTreeSet<i64> = self.process.sets.local.iter().copied().filter(keeps_up).collect();
        if self.is_master() && set != self.process.sets.agreed && !self.process.sets.queue.contains(&set) {
            self.process.sets.propose(set);
        }
    }
}
