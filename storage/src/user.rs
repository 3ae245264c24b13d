//! Users of the RocketMQ port and their secrets.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// Bytes that must never appear in logs or responses. `Debug` hides them, and there is no `Display`.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Secret(Arc<[u8]>);

impl Secret {
    /// Copies `bytes` into a new secret.
    #[must_use]
    pub fn new(bytes: impl AsRef<[u8]>) -> Self {
        Self(bytes.as_ref().into())
    }

    /// Returns the secret bytes.
    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// What a user may do. Each role includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "test-kit", derive(schemars::JsonSchema))]
pub enum Role {
    /// May read routes, lists and KV entries.
    Client,
    /// May also register brokers and their topics.
    Broker,
    /// May do everything on the RocketMQ port.
    Admin,
    /// May also do everything on the HTTP port.
    Operator,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Client => "client",
            Self::Broker => "broker",
            Self::Admin => "admin",
            Self::Operator => "operator",
        })
    }
}

impl FromStr for Role {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut all = [Self::Client, Self::Broker, Self::Admin, Self::Operator].into_iter();
        all.find(|role| role.to_string() == text)
            .ok_or("invalid role: expected client, broker, admin or operator")
    }
}

/// A user, stored under its access key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct User {
    /// The user's permissions.
    pub role: Role,
    /// One secret key, or two during rotation. Not hashed, because verifying an HMAC requires the key itself.
    pub secrets: Vec<Secret>,
}

impl User {
    pub(crate) fn is_operator(&self) -> bool {
        self.role == Role::Operator
    }
}
