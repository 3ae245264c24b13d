//! The checker, which maps a history to a verdict. It shares no logic with the server.
//!
//! No rule assumes that a node is fast. Anything that a slow machine could explain makes the run inconclusive
//! and is never reported as a violation.

mod availability;
mod brokers;
mod controller;
mod finding;
mod kv;
mod revisions;
#[cfg(test)]
mod tests;

pub(super) use availability::failed_lookups_at_healthy_nodes;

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
}

pub(super) fn check(history: &History) -> Verdict {
    let mut rules = vec![
        ("KV operations are linearizable", kv::linearizable(history)),
        ("a client reads its own writes", kv::read_your_writes(history)),
        ("revisions never go backward", revisions::monotonic(history)),
        ("equal revisions give equal bytes", revisions::deterministic(history)),
        ("a live broker is never missing", brokers::live_stay(history)),
        ("a dead broker never returns", brokers::dead_stay_away(history)),
        ("lookups at a healthy node succeed", availability::lookups_succeed(history)),
        ("all nodes converge", availability::converged(history)),
        ("no node crashes", availability::no_crash(history)),
    ];
    if !history.controller_replies.is_empty() {
        rules.extend([
            ("an epoch has one master", controller::one_master(history)),
            ("epochs never decrease", controller::epochs_increase(history)),
            ("the winner was in sync", controller::winner_in_sync(history)),
            ("a healthy master stays", controller::healthy_master_stays(history)),
        ]);
    }
    let problems = history.problems.iter();
    let mut doubts: Vec<_> =
        problems.map(|note| format!("at {:.1} s: {}", seconds(note.at), note.text)).collect();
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
    Verdict { rules, doubts }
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
