//! The typed events that Rust programs get from a watch.

use crate::api::RecordView;
use crate::http_port::history::Handovers;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use storage::controller::{Election, GroupChange};
use storage::outcome::Event as Recorded;
use storage::route_info::{ChangeRecord, may_lack_topics};

/// The changes in one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Changes {
    /// The revision. Pass it to `watch` to resume after it.
    pub revision: u64,
    /// The events, in order.
    pub events: Vec<Event>,
    /// Whether the revision may have changed more than is listed. If so, refetch the routes that you
    /// need.
    pub incomplete: bool,
}

/// One change. `broker` is the name of a broker group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields have RocketMQ's meanings")]
pub enum Event {
    /// A broker joined its group, or registered with different properties.
    BrokerRegistered { broker: String, id: i64, address: String },
    /// A broker unregistered, died or was replaced.
    BrokerRemoved { broker: String, id: i64, address: String },
    /// A topic was added to a group.
    TopicAdded { topic: String, broker: String },
    /// A topic's queue counts or permissions changed in a group.
    TopicChanged { topic: String, broker: String },
    /// A topic was removed from a group, or from all groups if `broker` is `None`.
    TopicRemoved { topic: String, broker: Option<String> },
    /// All topics in a group lost or regained their write permission.
    WritePermissionChanged { broker: String, writable: bool },
    /// A KV entry was set or deleted.
    KvChanged { namespace: String, key: String, deleted: bool },
    /// Cluster settings changed: each key with its new value.
    SettingsChanged { values: Vec<(String, String)> },
    /// The controller elected the broker at this address as the master of its group.
    MasterElected { broker: String, address: String, master_epoch: i32 },
    /// An operator drained a group, or ended its drain.
    DrainChanged { broker: String, drained: bool },
    /// An operator set or deleted an address view.
    AddressViewChanged { name: String },
    /// Any other change that the HTTP watch reports, such as a frozen master or a new user, with the same `kind`
    /// and the same sentence in `what`.
    Other { kind: String, broker: Option<String>, what: String },
}

impl Changes {
    /// Returns `None` if the records show no change.
    pub(crate) fn of(revision: u64, records: &[&ChangeRecord]) -> Option<Self> {
        let events: Vec<_> = records.iter().filter_map(|record| Event::of(record)).collect();
        (!events.is_empty()).then(|| Self { revision, events, incomplete: may_lack_topics(records) })
    }
}

impl Event {
    /// Decodes an event from a node. One that a later release has added becomes [`Event::Other`].
    pub(crate) fn decode(encoded: &Value) -> Self {
        let text = |field: &str| encoded[field].as_str().map(str::to_owned);
        Self::deserialize(encoded).unwrap_or_else(|_| Self::Other {
            kind: text("event").unwrap_or_default(),
            broker: text("broker"),
            what: encoded.to_string(),
        })
    }

    pub(super) fn of(record: &ChangeRecord) -> Option<Self> {
        let other = |RecordView { kind, broker, what, .. }| Self::Other { kind, broker, what };
        Self::typed(&record.event).or_else(|| RecordView::new(record, &Handovers::default()).map(other))
    }

    fn typed(recorded: &Recorded) -> Option<Self> {
        Some(match recorded.clone() {
            Recorded::BrokerRegistered { broker, id, address, .. } => {
                Self::BrokerRegistered { broker: broker.into(), id, address: address.into() }
            }
            Recorded::BrokerRemoved { broker, id, address, .. } => {
                Self::BrokerRemoved { broker: broker.into(), id, address: address.into() }
            }
            Recorded::TopicNew { topic, broker, .. } => {
                Self::TopicAdded { topic: topic.into(), broker: broker.into() }
            }
            Recorded::TopicChanged { topic, broker, .. } => {
                Self::TopicChanged { topic: topic.into(), broker: broker.into() }
            }
            Recorded::TopicGone { topic, broker } => {
                Self::TopicRemoved { topic: topic.into(), broker: broker.map(Into::into) }
            }
            Recorded::PermissionChanged { broker, writable, .. } => {
                Self::WritePermissionChanged { broker: broker.into(), writable }
            }
            Recorded::KvChanged { namespace, key, deleted } => {
                Self::KvChanged { namespace: namespace.into(), key: key.into(), deleted }
            }
            Recorded::SettingsChanged { changes } => Self::SettingsChanged {
                values: changes.into_iter().map(|(key, _, new)| (key.into(), new.into())).collect(),
            },
            Recorded::GroupChanged { broker, change } => {
                let GroupChange::MasterElected(Election { address, master_epoch, .. }) = *change else {
                    return None;
                };
                Self::MasterElected { broker: broker.into(), address: address.into(), master_epoch }
            }
            Recorded::DrainChanged { broker, drained } => {
                Self::DrainChanged { broker: broker.into(), drained }
            }
            Recorded::ViewChanged { name, .. } => Self::AddressViewChanged { name: name.into() },
            // These follow from the events above, or are reported as `Other`.
            Recorded::NameGone { .. }
            | Recorded::ClusterGone { .. }
            | Recorded::MinBrokerIdChanged { .. }
            | Recorded::Conflict { .. }
            | Recorded::EvictionGuardChanged { .. }
            | Recorded::Cluster(_)
            | Recorded::Registration(_)
            | Recorded::UserChanged { .. } => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_of_a_later_release_is_reported_as_other() {
        let event = Event::decode(&serde_json::json!({"event": "brokerMoved", "broker": "a"}));
        assert!(
            matches!(&event, Event::Other { kind, broker: Some(broker), .. } if kind == "brokerMoved" && broker == "a"),
            "{event:?}"
        );
    }
}
