//! The leader's failure detector, as a pure state machine. It derives what is due from the current state on
//! every pass, so a decision that fails to commit is simply made again.

use super::election::{self, Update};
use super::observed::{Observed, Presence};
use super::replacement::{Memory, ReplacementObjection, may_replace};
use super::{departure, fence, recovery, restarts, step_down};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::command::Name;
use storage::controller::{GroupChange, GroupPhase};

/// A mass silence involves at least this many masters, and more than half of all.
const MASS_SILENCE_MIN: usize = 5;

/// By broker name and master epoch.
pub(in crate::controller) type MasterTimes = BTreeMap<(Name, i32), Duration>;

/// The state of one leader's term. All times are this node's in-service time.
#[derive(Debug)]
pub(in crate::controller) struct Watchdog {
    leading_since: Duration,
    /// When any node last heard each suspect master, by broker name and master epoch. The leader remembers this because
    /// that node may be gone by the next pass.
    heard_at: MasterTimes,
    /// When each stopping master closed its clients' connections.
    pub(in crate::controller) closed_at: MasterTimes,
    /// The progress of each fence, by broker name and set epoch.
    fences: BTreeMap<(Name, i32), fence::Progress>,
    /// The last time that a pass found a mass silence.
    mass_silence_at: Option<Duration>,
    /// The groups whose recorded master is dead, as of the last pass.
    pub(in crate::controller) dead_masters: Vec<Name>,
    /// The groups whose failover waits because of a mass silence.
    pub(in crate::controller) held: Vec<Name>,
}

/// The circumstances of a pass.
#[derive(Debug, Clone, Copy)]
pub(in crate::controller) struct Pass {
    pub(in crate::controller) now: Duration,
    pub(in crate::controller) unix_ms: u64,
    /// The number of groups that have a master, suspect or not.
    pub(in crate::controller) masters: usize,
}

/// Returns whether a group needs a survey of all nodes, judging by the leader's own sightings.
pub(in crate::controller) fn is_suspect(local: &Observed<'_>) -> bool {
    match local.group.phase {
        GroupPhase::New => false,
        GroupPhase::Imported | GroupPhase::Restored { .. } => true,
        GroupPhase::Active => {
            local.is_outdated()
                || local.group.notes.fence.is_some()
                || departure::has_unregistered(local)
                || local
                    .group
                    .master
                    .is_some_and(|id| local.is_fading(id) || !local.group.notes.restarted.is_empty())
        }
    }
}

impl Watchdog {
    pub(in crate::controller) fn new(now: Duration) -> Self {
        Self {
            leading_since: now,
            heard_at: BTreeMap::new(),
            closed_at: BTreeMap::new(),
            fences: BTreeMap::new(),
            mass_silence_at: None,
            dead_masters: Vec::new(),
            held: Vec::new(),
        }
    }

    /// Decides what to do about the suspect groups.
    pub(in crate::controller) fn decide(
        &mut self,
        suspects: &[Observed<'_>],
        pass: Pass,
    ) -> Vec<(Name, Update)> {
        let heard_before = std::mem::take(&mut self.heard_at);
        let mut fences_before = std::mem::take(&mut self.fences);
        self.dead_masters.clear();
        self.held.clear();
        // Detect a mass silence by counting fading masters, before the first one times out. Masters time out one after
        // another, so counting timeouts would let the first ones be replaced.
        let fading = suspects.iter().filter(|seen| has_fading_master(seen)).count();
        if fading >= MASS_SILENCE_MIN && fading * 2 > pass.masters {
            self.mass_silence_at = Some(pass.now);
        }
        let mut updates = Vec::new();
        for seen in suspects {
            let key = (seen.broker.clone(), seen.group.master_epoch);
            let heard = step_down::old_master(&seen.group)
                .and_then(|id| seen.idle(id))
                .map(|idle| pass.now.saturating_sub(idle));
            let heard = heard.max(heard_before.get(&key).copied()).unwrap_or(pass.now);
            self.heard_at.insert(key, heard);
            let since = |time: Duration| pass.now.saturating_sub(time);
            let memory = Memory {
                unheard_for: since(heard),
                leading_for: since(self.leading_since),
                since_mass_silence: self.mass_silence_at.map(since),
            };
            let update = if seen.is_outdated() {
                recovery::adopt_master(seen, pass.unix_ms)
            } else {
                recovery::confirm_import(seen).or_else(|| self.check_master(seen, memory, pass))
            };
            let update = update.or_else(|| {
                if seen.group.notes.fence.is_none() {
                    return trust_again(seen);
                }
                let key = (seen.broker.clone(), seen.group.set_epoch);
                let progress = fences_before.remove(&key).unwrap_or_default();
                self.fences.entry(key).or_insert(progress).advance(seen, Some(memory), pass.now, pass.unix_ms)
            });
            updates.extend(update.map(|update| (seen.broker.clone(), update)));
        }
        self.closed_at.retain(|key, _| self.heard_at.contains_key(key));
        updates
    }

    fn check_master(&mut self, seen: &Observed<'_>, memory: Memory, pass: Pass) -> Option<Update> {
        let master = seen.group.master?;
        let verdict = may_replace(seen, Some(memory));
        if !matches!(
            verdict,
            Err(ReplacementObjection::Alive
                | ReplacementObjection::MayHaveBeenHeard
                | ReplacementObjection::MayReturn)
        ) {
            self.dead_masters.push(seen.broker.clone());
        }
        if matches!(verdict, Err(ReplacementObjection::Alive | ReplacementObjection::MayReturn)) {
            let closed_at = self.closed_at.get(&(seen.broker.clone(), seen.group.master_epoch));
            return departure::replace(seen, memory, closed_at.map(|at| pass.now.saturating_sub(*at)));
        }
        if verdict == Err(ReplacementObjection::MassSilence) {
            self.held.push(seen.broker.clone());
        }
        election::fail_over(seen, master, verdict.ok()?)
    }
}

fn trust_again(seen: &Observed<'_>) -> Option<Update> {
    let id = restarts::caught_up(seen)?;
    let mut group = (*seen.group).clone();
    group.notes.restarted.remove(&id);
    Some(Update { group, change: GroupChange::CaughtUp { id } })
}

/// Returns whether a master is on its way to timing out, in a group that could then fail over.
fn has_fading_master(seen: &Observed<'_>) -> bool {
    let is_fading = |id: i64| seen.is_fading(id) && seen.presence(id) != Presence::Disconnected;
    seen.group.phase == GroupPhase::Active
        && seen.group.master.is_some_and(is_fading)
        && !seen.candidates().is_empty()
}
