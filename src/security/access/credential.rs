//! What the sender of an HTTP request has proven, in a form that later tables can judge again.

use super::Proof;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use storage::RouteInfo;
use storage::command::Name;
use storage::user::{Role, Secret};

/// Nodes send this to each other, so its JSON must stay readable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Credential {
    None,
    /// A token in the node's own file, or a program that `httpTrustLoopback` admits. No table can withdraw it.
    OfNode,
    /// A user's name, and the SHA-256 of the secret that it has used.
    OfUser(Name, [u8; 32]),
}

impl Credential {
    /// Returns the role that `table` gives to the sender.
    pub(crate) fn role(&self, table: &RouteInfo) -> Option<Role> {
        match self {
            Self::None => None,
            Self::OfNode => Some(Role::Operator),
            Self::OfUser(name, used) => {
                let (_, user) = table.user(name)?;
                user.secrets.iter().any(|secret| hash(secret) == *used).then_some(user.role)
            }
        }
    }
}

impl From<Proof<'_>> for Credential {
    fn from(proof: Proof<'_>) -> Self {
        Self::OfUser(proof.name.clone(), hash(proof.secret))
    }
}

fn hash(secret: &Secret) -> [u8; 32] {
    Sha256::digest(secret.expose()).into()
}
