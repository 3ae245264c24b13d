//! The users of the RocketMQ port.

use serde::{Deserialize, Serialize};
use storage::user::Role;

/// A user of the RocketMQ port.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "User"))]
pub(crate) struct UserView {
    /// The name that the user signs requests with.
    pub access_key: String,
    /// The user's permissions.
    pub role: Role,
    /// A node of 0.3.0 sends an operator as an admin with this flag.
    #[serde(default, skip_serializing)]
    #[cfg_attr(test, schemars(skip))]
    pub operator: bool,
    /// Number of secret keys: two during a rotation.
    pub secret_count: usize,
    /// Not in the response to a change. For each secret, when a running node has last verified it, in milliseconds since
    /// the Unix epoch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_used_unix_ms: Vec<Option<u64>>,
}

/// One change to the users.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "UserChange"))]
pub(crate) enum UserChangeRequest {
    /// Adds a user, or replaces it.
    Put {
        /// 1 to 128 ASCII characters, without spaces and `?`.
        access_key: String,
        /// The user's permissions.
        role: Role,
        /// One secret of 7 to 128 bytes, or two on separate lines. A line such as `secretKey: …` is refused.
        secrets: String,
    },
    /// Gives a user that has one secret a second. Needs cluster version 11.
    Rotate {
        /// The user's name.
        access_key: String,
        /// The new secret, of 7 to 128 bytes.
        secret: String,
    },
    /// Revokes the first of a user's two secrets. Needs cluster version 11.
    FinishRotation {
        /// The user's name.
        access_key: String,
    },
    /// Changes a user's role, and keeps its secrets. Needs cluster version 11.
    SetRole {
        /// The user's name.
        access_key: String,
        /// The user's permissions.
        role: Role,
    },
    /// Deletes a user.
    Delete {
        /// The user's name.
        access_key: String,
        /// Allows deleting the last user, after which `aclMode=enforce` refuses everyone.
        #[serde(default)]
        force: bool,
    },
}

impl UserChangeRequest {
    /// The refusal of a change to a part of a user.
    pub(crate) const NEEDS_UPGRADE: &str = "this needs cluster version 11, so nothing was changed. Give all of the user's secrets to \
        `users put --secret-from FILE`, or finish the upgrade (`raft-namesrv docs upgrade`)";
}

/// Who may operate one node's HTTP port without being a user.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct NodeTokens {
    /// The token file, on that node.
    pub file: String,
    /// The name of each token in it.
    pub names: Vec<String>,
    /// Why the file cannot be read. Its tokens do not work until that is repaired.
    pub problem: Option<String>,
    /// Whether `httpTrustLoopback` admits the programs on that node's host.
    pub trusts_loopback: bool,
}

/// Whom a node takes the sender of a request for.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Identity"))]
pub(crate) struct IdentityView {
    /// The user; null for a node's own token.
    pub user: Option<String>,
    /// Null without a valid credential.
    pub role: Option<Role>,
}
