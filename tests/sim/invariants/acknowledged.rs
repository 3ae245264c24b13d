//! An acknowledged write is visible immediately at the acknowledging node and to linearizable reads, and
//! eventually everywhere. A node never returns an older value than it has returned before.
//!
//! Each key has one writer, which writes 1, 2, 3 and so on, and tries each number once. A write with an
//! unknown outcome may be applied at any later time, since its request may be queued at a paused process.

use crate::host::Moment;
use raft::NodeId;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(crate) struct Acknowledged {
    keys: BTreeMap<String, Numbers>,
    /// When each node last restarted with permission to serve stale data.
    restarted: BTreeMap<NodeId, Moment>,
    pub(crate) writes: u64,
}

#[derive(Debug, Default)]
struct Numbers {
    tried: u64,
    acknowledged: u64,
    /// Writes that were sent but not acknowledged.
    unknown: BTreeSet<u64>,
    /// The highest number that each node has acknowledged or returned.
    by_node: BTreeMap<NodeId, u64>,
}

impl Numbers {
    /// Whether `number` is at least `minimum`, or comes from a late write with an unknown outcome.
    fn is_valid(&self, number: u64, minimum: u64) -> bool {
        (minimum..=self.tried).contains(&number) || self.unknown.contains(&number)
    }
}

impl Acknowledged {
    pub(crate) fn forget_keys(&mut self) {
        self.keys.clear();
    }

    pub(crate) fn next_write(&mut self, key: &str) -> u64 {
        let numbers = self.keys.entry(key.into()).or_default();
        numbers.tried += 1;
        numbers.unknown.insert(numbers.tried);
        numbers.tried
    }

    /// Records the acknowledgment of a write that was sent at `sent`.
    pub(crate) fn wrote(&mut self, key: &str, node: NodeId, sent: Moment, number: u64) {
        self.writes += 1;
        let numbers = self.keys.entry(key.into()).or_default();
        numbers.acknowledged = numbers.acknowledged.max(number);
        numbers.unknown.remove(&number);
        self.returned(key, node, sent, number);
    }

    /// Raises the minimum for the node's later reads, unless the response came from before its restart.
    fn returned(&mut self, key: &str, node: NodeId, sent: Moment, number: u64) {
        if self.restarted.get(&node).is_some_and(|restarted| sent < *restarted) {
            return;
        }
        let by_node = self.keys.entry(key.into()).or_default().by_node.entry(node).or_default();
        *by_node = number.max(*by_node);
    }

    /// Returns the lowest valid result of a read that starts now: the node's previous result, or for a
    /// linearizable read the latest acknowledged write.
    pub(crate) fn at_least(&self, key: &str, node: NodeId, linearizable: bool) -> u64 {
        let Some(numbers) = self.keys.get(key) else { return 0 };
        let returned = numbers.by_node.get(&node).copied().unwrap_or_default();
        if linearizable { returned.max(numbers.acknowledged) } else { returned }
    }

    /// Forgets what a restarted node returned before.
    pub(crate) fn started(&mut self, now: Moment, node: NodeId) {
        self.restarted.insert(node, now);
        for numbers in self.keys.values_mut() {
            numbers.by_node.retain(|other, _| *other != node);
        }
    }

    /// Checks a read that returned `number` (0 for no value). `minimum` is from [`Self::at_least`].
    pub(crate) fn read(
        &mut self,
        key: &str,
        node: NodeId,
        sent: Moment,
        minimum: u64,
        number: u64,
    ) -> Result<(), String> {
        let Some(numbers) = self.keys.get(key) else { return Ok(()) };
        if !numbers.is_valid(number, minimum) {
            return Err(format!(
                "node {node} returned {number} for {key}, expected at least {minimum}: {numbers:?}"
            ));
        }
        self.returned(key, node, sent, number);
        Ok(())
    }

    /// Checks a node's final values.
    pub(crate) fn check(&self, node: NodeId, value: impl Fn(&str) -> u64) -> Result<(), String> {
        for (key, numbers) in &self.keys {
            let number = value(key);
            if !numbers.is_valid(number, numbers.acknowledged) {
                return Err(format!("node {node} has {number} for {key} at the end: {numbers:?}"));
            }
        }
        Ok(())
    }
}

#[test]
fn delayed_response_does_not_bind_the_next_process() {
    let ms = Moment::from_millis;
    let mut acknowledged = Acknowledged::default();
    let number = acknowledged.next_write("k");
    acknowledged.started(ms(1_000), 3);
    acknowledged.wrote("k", 3, ms(800), number);
    acknowledged.read("k", 3, ms(900), 0, number).unwrap();
    assert_eq!(acknowledged.at_least("k", 3, false), 0);
    assert_eq!(acknowledged.at_least("k", 3, true), number);
    acknowledged.read("k", 3, ms(1_100), 0, number).unwrap();
    assert_eq!(acknowledged.at_least("k", 3, false), number);
}
