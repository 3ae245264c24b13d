//! Whether a history could have been recorded at all. The rules would skip much of one that could not.

use crate::tools::chaos::history::{History, Micros, Slot};
use std::collections::HashMap;

/// Returns the first thing that is impossible.
pub(super) fn flaw(history: &History) -> Option<&'static str> {
    let ops = history.ops.iter().map(|op| (op.start, op.end, Some(op.node)));
    let statuses = history.statuses.iter().map(|status| (status.start, status.end, Some(status.node)));
    let routes = history.controlled_routes.iter().map(|route| (route.start, route.end, Some(route.node)));
    let replies = history.controller_replies.iter().map(|reply| (reply.start, reply.end, None));
    let faults = history.faults.iter().map(|fault| (fault.start, fault.end, None));
    let impacts =
        history.faults.iter().flat_map(|fault| &fault.impacts).map(|i| (i.start, i.end, Some(i.node)));
    let is_impossible = |(start, end, node): (Micros, Micros, Option<Slot>)| {
        start > end
            || history.end.is_some_and(|last| end > last)
            || node.is_some_and(|node| history.slots().all(|slot| slot != node))
    };
    if ops.chain(statuses).chain(routes).chain(replies).chain(faults).chain(impacts).any(is_impossible) {
        return Some("a record has a time or a node outside the run");
    }
    let mut nodes = HashMap::new();
    if history.ops.iter().any(|op| *nodes.entry(op.connection).or_insert(op.node) != op.node) {
        return Some("a connection leads to two nodes");
    }
    history.faults.iter().any(|fault| fault.impacts.is_empty()).then_some("a fault touches no node")
}
