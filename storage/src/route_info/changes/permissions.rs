//! Wiping and adding write permission for all topics on a broker group.

use crate::Position;
use crate::command::{Name, PERM_READ, PERM_WRITE, QueueConfig, SetWritePermission};
use crate::outcome::{Event, Outcome, PermissionCause};
use crate::route_info::RouteInfo;
use foldhash::HashMap;
use std::collections::BTreeMap;

impl SetWritePermission {
    /// Returns `perm` as modified by this command.
    fn rewrite(&self, perm: i32) -> i32 {
        if self.writable { PERM_READ | PERM_WRITE } else { perm & !PERM_WRITE }
    }
}

impl RouteInfo {
    /// Returns whether the command would change any topic, and its outcome.
    pub(in crate::route_info) fn plan_set_write_permission(
        &self,
        command: &SetWritePermission,
    ) -> (bool, Outcome) {
        let mut uses = self.queue_data.uses_of(&command.broker);
        let changes = uses.any(|used| command.rewrite(used.queue.perm) != used.queue.perm);
        let count = u32::try_from(self.topic_count(&command.broker)).unwrap_or(u32::MAX);
        (changes, Outcome::Topics { count })
    }

    /// Applies WIPE_WRITE_PERM_OF_BROKER or ADD_WRITE_PERM_OF_BROKER.
    pub(in crate::route_info) fn set_write_permission(
        &mut self,
        at: Position,
        command: &SetWritePermission,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let (changes, outcome) = self.plan_set_write_permission(command);
        if changes {
            let changed = self.rewrite_permissions(at, [&command.broker], |perm| command.rewrite(perm));
            let topics = changed.into_values().sum();
            self.touch_group(at, &command.broker);
            self.note_permission_override(&command.broker, command.writable);
            events.push(Event::PermissionChanged {
                broker: command.broker.clone(),
                writable: command.writable,
                why: PermissionCause::Asked,
                topics,
            });
        }
        outcome
    }

    /// Rewrites the permission of all topics on these broker groups, in one pass over the topics. Returns how
    /// many changed in each group that had any. The caller must advance the group versions.
    pub(super) fn rewrite_permissions<'a>(
        &mut self,
        at: Position,
        brokers: impl IntoIterator<Item = &'a Name>,
        rewrite: impl Fn(i32) -> i32,
    ) -> BTreeMap<&'a Name, u32> {
        let uses = brokers
            .into_iter()
            .flat_map(|broker| self.queue_data.uses_of(broker).map(move |used| (broker, used)));
        let changing: Vec<_> = uses.filter(|(_, used)| rewrite(used.queue.perm) != used.queue.perm).collect();
        let mut new_ids = HashMap::default();
        for (broker, used) in &changing {
            let queue = QueueConfig { perm: rewrite(used.queue.perm), ..used.queue };
            new_ids.insert(used.id, self.queue_data.acquire(broker, queue, used.topics));
        }
        let old_ids = self.id_set(changing.iter().map(|(_, used)| used.id));
        let topics: Vec<Name> = self.rows_with(&old_ids).map(|row| row.name.clone()).collect();
        self.topics.update(&Vec::from_iter(&topics), |_, old, new| {
            new.extend(old.iter().map(|id| new_ids.get(id).unwrap_or(id)));
            at
        });
        let mut changed = BTreeMap::new();
        for (broker, used) in changing {
            self.queue_data.release(broker, used.queue, used.topics);
            *changed.entry(broker).or_default() += u32::try_from(used.topics).unwrap_or(u32::MAX);
        }
        changed
    }

    /// Makes the queues of acting-master groups read-only after they lose their masters. Returns the event for
    /// each group that had writable queues.
    pub(super) fn wipe_for_missing_masters<'a>(
        &mut self,
        at: Position,
        brokers: impl IntoIterator<Item = &'a Name>,
    ) -> BTreeMap<&'a Name, Event> {
        let changed = self.rewrite_permissions(at, brokers, |perm| perm & !PERM_WRITE);
        let why = PermissionCause::MasterGone;
        let event = |broker: &Name, topics| Event::PermissionChanged {
            broker: broker.clone(),
            writable: false,
            why,
            topics,
        };
        changed.into_iter().map(|(broker, topics)| (broker, event(broker, topics))).collect()
    }
}
