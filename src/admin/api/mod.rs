//! The bodies of the JSON API. Field names are part of the interface; new ones may come.

mod alerts;
mod brokers;
mod cluster;
mod deprecated_fields;
mod members;
mod node;
mod readiness;
mod route;
mod status;
mod users;

pub use alerts::{AcknowledgeRequest, AlertView};
pub use brokers::{BrokerView, brokers};
pub use cluster::ClusterView;
pub use members::{MemberChangeRequest, MemberView};
pub use node::NodeView;
pub use readiness::Readiness;
pub(crate) use route::{route_body, route_json};
pub use status::{CountsView, NodeAlert, StatusView};
pub use users::{UserChangeRequest, UserView};

/// A time in seconds with tenths, for people.
pub(crate) fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}
