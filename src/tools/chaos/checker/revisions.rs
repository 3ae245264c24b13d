//! Rules about the revisions that reads return, and about terms.

use super::finding::Finding;
use crate::tools::chaos::history::{History, Op, Request, Role, Status, seconds};
use std::collections::HashMap;

fn reads(history: &History) -> impl Iterator<Item = &Op> {
    history.ops.iter().filter(|op| op.is_ok() && op.revision.is_some())
}

/// Revisions never go backward on a connection.
pub(super) fn monotonic(history: &History) -> Finding {
    let mut finding = Finding::default();
    let mut latest = HashMap::new();
    for op in reads(history) {
        let Some(previous) = latest.insert(op.connection, op) else { continue };
        finding.exercised += 1;
        if op.revision < previous.revision {
            let summary = format!("node {} went back to an earlier revision", op.node);
            finding.violation(op.end, summary, || vec![history.describe(previous), history.describe(op)]);
        }
    }
    finding
}

/// Two reads of the same thing at the same revision return the same bytes, on any node.
pub(super) fn deterministic(history: &History) -> Finding {
    let mut finding = Finding::default();
    let mut latest = HashMap::new();
    for op in reads(history) {
        let key = if let Request::Read { key, .. } = &op.request { Some(key) } else { None };
        let Some(previous) = latest.insert((key, op.revision), op) else { continue };
        finding.exercised += 1;
        if op.value != previous.value {
            let summary = "two reads at one revision differ".to_owned();
            finding.violation(op.end, summary, || vec![history.describe(previous), history.describe(op)]);
        }
    }
    finding
}

/// A linearizable read returns no earlier revision than any read or status that had ended before it started.
pub(super) fn current(history: &History) -> Finding {
    let mut finding = Finding::default();
    let statuses = history.statuses.iter().map(|status| (status.end, Some(status.revision), status.node));
    let mut by_end: Vec<_> =
        reads(history).map(|op| (op.end, op.revision, op.node)).chain(statuses).collect();
    by_end.sort_unstable();
    let mut ended = by_end.into_iter().peekable();
    let mut highest = None;
    for op in reads(history).filter(|op| op.is_linearizable_read()) {
        while let Some((end, revision, node)) = ended.next_if(|(end, ..)| *end < op.start) {
            highest = highest.max(revision.map(|revision| (revision, end, node)));
        }
        let Some((revision, end, node)) = highest else { continue };
        finding.exercised += 1;
        if op.revision < Some(revision) {
            let summary = format!("a linearizable read at node {} returned an earlier revision", op.node);
            finding.violation(op.end, summary, || {
                vec![
                    format!("{:.4} s: node {node} shows revision {revision}", seconds(end)),
                    history.describe(op),
                ]
            });
        }
    }
    finding
}

/// No two nodes lead in the same term, and no node leads or follows in an earlier term than before.
pub(super) fn one_leader(history: &History) -> Finding {
    let mut finding = Finding::default();
    let (mut leaders, mut latest) = (HashMap::new(), HashMap::new());
    let describe = |status: &Status| {
        format!(
            "{:.4} s: node {} is a {} in term {}",
            seconds(status.end),
            status.node,
            status.role.name(),
            status.term
        )
    };
    for status in
        history.statuses.iter().filter(|status| matches!(status.role, Role::Leader | Role::Follower))
    {
        if let Some(previous) =
            latest.insert(status.node, status).filter(|previous| previous.term > status.term)
        {
            let summary = format!("node {} went back to an earlier term", status.node);
            finding.violation(status.end, summary, || vec![describe(previous), describe(status)]);
        }
        if status.role == Role::Leader {
            let first: &Status = leaders.entry(status.term).or_insert(status);
            finding.exercised += 1;
            if first.node != status.node {
                let summary = format!("term {} has two leaders", status.term);
                finding.violation(status.end, summary, || vec![describe(first), describe(status)]);
            }
        }
    }
    finding
}
