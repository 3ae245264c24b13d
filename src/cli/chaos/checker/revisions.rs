//! Rules about the revisions that reads return.

use super::finding::Finding;
use crate::cli::chaos::history::{History, Op, Request};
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
            finding.violation(summary, || vec![history.describe(previous), history.describe(op)]);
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
            finding.violation(summary, || vec![history.describe(previous), history.describe(op)]);
        }
    }
    finding
}
