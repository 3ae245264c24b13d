//! Brokers that died lately. They have left the tables, so only the history knows them.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::command::{Cause, Name};
use storage::outcome::{Event, RemovedBy};
use storage::route_info::Section;

/// How long a broker that died stays marked. It may have been shut down for good.
pub(super) const LOST_FOR_MS: u64 = 60 * 60 * 1000;

/// A process that died without unregistering, as it was last registered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct LostProcess {
    pub(crate) id: i64,
    pub(crate) address: Name,
}

/// The processes of one broker name that died and have no successor.
pub(super) struct Loss<'t> {
    pub(super) cluster: &'t Name,
    pub(super) processes: Vec<LostProcess>,
}

pub(super) fn by_name(table: &RouteInfo, unix_ms: u64) -> BTreeMap<&Name, Loss<'_>> {
    let mut losses = BTreeMap::new();
    for record in table.history_section(Section::Removals) {
        let Event::BrokerRemoved { cluster, broker, id, address, cause, .. } = &record.event else {
            continue;
        };
        let has_died =
            matches!(cause, RemovedBy::Removal(Cause::Expired { .. } | Cause::Disconnected | Cause::Refused));
        let is_recent = unix_ms.saturating_sub(record.origin.unix_ms) < LOST_FOR_MS;
        let loss = losses.entry(broker).or_insert(Loss { cluster, processes: Vec::new() });
        loss.cluster = cluster;
        // Under a controller, id 0 passes from one replica to another.
        let is_same = |lost: &LostProcess| {
            lost.address == *address || lost.id == *id && table.controlled_group(broker).is_absent()
        };
        loss.processes.retain(|lost| !is_same(lost));
        if has_died && is_recent {
            loss.processes.push(LostProcess { id: *id, address: address.clone() });
        } else if table.group(broker).is_none() {
            // A name whose last process left in an orderly way is not lost.
            loss.processes.clear();
        }
    }
    losses.retain(|broker, loss| {
        loss.processes.retain(|lost| is_missing(table, broker, lost));
        !loss.processes.is_empty()
    });
    losses
}

/// A process can return at another address.
fn is_missing(table: &RouteInfo, broker: &str, lost: &LostProcess) -> bool {
    let Some(group) = table.group(broker) else { return true };
    let controlled = table.controlled_group(broker);
    let is_expected = if controlled.is_absent() {
        group.address(lost.id).is_none()
    } else {
        controlled.replicas.values().any(|replica| replica.address == lost.address)
    };
    is_expected && group.brokers.iter().all(|(_, address)| *address != lost.address)
}
