//! Interprets what the nodes have seen of a group. `presence` says which replicas are running.

mod presence;

pub(in crate::controller) use presence::Presence;

use crate::liveness::{Heartbeat, Link, Sighting, Survey};
use presence::{is_running, may_be_current};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::{MASTER_ID, Name};
use storage::controller::{Candidate, ControlledGroup, GroupPhase};
use storage::directives::Directive;
use storage::route_info::BrokerLiveInfo;

/// After a close, a running broker is back with its next heartbeat, which is due within a second.
pub(super) const RETURNS_WITHIN: Duration = Duration::from_millis(1_250);
/// A winner that misses its notice learns of its role at its next poll, within 5 s.
const ROLE_TAKEN_WITHIN_MS: u64 = 15_000;

/// The role in a broker's registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RegisteredRole {
    Master,
    Slave,
}

/// A group's replicated state, its registrations and its heartbeats.
#[derive(Debug, Clone)]
pub(in crate::controller) struct Observed<'a> {
    pub(in crate::controller) broker: &'a Name,
    pub(in crate::controller) group: Arc<ControlledGroup>,
    pub(in crate::controller) table: &'a RouteInfo,
    sightings: &'a [Sighting],
    /// See [`Survey::in_service`].
    in_service: Duration,
    /// See [`Survey::is_partial`].
    pub(in crate::controller) is_partial: bool,
    /// The deciding node's clock.
    pub(in crate::controller) unix_ms: u64,
    /// The role that the recorded master has registered with, as far as this node knows.
    pub(in crate::controller) registered_role: Option<RegisteredRole>,
    /// The former masters that have only just returned to the set.
    pub(in crate::controller) readmitted: BTreeSet<i64>,
    pub(in crate::controller) loss_policy: LossPolicy,
    /// The members that this node reports as lacking topics of the master.
    pub(in crate::controller) lacking_topics: BTreeSet<i64>,
}

/// What a group wants if its members lack confirmed messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum LossPolicy {
    /// This node has not asked lately, or is asking now.
    Unknown,
    /// A surviving replica has said `allAckInSyncStateSet=true`.
    Wait,
    /// No surviving replica has said so, perhaps because none has ever answered.
    Elect,
}

impl<'a> Observed<'a> {
    pub(in crate::controller) fn new(table: &'a RouteInfo, broker: &'a Name, survey: &'a Survey) -> Self {
        let group = table.controlled_group(broker);
        let Survey { in_service, is_partial, .. } = *survey;
        Self {
            broker,
            group,
            table,
            sightings: survey.of(broker),
            in_service,
            is_partial,
            unix_ms: 0,
            registered_role: None,
            readmitted: BTreeSet::new(),
            loss_policy: LossPolicy::Unknown,
            lacking_topics: BTreeSet::new(),
        }
    }

    /// Returns the same observations for another state of the group.
    pub(super) fn with_group(&self, group: Arc<ControlledGroup>) -> Self {
        Self { group, ..self.clone() }
    }

    /// Returns whether a broker belongs to another RocketMQ cluster, and merely has the same broker name. The
    /// recorded master never does, since earlier releases could elect such a broker.
    pub(super) fn is_stranger(&self, cluster: &Name, address: &Name) -> bool {
        let group = &*self.group;
        !group.is_absent() && group.cluster != *cluster && group.master_address() != Some(address)
    }

    /// Returns whether a broker that registers as the master runs outside controller mode. A deposed master can
    /// register as the master too, but it sends heartbeats.
    pub(in crate::controller) fn is_plain_claimant(&self, address: &Name) -> bool {
        let group = &*self.group;
        let mut ids = group.replicas.keys().copied().filter(|id| group.address(*id) == Some(address));
        match group.phase {
            GroupPhase::Active => {
                group.master_address() != Some(address) && ids.all(|id| self.has_vanished(id))
            }
            GroupPhase::Imported => ids.next().is_none(),
            GroupPhase::New | GroupPhase::Restored { .. } => false,
        }
    }

    /// Returns the cluster that the broker at this address says it is in.
    pub(super) fn cluster_at(&self, address: &Name) -> Option<Name> {
        let heard = self.sightings.iter().find(|s| is_running(s) && s.heartbeat.address == *address);
        let registered = || Some(self.table.broker_key(self.broker, address)?.cluster);
        heard.map(|sighting| sighting.heartbeat.cluster.clone()).or_else(registered)
    }

    fn sightings(&self) -> impl Iterator<Item = &'a Sighting> + Clone {
        self.sightings.iter().filter(|s| !self.is_stranger(&s.heartbeat.cluster, &s.heartbeat.address))
    }

    /// Returns the sightings of a replica. A process with its id at another address is not that replica.
    pub(in crate::controller) fn sightings_of(&self, id: i64) -> impl Iterator<Item = &'a Sighting> + Clone {
        let address = self.group.address(id);
        self.sightings().filter(move |s| s.heartbeat.id == id && Some(&s.heartbeat.address) == address)
    }

    /// Returns the time since a disconnected replica has closed its last connection.
    pub(super) fn closed_for(&self, id: i64) -> Duration {
        let closed = self.sightings_of(id).filter(|sighting| sighting.link == Link::ClosedByPeer);
        closed.map(|sighting| sighting.steady).min().unwrap_or_default()
    }

    pub(in crate::controller) fn newest(&self, id: i64) -> Option<&'a Sighting> {
        self.sightings_of(id).min_by_key(|sighting| sighting.age)
    }

    /// Returns the heartbeats that `master` has sent in the epoch of the last election. An earlier one may show a tail that
    /// has been cut since.
    ///
    /// A broker does not record an epoch that starts at the same offset as its last one, and then shows that one for its
    /// whole term. Such heartbeats count if they have arrived since the election.
    pub(super) fn sightings_in_term(&self, master: i64, epoch: i32) -> impl Iterator<Item = &'a Sighting> {
        // In doubt, as after a correction of the clock, a heartbeat counts. That can cost a wait, but no message.
        let elected_for =
            self.group.notes.elected.and_then(|elected| self.unix_ms.checked_sub(elected.unix_ms));
        let elected_for = elected_for.map_or(Duration::MAX, Duration::from_millis);
        let in_term = self
            .sightings_of(master)
            .filter(move |s| s.heartbeat.epoch == epoch || s.heartbeat.epoch < epoch && s.age < elected_for);
        let shown = in_term.clone().map(|sighting| sighting.heartbeat.epoch).max();
        in_term.filter(move |sighting| Some(sighting.heartbeat.epoch) == shown)
    }

    /// Returns the heartbeats that may describe a replica's present log. Around a restart, the order of arrival proves
    /// nothing: a partition or a paused node can deliver those of the earlier process last.
    fn possible_logs(&self, id: i64) -> impl Iterator<Item = &'a Heartbeat> {
        let has_restarted = self.has_restarted(id);
        let open = self.sightings_of(id).filter(move |sighting| has_restarted && may_be_current(sighting));
        let newest = self.newest(id).filter(|_| open.clone().next().is_none());
        open.chain(newest).map(|sighting| &sighting.heartbeat)
    }

    /// Returns the heartbeat with the least that a replica's log may hold.
    pub(super) fn assured_log(&self, id: i64) -> Option<&'a Heartbeat> {
        self.possible_logs(id).min_by_key(|heartbeat| heartbeat.max_offset)
    }

    pub(in crate::controller) fn has_lost_log(&self, id: i64) -> bool {
        self.assured_log(id).is_some_and(|heartbeat| heartbeat.has_lost_log)
    }

    pub(in crate::controller) fn has_restarted(&self, id: i64) -> bool {
        self.group.notes.restarted.contains(&id)
    }

    pub(in crate::controller) fn is_directed(&self, directive: Directive) -> bool {
        self.table.directive(self.broker, directive).is_some()
    }

    pub(super) fn is_excluded(&self, id: i64) -> bool {
        self.is_directed(Directive::Exclude(id))
    }

    pub(in crate::controller) fn is_paused(&self) -> bool {
        self.table.pause(self.broker).is_some()
    }

    /// Returns whether a master that is starting may be given its current epoch. A broker that takes the role
    /// records the end of its log as the start of the epoch. If that differs from what its slaves have recorded,
    /// they discard the epoch's messages, or never replicate again.
    pub(super) fn may_resume_epoch(&self, master: i64) -> bool {
        // A slave in the set shows that the epoch has begun, even if no broker has recorded it.
        let has_begun = |h: &Heartbeat| h.epoch >= self.group.master_epoch || h.id != master;
        let has_messages = |h: &Heartbeat| has_begun(h) && h.max_offset > 0;
        let mut in_sync = self.group.sync_state_set.iter().flat_map(|id| self.sightings_of(*id));
        self.sightings_of(master).any(is_running)
            && !in_sync.any(|sighting| has_messages(&sighting.heartbeat))
    }

    /// Returns the replicas that could take over right now.
    pub(in crate::controller) fn candidates(&self) -> Vec<Candidate> {
        let candidate = |id: &i64| {
            // Use the heartbeat with the highest epoch and offset, not the newest, because a node that was paused reads
            // old heartbeats last.
            let fresh = self.sightings_of(*id).filter(|sighting| is_running(sighting));
            let best = fresh.map(|sighting| &sighting.heartbeat).max_by_key(|h| (h.epoch, h.max_offset))?;
            // For a restarted replica, use the shortest log that it may have, because the best heartbeat may come from
            // its earlier process.
            let best = if self.has_restarted(*id) { self.assured_log(*id)? } else { best };
            Some(Candidate {
                id: *id,
                epoch: best.epoch,
                max_offset: best.max_offset,
                priority: best.priority,
                is_in_sync: self.group.sync_state_set.contains(id),
            })
        };
        self.group.replicas.keys().filter_map(candidate).collect()
    }

    /// Returns the current sightings of all processes with this broker name, known to the group or not.
    pub(super) fn running_sightings(&self) -> impl Iterator<Item = &'a Sighting> {
        self.sightings().filter(|sighting| is_running(sighting))
    }

    /// Returns the brokers that are in the routes under this broker name, with their addresses.
    pub(super) fn registrations(&self) -> impl Iterator<Item = (&'a Name, &'a BrokerLiveInfo)> {
        let (table, broker) = (self.table, self.broker);
        let slots = table.group(broker).into_iter().flat_map(|routed| routed.brokers.iter());
        slots.filter_map(move |(_, address)| {
            table.broker_key(broker, address).filter(|key| !self.is_stranger(&key.cluster, address))?;
            Some((address, table.registered_at(broker, address)?))
        })
    }

    /// Before the first election, returns the address of the broker that is or was the master outside controller
    /// mode. Only it may win: a slave does not replicate while it waits for a role.
    pub(in crate::controller) fn plain_master(&self) -> Option<&Name> {
        let routed =
            self.registrations().find_map(|(address, live)| (live.id == MASTER_ID).then_some(address));
        routed.or(self.group.notes.plain_master.as_ref()).filter(|_| self.group.phase == GroupPhase::New)
    }

    /// Returns a replica's entry in the routes.
    pub(in crate::controller) fn registration(&self, id: i64) -> Option<&'a BrokerLiveInfo> {
        let own = self.group.address(id)?;
        self.registrations().find_map(|(address, live)| (address == own).then_some(live))
    }

    /// Returns whether a replica has shown that it has its role in the current epoch. Heartbeats and a growing set are no
    /// evidence: both go on after a change of role has failed.
    pub(in crate::controller) fn has_taken_role(&self, id: i64) -> bool {
        self.has_registered_role(id)
            || match self.registered_role.filter(|_| self.group.master == Some(id)) {
                Some(role) => role == RegisteredRole::Master,
                // Without any evidence, assume success only if no replica is in the routes. The group may then be
                // registering with other nameservers.
                None => self.registrations().next().is_none(),
            }
    }

    /// Returns whether a replica has registered since the election. The tables then refuse any role but its own.
    pub(super) fn has_registered_role(&self, id: i64) -> bool {
        let Some(live) = self.registration(id) else { return false };
        let (epoch, at) = (registered_epoch(live), live.incarnation.index);
        // A registration from before the winner's promotion to id 0 does not count. The winner may have sent it as a
        // slave, between the decision and the promotion.
        let is_promoted = live.id == MASTER_ID && at < self.table.master_since(self.broker);
        epoch >= self.group.master_epoch
            || match self.group.notes.elected {
                Some(elected) => at > elected.revision && !is_promoted,
                // An adopted or imported master had its role already.
                None => true,
            }
    }

    /// Returns whether the last winner should have registered as the master by now, and has not.
    pub(in crate::controller) fn is_winner_overdue(&self, unix_ms: u64) -> bool {
        let group = &*self.group;
        let Some((master, elected)) = group.master.zip(group.notes.elected) else { return false };
        unix_ms >= elected.unix_ms.saturating_add(ROLE_TAKEN_WITHIN_MS) && !self.has_taken_role(master)
    }

    /// Returns the highest master epoch that a replica has shown, by registration or by heartbeat.
    pub(super) fn shown_epoch(&self, id: i64) -> i32 {
        let stored = self.sightings_of(id).map(|sighting| sighting.heartbeat.epoch);
        stored.chain(self.registration(id).map(registered_epoch)).max().unwrap_or(0)
    }

    /// Returns the highest master epoch that any process with this broker name shows.
    pub(super) fn highest_shown_epoch(&self) -> i32 {
        let stored = self.sightings().map(|sighting| sighting.heartbeat.epoch);
        stored.chain(self.registrations().map(|(_, live)| registered_epoch(live))).max().unwrap_or(0)
    }

    /// Returns a replica's epoch that only a later election of this controller can have given.
    pub(in crate::controller) fn epoch_ahead(&self) -> Option<i32> {
        let group = &*self.group;
        // Only an active group without an adopted epoch qualifies. In any other, brokers may hold epochs from another
        // controller.
        let is_ours = group.phase == GroupPhase::Active && group.notes.adopted_epoch.is_none();
        let shown = group.replicas.keys().flat_map(|id| self.sightings_of(*id)).map(|s| s.heartbeat.epoch);
        shown.max().filter(|epoch| is_ours && *epoch > group.master_epoch)
    }

    /// Returns whether the brokers may know of elections that the group's state lacks. An election based on it
    /// could then produce a second master for an epoch, or discard acknowledged messages.
    pub(in crate::controller) fn is_outdated(&self) -> bool {
        let group = &*self.group;
        // A heartbeat may be one epoch ahead without making the group outdated: a broker's store accepts an epoch that
        // equals its last one, and an election may be committed during a survey.
        let is_beyond_next = |epoch: i32| epoch > group.master_epoch.saturating_add(1);
        match group.phase {
            GroupPhase::Restored { .. } => true,
            GroupPhase::New => {
                let has_had_role = |sighting: &Sighting| {
                    let heartbeat = &sighting.heartbeat;
                    let is_known = group.address(heartbeat.id) == Some(&heartbeat.address);
                    if is_known { is_beyond_next(heartbeat.epoch) } else { heartbeat.epoch > 0 }
                };
                self.registrations().any(|(_, live)| registered_epoch(live) > 0)
                    || self.running_sightings().any(has_had_role)
            }
            GroupPhase::Active | GroupPhase::Imported => {
                let mut in_sync = group.sync_state_set.iter().flat_map(|id| self.sightings_of(*id));
                self.registrations()
                    .any(|(_, live)| live.id == MASTER_ID && registered_epoch(live) > group.master_epoch)
                    || in_sync.any(|sighting| is_beyond_next(sighting.heartbeat.epoch))
            }
        }
    }
}

/// Returns the master epoch that a broker registered with: its `stateVersion`, which is 0 outside controller mode.
///
/// It is only a lower bound. Some brokers reset it with every topic change, and a successor can copy that of a
/// predecessor that wakes after the election.
pub(super) fn registered_epoch(live: &BrokerLiveInfo) -> i32 {
    i32::try_from(live.data_version.state_version).unwrap_or(0)
}
