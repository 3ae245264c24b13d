//! Rules that bound an outage. Past a first bound the run is inconclusive, because the machine may have stalled.
//! A violation needs wrong responses in many different seconds under one leader, which a stall cannot produce.

use super::finding::Finding;
use crate::tools::chaos::history::{
    BrokerEvent, ControllerReply, Effect, History, Micros, Op, Outcome, Request, Role, SECOND, Slot, seconds,
};
use std::collections::{BTreeMap, BTreeSet};

/// Several elections and client timeouts fit in this.
const WRITE_OUTAGE_MAX: Micros = 10 * SECOND;
/// Twice the timeout of the workload's brokers, and of probes.
pub(in crate::tools::chaos) const DOUBT_SECONDS: usize = 20;
pub(in crate::tools::chaos) const VIOLATION_SECONDS: usize = 30;

/// The times at which a correct cluster may start its timeouts again: a new term, the end of a fault, and while
/// there is no leader or the mass eviction guard is on.
struct Disturbances(Vec<Micros>);

impl Disturbances {
    fn of(history: &History) -> Self {
        let mut times: Vec<_> =
            history.faults.iter().flat_map(|f| &f.impacts).map(|impact| impact.end).collect();
        let (mut term, mut led_at) = (0, 0);
        for status in &history.statuses {
            if status.role == Role::Leader {
                led_at = status.end;
            }
            if status.term > term || status.guard || status.end.saturating_sub(led_at) > 2 * SECOND {
                times.push(status.end);
            }
            term = term.max(status.term);
        }
        times.sort_unstable();
        Self(times)
    }

    /// Counts the different seconds among `times` in the period between two disturbances that has the most.
    fn calm_seconds(&self, times: impl Iterator<Item = Micros>) -> usize {
        let mut periods = BTreeMap::<_, BTreeSet<_>>::new();
        for time in times {
            periods.entry(self.0.partition_point(|at| *at <= time)).or_default().insert(time / SECOND);
        }
        periods.values().map(BTreeSet::len).max().unwrap_or(0)
    }
}

/// `wrong` has the times of the responses that show what `summary` says.
fn judge(finding: &mut Finding, calm: &Disturbances, wrong: &[Micros], summary: &str, cause: String) {
    let (count, Some(&last)) = (calm.calm_seconds(wrong.iter().copied()), wrong.last()) else { return };
    let proof = format!("{count} undisturbed seconds show that, until {:.1} s", seconds(last));
    if count >= VIOLATION_SECONDS {
        finding.violation(last, summary.to_owned(), || vec![cause, proof]);
    } else if count >= DOUBT_SECONDS {
        finding.doubt = Some(format!("{summary}: {proof}"));
    }
}

/// The periods until `end` in which no fault touches this node, or a majority.
fn healthy_periods(history: &History, node: Slot, start: Micros, end: Micros) -> Vec<(Micros, Micros)> {
    let impacts = history.faults.iter().flat_map(|fault| &fault.impacts);
    let edges = impacts.flat_map(|impact| [impact.start, impact.end]).chain([start, end]);
    let edges: Vec<_> =
        edges.filter(|at| (start..=end).contains(at)).collect::<BTreeSet<_>>().into_iter().collect();
    let mut periods: Vec<(Micros, Micros)> = Vec::new();
    for pair in edges.windows(2) {
        let (from, to) = (pair[0], pair[1]);
        let is_spared = |slot: &Slot| history.impacts(*slot, from + 1, to - 1).next().is_none();
        if !is_spared(&node) || 2 * history.slots().filter(is_spared).count() <= history.run.addresses.len() {
            continue;
        }
        match periods.last_mut() {
            Some((_, last)) if *last == from => *last = to,
            _ => periods.push((from, to)),
        }
    }
    periods
}

/// Checks that each healthy node of a healthy majority keeps acknowledging KV writes and registrations.
pub(super) fn writes_succeed(history: &History) -> Finding {
    let mut finding = Finding::default();
    let calm = Disturbances::of(history);
    let start = history.ops.first().map_or(0, |op| op.start);
    let end = history.healed.or(history.ops.last().map(|op| op.end)).unwrap_or(0);
    for (node, is_kv) in history.slots().flat_map(|node| [(node, true), (node, false)]) {
        let is_kind = |op: &&Op| op.is_write() && matches!(op.request, Request::Write { .. }) == is_kv;
        let mut writes: Vec<&Op> = history.ops.iter().filter(|op| op.node == node).filter(is_kind).collect();
        writes.sort_by_key(|op| op.end);
        let between = |from: Micros, to: Micros| {
            let later = &writes[writes.partition_point(|op| op.end < from)..];
            &later[..later.partition_point(|op| op.end <= to)]
        };
        for (from, to) in healthy_periods(history, node, start, end) {
            let acknowledged = between(from, to).iter().filter(|op| op.is_ok()).map(|op| op.end);
            let marks: Vec<_> = [from].into_iter().chain(acknowledged).chain([to]).collect();
            finding.exercised += marks.len() - 2;
            for gap in marks.windows(2).filter(|gap| gap[1] - gap[0] > WRITE_OUTAGE_MAX) {
                let summary = format!(
                    "node {node} acknowledged no {} from {:.1} to {:.1} s, while it and a majority were healthy",
                    if is_kv { "KV write" } else { "registration" },
                    seconds(gap[0]),
                    seconds(gap[1])
                );
                let refusals = between(gap[0], gap[1]).iter().filter(|op| op.outcome == Outcome::Failed);
                let times: Vec<_> = refusals.clone().map(|op| op.end).collect();
                let example = refusals.take(1).map(|op| history.describe(op)).collect();
                judge(&mut finding, &calm, &times, &summary, example);
                finding.doubt = Some(summary);
            }
        }
    }
    finding
}

/// How long a dead broker stayed in the routes.
pub(in crate::tools::chaos) struct Stay<'a> {
    pub(in crate::tools::chaos) death: &'a BrokerEvent,
    /// The starts of the linearizable lookups that still showed it.
    shown: Vec<Micros>,
    /// Whether it left although no other broker took its place.
    has_left_alone: bool,
}

impl Stay<'_> {
    pub(in crate::tools::chaos) fn length(&self) -> Micros {
        self.shown.last().map_or(0, |last| last - self.death.at)
    }

    /// The figure that [`DOUBT_SECONDS`] and [`VIOLATION_SECONDS`] bound.
    pub(in crate::tools::chaos) fn calm_seconds(&self, history: &History) -> usize {
        Disturbances::of(history).calm_seconds(self.shown.iter().copied())
    }
}

pub(in crate::tools::chaos) fn stays(history: &History) -> Vec<Stay<'_>> {
    let lookups: Vec<_> = history.ops.iter().filter(|op| op.is_linearizable_read()).collect();
    let mut stays = Vec::new();
    for death in history.brokers.iter().filter(|event| !event.alive) {
        let dead = &death.broker;
        let is_later =
            |event: &&BrokerEvent| event.alive && event.at >= death.at && event.broker.group == dead.group;
        let mut later = history.brokers.iter().filter(is_later);
        let has_successor = later.clone().any(|event| event.broker.id == dead.id);
        let restart =
            later.find(|event| event.broker.address == dead.address).map_or(Micros::MAX, |event| event.at);
        let after = lookups[lookups.partition_point(|op| op.start < death.at)..].iter();
        let routes = after.take_while(|op| op.start < restart).filter(|op| op.end < restart);
        let (mut shown, mut has_left) = (Vec::new(), false);
        for (op, route) in routes.filter_map(|op| Some((op, history.route(op)?))) {
            has_left = route
                .get(&dead.group)
                .is_none_or(|group| group.brokers.values().all(|at| *at != dead.address));
            // Another rule covers a return.
            if has_left {
                break;
            }
            shown.push(op.start);
        }
        stays.push(Stay { death, shown, has_left_alone: has_left && !has_successor });
    }
    stays
}

/// Checks that a dead broker leaves the routes, even if no other takes its place.
pub(super) fn dead_brokers_leave(history: &History) -> Finding {
    let mut finding = Finding::default();
    let calm = Disturbances::of(history);
    for Stay { death: BrokerEvent { at, broker, .. }, shown, has_left_alone } in stays(history) {
        finding.exercised += usize::from(has_left_alone);
        let summary = format!("the dead broker {} stayed in the routes", broker.address);
        judge(&mut finding, &calm, &shown, &summary, format!("{:.4} s: {broker} dies", seconds(*at)));
    }
    finding
}

/// Checks that a frozen broker leaves the writable ones long before its own timeout.
pub(super) fn frozen_brokers_leave(history: &History) -> Finding {
    let mut finding = Finding::default();
    let calm = Disturbances::of(history);
    for freeze in &history.freezes {
        // The evidence is lost with the broker's connections, which a node closes when it stops or is not ready.
        let is_known = |at: &Micros| {
            let mut impacts = history.slots().flat_map(|node| history.impacts(node, freeze.started, *at));
            impacts.all(|impact| !matches!(impact.effect, Effect::Down | Effect::CutOff))
        };
        let shown: Vec<_> = freeze.shown.iter().copied().take_while(is_known).collect();
        finding.exercised += usize::from(freeze.left);
        let summary = format!("the frozen broker {} stayed writable", freeze.address);
        judge(&mut finding, &calm, &shown, &summary, format!("{:.4} s: it freezes", seconds(freeze.at)));
    }
    finding
}

/// Checks that a broker is writable again after it has woken, whatever happened to the nodes meanwhile.
pub(super) fn woken_brokers_return(history: &History) -> Finding {
    let mut finding = Finding::default();
    let calm = Disturbances::of(history);
    for freeze in &history.freezes {
        let Some(waking) = &freeze.waking else { continue };
        finding.exercised += usize::from(waking.returned);
        let summary = format!("the woken broker {} did not become writable", freeze.address);
        judge(
            &mut finding,
            &calm,
            &waking.missed,
            &summary,
            format!("{:.4} s: it wakes", seconds(waking.at)),
        );
    }
    finding
}

/// Checks that a dead master is replaced while another member of its set is running.
pub(super) fn dead_masters_are_replaced(history: &History) -> Finding {
    let mut finding = Finding::default();
    let calm = Disturbances::of(history);
    for death in history.replicas.iter().filter(|event| !event.running) {
        let events = || history.replicas.iter().filter(|event| event.group == death.group);
        let resumed = events().find(|event| event.id == death.id && event.running && event.at >= death.at);
        let until = resumed.map_or(Micros::MAX, |event| event.at);
        let is_running =
            |id: i64, at: Micros| events().rfind(|e| e.id == id && e.at <= at).is_none_or(|e| e.running);
        let replies = &history.controller_replies;
        let (before, after) = replies.split_at(replies.partition_point(|reply| reply.start < death.at));
        let Some(last) = before.iter().rfind(|reply| reply.group == death.group) else { continue };
        if last.state.master != Some(death.id) {
            continue;
        }
        let during =
            || after.iter().take_while(|reply| reply.start < until).filter(|r| r.group == death.group);
        let is_replaced = |reply: &&ControllerReply| reply.state.master.is_some_and(|id| id != death.id);
        let has_heir =
            |reply: &&ControllerReply| reply.state.set.iter().any(|id| is_running(*id, reply.start));
        let waiting: Vec<_> =
            during().take_while(|r| !is_replaced(r)).filter(has_heir).map(|r| r.start).collect();
        finding.exercised += usize::from(during().any(|reply| is_replaced(&reply)));
        let summary = format!("the dead master {} of {} was not replaced", death.id, death.group);
        judge(&mut finding, &calm, &waiting, &summary, format!("{:.4} s: it dies", seconds(death.at)));
    }
    finding
}
