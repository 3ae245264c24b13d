//! The leader's rule for suspending a frozen master, and for ending that. It compares the nodes' current findings
//! with the table, so it needs no memory of earlier leaders, and a lost proposal is simply made again.

use super::messages::BrokerCondition;
use super::nodes::Nodes;
use crate::limits::SUSPENSIONS_PER_ROUND_MAX;
use std::collections::BTreeSet;
use storage::command::{ClusterEvent, MASTER_ID, Suspension, SuspensionCause};
use storage::deliberate_bug::Bug;
use storage::route_info::{BrokerKey, BrokerLiveInfo};
use storage::{Change, RouteInfo};

/// Returns the changes to propose in `term`, the ends of suspensions first. A master that `is_leaving` stays
/// suspended, so that no client finds it writable just before its removal.
pub(super) fn decide(
    term: u64,
    nodes: &Nodes,
    table: &RouteInfo,
    is_leaving: impl Fn(&BrokerKey) -> bool,
) -> Vec<Change> {
    let ends = table.suspended_masters().filter_map(|key| {
        let cause = cause_to_end(nodes, &key, table.live(&key)?)?;
        (cause == SuspensionCause::Woken || !is_leaving(&key)).then_some((key, cause))
    });
    let suspects: BTreeSet<&BrokerKey> = nodes.reachable().flat_map(|view| view.findings.keys()).collect();
    let starts = suspects
        .into_iter()
        .filter(|key| table.live(key).is_some_and(|live| is_due(nodes, table, key, live)))
        .map(|key| (key.clone(), SuspensionCause::Frozen));
    let change = |(key, cause): (BrokerKey, SuspensionCause)| {
        let BrokerLiveInfo { broker, incarnation, .. } = table.live(&key)?.clone();
        let asked =
            Suspension { broker, address: key.address, incarnation, decided_in_term: Some(term), cause };
        Some(ClusterEvent::Suspension(asked).into_change())
    };
    ends.chain(starts).filter_map(change).take(SUSPENSIONS_PER_ROUND_MAX).collect()
}

/// Returns whether every node that is connected to a master, or has a finding on it, finds it frozen.
fn is_due(nodes: &Nodes, table: &RouteInfo, key: &BrokerKey, live: &BrokerLiveInfo) -> bool {
    let mut concerned =
        nodes.reachable().filter(|view| view.sessions.contains_key(key) || view.findings.contains_key(key));
    live.id == MASTER_ID
        && !table.is_suspended(live)
        && concerned.all(|view| view.findings.get(key) == Some(&BrokerCondition::Frozen(live.incarnation)))
}

fn cause_to_end(nodes: &Nodes, key: &BrokerKey, live: &BrokerLiveInfo) -> Option<SuspensionCause> {
    let any_finds = |finding| nodes.reachable().any(|view| view.findings.get(key) == Some(&finding));
    if any_finds(BrokerCondition::Woken) {
        Some(SuspensionCause::Woken)
    } else if any_finds(BrokerCondition::Frozen(live.incarnation)) || Bug::SuspensionNeedsNoWitness.is_on() {
        None
    } else {
        Some(SuspensionCause::Unwitnessed)
    }
}
