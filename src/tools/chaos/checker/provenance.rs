//! Rules that a read returns nothing but what was written.

use super::finding::Finding;
use crate::tools::chaos::history::{
    ControlledRoute, ControllerReply, Group, History, Micros, Outcome, Request, seconds,
};
use std::collections::{BTreeSet, HashMap};

/// One fact about a broker name.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Fact<'a> {
    Address(u64, &'a str),
    Queues(u64),
}

/// Whether no set of registrations could have produced this group.
fn is_malformed(group: &Group) -> bool {
    let addresses: BTreeSet<_> = group.brokers.values().collect();
    addresses.is_empty() || addresses.len() < group.brokers.len() || group.write_queues.is_some()
}

/// Checks that each name, id, address and queue count in a route was registered that way before the lookup ended.
pub(super) fn routes_were_registered(history: &History) -> Finding {
    let mut finding = Finding::default();
    let mut since = HashMap::new();
    for event in history.brokers.iter().filter(|event| event.alive) {
        let broker = &event.broker;
        for fact in [Fact::Address(broker.id, &broker.address), Fact::Queues(broker.queues)] {
            since.entry((&broker.group, fact)).or_insert(event.at);
        }
    }
    for op in history.ops.iter().filter(|op| op.is_lookup() && op.is_ok()) {
        let Some(route) = history.route(op) else {
            finding
                .doubt
                .get_or_insert_with(|| format!("the history lacks a route: {}", history.describe(op)));
            continue;
        };
        finding.exercised += 1;
        let unregistered = route.iter().find(|(name, group)| {
            let addresses = group.brokers.iter().map(|(id, address)| Fact::Address(*id, address));
            let mut facts = addresses.chain([Fact::Queues(group.queues)]);
            is_malformed(group) || facts.any(|fact| since.get(&(*name, fact)).is_none_or(|at| op.end < *at))
        });
        if let Some((name, group)) = unregistered {
            let summary = format!("no broker had registered {name} {group}");
            finding.violation(op.end, summary, || vec![history.describe(op)]);
        }
    }
    finding
}

/// Checks that even a local read returns a value that had been sent for its key.
pub(super) fn values_were_written(history: &History) -> Finding {
    let mut finding = Finding::default();
    let mut since = HashMap::<_, Micros>::new();
    for op in history.ops.iter().filter(|op| !matches!(op.outcome, Outcome::Failed | Outcome::NotSent)) {
        if let Request::Write { key, value: Some(value) } = &op.request {
            since.entry((key, value)).or_insert(op.start);
        }
    }
    for op in history.ops.iter().filter(|op| op.is_ok()) {
        let (Request::Read { key, .. }, Some(value)) = (&op.request, &op.value) else { continue };
        finding.exercised += 1;
        if since.get(&(key, value)).is_none_or(|at| op.end < *at) {
            finding.violation(op.end, format!("nobody had put {key}={value}"), || vec![history.describe(op)]);
        }
    }
    finding
}

/// Checks that a controlled group's route has only its replicas, and the elected one as its master.
pub(super) fn controlled_routes_match(history: &History) -> Finding {
    let mut finding = Finding::default();
    let mut replies = HashMap::<&str, Vec<&ControllerReply>>::new();
    for reply in &history.controller_replies {
        replies.entry(&reply.group).or_default().push(reply);
    }
    for found in &history.controlled_routes {
        let master = replies.get(&*found.group).and_then(|replies| master_during(replies, found));
        finding.exercised += usize::from(master.is_some());
        let is_right = |(id, address): (&u64, &String)| match (id, master) {
            (0, Some(master)) => found.replicas.get(&master).is_none_or(|elected| elected == address),
            (0, None) => found.replicas.values().any(|replica| replica == address),
            _ => found.replicas.get(id) == Some(address),
        };
        let wrong = found.route.iter().find(|(name, group)| {
            **name != found.group
                || group.queues != found.queues
                || is_malformed(group)
                || !group.brokers.iter().all(is_right)
        });
        if let Some((name, group)) = wrong {
            finding.violation(
                found.end,
                format!("node {} has a wrong route of {}", found.node, found.group),
                || {
                    let master = master.map_or_else(String::new, |id| format!(", and the master is {id}"));
                    vec![
                        format!("{:.4}-{:.4} s: {name} is {group}", seconds(found.start), seconds(found.end)),
                        format!("its replicas are {:?} with {} queues{master}", found.replicas, found.queues),
                    ]
                },
            );
        }
    }
    finding
}

/// Returns the master if replies from before and after the lookup show the same epoch.
fn master_during(replies: &[&ControllerReply], lookup: &ControlledRoute) -> Option<u64> {
    let (earlier, later) = replies.split_at(replies.partition_point(|reply| reply.start <= lookup.end));
    let before = &earlier.iter().rfind(|reply| reply.end < lookup.start)?.state;
    let after = &later.first()?.state;
    before
        .master
        .filter(|_| before.master_epoch == after.master_epoch && after.master.is_some())?
        .try_into()
        .ok()
}
