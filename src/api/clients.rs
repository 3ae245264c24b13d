//! The callers of the RocketMQ port.

use super::MemberAnswer;
use crate::security::access::Verdict;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use storage::user::Role;

/// A filter for callers, and the place of a page.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ClientsQuery {
    /// Selects the callers that have looked up this topic, or may use any.
    pub topic: Option<String>,
    /// Selects the callers that have claimed to be this user, and the rows of `several`.
    pub user: Option<String>,
    /// Selects the callers with a request that was or would be refused.
    pub refused: bool,
    /// Selects the callers whose last request is at most this old. With `refused`, their last refusal counts.
    pub since_seconds: Option<u64>,
    /// The `next` of the previous page.
    #[cfg_attr(test, schemars(example = &"10.0.0.1"))]
    pub after: Option<IpAddr>,
}

/// The callers of a range of addresses, as all members have seen them.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Clients"))]
pub(crate) struct ClientsPage {
    /// Sorted by address.
    pub items: Vec<ClientView>,
    /// The `after` of the next page; null on the last.
    pub next: Option<IpAddr>,
    /// One element per member.
    pub nodes: Vec<MemberAnswer<ClientsCoverage>>,
}

/// What a member knows about its callers. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ClientsCoverage {
    /// The member's start, or seven days ago.
    pub since_unix_ms: u64,
    /// If its table was full: it has dropped callers that had disconnected by this time.
    pub dropped_until_unix_ms: Option<u64>,
}

/// What a caller has signed with: nothing, a current secret of a `user`, a secret that was `revoked` since, or an
/// `unproven` name. The callers beyond an address's limit share a row of `several`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) enum ClientCredential {
    None,
    User,
    Revoked,
    Unproven,
    Several,
}

/// What tells callers apart.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct ClientIdentity {
    /// The IP address, from the PROXY header if that is trusted.
    pub address: IpAddr,
    pub credential: ClientCredential,
    /// The proven or claimed name.
    pub user: Option<String>,
    /// Which of the user's secrets, counted from 1.
    pub secret_number: Option<usize>,
    /// As the caller states it, such as `JAVA`.
    pub language: Option<String>,
    /// As the caller states it, such as `5.5.1`. A version number that has no known name appears as `#37`.
    pub release: Option<String>,
}

/// The programs at one address that have the same credential, language and release. Times are in milliseconds since the
/// Unix epoch.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Client"))]
pub(crate) struct ClientView {
    #[serde(flatten)]
    pub identity: ClientIdentity,
    /// The members that have seen the caller.
    pub nodes: Vec<u64>,
    /// The open connections whose last request was this caller's.
    pub connections: usize,
    /// The time of the first request.
    pub first_unix_ms: u64,
    /// The time of the last request.
    pub last_unix_ms: u64,
    /// The number of requests, including refused ones.
    pub requests: u64,
    /// The highest role that a request has needed.
    pub needed_role: Role,
    /// The most topics that one member has seen looked up; null if the caller may use any topic.
    pub topic_count: Option<usize>,
    /// The last request that was or would be refused.
    pub last_refusal: Option<ClientRefusal>,
}

/// A request that was or would be refused.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ClientRefusal {
    /// Its time, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// `wouldBeRefused` means that only `aclMode=warn` allowed it.
    pub verdict: Verdict,
    /// Why, for people.
    pub reason: String,
}
