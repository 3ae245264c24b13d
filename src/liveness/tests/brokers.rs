//! The brokers of a [`World`], and the setup that most rule tests share.

use super::super::{Close, ClosedBy, SessionId, SessionsFull, Strength};
use super::world::{NODES, STEP, World};
use super::{key, ms, secs};
use raft::NodeId;
use std::time::Duration;
use storage::Change;
use storage::command::{DataVersion, Registration};
use storage::route_info::BrokerKey;

/// Returns a cluster in which broker 0 has just sent a heartbeat to `nodes`.
pub(super) fn registered(timeout: Duration, nodes: &[NodeId]) -> World {
    let mut world = World::new();
    world.register(0, timeout, nodes);
    world.run(secs(1));
    world
}

/// Allows for the 50 ms step and the 200 ms report interval.
#[track_caller]
pub(super) fn assert_about(took: Duration, expected: Duration) {
    assert!(
        took + STEP >= expected && took <= expected + ms(300),
        "took {took:?}, expected about {expected:?}"
    );
}

impl World {
    /// Registers a broker with a new data version on `nodes`, and starts sending them a heartbeat every
    /// second.
    pub(super) fn register(&mut self, broker: usize, timeout: Duration, nodes: &[NodeId]) {
        for node in nodes {
            self.heartbeat(broker, *node, Strength::Weak).unwrap();
        }
        let counter = i64::try_from(self.last_index()).unwrap();
        let BrokerKey { cluster, address } = key(broker);
        self.commit(&[Change::RegisterBroker(Box::new(Registration {
            heartbeat_timeout_ms: Some(i64::try_from(timeout.as_millis()).unwrap()),
            data_version: DataVersion { state_version: 0, timestamp: 1, counter },
            ..Registration::of_master(cluster, format!("b{broker}").into(), address)
        }))]);
        for node in nodes {
            self.heartbeat(broker, *node, Strength::Strong).unwrap();
        }
        self.heartbeating.extend(nodes.iter().map(|node| (broker, *node)));
    }

    /// Delivers a broker's request to a node, opening a connection if there is none.
    pub(super) fn heartbeat(
        &mut self,
        broker: usize,
        id: NodeId,
        strength: Strength,
    ) -> Result<(), SessionsFull> {
        self.last_id += 1;
        let session = *self.sessions.entry((broker, id)).or_insert(SessionId(self.last_id));
        let node = &self.nodes[&id];
        let strong = strength == Strength::Strong;
        let live = node.table.live(&key(broker)).filter(|_| strong);
        let incarnation = live.map(|live| live.incarnation);
        self.tracker(id).heartbeat(session, &key(broker), strength, incarnation)
    }

    /// Closes a broker's connection to a node.
    pub(super) fn close(&mut self, broker: usize, node: NodeId, by: impl Into<Close>) {
        self.heartbeating.remove(&(broker, node));
        if let Some(session) = self.sessions.remove(&(broker, node)) {
            self.tracker(node).close(session, by);
        }
    }

    /// Kills a broker, which closes all of its connections.
    pub(super) fn kill_broker(&mut self, broker: usize) {
        for node in NODES {
            self.close(broker, node, ClosedBy::Peer);
        }
    }

    /// Stops a broker's heartbeats but keeps its connections open.
    pub(super) fn hang(&mut self, broker: usize) {
        self.heartbeating.retain(|(beating, _)| *beating != broker);
    }

    pub(super) fn has(&self, broker: usize) -> bool {
        self.table.live(&key(broker)).is_some()
    }

    /// Returns the time that elapsed before the broker was removed.
    pub(super) fn run_until_removed(&mut self, broker: usize, at_most: Duration) -> Duration {
        let from = self.now;
        while self.has(broker) {
            assert!(self.now - from < at_most, "not removed after {at_most:?}");
            self.step();
        }
        self.now - from
    }
}
