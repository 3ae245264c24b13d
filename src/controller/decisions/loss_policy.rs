//! Whether a group would rather wait for its master than lose confirmed messages.
//!
//! With `allAckInSyncStateSet=false`, a master calls its whole log confirmed, so a member with a [`shortfall`] is
//! just an asynchronous slave. Heartbeats do not carry that setting, so each node asks the members when it matters.

use super::observed::{LossPolicy, Observed};
use super::shortfall::{self, Shortfall};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use storage::command::Name;
use tokio::time::Instant;

/// The setting can be changed in a running broker.
const ANSWERS_HOLD_FOR: Duration = Duration::from_secs(10);
/// A member that was starting or unreachable may answer next time.
const SILENCE_HOLDS_FOR: Duration = Duration::from_secs(2);

/// A question to the surviving members of a group.
#[derive(Debug)]
pub(in crate::controller) struct Question {
    group: Key,
    /// Their addresses, by id.
    pub(in crate::controller) members: BTreeMap<i64, Name>,
    /// Whether the group was asked before in this epoch.
    pub(in crate::controller) is_repeat: bool,
}

/// A broker name and a master epoch.
type Key = (Name, i32);

/// One node's questions and their answers. A group has at most one open question in each epoch.
#[derive(Debug, Default)]
pub(in crate::controller) struct LossPolicies {
    groups: BTreeMap<Key, Answers>,
    unsent: VecDeque<Question>,
}

#[derive(Debug, Default)]
struct Answers {
    /// Each asked replica's last word on `allAckInSyncStateSet`, by id. A later silence does not take it back.
    awaits_whole_set: BTreeMap<i64, bool>,
    /// Absent while a question is open.
    hold_until: Option<Instant>,
}

/// Returns whether a rule needs the group's policy, and does not have it.
pub(in crate::controller) fn is_needed(seen: &Observed<'_>) -> bool {
    seen.loss_policy == LossPolicy::Unknown
        && survivors(seen).any(|id| shortfall::of(seen, id) >= Some(Shortfall::Likely))
}

fn survivors(seen: &Observed<'_>) -> impl Iterator<Item = i64> {
    let members = seen.group.sync_state_set.iter().copied();
    members.filter(|id| Some(*id) != seen.group.master && seen.is_alive(*id))
}

fn key(seen: &Observed<'_>) -> Key {
    (seen.broker.clone(), seen.group.master_epoch)
}

impl LossPolicies {
    pub(in crate::controller) fn of(&self, seen: &Observed<'_>, now: Instant) -> LossPolicy {
        let current = self.groups.get(&key(seen)).filter(|answers| Some(now) < answers.hold_until);
        let Some(Answers { awaits_whole_set, .. }) = current else { return LossPolicy::Unknown };
        if awaits_whole_set.iter().any(|(id, awaits)| *awaits && seen.is_alive(*id)) {
            LossPolicy::Wait
        } else if survivors(seen).all(|id| awaits_whole_set.contains_key(&id)) {
            LossPolicy::Elect
        } else {
            LossPolicy::Unknown
        }
    }

    /// Queues a question to a group, unless one is open.
    pub(in crate::controller) fn ask(&mut self, seen: &Observed<'_>) {
        let group = key(seen);
        let known = self.groups.get(&group);
        if known.is_none_or(|answers| answers.hold_until.is_some()) {
            let is_repeat = known.is_some();
            self.groups.entry(group.clone()).or_default().hold_until = None;
            let members = survivors(seen).filter_map(|id| Some((id, seen.group.address(id)?.clone())));
            self.unsent.push_back(Question { group, members: members.collect(), is_repeat });
        }
    }

    pub(in crate::controller) fn next_question(&mut self) -> Option<Question> {
        self.unsent.pop_front()
    }

    /// Takes what the members said, in the order of their ids.
    pub(in crate::controller) fn note(&mut self, question: &Question, said: &[Option<bool>], now: Instant) {
        let Some(answers) = self.groups.get_mut(&question.group) else { return };
        for (id, said) in question.members.keys().zip(said) {
            let last = answers.awaits_whole_set.entry(*id).or_default();
            *last = said.unwrap_or(*last);
        }
        answers.hold_until =
            Some(now + if said.contains(&None) { SILENCE_HOLDS_FOR } else { ANSWERS_HOLD_FOR });
    }

    /// Keeps the broker names and master epochs that are current.
    pub(in crate::controller) fn retain(&mut self, is_current: impl Fn(&Name, i32) -> bool) {
        self.groups.retain(|(broker, epoch), _| is_current(broker, *epoch));
        self.unsent.retain(|question| self.groups.contains_key(&question.group));
    }
}
