//! Rules about KV entries. Every key is a register that is absent when the run starts.

use super::finding::Finding;
use crate::tools::chaos::history::{History, Micros, Op, Request};
use porcupine_rs::{CheckResult, Model, Operation, check_operations_timeout};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// The time limit for one search. The workload retires keys early enough for a search to take milliseconds.
const SEARCH_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
struct Register;

#[derive(Debug, Clone)]
enum Access {
    Write(Option<String>),
    Read(Option<String>),
}

impl Model for Register {
    /// `None` until the first access, since an excerpt of a history can start with any value.
    type State = Option<Option<String>>;
    type Op = Access;
    type Metadata = ();

    fn init() -> Self::State {
        None
    }

    fn step(state: &Self::State, access: &Access) -> (bool, Self::State) {
        match access {
            Access::Write(value) => (true, Some(value.clone())),
            Access::Read(value) => (state.as_ref().is_none_or(|held| held == value), Some(value.clone())),
        }
    }
}

/// The successful reads of each key, and the writes that may have taken effect.
fn by_key(history: &History) -> BTreeMap<&str, Vec<&Op>> {
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for op in &history.ops {
        match &op.request {
            Request::Write { key, .. } if op.is_ok() || op.is_unknown() => {
                keys.entry(&**key).or_default().push(op)
            }
            Request::Read { key, .. } if op.is_ok() => keys.entry(&**key).or_default().push(op),
            _ => {}
        }
    }
    keys
}

/// The latest time at which an operation can take effect.
fn deadline(op: &Op) -> Micros {
    if op.is_unknown() { Micros::MAX } else { op.end }
}

/// Checks that writes and linearizable reads have a total order that is consistent with real time.
pub(super) fn linearizable(history: &History) -> Finding {
    let mut finding = Finding::default();
    for (key, mut ops) in by_key(history) {
        ops.retain(|op| op.is_write() || op.is_linearizable_read());
        finding.exercised += ops.iter().filter(|op| !op.is_write()).count();
        match search(&ops, 0, Micros::MAX) {
            CheckResult::Ok => {}
            CheckResult::Unknown => {
                finding.doubt = Some(format!("the search for an order of key {key} timed out"))
            }
            CheckResult::Illegal => {
                // The search for a proof is slow, and only the first violations are shown.
                let proof = if finding.is_full() { Vec::new() } else { shrink(ops) };
                let at = proof.last().map_or(0, |op| op.end);
                finding.violation(at, format!("no order of these operations on {key} is valid"), || {
                    proof.iter().map(|op| history.describe(op)).collect()
                });
            }
        }
    }
    finding
}

/// Returns the operations relevant to an interval. A write that crosses a boundary is kept, because it may
/// take effect inside the interval. A read that does so proves nothing.
fn excerpt<'a>(ops: &[&'a Op], from: Micros, to: Micros) -> Vec<&'a Op> {
    let bears = |op: &&Op| {
        if op.is_write() { op.start <= to && from <= deadline(op) } else { from <= op.start && op.end <= to }
    };
    ops.iter().copied().filter(bears).collect()
}

/// If an excerpt is not linearizable, neither is the whole history.
fn search(ops: &[&Op], from: Micros, to: Micros) -> CheckResult {
    let time = |micros: Micros| i64::try_from(micros).unwrap_or(i64::MAX);
    let operation = |call_time, return_time, op| Operation::<Register> {
        client_id: None,
        call_time,
        return_time,
        op,
        metadata: None,
    };
    let initial = (from == 0).then(|| operation(-2, -1, Access::Write(None)));
    let accesses = excerpt(ops, from, to).into_iter().map(|op| {
        let access = match &op.request {
            Request::Write { value, .. } => Access::Write(value.clone()),
            _ => Access::Read(op.value.clone()),
        };
        let end = if from <= op.start && op.end <= to { deadline(op) } else { Micros::MAX };
        operation(time(op.start), time(end), access)
    });
    check_operations_timeout(&initial.into_iter().chain(accesses).collect::<Vec<_>>(), SEARCH_MAX)
}

/// Narrows an invalid history down to the shortest invalid interval, and drops the reads that the proof does
/// not need.
fn shrink(ops: Vec<&Op>) -> Vec<&Op> {
    let is_illegal = |ops: &[&Op], from, to| search(ops, from, to) == CheckResult::Illegal;
    let mut ends: Vec<_> = ops.iter().map(|op| op.end).collect();
    ends.sort_unstable();
    let to = ends.get(ends.partition_point(|to| !is_illegal(&ops, 0, *to))).copied().unwrap_or(Micros::MAX);
    let last = ops.partition_point(|op| is_illegal(&ops, op.start, to)).checked_sub(1);
    let from = last.map_or(0, |last| ops[last].start);
    let mut proof = excerpt(&ops, from, to);
    for at in (0..proof.len()).rev() {
        let mut without = proof.clone();
        if !without.remove(at).is_write() && is_illegal(&without, from, to) {
            proof = without;
        }
    }
    proof
}

/// Checks that once its write is acknowledged, a connection reads that value or one from a possibly later
/// write.
pub(super) fn read_your_writes(history: &History) -> Finding {
    let mut finding = Finding::default();
    for (key, ops) in by_key(history) {
        let mut own_writes = HashMap::new();
        for op in &ops {
            if op.is_write() {
                own_writes.extend(op.is_ok().then_some((op.connection, op)));
                continue;
            }
            let Some(own) = own_writes.get(&op.connection) else { continue };
            finding.exercised += 1;
            let explains = |write: &&Op| {
                matches!(&write.request, Request::Write { value, .. } if *value == op.value)
                    && own.start <= deadline(write)
                    && write.start <= op.end
            };
            if !ops.iter().any(explains) {
                let summary =
                    format!("node {} returned a value of {key} from before the client's write", op.node);
                finding.violation(op.end, summary, || vec![history.describe(own), history.describe(op)]);
            }
        }
    }
    finding
}
