//! What the cluster remembers for its operators: the addresses of its members, spent node ids, and acknowledged alerts.

use super::RouteInfo;
use crate::command::{AcknowledgeAlert, MemberAddresses, Name, PublishAddresses, RetireNode};
use crate::outcome::Outcome;

/// Acknowledgements that are kept. Apply has no clock, so those that have ended stay until they give way.
const ACKNOWLEDGED_MAX: usize = 128;

impl RouteInfo {
    /// The addresses that a node has published.
    #[must_use]
    pub fn addresses_of(&self, node: u64) -> Option<&MemberAddresses> {
        self.member_addresses.get(&node)
    }

    /// The nodes that have published addresses; former members may be among them.
    pub fn nodes_with_addresses(&self) -> impl Iterator<Item = u64> {
        self.member_addresses.keys().copied()
    }

    /// The keys of acknowledged alerts, each with its end in milliseconds since 1970.
    pub fn acknowledged_alerts(&self) -> impl Iterator<Item = (&Name, u64)> {
        self.acknowledged.iter().map(|(key, until)| (key, *until))
    }

    /// The nodes whose ids are spent. A node is still a member while its removal is under way.
    pub fn retired_nodes(&self) -> impl Iterator<Item = RetireNode> {
        self.retired.iter().map(|(node, successor)| RetireNode { node: *node, successor: *successor })
    }

    /// For the tables that a new cluster begins with: it has members of its own, and may use any id.
    pub fn forget_members(&mut self) {
        self.member_addresses.clear();
        self.retired.clear();
    }

    pub(super) fn retire_node(&mut self, RetireNode { node, successor }: RetireNode) -> Outcome {
        Outcome::Done { changed: self.retired.insert(node, successor) != Some(successor) }
    }

    pub(super) fn publication_changes(&self, publish: &PublishAddresses) -> bool {
        self.addresses_of(publish.node) != Some(&publish.addresses)
    }

    pub(super) fn publish_addresses(&mut self, publish: &PublishAddresses) -> Outcome {
        let changed = self.publication_changes(publish);
        if changed {
            for former in &publish.former_members {
                self.member_addresses.remove(former);
            }
            self.member_addresses.insert(publish.node, publish.addresses.clone());
        }
        Outcome::Done { changed }
    }

    pub(super) fn acknowledgement_changes(&self, alert: &AcknowledgeAlert) -> bool {
        self.acknowledged.get(&alert.key).copied() != alert.until_unix_ms
    }

    pub(super) fn acknowledge_alert(&mut self, alert: &AcknowledgeAlert) -> Outcome {
        let changed = self.acknowledgement_changes(alert);
        self.acknowledged.remove(&alert.key);
        if let Some(until) = alert.until_unix_ms {
            let ends_first =
                self.acknowledged_alerts().min_by_key(|(_, until)| *until).map(|(key, _)| key.clone());
            if let Some(key) = ends_first.filter(|_| self.acknowledged.len() >= ACKNOWLEDGED_MAX) {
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
    fn a_new_member_takes_the_addresses_of_former_ones_away() {
        let mut table = RouteInfo::default();
        for (node, former_members) in [(1, vec![]), (2, vec![]), (3, vec![2])] {
            let addresses = MemberAddresses { client: "a:1".into(), http: None };
            table.publish_addresses(&PublishAddresses { node, addresses, former_members });
        }
        assert!(table.nodes_with_addresses().eq([1, 3]));
    }

    #[test]
    fn the_acknowledgement_that_ends_first_gives_way() {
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
