//! The user table for the RocketMQ port.

use crate::command::{Name, ReplaceUser, SetUser};
use crate::outcome::{Event, Outcome};
use crate::route_info::RouteInfo;
use crate::user::User;

impl RouteInfo {
    /// Looks up a user and returns it with its access key.
    #[must_use]
    pub fn user(&self, access_key: &str) -> Option<(&Name, &User)> {
        self.users.get_key_value(access_key)
    }

    /// Returns all users, sorted by access key.
    pub fn users(&self) -> impl Iterator<Item = (&Name, &User)> {
        self.users.iter()
    }

    /// Returns the users whose access keys start with `prefix`.
    pub fn users_with_prefix<'t>(&'t self, prefix: &str) -> impl Iterator<Item = (&'t Name, &'t User)> {
        self.users.range(Name::from(prefix)..).take_while(move |(name, _)| name.starts_with(prefix))
    }

    /// Returns the number of users.
    #[must_use]
    pub fn user_count(&self) -> usize {
        self.users.len()
    }

    /// Returns the number of users with the role `operator`.
    #[must_use]
    pub fn operator_count(&self) -> usize {
        self.operators
    }

    pub(in crate::route_info) fn user_changes(&self, set: &SetUser) -> bool {
        let keeps_last = set.user.is_none() && self.users.len() == 1 && !set.force;
        !keeps_last && self.users.get(&set.access_key) != set.user.as_ref()
    }

    pub(in crate::route_info) fn replace_user(
        &mut self,
        replace: &ReplaceUser,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let ReplaceUser { access_key, before, after } = replace;
        if self.users.get(access_key) != Some(before) {
            return Outcome::Outdated;
        }
        self.set_user(
            &SetUser { access_key: access_key.clone(), user: Some(after.clone()), force: false },
            events,
        )
    }

    pub(in crate::route_info) fn set_user(&mut self, set: &SetUser, events: &mut Vec<Event>) -> Outcome {
        let changed = self.user_changes(set);
        if changed {
            let former = match &set.user {
                Some(user) => self.users.insert(set.access_key.clone(), user.clone()),
                None => self.users.remove(&set.access_key),
            };
            self.operators += usize::from(set.user.as_ref().is_some_and(User::is_operator));
            self.operators -= usize::from(former.as_ref().is_some_and(User::is_operator));
            let role = set.user.as_ref().map(|user| user.role);
            events.push(Event::UserChanged { access_key: set.access_key.clone(), role });
        }
        Outcome::Done { changed }
    }
}
