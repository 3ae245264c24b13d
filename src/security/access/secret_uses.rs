//! When this node has last seen each secret in use. That tells an operator when a rotation can end.

use super::Proof;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use storage::RouteInfo;
use storage::command::Name;
use storage::user::Secret;

/// By user, its secrets and their last uses since this node's start, in milliseconds since the Unix epoch.
#[derive(Default)]
pub(crate) struct SecretUses(Mutex<BTreeMap<Name, Vec<(Secret, u64)>>>);

impl SecretUses {
    pub(crate) fn note(&self, proof: Proof<'_>, table: &RouteInfo, unix_ms: u64) {
        let mut all = self.0.lock();
        let known =
            all.get_mut(proof.name).and_then(|uses| uses.iter_mut().find(|(used, _)| used == proof.secret));
        if let Some((_, last)) = known {
            *last = unix_ms;
            return;
        }
        all.retain(|name, uses| {
            uses.retain(|(used, _)| table.user(name).is_some_and(|(_, user)| user.secrets.contains(used)));
            !uses.is_empty()
        });
        all.entry(proof.name.clone()).or_default().push((proof.secret.clone(), unix_ms));
    }

    /// Returns, for each user of `table`, the last use of each of its secrets, in their order.
    pub(crate) fn of_users(&self, table: &RouteInfo) -> BTreeMap<Name, Vec<Option<u64>>> {
        let all = self.0.lock();
        let last =
            |name: &Name, secret: &Secret| Some(all.get(name)?.iter().find(|(used, _)| used == secret)?.1);
        let users = table.users();
        users
            .map(|(name, user)| {
                (name.clone(), user.secrets.iter().map(|secret| last(name, secret)).collect())
            })
            .collect()
    }
}
