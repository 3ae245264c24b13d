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
        // Deleted users are swept only once they are the majority, so that a sweep pays for itself.
        if all.len() > 2 * table.user_count() {
            all.retain(|name, _| table.user(name).is_some());
        }
        let uses = all.entry(proof.name.clone()).or_default();
        uses.retain(|(used, _)| table.user(proof.name).is_some_and(|(_, user)| user.secrets.contains(used)));
        uses.push((proof.secret.clone(), unix_ms));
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

#[cfg(test)]
mod tests {
    use super::*;
    use storage::command::{Change, Origin, SetUser};
    use storage::user::{Role, User};
    use storage::{ClusterVersion, Command, LogId};

    fn apply(table: &mut RouteInfo, change: Change) {
        let index = table.revision().map_or(1, |id| id.index + 1);
        table.apply_entry(LogId { term: 1, index }, &[Command { origin: Origin::default(), change }]);
    }

    fn set(table: &mut RouteInfo, name: &str, secret: Option<&str>) {
        let user = secret.map(|secret| User { role: Role::Client, secrets: vec![Secret::new(secret)] });
        apply(table, Change::SetUser(SetUser { access_key: name.into(), user, force: true }));
    }

    fn put_and_use(uses: &SecretUses, table: &mut RouteInfo, name: &str, secret: &str) {
        set(table, name, Some(secret));
        let (name, user) = table.user(name).unwrap();
        uses.note(Proof { name, role: user.role, secret: &user.secrets[0] }, table, 7);
    }

    #[test]
    fn first_use_seldom_visits_other_users_and_memory_stays_bounded() {
        let (uses, mut table) = (SecretUses::default(), RouteInfo::default());
        apply(&mut table, Change::RaiseClusterVersion(ClusterVersion::SIXTH));
        for name in ["a", "b", "deleted"] {
            put_and_use(&uses, &mut table, name, "first");
        }
        set(&mut table, "deleted", None);
        put_and_use(&uses, &mut table, "a", "second");
        assert!(uses.0.lock().contains_key("deleted"), "one deleted user is not worth a sweep");
        for number in 0..100 {
            let name = format!("passing-{number}");
            put_and_use(&uses, &mut table, &name, "first");
            put_and_use(&uses, &mut table, "a", &name);
            set(&mut table, &name, None);
        }
        assert!(uses.0.lock().values().flatten().count() <= 7);
        assert_eq!(uses.of_users(&table), [("a".into(), vec![Some(7)]), ("b".into(), vec![Some(7)])].into());
    }
}
