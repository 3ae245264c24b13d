//! Replicated operational state: member addresses, retired node ids and alert acknowledgments.

use crate::command::{AcknowledgeAlert, MemberAddresses, Name, PublishAddresses, RetireNode};
use crate::limits::ACKNOWLEDGED_MAX;
use crate::outcome::Outcome;
use crate::route_info::RouteInfo;
use std::sync::Arc;

impl RouteInfo {
    /// Returns the addresses that a node has published.
    #[must_use]
    pub fn addresses_of(&self, node: u64) -> Option<&MemberAddresses> {
        self.member_addresses.get(&node)
    }

    /// Returns the nodes that have published addresses. This may include former members.
    pub fn nodes_with_addresses(&self) -> impl Iterator<Item = u64> {
        self.member_addresses.keys().copied()
    }

    /// Returns each acknowledged alert's key and expiry, in milliseconds since the Unix epoch.
    pub fn acknowledged_alerts(&self) -> impl Iterator<Item = (&Name, u64)> {
        self.acknowledged.iter().map(|(key, until)| (key, *until))
    }

    /// Returns the retired nodes. A retired node remains a member until its removal completes.
    pub fn retired_nodes(&self) -> impl Iterator<Item = RetireNode> {
        self.retired.iter().map(|(node, successor)| RetireNode { node: *node, successor: *successor })
    }

    /// Clears member addresses and retired ids, so that a new cluster seeded with these tables may use any
    /// node id. Only the settings of its `first` member stay known.
    pub fn forget_members(&mut self, first: u64) {
        Arc::make_mut(&mut self.given).by_member.retain(|node, _| *node == first);
        Arc::make_mut(&mut self.missed_edits).retain(|node, _| *node == first);
        self.member_addresses.clear();
        self.retired.clear();
    }

    pub(in crate::route_info) fn retire_node(
        &mut self,
        RetireNode { node, successor }: RetireNode,
    ) -> Outcome {
        Outcome::Done { changed: self.retired.insert(node, successor) != Some(successor) }
    }

    pub(in crate::route_info) fn publication_changes(&self, publish: &PublishAddresses) -> bool {
        self.addresses_of(publish.node) != Some(&publish.addresses)
    }

    pub(in crate::route_info) fn publish_addresses(&mut self, publish: &PublishAddresses) -> Outcome {
        let changed = self.publication_changes(publish);
        if changed {
            for former in &publish.former_members {
                self.member_addresses.remove(former);
            }
            self.member_addresses.insert(publish.node, publish.addresses.clone());
        }
        Outcome::Done { changed }
    }

    pub(in crate::route_info) fn acknowledgment_changes(&self, alert: &AcknowledgeAlert) -> bool {
        self.acknowledged.get(&alert.key).copied() != alert.until_unix_ms
    }

    pub(in crate::route_info) fn acknowledge_alert(&mut self, alert: &AcknowledgeAlert) -> Outcome {
        let changed = self.acknowledgment_changes(alert);
        self.acknowledged.remove(&alert.key);
        if let Some(until) = alert.until_unix_ms {
            let first_to_expire =
                self.acknowledged_alerts().min_by_key(|(_, until)| *until).map(|(key, _)| key.clone());
            if let Some(key) = first_to_expire.filter(|_| self.acknowledged.len() >= ACKNOWLEDGED_MAX) {
                self.acknowledged.remove(&key);
            }
            self.acknowledged.insert(alert.key.clone(), until);
        }
        Outcome::Done { changed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishing_drops_addresses_of_former_members() {
        let mut table = RouteInfo::default();
        for (node, former_members) in [(1, vec![]), (2, vec![]), (3, vec![2])] {
            let addresses = MemberAddresses { client: "a:1".into(), http: None };
            table.publish_addresses(&PublishAddresses { node, addresses, former_members });
        }
        assert!(table.nodes_with_addresses().eq([1, 3]));
    }

    #[test]
    fn earliest_expiring_acknowledgment_is_evicted() {
        let mut table = RouteInfo::default();
        for until in 0..=ACKNOWLEDGED_MAX as u64 {
            table.acknowledge_alert(&AcknowledgeAlert {
                key: until.to_string().into(),
                until_unix_ms: Some(until),
            });
        }
        assert_eq!(table.acknowledged_alerts().map(|(_, until)| until).min(), Some(1));
        table.acknowledge_alert(&AcknowledgeAlert { key: "7".into(), until_unix_ms: None });
        assert_eq!(table.acknowledged_alerts().count(), ACKNOWLEDGED_MAX - 1);
    }
}
