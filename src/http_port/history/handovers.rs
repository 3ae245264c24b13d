//! Recognizes the removals that are part of a change of master. Only the other records of their command show that.

use std::collections::BTreeMap;
use storage::Position;
use storage::command::{MASTER_ID, Name};
use storage::controller::{ElectionReason, GroupChange};
use storage::outcome::{Event, RemovedBy};
use storage::route_info::ChangeRecord;

/// For each command that changed a master: the word for that change, and the new master's address.
#[derive(Default)]
pub(crate) struct Handovers<'a>(BTreeMap<Position, (&'static str, &'a Name)>);

impl<'a> Handovers<'a> {
    pub(crate) fn among(records: &[&'a ChangeRecord]) -> Self {
        let (mut found, mut moved, mut deposed) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for ChangeRecord { at, event, .. } in records.iter().copied() {
            match event {
                Event::GroupChanged { change, .. } => {
                    if let GroupChange::MasterElected(election) = &**change {
                        found.insert(*at, (word(election.reason), &election.address));
                    }
                }
                Event::BrokerRemoved { broker, address, cause: RemovedBy::Moved, .. } => {
                    moved.insert((*at, broker), address);
                }
                Event::BrokerRemoved { broker, id: MASTER_ID, cause: RemovedBy::Replaced, .. } => {
                    deposed.push((*at, broker))
                }
                _ => {}
            }
        }
        // Under Java's controller or DLedger, a slave just registers as the master.
        for (at, slave) in deposed.into_iter().filter_map(|key| Some((key.0, *moved.get(&key)?))) {
            found.entry(at).or_insert(("failover", slave));
        }
        Self(found)
    }

    pub(super) fn describe(&self, record: &ChangeRecord) -> Option<String> {
        let (word, master) = self.0.get(&record.at)?;
        let Event::BrokerRemoved { broker, id, address, .. } = &record.event else { return None };
        Some(if address == *master {
            format!("{broker} id {id} at {address} became id 0: {word}, it is the new master")
        } else {
            format!("{broker} id {id} at {address} removed: {word}, {master} is the new master")
        })
    }
}

fn word(reason: ElectionReason) -> &'static str {
    match reason {
        ElectionReason::First => "election",
        ElectionReason::Designated | ElectionReason::Forced => "switchover",
        ElectionReason::Disconnected
        | ElectionReason::TimedOut
        | ElectionReason::NoMaster
        | ElectionReason::Restarted => "failover",
    }
}
