//! The users of the RocketMQ port.

use serde::{Deserialize, Serialize};
use storage::user::Role;

/// An element of `GET /api/v1/users`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UserView {
    /// The name that the user signs requests with.
    pub access_key: String,
    /// The user's permissions.
    pub role: Role,
    /// Number of secret keys: two during a rotation.
    pub secret_count: usize,
}

/// `POST /api/v1/users`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum UserChangeRequest {
    /// Adds a user, or replaces it.
    Put {
        /// The user's name.
        access_key: String,
        /// The user's permissions.
        role: Role,
        /// One or two secret keys, one per line.
        secrets: String,
    },
    /// Deletes a user.
    Delete {
        /// The user's name.
        access_key: String,
        /// Allows deleting the last user.
        #[serde(default)]
        force: bool,
    },
}
