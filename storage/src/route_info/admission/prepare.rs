//! The leader's final check of a command before it is proposed.

use crate::command::{Change, Command, Origin, RemoveBrokers};
use crate::outcome::Outcome;
use crate::route_info::{Prepared, RouteInfo};

impl RouteInfo {
    /// Checks a command against the leader's applied tables, dropping no-ops and filling in incarnations.
    ///
    /// The tables do not reflect in-flight proposals, so a registration that looks like a no-op may matter
    /// after a pending removal. The caller must check for that; see [`crate::removed`].
    #[must_use]
    pub fn prepare(&self, command: Command) -> Prepared {
        let done = match &command.change {
            Change::RemoveBrokers(removals) => return self.prepare_removals(command.origin, removals),
            Change::RegisterBroker(registration) | Change::RegisterBrokerWithDigest(registration, _) => {
                match self.registration_changes(registration) {
                    Ok(changes) => (!changes).then_some(Outcome::Done { changed: false }),
                    Err(rejected) => Some(rejected),
                }
            }
            Change::RegisterTopic(topic) => self.plan_register_topic(topic, None).err(),
            Change::RegisterTopicAt(topic, basis) => self.plan_register_topic(topic, Some(*basis)).err(),
            Change::DeleteTopic(topic) => {
                self.plan_delete_topic(topic).is_empty().then_some(Outcome::Done { changed: false })
            }
            Change::SetWritePermission(permission) => {
                let (changes, outcome) = self.plan_set_write_permission(permission);
                (!changes).then_some(outcome)
            }
            Change::PutKv(put) => (!self.put_kv_changes(put)).then_some(Outcome::Done { changed: false }),
            Change::DeleteKv(delete) => {
                (!self.delete_kv_changes(delete)).then_some(Outcome::Done { changed: false })
            }
            Change::UpdateSettings(update) => {
                let (_, changes) = self.settings.updated_at(self.cluster_version, &update.properties);
                changes.is_empty().then_some(Outcome::Done { changed: false })
            }
            // An earlier change of the same setting or user may be in flight, and these are rare.
            Change::UpdateAccess(_) | Change::ReportSettings(_) | Change::ReplaceUser(_) => None,
            Change::SetEvictionGuard(guard) => {
                (guard.active == self.eviction_guard().is_some()).then_some(Outcome::Done { changed: false })
            }
            Change::RaiseClusterVersion(to) => {
                (*to <= self.cluster_version).then_some(Outcome::Done { changed: false })
            }
            Change::PublishAddresses(publish) => {
                (!self.publication_changes(publish)).then_some(Outcome::Done { changed: false })
            }
            Change::UpdateGroup(update) | Change::UpdateGroupWithNotes(update, _) => {
                self.check_group_update(update).err()
            }
            Change::SetDrain(set) => (!self.drain_changes(set)).then_some(Outcome::Done { changed: false }),
            Change::SetDirective(set) => self.check_directive(set).err(),
            Change::SetAddressView(set) => {
                (!self.view_changes(set)).then_some(Outcome::Done { changed: false })
            }
            Change::ClusterAction(event) => {
                (!self.is_new_cluster_event(event)).then_some(Outcome::Done { changed: false })
            }
            Change::SetUser(set) => (!self.user_changes(set)).then_some(Outcome::Done { changed: false }),
            Change::RetireNode(retire) => {
                self.retired_nodes().any(|known| known == *retire).then_some(Outcome::Done { changed: false })
            }
            Change::AcknowledgeAlert(alert) => {
                (!self.acknowledgment_changes(alert)).then_some(Outcome::Done { changed: false })
            }
            #[cfg(any(test, feature = "test-kit"))]
            Change::PutKvOfTheNextVersion(put) => {
                (!self.put_kv_changes(put)).then_some(Outcome::Done { changed: false })
            }
        };
        done.map_or(Prepared::Propose(command), Prepared::Done)
    }

    /// Drops removals that match no broker and fills in the incarnation of the rest.
    fn prepare_removals(&self, origin: Origin, removals: &RemoveBrokers) -> Prepared {
        let mut removals = removals.clone();
        removals.brokers.retain_mut(|removal| {
            let incarnation = self.removal_target(removal).map(|(_, live)| live.incarnation);
            removal.incarnation = incarnation.or(removal.incarnation);
            incarnation.is_some()
        });
        if removals.brokers.is_empty() {
            return Prepared::Done(Outcome::Removed { count: 0 });
        }
        Prepared::Completed(Command { origin, change: Change::RemoveBrokers(removals) })
    }
}
