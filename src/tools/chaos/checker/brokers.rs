//! Rules about brokers in the routes, with the exceptions listed in `docs/guarantees.md`.
//!
//! A local lookup may be stale for any length of time, so the checker uses its revision to bound its age.

use super::finding::Finding;
use crate::tools::chaos::history::{
    Broker, BrokerEvent, Effect, History, Micros, Op, Outcome, Request, Route, SECOND, Slot, seconds,
};
use std::collections::{BTreeMap, HashMap};

/// A request with an unknown outcome is assumed to be no longer in flight once its node has acknowledged a
/// write sent this much later.
const LINGER: Micros = 10 * SECOND;

/// A successful lookup.
struct View<'a> {
    op: &'a Op,
    route: &'a Route,
    /// The route includes every write that was acknowledged before this time.
    floor: Micros,
}

struct Registration<'a> {
    op: &'a Op,
    broker: &'a Broker,
    /// The latest time at which the request can take effect. Set only if the cluster may treat it as new no
    /// matter how late it arrives.
    unordered_until: Option<Micros>,
}

/// The period during which one process held one broker id.
struct Tenure<'a> {
    broker: &'a Broker,
    /// The death or role change that ended the tenure.
    end: Option<&'a BrokerEvent>,
    /// The acknowledged registrations, sorted by end time.
    acknowledged: Vec<(&'a Op, &'a Broker)>,
    /// Requests from the same group that can overwrite the registration, or that the broker gave up on.
    hazards: Vec<&'a Registration<'a>>,
}

/// All successful lookups, sorted by end time.
fn views(history: &History) -> Vec<View<'_>> {
    // A linearizable read includes every write acknowledged before it started, and so does any read at the
    // same or a later revision.
    let barriers = history.ops.iter().filter(|op| op.is_ok() && op.is_linearizable_read());
    let mut floors: BTreeMap<u64, Micros> =
        barriers.filter_map(|op| Some((op.revision?, op.start))).collect();
    let mut highest = 0;
    for floor in floors.values_mut() {
        highest = highest.max(*floor);
        *floor = highest;
    }
    let floor = |op: &Op| match op.revision {
        Some(revision) => floors.range(..=revision).next_back().map_or(0, |(_, floor)| *floor),
        None if op.is_linearizable_read() => op.start,
        None => 0,
    };
    // The model at a later time says nothing about a lookup that had already returned.
    let view = |op| Some(View { op, route: history.route(op)?, floor: floor(op).min(op.end) });
    let mut views: Vec<_> = history.ops.iter().filter_map(view).collect();
    views.sort_by_key(|view| view.op.end);
    views
}

fn registrations(history: &History) -> Vec<Registration<'_>> {
    let mut writes = HashMap::<Slot, Vec<&Op>>::new();
    for op in history.ops.iter().filter(|op| op.is_write() && op.is_ok()) {
        writes.entry(op.node).or_default().push(op);
    }
    let gone = |op: &Op| {
        let writes = writes.get(&op.node)?;
        let later = writes.partition_point(|write| write.start < op.end.saturating_add(LINGER));
        Some(writes.get(later)?.end)
    };
    let mut claimed_ids = HashMap::new();
    let mut all = Vec::new();
    for op in &history.ops {
        let Request::Register { broker, .. } = &op.request else { continue };
        // Known limitation: a request is unordered if it is the first on its connection, or claims a
        // different id than before.
        let is_unordered = claimed_ids.get(&op.connection) != Some(&broker.id);
        let unordered_until = match op.outcome {
            Outcome::Ok if is_unordered => Some(op.end),
            _ if is_unordered && op.is_unknown() => Some(gone(op).unwrap_or(Micros::MAX)),
            _ => None,
        };
        claimed_ids.extend(op.is_ok().then_some((op.connection, broker.id)));
        all.push(Registration { op, broker, unordered_until });
    }
    all
}

fn is_same_tenure(a: &Broker, b: &Broker) -> bool {
    a.epoch == b.epoch && a.address == b.address && a.group == b.group
}

fn tenures<'a>(history: &'a History, registrations: &'a [Registration<'a>]) -> Vec<Tenure<'a>> {
    let mut by_tenure = BTreeMap::<_, Vec<_>>::new();
    for Registration { op, broker, .. } in registrations.iter().filter(|sent| sent.op.is_ok()) {
        by_tenure.entry((&broker.group, &broker.address, broker.epoch)).or_default().push((*op, *broker));
    }
    // A broker closes its connection when a request times out. That does not count as a disconnect if a fault
    // delayed the request, but on a slow machine the node may not have seen how long the broker waited.
    let gave_up = |op: &Op| {
        op.outcome == Outcome::TimedOut && history.impacts(op.node, op.start, op.end).next().is_none()
    };
    let hazards: Vec<_> =
        registrations.iter().filter(|sent| sent.unordered_until.is_some() || gave_up(sent.op)).collect();
    let tenure = |mut acknowledged: Vec<(&'a Op, &'a Broker)>| {
        acknowledged.sort_by_key(|(op, _)| op.end);
        let (_, broker) = *acknowledged.first()?;
        let ends = |event: &&BrokerEvent| {
            let other = &event.broker;
            let is_rival =
                other.group == broker.group && (other.address == broker.address || other.id == broker.id);
            if event.alive { is_rival && other.epoch > broker.epoch } else { is_same_tenure(other, broker) }
        };
        let hazards = hazards.iter().copied().filter(|sent| sent.broker.group == broker.group).collect();
        Some(Tenure { broker, end: history.brokers.iter().find(ends), acknowledged, hazards })
    };
    by_tenure.into_values().filter_map(tenure).collect()
}

impl<'a> Tenure<'a> {
    /// The last registration that a lookup must include.
    fn included(&self, history: &History, view: &View<'_>) -> Option<(&'a Op, &'a Broker)> {
        let before = &self.acknowledged[..self.acknowledged.partition_point(|(op, _)| op.end < view.op.end)];
        // A node replies only after it has applied a write, but a power cut can undo that.
        let is_local = |op: &Op| {
            op.node == view.op.node
                && op.end < view.op.start
                && history.impacts(op.node, op.start, view.op.end).all(|impact| impact.effect != Effect::Down)
        };
        let is_recent = |op: &Op| view.op.end < op.end.saturating_add(history.run.broker_timeout);
        let mut recent = before.iter().rev().take_while(|(op, _)| is_recent(op));
        recent.find(|(op, _)| op.end < view.floor || is_local(op)).copied()
    }

    /// Whether a documented limitation allows the cluster to undo a registration before `until`.
    fn may_be_undone(&self, history: &History, (op, broker): (&Op, &Broker), until: Micros) -> bool {
        let timeout = history.run.broker_timeout;
        let undoes = |hazard: &&Registration<'_>| {
            let other = hazard.broker;
            let is_rival = if is_same_tenure(other, broker) {
                other.queues < broker.queues
            } else {
                other.address == broker.address || other.id == broker.id
            };
            let overwrites = is_rival && hazard.unordered_until.is_some_and(|gone| op.start <= gone);
            let disconnects = other.address == broker.address
                && hazard.op.outcome == Outcome::TimedOut
                && op.start <= hazard.op.end.saturating_add(timeout)
                && history.impacts(hazard.op.node, hazard.op.start, hazard.op.end).next().is_none();
            hazard.op.start <= until && (overwrites || disconnects)
        };
        op.start.saturating_add(timeout) <= until || self.hazards.iter().any(undoes)
    }
}

/// The lookups that ended in an interval.
fn between<'v, 'a>(views: &'v [View<'a>], from: Micros, to: Micros) -> &'v [View<'a>] {
    let views = &views[views.partition_point(|view| view.op.end <= from)..];
    &views[..views.partition_point(|view| view.op.end < to)]
}

fn describe(history: &History, view: &View<'_>, group: &str) -> String {
    let shown = view.route.get(group).map_or_else(|| "is absent".to_owned(), |group| format!("is {group}"));
    format!("{}, in which {group} {shown}", history.describe(view.op))
}

/// Checks that a broker with an acknowledged registration stays in the routes, with at least the registered
/// queues, for as long as it is alive.
pub(super) fn live_stay(history: &History) -> Finding {
    let mut finding = Finding::default();
    let (views, registrations) = (views(history), registrations(history));
    for tenure in tenures(history, &registrations) {
        let from = tenure.acknowledged.first().map_or(0, |(op, _)| op.end);
        let mut is_reported = false;
        for view in between(&views, from, tenure.end.map_or(Micros::MAX, |event| event.at)) {
            let Some((op, broker)) = tenure.included(history, view) else { continue };
            finding.exercised += 1;
            // A group is in a route only once a master has registered its queues.
            let is_shown = view.route.get(&broker.group).map_or(broker.id != 0, |group| {
                group.brokers.get(&broker.id) == Some(&broker.address)
                    && (broker.id != 0 || group.queues >= broker.queues)
            });
            if is_shown || is_reported || tenure.may_be_undone(history, (op, broker), view.op.end) {
                continue;
            }
            is_reported = true;
            finding.violation(
                view.op.end,
                format!("node {} lacks the live broker {broker}", view.op.node),
                || {
                    let mut proof = vec![history.describe(op), describe(history, view, &broker.group)];
                    let is_barrier = |read: &&Op| read.is_linearizable_read() && read.start == view.floor;
                    let barrier = history.ops.iter().find(is_barrier).filter(|read| *read != view.op);
                    proof.extend(
                        barrier.filter(|read| op.end < read.start).map(|read| history.describe(read)),
                    );
                    proof
                },
            );
        }
    }
    finding
}

/// Checks that once a dead broker has left the routes, it appears in no later revision until a process starts
/// at its address.
pub(super) fn dead_stay_away(history: &History) -> Finding {
    let mut finding = Finding::default();
    let (views, registrations) = (views(history), registrations(history));
    for tenure in tenures(history, &registrations) {
        let Some(death) = tenure.end.filter(|event| !event.alive) else { continue };
        let Broker { group, address, .. } = tenure.broker;
        // If the broker may have been missing from the routes when it died, its last request can be a regular
        // registration.
        let last = tenure.acknowledged.iter().rfind(|(op, _)| op.end < death.at);
        if last.is_none_or(|last| tenure.may_be_undone(history, *last, death.at)) {
            continue;
        }
        let restarts =
            |event: &&BrokerEvent| event.alive && event.at >= death.at && event.broker.address == *address;
        let restart = history.brokers.iter().find(restarts).map_or(Micros::MAX, |event| event.at);
        let views = between(&views, death.at, restart);
        let shows =
            |view: &View<'_>| Some(view.route.get(group)?.brokers.values().any(|shown| shown == address));
        let removals = views.iter().filter(|view| view.floor > death.at && shows(view) == Some(false));
        // An unordered request may still undo the first removal, so start from the first one that cannot be
        // undone.
        let unordered =
            tenure.hazards.iter().filter(|sent| sent.broker.address == *address && sent.op.start < restart);
        let settled = unordered.filter_map(|sent| sent.unordered_until).max().unwrap_or(0);
        let removals = removals.filter(|view| view.floor > settled && view.op.revision.is_some());
        let Some(removal) = removals.min_by_key(|view| view.op.revision) else { continue };
        finding.exercised += 1;
        let returned =
            views.iter().find(|view| view.op.revision > removal.op.revision && shows(view) == Some(true));
        if let Some(returned) = returned {
            finding.violation(
                returned.op.end,
                format!("the dead broker {address} of {group} returned"),
                || {
                    let died = format!("{:.4} s: {} dies", seconds(death.at), death.broker);
                    vec![died, describe(history, removal, group), describe(history, returned, group)]
                },
            );
        }
    }
    finding
}
