//! Says why dead brokers stayed in the routes, and how long they may.

use crate::tools::chaos::checker::{DOUBT_SECONDS, Stay, VIOLATION_SECONDS};
use crate::tools::chaos::history::{Effect, Fault, History, Micros, Role, SECOND, seconds};
use std::collections::BTreeSet;

/// The workload replaces most killed brokers sooner.
const REMARKABLE: Micros = 3 * SECOND;

/// Explains the longest stay of a killed broker and that of a hung one, unless they are short.
pub(super) fn explain(history: &History, stays: &[Stay<'_>]) -> Vec<String> {
    let longest =
        |hangs: bool| stays.iter().filter(|stay| stay.death.hangs == hangs).max_by_key(|stay| stay.length());
    let remarkable = [false, true].into_iter().filter_map(longest).filter(|stay| stay.length() > REMARKABLE);
    remarkable.flat_map(|stay| describe(history, stay)).collect()
}

fn describe(history: &History, stay: &Stay<'_>) -> [String; 4] {
    let (from, to) = (stay.death.at, stay.death.at + stay.length());
    let timeout = seconds(history.run.broker_timeout);
    let (how, cause) = if stay.death.hangs {
        ("hung", format!("Its connections stayed open, so only its timeout of {timeout} s could remove it."))
    } else {
        (
            "died",
            format!("If a fault hides that its connections closed, its timeout of {timeout} s removes it."),
        )
    };
    let calm = stay.calm_seconds(history);
    let (judgment, result) = match calm {
        ..DOUBT_SECONDS => ("within", ""),
        DOUBT_SECONDS..VIOLATION_SECONDS => ("not within", ", which makes the run inconclusive"),
        _ => ("far beyond", ", which is a violation"),
    };
    [
        format!(
            "A broker that {how} at {:.1} s stayed in the routes for {:.1} s.",
            seconds(from),
            seconds(stay.length())
        ),
        format!("    {cause}"),
        format!(
            "    Each new leader or lost node can restart that timeout. Meanwhile: {}.",
            delays(history, from, to)
        ),
        format!("    Longest undisturbed part: {calm} s, {judgment} the limit of {DOUBT_SECONDS} s{result}."),
    ]
}

/// Names what can keep a dead broker in the routes between these times.
fn delays(history: &History, from: Micros, to: Micros) -> String {
    let statuses = |from: Micros, to: Micros| {
        history.statuses.iter().filter(move |status| (from..=to).contains(&status.end))
    };
    let terms = |to: Micros| -> BTreeSet<u64> {
        statuses(0, to).filter(|status| status.role == Role::Leader).map(|status| status.term).collect()
    };
    let mut delays = vec![match terms(to).difference(&terms(from)).count() {
        0 => "no new leader".to_owned(),
        1 => "1 new leader".to_owned(),
        count => format!("{count} new leaders"),
    }];
    let loses_a_node = |fault: &&Fault| {
        fault
            .impacts
            .iter()
            .any(|impact| impact.effect != Effect::Slow && impact.start <= to && from <= impact.end)
    };
    for fault in history.faults.iter().filter(loses_a_node) {
        if !delays.contains(&fault.kind) {
            delays.push(fault.kind.clone());
        }
    }
    if statuses(from, to).any(|status| status.guard) {
        delays.push("the mass eviction guard".to_owned());
    }
    delays.join(", ")
}
