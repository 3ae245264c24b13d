//! Whether a group would rather wait for its master than lose confirmed messages.
//!
//! With `allAckInSyncStateSet=false`, a master calls its whole log confirmed, so a member with a [`shortfall`] is
//! just an asynchronous slave. Heartbeats do not carry that setting, so each node asks the replicas when it matters. It
//! also asks in advance, so that a replica which is slow at that moment still has a say.

use super::candidacy::outlasts_set;
use super::observed::{LossPolicy, Observed};
use super::restarts::only_excluded_have_more;
use super::shortfall::{self, Shortfall};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use storage::command::Name;
use storage::controller::ControlledGroup;
use storage::{Position, RouteInfo};
use tokio::time::Instant;

/// How long the replicas' answers are valid. They expire because the setting can be changed in a running broker.
const ANSWERS_HOLD_FOR: Duration = Duration::from_secs(10);
/// How long the answers are valid if a replica gave none. A member that was starting or unreachable may answer next
/// time.
const SILENCE_HOLDS_FOR: Duration = Duration::from_secs(2);
/// How often a group that does not change is asked in advance.
const REFRESH_EVERY: Duration = Duration::from_secs(300);
/// The delay after a first silence. It then doubles, since a broker may log each question that it refuses.
const RETRY_MIN: Duration = Duration::from_secs(2);

/// A question to some replicas of a group.
#[derive(Debug)]
pub(in crate::controller) struct Question {
    broker: Name,
    /// The addresses of the replicas to ask, by id.
    pub(in crate::controller) replicas: BTreeMap<i64, Name>,
}

/// One node's questions and their answers, by broker name.
#[derive(Debug, Default)]
pub(in crate::controller) struct LossPolicies {
    groups: BTreeMap<Name, Answers>,
    unsent: VecDeque<Question>,
}

#[derive(Debug, Default)]
struct Answers {
    /// Each replica's last word on `allAckInSyncStateSet`, by id. A later silence does not take it back.
    awaits_whole_set: BTreeMap<i64, bool>,
    /// The last question that a rule has needed.
    needed: Option<Needed>,
    /// The last question in advance.
    advance: Option<Advance>,
}

#[derive(Debug)]
struct Needed {
    master_epoch: i32,
    asked: BTreeSet<i64>,
    /// Absent while the question is open.
    hold_until: Option<Instant>,
    /// Whether a silence was reported in this epoch.
    has_warned: bool,
}

#[derive(Debug, Clone, Copy)]
struct Advance {
    /// The group's version at the time of the question. A member's arrival or restart changes it.
    version: Position,
    at: Instant,
    repeat_after: Duration,
}

/// Returns whether a rule needs the group's policy, and does not have it.
pub(in crate::controller) fn is_needed(seen: &Observed<'_>) -> bool {
    seen.loss_policy == LossPolicy::Unknown
        && match seen.group.master {
            Some(_) => survivors(seen).any(|id| shortfall::of(seen, id) >= Some(Shortfall::Likely)),
            None => {
                seen.candidates().iter().any(|c| outlasts_set(seen, c) || only_excluded_have_more(seen, c.id))
            }
        }
}

fn survivors(seen: &Observed<'_>) -> impl Iterator<Item = i64> {
    let replicas = seen.group.replicas.keys().copied();
    replicas.filter(|id| Some(*id) != seen.group.master && seen.is_alive(*id))
}

impl Question {
    fn new(broker: &Name, group: &ControlledGroup, ids: &BTreeSet<i64>) -> Self {
        let replicas = ids.iter().filter_map(|id| Some((*id, group.address(*id)?.clone())));
        Self { broker: broker.clone(), replicas: replicas.collect() }
    }
}

impl LossPolicies {
    /// Returns the policy to decide with, which is known only once the survivors have had their chance to answer.
    pub(in crate::controller) fn of(&self, seen: &Observed<'_>, now: Instant) -> LossPolicy {
        let needed = self.groups.get(seen.broker).and_then(|answers| answers.needed.as_ref());
        let Some(needed) = needed.filter(|needed| Some(now) < needed.hold_until) else {
            return LossPolicy::Unknown;
        };
        match self.presumed(seen) {
            LossPolicy::Elect if survivors(seen).any(|id| !needed.asked.contains(&id)) => LossPolicy::Unknown,
            policy => policy,
        }
    }

    /// Returns the policy that follows from the last answers, whatever their age.
    pub(in crate::controller) fn presumed(&self, seen: &Observed<'_>) -> LossPolicy {
        let waits = survivors(seen).any(|id| self.has_asked_to_wait(seen.broker, id));
        if waits { LossPolicy::Wait } else { LossPolicy::Elect }
    }

    /// Returns whether a replica's last word was `allAckInSyncStateSet=true`.
    pub(in crate::controller) fn has_asked_to_wait(&self, broker: &str, id: i64) -> bool {
        self.groups.get(broker).is_some_and(|answers| answers.awaits_whole_set.get(&id) == Some(&true))
    }

    /// Queues a question to a group's survivors, unless one is open.
    pub(in crate::controller) fn ask(&mut self, seen: &Observed<'_>) {
        let last = &mut self.groups.entry(seen.broker.clone()).or_default().needed;
        if last.as_ref().is_none_or(|last| last.hold_until.is_some()) {
            let (master_epoch, asked) = (seen.group.master_epoch, survivors(seen).collect());
            let has_warned =
                last.as_ref().is_some_and(|last| last.has_warned && last.master_epoch == master_epoch);
            self.unsent.push_back(Question::new(seen.broker, &seen.group, &asked));
            *last = Some(Needed { master_epoch, asked, hold_until: None, has_warned });
        }
    }

    pub(in crate::controller) fn next_question(&mut self) -> Option<Question> {
        self.unsent.pop_front()
    }

    /// Ends a queued question with what the replicas said, in the order of their ids. Returns the addresses of those that
    /// have never answered, once in each epoch.
    pub(in crate::controller) fn note(
        &mut self,
        question: &Question,
        said: &[Option<bool>],
        now: Instant,
    ) -> Vec<Name> {
        let Some(Answers { awaits_whole_set, needed: Some(needed), .. }) = self.record(question, said) else {
            return Vec::new();
        };
        needed.hold_until =
            Some(now + if said.contains(&None) { SILENCE_HOLDS_FOR } else { ANSWERS_HOLD_FOR });
        let unknown = question
            .replicas
            .iter()
            .filter(|(id, _)| !needed.has_warned && !awaits_whole_set.contains_key(id));
        let unknown: Vec<Name> = unknown.map(|(_, address)| address.clone()).collect();
        needed.has_warned |= !unknown.is_empty();
        unknown
    }

    /// Forgets the replicas that are gone. Returns the questions that are due in advance.
    pub(in crate::controller) fn due_in_advance(&mut self, table: &RouteInfo, now: Instant) -> Vec<Question> {
        self.groups.retain(|broker, _| !table.controlled_group(broker).is_absent());
        let mut due = Vec::new();
        for (broker, group) in table.controlled_groups().filter(|_| table.is_controller()) {
            let Answers { awaits_whole_set, advance, .. } = self.groups.entry(broker.clone()).or_default();
            awaits_whole_set.retain(|id, _| group.replicas.contains_key(id));
            let last = advance.filter(|last| last.version == group.version);
            if group.replicas.len() > 1 && last.is_none_or(|last| now >= last.at + last.repeat_after) {
                let repeat_after = last.map_or(RETRY_MIN, |last| (last.repeat_after * 2).min(REFRESH_EVERY));
                *advance = Some(Advance { version: group.version, at: now, repeat_after });
                due.push(Question::new(broker, group, &group.sync_state_set));
            }
        }
        due
    }

    /// Ends a question in advance.
    pub(in crate::controller) fn note_in_advance(&mut self, question: &Question, said: &[Option<bool>]) {
        let advance = self.record(question, said).and_then(|answers| answers.advance.as_mut());
        if let Some(advance) = advance.filter(|_| !said.contains(&None)) {
            advance.repeat_after = REFRESH_EVERY;
        }
    }

    fn record(&mut self, question: &Question, said: &[Option<bool>]) -> Option<&mut Answers> {
        let answers = self.groups.get_mut(&question.broker)?;
        let words = question.replicas.keys().zip(said).filter_map(|(id, said)| Some((*id, (*said)?)));
        answers.awaits_whole_set.extend(words);
        Some(answers)
    }
}
