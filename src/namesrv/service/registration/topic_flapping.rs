//! Warns about brokers whose topics flap between registrations. With `deleteTopicWithBrokerRegistration`, a
//! registration deletes the topics that it omits, as in Java. If a broker also splits its topics across
//! several registrations (`enableSplitRegistration`), each one deletes the topics of the others.

use parking_lot::Mutex;
use raft::WarnLimit;
use std::collections::{HashMap, HashSet};
use storage::command::{Basis, Name, Registration};
use storage::route_info::BrokerKey;

/// The maximum number of brokers to track. At the limit, all are forgotten.
const BROKERS_MAX: usize = 1024;
/// The maximum number of removed topics to track per broker.
const TOPICS_MAX: usize = 64;

/// The topics removed by each broker's last registration.
#[derive(Debug, Default)]
pub(super) struct TopicFlapping {
    removed: Mutex<HashMap<BrokerKey, HashSet<Name>>>,
    warnings: WarnLimit,
}

impl TopicFlapping {
    /// Called before a difference is proposed while `deleteTopicWithBrokerRegistration` is on.
    pub(super) fn check(&self, broker: &BrokerKey, difference: &Registration) {
        let Basis::Difference { absent, .. } = &difference.basis else { return };
        let added = difference.topics.iter().map(|topic| &topic.topic);
        if let Some(topic) = self.restored(broker, added, absent)
            && let Some(held_back) = self.warnings.allow()
        {
            tracing::warn!(
                broker = %difference.broker,
                address = %broker.address,
                %topic,
                held_back,
                "a broker's registrations keep removing and re-adding the same topics; with \
                 deleteTopicWithBrokerRegistration=true, set enableSplitRegistration=false on the broker"
            );
        }
    }

    /// Returns a topic that the broker's previous registration removed and this one adds back.
    fn restored<'a>(
        &self,
        broker: &BrokerKey,
        mut added: impl Iterator<Item = &'a Name>,
        absent: &[Name],
    ) -> Option<Name> {
        let mut removed = self.removed.lock();
        let before = removed.remove(broker).unwrap_or_default();
        if !absent.is_empty() {
            if removed.len() >= BROKERS_MAX {
                removed.clear();
            }
            removed.insert(broker.clone(), absent.iter().take(TOPICS_MAX).cloned().collect());
        }
        added.find(|topic| before.contains(*topic)).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<Name> {
        names.iter().map(|name| Name::from(*name)).collect()
    }

    #[test]
    fn only_topics_removed_by_the_previous_registration_flap() {
        let flapping = TopicFlapping::default();
        let broker = BrokerKey { cluster: "c".into(), address: "a".into() };
        let other = BrokerKey { cluster: "c".into(), address: "b".into() };
        let restored = |broker, adds: &[&str], removes: &[&str]| {
            flapping.restored(broker, names(adds).iter(), &names(removes))
        };
        assert_eq!(restored(&broker, &["t1"], &[]), None, "a new topic");
        assert_eq!(restored(&broker, &["t2"], &["t1"]), None, "a removed topic");
        assert_eq!(restored(&other, &["t1"], &[]), None, "a different broker");
        assert_eq!(restored(&broker, &["t1"], &["t2"]).as_deref(), Some("t1"));
        assert_eq!(restored(&broker, &["t2"], &["t1"]).as_deref(), Some("t2"));
        assert_eq!(restored(&broker, &["t3"], &[]), None);
        assert_eq!(restored(&broker, &["t1"], &[]), None, "removed by an earlier registration");
    }
}
