//! Who a request on the RocketMQ port is from, in a form that other tables can judge again.

use super::audit::claimed_name;
use super::{Call, Denial, Proof, access_key};
use serde::{Deserialize, Serialize};
use storage::RouteInfo;
use storage::command::Name;
use storage::user::Secret;

/// Who a request says that it is from. Nodes send this to each other, so its JSON must stay readable.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Claim {
    Unsigned,
    /// A user, and the secret that it has signed with.
    Proven(Name, Secret),
    /// An unknown user, or a wrong signature.
    Failed(String),
}

impl Claim {
    /// Verifies the signature, unless the access check has done that.
    pub(super) fn of(call: Call<'_>) -> Self {
        let Some(key) = access_key(call.command) else { return Self::Unsigned };
        let proof = match call.is_verified() {
            true => call.checked.user,
            false => Proof::of_request(call.command, call.table).ok(),
        };
        match proof {
            Some(proof) => Self::Proven(proof.name.clone(), proof.secret.clone()),
            None => Self::Failed(claimed_name(key)),
        }
    }

    /// Returns what the sender's next request would prove to `table`. A claim that has failed keeps failing, because only
    /// a new signature can show that it fits a new secret.
    pub(super) fn prove<'t>(&self, table: &'t RouteInfo) -> Result<Proof<'t>, Denial> {
        match self {
            Self::Unsigned => Err(Denial::Unsigned),
            Self::Proven(name, used) => Proof::find(table, name, |secret| secret == used),
            Self::Failed(name) => Proof::find(table, name, |_| false),
        }
    }
}

impl Call<'_> {
    /// Whether the access check has verified the signature, with whatever result.
    pub(super) fn is_verified(&self) -> bool {
        self.checked.user.is_some()
            || matches!(self.checked.objection, Some((_, Denial::WrongSignature | Denial::UnknownUser(_))))
    }
}
