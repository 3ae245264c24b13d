//! The state machine: the nameserver tables and [`RouteInfo::apply`], the only way to change them.
//!
//! `apply` is total (no command sequence makes it panic) and deterministic (no clock, randomness, I/O or
//! observable hash map order), so the same log produces the same bytes on every node. The tables are
//! persistent maps. Clones are cheap and share unchanged data, so readers and snapshots can hold one state
//! while apply builds the next.
//!
//! Each kind of change has a pure function that computes its effect. Apply executes the result, and
//! [`RouteInfo::check_registration`] and [`RouteInfo::prepare`] call the same function.
//!
//! - `tables`: the state and its accessors, with `topics` for the compact form of the largest table;
//! - `changes`: what each command does;
//! - `history`: the change feed and the history;
//! - `admission`: the leader's checks before it proposes a command;
//! - `snapshot`: hashing, writing and loading a state;
//! - `invariants`: consistency checks.

mod admission;
mod changes;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod history;
mod invariants;
mod snapshot;
mod tables;
#[cfg(test)]
mod tests;
mod topics;

pub use changes::kv::ORDER_TOPIC_CONFIG;
pub use history::feed::{FEED_RECORDS_MAX, may_lack_topics};
pub use snapshot::chunks::{CHUNK_FORMAT, Chunks};
pub use snapshot::hash::{HASH_FORMAT, StateHash};
pub use snapshot::load::{LoadError, Loader};
pub use tables::DirectiveOrigin;
pub use tables::facts::PermissionOverride;
pub use tables::ring::ChangeRecord;
pub use tables::sections::Section;
pub use tables::topic_row::TopicRow;
pub use tables::{BodyDigest, BrokerData, BrokerKey, BrokerLiveInfo, RouteInfo};
pub use topics::queue_data::{QueueDataId, QueueDataVersion};
pub use topics::topic::{QueueList, Topic};

use crate::command::{Change, Command, Origin, Registration};
use crate::deliberate_bug::Bug;
use crate::outcome::{Event, Outcome};
use crate::{At, LogId};

/// The result of applying one log entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// One per command, in order.
    pub outcomes: Vec<Outcome>,
    /// The emitted events, in order.
    pub events: Vec<Event>,
    /// The origin of each KV or settings event, in event order.
    pub origins: Vec<Origin>,
}

/// The predicted effect of a full registration, which the receiving node checks before it proposes anything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegistrationCheck {
    /// Nothing would change, so the registration is just a heartbeat.
    Unchanged,
    /// The registration would be rejected with this outcome (`Outdated` or `SingleTopic`).
    Refused(Outcome),
    /// The registration would change the tables. Holds the difference to propose.
    Differs(Box<Registration>),
}

/// The leader's decision about a command before it is proposed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Prepared {
    /// Propose the command unchanged.
    Propose(Command),
    /// Propose this command instead. The leader has filled in the incarnations of requested removals.
    Completed(Command),
    /// The command is a no-op, with this outcome at the leader's revision.
    Done(Outcome),
}

impl RouteInfo {
    /// Applies one command. This is the only way to change the tables.
    pub fn apply(&mut self, at: At, command: &Command, events: &mut Vec<Event>) -> Outcome {
        let before = events.len();
        let position = at.position();
        let outcome = match &command.change {
            Change::RegisterBroker(registration) => {
                self.register(position, registration, None, Some(&command.origin), events)
            }
            Change::RegisterBrokerWithDigest(registration, digest) => {
                if Bug::RegistrationEndsDrain.is_on() {
                    self.drains.remove(&registration.broker);
                }
                self.register(position, registration, Some(*digest), Some(&command.origin), events)
            }
            Change::RemoveBrokers(removals) => self.remove_brokers(at, removals, events),
            Change::RegisterTopic(topic) => self.register_topic(position, topic, None, events),
            Change::RegisterTopicAt(topic, basis) => {
                self.register_topic(position, topic, Some(*basis), events)
            }
            Change::DeleteTopic(topic) => self.delete_topic(position, topic, events),
            Change::SetWritePermission(permission) => self.set_write_permission(position, permission, events),
            Change::PutKv(put) => self.put_kv(position, put, events),
            Change::DeleteKv(delete) => self.delete_kv(position, delete, events),
            Change::UpdateSettings(update) => self.update_settings(position, &update.properties, &[], events),
            Change::UpdateAccess(update) => self.update_settings(position, &[], &update.properties, events),
            Change::ReportSettings(report) => self.take_report(position, report, events),
            Change::SetEvictionGuard(guard) => self.set_eviction_guard(position, guard, events),
            Change::RaiseClusterVersion(to) => self.raise_cluster_version(position, *to, events),
            Change::PublishAddresses(publish) => self.publish_addresses(publish),
            Change::UpdateGroup(update) => self.update_group(at, update, None, events),
            Change::UpdateGroupWithNotes(update, notes) => self.update_group(at, update, Some(notes), events),
            Change::SetDrain(set) => self.set_drain(position, set, &command.origin, events),
            Change::SetDirective(set) => self.set_directive(position, set, &command.origin, events),
            Change::SetAddressView(set) => self.set_address_view(position, set, events),
            Change::ClusterAction(event) => self.apply_cluster_event(at, event, &command.origin, events),
            Change::SetUser(set) => self.set_user(set, events),
            Change::ReplaceUser(replace) => self.replace_user(replace, events),
            Change::RetireNode(retire) => self.retire_node(*retire),
            Change::AcknowledgeAlert(alert) => self.acknowledge_alert(alert),
            #[cfg(any(test, feature = "test-kit"))]
            Change::PutKvOfTheNextVersion(put) => self.put_kv(position, put, events),
        };
        if !outcome.is_refusal() {
            let events = events.get(before..).unwrap_or_default();
            self.record_in_feed(position, &command.origin, events);
            self.record_in_history(position, command, events);
        }
        outcome
    }

    /// Applies one log entry atomically and advances the revision to `id`. Entries without commands (blank
    /// and membership entries) advance the revision too.
    pub fn apply_entry(&mut self, id: LogId, commands: &[Command]) -> Applied {
        let mut applied = Applied::default();
        applied.outcomes.reserve(commands.len());
        applied.events.reserve(commands.len());
        for (number, command) in (0u32..).zip(commands) {
            let at = At { term: id.term, index: id.index, number };
            let before = applied.events.len();
            let outcome = self.apply(at, command, &mut applied.events);
            // A KV or settings command emits at most one event.
            if let Some(Event::KvChanged { .. } | Event::SettingsChanged { .. }) = applied.events.get(before)
            {
                applied.origins.push(command.origin.clone());
            }
            applied.outcomes.push(outcome);
        }
        self.revision = Some(id);
        applied
    }

    /// Returns the tables as they would be after a change, and its outcome.
    #[must_use]
    pub fn with(&self, change: Change) -> (Self, Outcome) {
        let (term, index) = self.revision.map_or((0, 0), |id| (id.term, id.index));
        let (mut after, command) = (self.clone(), Command { origin: Origin::default(), change });
        let outcome = after.apply(At { term, index: index + 1, number: 0 }, &command, &mut Vec::new());
        (after, outcome)
    }
}
