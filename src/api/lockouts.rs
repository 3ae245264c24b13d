//! Whom a change of access would lock out.

use super::{AccessSetting, ClientsPage, UserChangeRequest};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use storage::command::Name;

/// The body of a request that changes who has access.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) enum AccessChange {
    Setting(AccessSetting),
    User(UserChangeRequest),
}

/// A change that is not made, and the place of a page.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct LockoutsQuery {
    pub of: AccessChange,
    /// The `clients.next` of the previous page.
    #[serde(default)]
    pub after: Option<IpAddr>,
}

/// Who is admitted now, and would be refused after a change. Only the first page has brokers.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Lockouts {
    /// The registered brokers, and the controller's replicas, sorted by name and address.
    pub brokers: Vec<LockedOutBroker>,
    /// The number of registered brokers that were not checked, because they have called no member that has answered.
    pub unchecked_brokers: usize,
    /// The callers with an open connection, including those brokers.
    pub clients: ClientsPage,
}

/// A broker process that a change would lock out.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct LockedOutBroker {
    /// The broker name.
    pub broker: Name,
    /// The registered `ip:port`.
    pub address: Name,
    /// Why, for people.
    pub reason: String,
}
