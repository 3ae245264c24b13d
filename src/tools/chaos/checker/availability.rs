//! Liveness rules. Only a response can violate them, since a missing response may be caused by a slow
//! machine.

use super::finding::Finding;
use crate::tools::chaos::history::{
    History, Op, Outcome, Request, Role, SECOND, Slot, Status, route_of, seconds,
};
use std::collections::{BTreeMap, BTreeSet};

/// A node that serves wrong routes under one leader for this many seconds will not converge. The broker
/// timeout is 10 s.
const CONVERGENCE_SECONDS: usize = 45;

/// A local lookup on a node that is unaffected by faults, served the previous lookup, and reports being
/// ready.
struct HealthyLookup<'a> {
    op: &'a Op,
    previous: &'a Op,
    /// Whether the node reported ready so close to both ends of the lookup that it cannot have closed its
    /// port in between.
    is_bracketed: bool,
}

fn healthy_lookups(history: &History, node: Slot) -> Vec<HealthyLookup<'_>> {
    let statuses: Vec<&Status> = history.statuses.iter().filter(|status| status.node == node).collect();
    let is_local = |op: &&Op| op.node == node && op.request == Request::Lookup { linearizable: false };
    let mut served: Option<&Op> = None;
    let mut healthy = Vec::new();
    for op in history.ops.iter().filter(is_local).filter(|op| op.outcome != Outcome::Abandoned) {
        let Some(previous) = (if op.is_ok() { served.replace(op) } else { served }) else { continue };
        let before = statuses.partition_point(|status| status.end <= op.start).checked_sub(1);
        let after = statuses.get(statuses.partition_point(|status| status.start < op.end));
        let Some((before, after)) = before.map(|at| statuses[at]).zip(after) else { continue };
        let is_touched = history.impacts(node, previous.start, after.end).next().is_some();
        // After a miss, code 1 is the correct response from a node that is not up to date.
        if before.ready && after.ready && !is_touched && previous.value.is_some() {
            let is_bracketed = after.end.saturating_sub(before.start.min(previous.start)) < SECOND;
            healthy.push(HealthyLookup { op, previous, is_bracketed });
        }
    }
    healthy
}

pub(in crate::tools::chaos) fn failed_lookups_at_healthy_nodes(history: &History) -> Vec<&Op> {
    let lookups = history.slots().flat_map(|node| healthy_lookups(history, node));
    lookups.map(|lookup| lookup.op).filter(|op| !op.is_ok()).collect()
}

pub(super) fn lookups_succeed(history: &History) -> Finding {
    let mut finding = Finding::default();
    for HealthyLookup { op, previous, is_bracketed } in
        history.slots().flat_map(|n| healthy_lookups(history, n))
    {
        finding.exercised += 1;
        if op.is_ok() {
            continue;
        }
        if is_bracketed && op.outcome != Outcome::TimedOut {
            let summary = format!("node {} failed a lookup while it was ready", op.node);
            finding.violation(op.end, summary, || vec![history.describe(previous), history.describe(op)]);
        } else if finding.doubt.is_none() {
            let op = history.describe(op);
            finding.doubt = Some(format!("a lookup failed at a healthy node, perhaps from overload: {op}"));
        }
    }
    finding
}

/// Checks that after the faults, the last lookup on each node returns exactly the live brokers.
pub(super) fn converged(history: &History) -> Finding {
    let mut finding = Finding::default();
    let Some(healed) = history.healed else { return finding };
    let latest: BTreeMap<_, _> = history.brokers.iter().map(|event| (&event.broker.address, event)).collect();
    let model = route_of(latest.values().filter(|event| event.alive).map(|event| &event.broker));
    for node in history.slots() {
        let is_answer = |op: &&Op| op.node == node && op.start >= healed && history.route(op).is_some();
        let answers: Vec<_> = history.ops.iter().filter(is_answer).collect();
        let Some((last, route)) = answers.last().and_then(|op| Some((*op, history.route(op)?))) else {
            finding.doubt = Some(format!("node {node} answered no lookup after the faults"));
            continue;
        };
        finding.exercised += 1;
        if *route == model {
            continue;
        }
        // Leases restart with each leader, and the mass eviction guard keeps dead brokers on purpose.
        let statuses = || history.statuses.iter().filter(|status| status.role != Role::Unreachable);
        let term = statuses().map(|status| status.term).max().unwrap_or(0);
        let unsettled =
            statuses().filter(|status| status.term < term || status.guard).map(|status| status.end);
        let since = unsettled.max().unwrap_or(0);
        let is_wrong =
            |op: &&&Op| op.start >= since && op.is_linearizable_read() && history.route(op) != Some(&model);
        let wrong: BTreeSet<_> = answers.iter().filter(is_wrong).map(|op| op.start / SECOND).collect();
        if wrong.len() < CONVERGENCE_SECONDS {
            finding.doubt = Some(format!("node {node} had not converged when the run ended"));
            continue;
        }
        finding.violation(last.end, format!("node {node} did not converge on the live brokers"), || {
            let names: BTreeSet<_> = model.keys().chain(route.keys()).collect();
            let differences =
                names.into_iter().filter(|name| model.get(*name) != route.get(*name)).map(|name| {
                    let [expected, found] = [&model, route]
                        .map(|route| route.get(name).map_or("absent".to_owned(), ToString::to_string));
                    format!("{name} should be {expected}, but is {found}")
                });
            let healed = format!("{:.4} s: the faults are healed", seconds(healed));
            [healed, history.describe(last)].into_iter().chain(differences).collect()
        });
    }
    finding
}

pub(super) fn no_crash(history: &History) -> Finding {
    let mut finding = Finding { exercised: history.run.addresses.len(), ..Finding::default() };
    for crash in &history.crashes {
        let proof = || vec![format!("{:.4} s: {}", seconds(crash.at), crash.text)];
        finding.violation(crash.at, "a node exited by itself".to_owned(), proof);
    }
    finding
}
