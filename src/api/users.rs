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
#[derive(Serialize, Deserialize)]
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
    /// Deletes a user.
    Delete {
        /// The user's name.
        access_key: String,
        /// Allows deleting the last user, after which `aclMode=enforce` refuses everyone.
        #[serde(default)]
        force: bool,
    },
}
