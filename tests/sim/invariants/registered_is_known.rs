//! An acknowledged registration was in the responding node's table, and in the newest table on any node, at
//! some time between request and response. The broker does not expire because of idle time before the
//! request: the leader that confirmed it has its heartbeat, and had not already decided to remove it.

use crate::host::Moment;
use crate::record::Observations;
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::route_info::BrokerKey;

#[derive(Default)]
pub(crate) struct RegisteredIsKnown {
    /// When each broker last left each node's table.
    left: BTreeMap<(NodeId, BrokerKey), Moment>,
    /// The newest table on any node: its index, its brokers, and when each removed broker left it.
    newest: u64,
    present: BTreeSet<BrokerKey>,
    gone: BTreeMap<BrokerKey, Moment>,
    /// When each broker last expired, and when the idle period that caused the expiry began.
    expired: BTreeMap<BrokerKey, (Moment, Moment)>,
}

impl RegisteredIsKnown {
    pub(crate) fn left(&mut self, now: Moment, node: NodeId, key: &BrokerKey) {
        self.left.insert((node, key.clone()), now);
    }

    pub(crate) fn expired(&mut self, now: Moment, idle: Duration, key: &BrokerKey) {
        self.expired.insert(key.clone(), (now, now.saturating_sub(idle)));
    }

    /// Records a broker that registered but was already gone from the next table that the node published.
    pub(crate) fn registered_briefly(&mut self, now: Moment, node: NodeId, key: &BrokerKey) {
        self.left(now, node, key);
        self.gone.insert(key.clone(), now);
    }

    /// Returns the brokers that left the newest table.
    pub(crate) fn table(&mut self, now: Moment, index: u64, present: &BTreeSet<BrokerKey>) -> Vec<BrokerKey> {
        if index <= self.newest {
            return Vec::new();
        }
        self.newest = index;
        let before = std::mem::replace(&mut self.present, present.clone());
        let left: Vec<_> = before.difference(present).cloned().collect();
        self.gone.extend(left.iter().map(|key| (key.clone(), now)));
        left
    }

    /// Whether a broker is in the newest table.
    pub(crate) fn has(&self, key: &BrokerKey) -> bool {
        self.present.contains(key)
    }
}

impl Observations {
    pub(crate) fn answered(&mut self, sent: Moment, now: Moment, node: NodeId, key: &BrokerKey) {
        let since = |left: Option<&Moment>| left.is_some_and(|left| *left >= sent);
        let left = self.known.left.get(&(node, key.clone()));
        // A node that has since gone down may have had the broker.
        let in_table = self.has(node, key) || since(left) || !self.present.contains_key(&node);
        let gone = self.known.gone.get(key);
        // A response can be delayed for longer than the broker's timeout. That expiry is legitimate.
        let expired = self.known.expired.get(key);
        let was_ignored = expired.is_some_and(|(at, idle_since)| *at >= sent && *idle_since < sent);
        let newest = self.known.present.contains(key) || since(gone) && !was_ignored;
        if in_table && newest {
            return;
        }
        self.record_verdict(Err(format!(
            "node {node} acknowledged a registration of {} between {sent:?} and {now:?}; in its table: {in_table} \
             (left {left:?}), in the newest: {newest} (left {gone:?})",
            key.address
        )));
    }
}
