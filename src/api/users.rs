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
    /// Number of secret keys: two during a rotation.
    pub secret_count: usize,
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
        /// One secret of 7 to 128 bytes, or two on separate lines.
        secrets: String,
    },
    /// Deletes a user.
    Delete {
        /// The user's name.
        access_key: String,
        /// Allows deleting the last user, which opens the port.
        #[serde(default)]
        force: bool,
    },
}
