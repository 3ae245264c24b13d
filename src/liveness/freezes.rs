//! Decides when a broker is frozen. The kernel of a frozen process keeps its connections open and completes new
//! ones, so the evidence is a new connection on which a probe stays unanswered. A failed connection is no evidence.
//!
//! The verdict stands for as long as that probe stays open and unanswered.

use super::SessionId;
use super::messages::{BrokerCondition, Findings};
use super::replicas::Moment;
use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::deliberate_bug::Bug;
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};

/// How often an unanswered probe is judged.
pub(crate) const PROBE_STEP: Duration = Duration::from_millis(200);
/// If a step takes longer, this node was paused or overloaded, and the answer may be waiting in its socket.
const STEP_MAX: Duration = Duration::from_secs(1);
const PERIOD_MAX: Duration = Duration::from_secs(2);
/// Failed probes slow down to this many periods, because they can fill the log of a broker or a firewall.
const BACKOFF_MAX: u32 = 16;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ProbeOptions {
    /// How long a broker may give no sign of life.
    pub(crate) timeout: Duration,
    pub(crate) targets_max: usize,
}

impl ProbeOptions {
    /// The time between probes, and the time after which one is overdue.
    pub(crate) fn period(self) -> Duration {
        (self.timeout / 5).min(PERIOD_MAX)
    }
}

/// A broker's session, and where the broker listens.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProbeTarget {
    pub(super) session: SessionId,
    pub(crate) address: SocketAddr,
    pub(crate) broker: BrokerKey,
}

/// What becomes of an unanswered probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbeVerdict {
    Wait,
    /// It proves nothing.
    GiveUp,
    /// Keep waiting: the answer will be the first sign of life.
    Frozen,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ProbeEnd {
    Answered,
    /// The broker is alive, but has logged a stack trace, as it does with ACL 1.0.
    AnsweredWithError,
    #[default]
    Unanswered,
}

#[derive(Debug, Default)]
struct Watch {
    /// In-service time of the last answer. Without one, the broker may be unable to answer, and is not judged.
    answered: Option<Duration>,
    last_end: ProbeEnd,
    /// The probes in a row that got an error or no answer.
    failures: u32,
    probe: Option<Unanswered>,
}

/// The durations are in-service time, without the steps that took too long.
#[derive(Debug)]
struct Unanswered {
    last_step: Moment,
    waited: Duration,
    on_new_connection: Duration,
}

/// This node finds a broker frozen.
#[derive(Debug)]
struct Verdict {
    /// The session whose probe is the evidence.
    witness: SessionId,
    incarnation: Position,
}

#[derive(Debug, Default)]
pub(super) struct Freezes {
    pub(super) options: ProbeOptions,
    watches: BTreeMap<ProbeTarget, Watch>,
    verdicts: BTreeMap<BrokerKey, Verdict>,
    /// The masters that the table shows as suspended, each with whether it has given a sign of life since.
    suspended: BTreeMap<BrokerKey, bool>,
    /// The version of the table that `suspended` is from.
    brokers_version: Position,
    was_full: bool,
}

impl Freezes {
    /// Returns a target if probing should start for a session.
    pub(super) fn offer(
        &mut self,
        session: SessionId,
        address: SocketAddr,
        broker: &BrokerKey,
        table: &RouteInfo,
    ) -> Option<ProbeTarget> {
        let target = ProbeTarget { session, address, broker: broker.clone() };
        if self.watches.contains_key(&target) || !self.needs_probes(broker, table) {
            return None;
        }
        if self.watches.len() >= self.options.targets_max {
            if !std::mem::replace(&mut self.was_full, true) {
                tracing::warn!(
                    "this node can probe only {} brokers, so it does not notice if the others freeze. \
                     Raise `ulimit -n` or lower connectionsMax; each broker needs two open files",
                    self.options.targets_max
                );
            }
            return None;
        }
        self.watches.insert(target.clone(), Watch::default());
        Some(target)
    }

    /// The controller judges its own brokers: it replaces a frozen master.
    fn needs_probes(&self, broker: &BrokerKey, table: &RouteInfo) -> bool {
        table.live(broker).is_some_and(|live| {
            Duration::from_millis(live.timeout_ms) > self.options.timeout
                && table.controlled_group(&live.broker).is_absent()
        })
    }

    /// Starts a probe. Returns `false`, and forgets the target, if it needs no more.
    pub(super) fn begin(
        &mut self,
        now: Moment,
        target: &ProbeTarget,
        is_open: bool,
        table: &RouteInfo,
    ) -> bool {
        if is_open
            && self.needs_probes(&target.broker, table)
            && let Some(watch) = self.watches.get_mut(target)
        {
            watch.probe = Some(Unanswered {
                last_step: now,
                waited: Duration::ZERO,
                on_new_connection: Duration::ZERO,
            });
            return true;
        }
        self.watches.remove(target);
        false
    }

    /// Judges a probe after another [`PROBE_STEP`]. `heartbeat` is the in-service time of the broker's last request.
    pub(super) fn judge(
        &mut self,
        now: Moment,
        target: &ProbeTarget,
        has_new_connection: bool,
        heartbeat: Duration,
        table: &RouteInfo,
    ) -> ProbeVerdict {
        let Some(Watch { answered, last_end, probe: Some(probe), .. }) = self.watches.get_mut(target) else {
            return ProbeVerdict::GiveUp;
        };
        let before = std::mem::replace(&mut probe.last_step, now);
        if now.real - before.real > STEP_MAX {
            return ProbeVerdict::Wait;
        }
        let step = now.in_service - before.in_service;
        probe.waited += step;
        if has_new_connection || Bug::UnreachableIsFrozen.is_on() {
            probe.on_new_connection += step;
        }
        let timeout = self.options.timeout;
        // Earlier probes may have failed for another reason, so this one must cover the timeout by itself.
        let is_proven =
            probe.waited + self.options.period() >= timeout && probe.on_new_connection >= timeout / 2;
        if is_proven
            && answered.is_some_and(|at| now.in_service >= at.max(heartbeat) + timeout)
            && !self.verdicts.contains_key(&target.broker)
            && let Some(live) = table.live(&target.broker)
        {
            *last_end = ProbeEnd::Unanswered;
            let verdict = Verdict { witness: target.session, incarnation: live.incarnation };
            self.verdicts.insert(target.broker.clone(), verdict);
            ProbeVerdict::Frozen
        } else if probe.waited >= timeout * 2 {
            ProbeVerdict::GiveUp
        } else {
            ProbeVerdict::Wait
        }
    }

    /// Returns whether this target's probe is the evidence for a verdict that still stands. Voids one that the table
    /// has overtaken.
    pub(super) fn upholds(&mut self, target: &ProbeTarget, table: &RouteInfo) -> bool {
        let Some(verdict) = self.verdict_by(target) else { return false };
        let stands = self.needs_probes(&target.broker, table)
            && table.live(&target.broker).is_some_and(|live| live.incarnation == verdict.incarnation);
        if !stands {
            self.void_verdict(&target.broker);
        }
        stands
    }

    fn verdict_by(&self, target: &ProbeTarget) -> Option<&Verdict> {
        self.verdicts.get(&target.broker).filter(|verdict| verdict.witness == target.session)
    }

    /// Records a broker's request. After a verdict, the broker is not judged again until it also answers a probe, so
    /// one that only registers is suspended only once.
    pub(super) fn heartbeat(&mut self, broker: &BrokerKey) {
        if self.verdicts.contains_key(broker) {
            self.watches_of(broker).for_each(|watch| watch.answered = None);
        }
        self.note_sign_of_life(broker);
    }

    fn note_sign_of_life(&mut self, broker: &BrokerKey) {
        self.void_verdict(broker);
        if let Some(has_woken) = self.suspended.get_mut(broker) {
            *has_woken = true;
        }
    }

    /// Also gives up the broker's probes, so that another verdict needs new evidence.
    fn void_verdict(&mut self, broker: &BrokerKey) {
        if self.verdicts.remove(broker).is_some() {
            self.watches_of(broker).for_each(|watch| watch.probe = None);
        }
    }

    fn watches_of(&mut self, broker: &BrokerKey) -> impl Iterator<Item = &mut Watch> {
        self.watches.iter_mut().filter(move |(target, _)| target.broker == *broker).map(|(_, watch)| watch)
    }

    /// Follows the suspensions. The end of one voids the verdict: another node may have had a sign of life.
    pub(super) fn follow(&mut self, table: &RouteInfo) {
        if std::mem::replace(&mut self.brokers_version, table.brokers_version()) == table.brokers_version() {
            return;
        }
        let mut before = std::mem::take(&mut self.suspended);
        for key in table.suspended_masters() {
            let has_woken = before.remove(&key).unwrap_or(false);
            self.suspended.insert(key, has_woken);
        }
        before.keys().for_each(|resumed| self.void_verdict(resumed));
    }

    /// Returns what the leader must know.
    pub(super) fn findings(&self) -> Findings {
        let woken = self
            .suspended
            .iter()
            .filter(|(_, has_woken)| **has_woken)
            .map(|(key, _)| (key, BrokerCondition::Woken));
        let frozen =
            self.verdicts.iter().map(|(key, verdict)| (key, BrokerCondition::Frozen(verdict.incarnation)));
        frozen.chain(woken).map(|(key, finding)| (key.clone(), finding)).collect()
    }

    /// Ends a probe, and returns the time until the next one.
    pub(super) fn end(&mut self, now: Duration, target: &ProbeTarget, end: ProbeEnd) -> Duration {
        if end != ProbeEnd::Unanswered {
            self.note_sign_of_life(&target.broker);
        } else if self.verdict_by(target).is_some() {
            self.void_verdict(&target.broker);
        }
        let Some(watch) = self.watches.get_mut(target) else { return Duration::ZERO };
        *watch = Watch {
            answered: if end == ProbeEnd::Unanswered { watch.answered } else { Some(now) },
            last_end: end,
            failures: if end == ProbeEnd::Answered { 0 } else { watch.failures.saturating_add(1) },
            probe: None,
        };
        self.options.period() * 2_u32.saturating_pow(watch.failures.saturating_sub(1)).min(BACKOFF_MAX)
    }

    /// Counts the targets that answered their last probe.
    pub(super) fn answering(&self) -> usize {
        self.watches.values().filter(|watch| watch.last_end != ProbeEnd::Unanswered).count()
    }
}
