//! The users of the RocketMQ port as a part of the tables.

use super::RouteInfo;
use crate::command::{Name, SetUser};
use crate::outcome::{Event, Outcome};
use crate::user::User;

impl RouteInfo {
    /// A user with its access key.
    #[must_use]
    pub fn user(&self, access_key: &str) -> Option<(&Name, &User)> {
        self.users.get_key_value(access_key)
    }

    /// All users, by access key.
    pub fn users(&self) -> impl Iterator<Item = (&Name, &User)> {
        self.users.iter()
    }

    /// How many there are.
    #[must_use]
    pub fn user_count(&self) -> usize {
        self.users.len()
    }

    pub(super) fn user_changes(&self, set: &SetUser) -> bool {
        let keeps_last = set.user.is_none() && self.users.len() == 1 && !set.force;
        !keeps_last && self.users.get(&set.access_key) != set.user.as_ref()
    }

    pub(super) fn set_user(&mut self, set: &SetUser, events: &mut Vec<Event>) -> Outcome {
        let changed = self.user_changes(set);
        if changed {
            match &set.user {
                Some(user) => self.users.insert(set.access_key.clone(), user.clone()),
                None => self.users.remove(&set.access_key),
            };
            let role = set.user.as_ref().map(|user| user.role);
            events.push(Event::UserChanged { access_key: set.access_key.clone(), role });
        }
        Outcome::Done { changed }
    }
}
