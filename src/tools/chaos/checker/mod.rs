//! The checker, which maps a history to a verdict. It shares no logic with the server.
//!
//! No rule assumes that a node is fast. Anything that a slow machine could explain makes the run inconclusive
//! and is never reported as a violation.

mod availability;
mod brokers;
mod consistency;
mod controller;
mod finding;
mod kv;
mod progress;
mod provenance;
mod revisions;
#[cfg(test)]
mod tests;

pub(super) use availability::failed_lookups_at_healthy_nodes;
pub(super) use progress::{DOUBT_SECONDS, Stay, VIOLATION_SECONDS, stays};

use super::history::{History, seconds};
use finding::Finding;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Conclusion {
    Pass,
    Violation,
    Inconclusive,
}

#[derive(Debug)]
pub(super) struct Verdict {
    /// Each rule's name and finding.
    pub(super) rules: Vec<(&'static str, Finding)>,
    /// Reasons why the run is inconclusive even without a violation.
    pub(super) doubts: Vec<String>,
    /// What even a pass says nothing about.
    pub(super) omissions: Vec<String>,
}

pub(super) fn check(history: &History) -> Verdict {
    let mut rules = vec![
        ("KV operations are linearizable", kv::linearizable(history)),
        ("every value was written", provenance::values_were_written(history)),
        ("a client reads its own writes", kv::read_your_writes(history)),
        ("revisions never go backward", revisions::monotonic(history)),
        ("linearizable reads are current", revisions::current(history)),
        ("a term has one leader", revisions::one_leader(history)),
        ("equal revisions give equal bytes", revisions::deterministic(history)),
        ("routes have only what was registered", provenance::routes_were_registered(history)),
        ("a live broker is never missing", brokers::live_stay(history)),
        ("a dead broker leaves", progress::dead_brokers_leave(history)),
        ("a dead broker never returns", brokers::dead_stay_away(history)),
        ("lookups at a healthy node succeed", availability::lookups_succeed(history)),
        ("writes at a healthy majority succeed", progress::writes_succeed(history)),
        ("all nodes converge", availability::converged(history)),
    ];
    if !history.freezes.is_empty() {
        rules.push(("a frozen broker leaves", progress::frozen_brokers_leave(history)));
    }
    if history.freezes.iter().any(|freeze| freeze.waking.is_some()) {
        rules.push(("a woken broker returns", progress::woken_brokers_return(history)));
    }
    let mut omissions = Vec::new();
    if history.run.attached {
        omissions.push(
            "Not checked: crashes and frozen brokers, because this command did not start the nodes"
                .to_owned(),
        );
    } else {
        rules.push(("no node crashes", availability::no_crash(history)));
    }
    // The command's own nodes are always controllers.
    if history.run.attached && history.controller_replies.is_empty() {
        // Those routes are looked up only if a node was a controller.
        let why = if history.controlled_routes.is_empty() {
            "no node acted as one; enableControllerInNamesrv switches it on"
        } else {
            "it did not answer the run's brokers"
        };
        omissions.push(format!("Not checked: the controller, because {why}"));
    } else {
        rules.extend([
            ("an epoch has one master", controller::one_master(history)),
            ("epochs never decrease", controller::epochs_increase(history)),
            ("the winner was in sync", controller::winner_in_sync(history)),
            ("a healthy master stays", controller::healthy_master_stays(history)),
            ("a dead master is replaced", progress::dead_masters_are_replaced(history)),
            ("routes lead to the elected master", provenance::controlled_routes_match(history)),
        ]);
    }
    let wanted = history.run.faults.iter().map(String::as_str);
    let left_out: Vec<_> =
        wanted.filter(|kind| history.faults.iter().all(|fault| fault.kind != *kind)).collect();
    if !left_out.is_empty() {
        omissions.push(format!("Not injected: {}. --rounds 1 injects each kind", left_out.join(", ")));
    }
    let problems = history.problems.iter();
    let mut doubts: Vec<_> =
        problems.map(|note| format!("at {:.1} s: {}", seconds(note.at), note.text)).collect();
    doubts.extend(consistency::flaw(history).map(|flaw| format!("the history is damaged: {flaw}")));
    if history.end.is_none() {
        doubts.push("the history is incomplete".to_owned());
    }
    if history.run.wants_faults && history.faults.is_empty() {
        doubts.push("no fault was injected".to_owned());
    }
    for (name, finding) in &rules {
        match &finding.doubt {
            Some(doubt) => doubts.push(doubt.clone()),
            None if finding.exercised == 0 => doubts.push(format!("the rule \"{name}\" was not exercised")),
            None => {}
        }
    }
    Verdict { rules, doubts, omissions }
}

impl Verdict {
    pub(super) fn conclusion(&self) -> Conclusion {
        if self.rules.iter().any(|(_, finding)| finding.violated > 0) {
            Conclusion::Violation
        } else if self.doubts.is_empty() {
            Conclusion::Pass
        } else {
            Conclusion::Inconclusive
        }
    }
}
