//! Decides when a broker is frozen. The kernel of a frozen process keeps its connections open and completes new
//! ones, so the evidence is a new connection on which a probe stays unanswered. A failed connection is no evidence.

use super::SessionId;
use super::replicas::Moment;
use core::net::{IpAddr, SocketAddr};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::RouteInfo;
use storage::deliberate_bug::Bug;
use storage::route_info::BrokerKey;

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

#[derive(Debug, Default)]
pub(super) struct Freezes {
    pub(super) options: ProbeOptions,
    watches: BTreeMap<ProbeTarget, Watch>,
    was_full: bool,
}

impl Freezes {
    /// Returns a target if probing should start for a session from `peer`.
    pub(super) fn offer(
        &mut self,
        session: SessionId,
        peer: IpAddr,
        broker: &BrokerKey,
        table: &RouteInfo,
    ) -> Option<ProbeTarget> {
        // Otherwise a registration could make this node call a third host.
        let address = socket_address(&broker.address).filter(|address| address.ip() == peer)?;
        let target = ProbeTarget { session, address, broker: broker.clone() };
        if self.watches.contains_key(&target) || !self.needs_probes(broker, table) {
            return None;
        }
        if self.watches.len() >= self.options.targets_max {
            if !std::mem::replace(&mut self.was_full, true) {
                tracing::warn!(
                    "this node can probe only {} brokers, so the others stay routed until their timeout if they freeze. \
                     Raise `ulimit -n` or lower connectionsMax; each broker needs two open files",
                    self.options.targets_max
                );
            }
            return None;
        }
        self.watches.insert(target.clone(), Watch::default());
        Some(target)
    }

    /// The controller judges its own brokers: a master must not leave the routes before it can be replaced.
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
    ) -> ProbeVerdict {
        let Some(Watch { answered, probe: Some(probe), .. }) = self.watches.get_mut(target) else {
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
        if is_proven && answered.is_some_and(|at| now.in_service >= at.max(heartbeat) + timeout) {
            ProbeVerdict::Frozen
        } else if probe.waited >= timeout * 2 {
            ProbeVerdict::GiveUp
        } else {
            ProbeVerdict::Wait
        }
    }

    /// Returns the time of a frozen broker's last answer. It is not judged again until it gives another, so a broker
    /// that still registers is removed only once.
    pub(super) fn take_answer(&mut self, target: &ProbeTarget) -> Option<Duration> {
        self.watches.get_mut(target)?.answered.take()
    }

    /// Ends a probe, and returns the time until the next one.
    pub(super) fn end(&mut self, now: Duration, target: &ProbeTarget, end: ProbeEnd) -> Duration {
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

/// Brokers write IPv6 addresses with or without brackets.
fn socket_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.rsplit_once(':')?;
    let ip: IpAddr = host.trim_matches(['[', ']']).parse().ok()?;
    Some(SocketAddr::new(ip.to_canonical(), port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::socket_address;

    #[test]
    fn addresses_are_read_as_brokers_write_them() {
        for (text, address) in [
            ("[fd00::1]:1", "[fd00::1]:1"),
            ("fd00:0:0:0:0:0:0:1:1", "[fd00::1]:1"),
            ("[::ffff:10.0.0.1]:1", "10.0.0.1:1"),
        ] {
            assert_eq!(socket_address(text), Some(address.parse().unwrap()));
        }
        assert_eq!(["broker-a:1", "10.0.0.1", "10.0.0.1:70000"].map(socket_address), [None; 3]);
    }
}
