//! The users of the RocketMQ port.

use serde::{Deserialize, Serialize};
use storage::user::Role;

/// An element of `GET /api/v1/users`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UserView {
    /// The name under which it signs.
    pub access_key: String,
    /// What it may do.
    pub role: Role,
    /// How many secret keys it has: two during a rotation.
    pub secret_count: usize,
}

/// `POST /api/v1/users`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum UserChangeRequest {
    /// Adds a user, or replaces it.
    Put {
        /// Its name.
        access_key: String,
        /// What it may do.
        role: Role,
        /// One secret key, or two on a line each.
        secrets: String,
    },
    /// Deletes a user.
    Delete {
        /// Its name.
        access_key: String,
        /// Also if it is the last one.
        #[serde(default)]
        force: bool,
    },
}
