//! Recognises a repeated BROKER_HEARTBEAT: a broker sends one each second in the same bytes, so the server parses it
//! once.

use crate::protocol::Request;
use crate::wire::codes::request::BROKER_HEARTBEAT;
use crate::wire::{RemotingCommand, Repeat};
use storage::route_info::BrokerKey;
use storage::{Position, RouteInfo};

/// The last heartbeat of a connection and its broker. Only a oneway heartbeat, as brokers send it: it gets no response.
#[derive(Debug, Default)]
pub(super) struct RepeatedHeartbeat {
    last: Option<(Repeat, BrokerKey)>,
    /// The table had the broker at this version of its brokers: the search costs a tenth of a heartbeat.
    registered_at: Option<Position>,
}

impl RepeatedHeartbeat {
    /// If `inbound` begins with the same heartbeat: its length in bytes.
    pub(super) fn matches(&self, inbound: &[u8]) -> Option<usize> {
        let (repeat, _) = self.last.as_ref()?;
        repeat.is_at_front(inbound).then(|| repeat.bytes())
    }

    /// Its broker, and whether the table has it.
    pub(super) fn broker(&mut self, table: &RouteInfo) -> Option<(&BrokerKey, bool)> {
        let (_, broker) = self.last.as_ref()?;
        if self.registered_at != Some(table.brokers_version()) {
            self.registered_at = table.live(broker).map(|_| table.brokers_version());
        }
        Some((broker, self.registered_at.is_some()))
    }

    /// Remembers a frame, if the command that it was decoded to is a heartbeat.
    pub(super) fn remember(&mut self, frame: &[u8], command: &RemotingCommand) {
        if command.code != BROKER_HEARTBEAT || !command.is_oneway() {
            return;
        }
        let Ok(Request::BrokerHeartbeat(ask)) = Request::parse(command) else { return };
        let broker = BrokerKey { cluster: ask.cluster.into(), address: ask.address.into() };
        self.registered_at = None;
        self.last = Repeat::of(frame, command).map(|repeat| (repeat, broker));
    }
}
