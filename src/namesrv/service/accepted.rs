//! What a connection has registered, and whether its masters have confirmed their topics.

use super::tally::Tally;
use crate::limits::BROKERS_PER_CONNECTION_MAX;
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::route_info::BrokerKey;

/// A broker's last accepted registration on a connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct AcceptedRegistration {
    /// The write's sequence number on its connection.
    pub(super) number: u64,
    pub(super) id: i64,
    /// Absent once a later registration has been answered as late.
    pub(super) state_version: Option<i64>,
    /// A revision at which the table matched the registration.
    pub(super) revision: u64,
    pub(super) digest: u128,
    /// The registration listed all of the broker's topics, and the table had exactly those.
    pub(super) is_settled: bool,
}

/// The accepted registrations of the brokers that share a connection.
#[derive(Debug, Default)]
pub(super) struct AcceptedRegistrations(BTreeMap<BrokerKey, Entry>);

#[derive(Debug)]
struct Entry {
    last: AcceptedRegistration,
    tally: Option<Tally>,
    /// The number of the last write that may have been a registration of this broker.
    latest: u64,
}

impl AcceptedRegistrations {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, broker: &BrokerKey) -> Option<AcceptedRegistration> {
        self.0.get(broker).map(|entry| entry.last)
    }

    /// Returns whether the broker's last registration was settled, and its group has not changed since.
    pub(super) fn is_settled(&self, table: &RouteInfo, broker: &BrokerKey) -> bool {
        self.get(broker).zip(table.live(broker)).is_some_and(|(last, live)| {
            last.is_settled && table.group_version(&live.broker).index <= last.revision
        })
    }

    /// Notes the arrival of a registration, and hands it the tally. One that is not accepted may have listed
    /// anything, so it leaves the last accepted one unsettled and without a tally.
    pub(super) fn note_arrival(&mut self, broker: &BrokerKey, number: u64) -> Option<Tally> {
        let entry = self.0.get_mut(broker)?;
        entry.latest = number;
        entry.last.is_settled = false;
        entry.tally.take()
    }

    /// Notes the arrival of a topic change that does not say which broker sent it.
    pub(super) fn unsettle(&mut self) {
        for entry in self.0.values_mut() {
            entry.last.is_settled = false;
        }
    }

    /// Records an accepted registration. `last_write` is the number of the connection's last write.
    pub(super) fn record(
        &mut self,
        broker: &BrokerKey,
        accepted: AcceptedRegistration,
        tally: Option<Tally>,
        last_write: u64,
    ) {
        // A registration that has arrived since is missing from the tally, and may yet fail.
        let entry = |latest: u64| Entry {
            last: AcceptedRegistration {
                is_settled: accepted.is_settled && accepted.number == latest,
                ..accepted
            },
            tally: tally.filter(|_| accepted.number == latest),
            latest,
        };
        if let Some(known) = self.0.get_mut(broker) {
            if known.last.number < accepted.number {
                *known = entry(known.latest);
            }
        } else if self.0.len() < BROKERS_PER_CONNECTION_MAX {
            self.0.insert(broker.clone(), entry(last_write));
        }
    }

    /// Notes that the registration with this number is answered as late. What the broker sends after that is current,
    /// even with a lower state version: a successor can copy its predecessor's.
    pub(super) fn answer_late(&mut self, broker: &BrokerKey, number: u64) {
        if let Some(entry) = self.0.get_mut(broker).filter(|entry| entry.last.number < number) {
            entry.last.state_version = None;
        }
    }

    pub(super) fn forget(&mut self, broker: &BrokerKey) {
        self.0.remove(broker);
    }
}
