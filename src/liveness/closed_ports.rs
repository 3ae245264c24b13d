//! Decides that a broker without a session has ended, because its port refuses connections. Only its host can refuse
//! one, so that also shows that the network works. Silence and an unreachable host are no evidence.

use super::messages::BrokerCondition;
use super::nodes::Nodes;
use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};
use tokio::time::Instant;

/// Long enough for every other node to have begun dialing, and to object.
const REFUSED_FOR: Duration = Duration::from_secs(5);
const DIAL_EVERY: Duration = Duration::from_secs(1);
/// Dials that are not refused slow down to this, because they can fill the log of a broker or a firewall.
const DIAL_EVERY_MAX: Duration = Duration::from_secs(8);
/// An older refusal does not count, since the broker may have started again.
const REFUSAL_AGE_MAX: Duration = Duration::from_secs(3);

/// A registration without a session, and where its broker listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Suspect {
    pub(super) broker: BrokerKey,
    pub(super) incarnation: Position,
    pub(crate) address: SocketAddr,
}

#[derive(Debug)]
struct Dials {
    suspect: Suspect,
    due: Instant,
    interval: Duration,
    /// The first and the last of the refusals in a row.
    refusals: Option<(Instant, Instant)>,
}

/// What one node knows of the ports of brokers.
#[derive(Debug, Default)]
pub(super) struct ClosedPorts {
    dials: BTreeMap<BrokerKey, Dials>,
    /// The brokers whose ports refused probes while they were connected, as behind a firewall that rejects.
    unreliable: BTreeSet<BrokerKey>,
}

impl ClosedPorts {
    pub(super) fn set_reliable(&mut self, broker: &BrokerKey, is_reliable: bool) {
        if is_reliable {
            self.unreliable.remove(broker);
        } else {
            self.unreliable.insert(broker.clone());
        }
    }

    /// Replaces the suspects, and keeps the evidence on those that remain.
    pub(super) fn suspect(&mut self, now: Instant, suspects: Vec<Suspect>, table: &RouteInfo) {
        self.unreliable.retain(|broker| table.live(broker).is_some());
        let mut before = std::mem::take(&mut self.dials);
        for suspect in suspects {
            let known = before.remove(&suspect.broker).filter(|dials| dials.suspect == suspect);
            let dials = known.unwrap_or(Dials { suspect, due: now, interval: DIAL_EVERY, refusals: None });
            self.dials.insert(dials.suspect.broker.clone(), dials);
        }
    }

    /// Returns the suspects to dial: all that are refusing, which is quick, and up to `others_max` that may be silent.
    pub(super) fn due(&self, now: Instant, others_max: usize) -> Vec<Suspect> {
        let due =
            self.dials.values().filter(|d| d.due <= now && !self.unreliable.contains(&d.suspect.broker));
        let (refusing, mut others): (Vec<_>, Vec<_>) = due.partition(|dials| dials.refusals.is_some());
        others.sort_by_key(|dials| dials.due);
        others.truncate(others_max);
        refusing.into_iter().chain(others).map(|dials| dials.suspect.clone()).collect()
    }

    pub(super) fn dialed(&mut self, now: Instant, suspect: &Suspect, is_refused: bool) {
        let Some(dials) = self.dials.get_mut(&suspect.broker) else { return };
        dials.refusals = is_refused.then(|| (dials.refusals.map_or(now, |(first, _)| first), now));
        dials.interval = if is_refused { DIAL_EVERY } else { (dials.interval * 2).min(DIAL_EVERY_MAX) };
        dials.due = now + dials.interval;
    }

    /// Drops the evidence on a broker that has sent a request.
    pub(super) fn heartbeat(&mut self, broker: &BrokerKey) {
        self.dials.remove(broker);
    }

    pub(super) fn findings(&self, now: Instant) -> impl Iterator<Item = (BrokerKey, BrokerCondition)> {
        self.dials.iter().map(move |(broker, dials)| {
            let is_closed = |(first, last)| last >= first + REFUSED_FOR && now <= last + REFUSAL_AGE_MAX;
            let refusing = dials
                .refusals
                .is_some_and(is_closed)
                .then_some(BrokerCondition::Refusing(dials.suspect.incarnation));
            (broker.clone(), refusing.unwrap_or(BrokerCondition::MayListen))
        })
    }
}

/// The leader's rule. Returns the registrations without a session that every node with a finding on them finds refusing.
pub(super) fn ended(nodes: &Nodes) -> BTreeMap<&BrokerKey, Position> {
    let refusing = nodes.reachable().flat_map(|view| &view.findings).filter_map(|(broker, finding)| {
        let BrokerCondition::Refusing(incarnation) = finding else { return None };
        let is_agreed =
            nodes.reachable().all(|view| view.findings.get(broker).is_none_or(|own| own == finding));
        (is_agreed && !nodes.has_session(broker)).then_some((broker, *incarnation))
    });
    refusing.collect()
}
