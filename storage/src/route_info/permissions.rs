//! Wiping and adding write permission for all topics on a broker group.

use super::RouteInfo;
use super::queue_lists::SetQueue;
use crate::Position;
use crate::command::{Name, PERM_READ, PERM_WRITE, QueueConfig, SetWritePermission};
use crate::outcome::{Event, Outcome, PermissionCause};

impl SetWritePermission {
    /// Returns `perm` as modified by this command.
    fn rewrite(&self, perm: i32) -> i32 {
        if self.writable { PERM_READ | PERM_WRITE } else { perm & !PERM_WRITE }
    }
}

impl RouteInfo {
    /// Returns whether the command would change any topic, and its outcome.
    pub(super) fn plan_set_write_permission(&self, command: &SetWritePermission) -> (bool, Outcome) {
        let topics = self.topics_of([&command.broker]);
        let changes = topics.iter().any(|topic| {
            self.queue(topic, &command.broker).is_some_and(|queue| command.rewrite(queue.perm) != queue.perm)
        });
        (changes, Outcome::Topics { count: u32::try_from(topics.len()).unwrap_or(u32::MAX) })
    }

    /// Applies WIPE_WRITE_PERM_OF_BROKER or ADD_WRITE_PERM_OF_BROKER.
    pub(super) fn set_write_permission(
        &mut self,
        at: Position,
        command: &SetWritePermission,
        events: &mut Vec<Event>,
    ) -> Outcome {
        let (changes, outcome) = self.plan_set_write_permission(command);
        if changes {
            let topics = self.rewrite_permissions(at, &command.broker, |perm| command.rewrite(perm));
            self.touch_group(at, &command.broker);
            events.push(Event::PermissionChanged {
                broker: command.broker.clone(),
                writable: command.writable,
                why: PermissionCause::Asked,
                topics,
            });
        }
        outcome
    }

    /// Rewrites the permission of all topics on a broker group and returns how many changed. The caller must
    /// advance the group version.
    pub(super) fn rewrite_permissions(
        &mut self,
        at: Position,
        broker: &Name,
        rewrite: impl Fn(i32) -> i32,
    ) -> u32 {
        let topics: Vec<Name> = self.topics_of([broker]).into_iter().cloned().collect();
        let mut queues = SetQueue::on(broker);
        let mut changed = 0;
        for name in &topics {
            let Some(queue) = self.queue(name, broker) else { continue };
            let perm = rewrite(queue.perm);
            if perm == queue.perm {
                continue;
            }
            let Some(topic) = self.topics.get_mut(name) else { continue };
            let (list, _) = queues.set(&topic.queues, QueueConfig { perm, ..queue });
            topic.version = at;
            topic.queues = list;
            changed += 1;
        }
        changed
    }
}
