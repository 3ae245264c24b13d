//! Whether a replica is running. Every such test is here. How much each tolerates depends on what a mistake would cost.
//!
//! | test | it holds if some node | what it decides |
//! | --- | --- | --- |
//! | `has_current_offset` | has an open connection, and no heartbeat is missing | whether its offset may be compared with another's |
//! | `is_responsive` | heard it within a quarter of its timeout, even if it has closed since | whether a planned step may count on it |
//! | `is_in_touch` | finds it both responsive and alive | whether it is sure to learn of a decision |
//! | not `is_fading` | has an open connection, and heard it within half of its timeout | whether a master needs no closer watch |
//! | `is_running` | has an open connection, and heard it within three quarters | whether it can win a failover |
//! | `has_run_for` | has found it running, without a break, for a given time | whether it can witness a master's silence, or has waited for the others |
//! | `may_be_current` | has an open connection, and heard it within the 9 s between a starting broker's heartbeats | whether a heartbeat may describe its present log |
//! | `returned` | has such a heartbeat, and it is responsive or may be starting | whether a restarted member need not wait for it |
//! | `is_alive` | heard it within its timeout, and it has not closed its connections | whether it keeps its id and its address |
//! | `master_presence` | finds it alive, or no node has had the time to hear it | whether a master keeps its role |
//!
//! Two tests say that it has ended, which takes more than failing those above:
//!
//! | test | it holds if | what it decides |
//! | --- | --- | --- |
//! | `has_exited` | it closed its connections while it was still responsive | whether it can no longer acknowledge |
//! | `has_vanished` | it has been silent for its timeout, and has no open connection | whether a broker at its address runs outside controller mode |

use super::Observed;
use crate::controller::request::TIMEOUT_DEFAULT;
use crate::liveness::{Heartbeat, Link, NEXT_HEARTBEAT_WITHIN, STARTING_GAPS, Sighting};
use std::time::Duration;
use storage::controller::GroupPhase;

/// Whether a replica is alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// Some node has heard it within its timeout.
    Alive,
    /// It has closed a connection, and has none left to any node that answered.
    Disconnected,
    /// No node has heard it within its timeout.
    Silent,
}

impl<'a> Observed<'a> {
    /// Returns whether a replica is connected, and has missed no heartbeat.
    pub(crate) fn has_current_offset(&self, id: i64) -> bool {
        self.sightings_of(id).any(|sighting| is_running(sighting) && sighting.age < NEXT_HEARTBEAT_WITHIN)
    }

    /// Like [`Observed::has_current_offset`], but allows for a pause of the nodes, and for rarer heartbeats.
    pub(crate) fn is_responsive(&self, id: i64) -> bool {
        self.idle(id).is_some_and(|idle| idle < self.responsive_within(id))
    }

    pub(crate) fn is_in_touch(&self, id: i64) -> bool {
        self.is_alive(id) && self.is_responsive(id)
    }

    pub(crate) fn responsive_within(&self, id: i64) -> Duration {
        (self.timeout(id) / 4).max(NEXT_HEARTBEAT_WITHIN)
    }

    /// Returns whether a replica has no connection on which it was heard within half its timeout.
    pub(crate) fn is_fading(&self, id: i64) -> bool {
        !self.sightings_of(id).any(|s| s.link == Link::Open && s.idle < s.heartbeat.timeout / 2)
    }

    /// Returns the sightings of a replica that are within its timeout.
    pub(crate) fn recent_sightings(&self, id: i64) -> impl Iterator<Item = &'a Sighting> {
        self.sightings_of(id).filter(|sighting| sighting.idle < sighting.heartbeat.timeout)
    }

    pub(crate) fn presence(&self, id: i64) -> Presence {
        let any = |link| self.recent_sightings(id).any(|sighting| sighting.link == link);
        if any(Link::Open) {
            Presence::Alive
        } else if any(Link::ClosedByPeer) {
            Presence::Disconnected
        } else if any(Link::Lost) {
            Presence::Alive
        } else {
            Presence::Silent
        }
    }

    pub(crate) fn is_alive(&self, id: i64) -> bool {
        self.presence(id) == Presence::Alive
    }

    /// Returns whether a replica's process has ended. A close after a silence may be TCP giving up on a partition.
    pub(crate) fn has_exited(&self, id: i64) -> bool {
        let closed_promptly =
            |s: &Sighting| s.link == Link::ClosedByPeer && s.idle < s.steady + self.responsive_within(id);
        self.presence(id) == Presence::Disconnected && self.sightings_of(id).any(closed_promptly)
    }

    pub(super) fn has_vanished(&self, id: i64) -> bool {
        self.has_waited_for(id)
            && self.presence(id) == Presence::Silent
            && self.sightings_of(id).all(|sighting| sighting.link != Link::Open)
    }

    pub(crate) fn master_presence(&self) -> Option<Presence> {
        self.group.master.map(|master| self.presence_as_master(master))
    }

    /// Like `presence`, but a silent master counts as alive until it has had time to reach the nodes, and for as long
    /// as the group is `Imported`.
    pub(crate) fn presence_as_master(&self, master: i64) -> Presence {
        let is_awaited = self.group.phase == GroupPhase::Imported || !self.has_waited_for(master);
        match self.presence(master) {
            Presence::Silent if is_awaited => Presence::Alive,
            presence => presence,
        }
    }

    /// Returns whether some node has been in service long enough to have heard a replica like this one.
    pub(crate) fn has_waited_for(&self, id: i64) -> bool {
        self.in_service >= self.timeout(id)
    }

    /// Returns a replica's heartbeat timeout. That of an unheard replica is guessed from the others.
    pub(crate) fn timeout(&self, id: i64) -> Duration {
        let timeout = |sighting: &Sighting| sighting.heartbeat.timeout;
        let own = self.newest(id).map(timeout);
        own.or_else(|| self.sightings().map(timeout).max()).unwrap_or(TIMEOUT_DEFAULT)
    }

    /// Returns the in-service time since any node has heard a replica.
    pub(crate) fn idle(&self, id: i64) -> Option<Duration> {
        self.sightings_of(id).map(|sighting| sighting.idle).min()
    }

    /// Like [`Observed::idle`], but a replica that no node knows has been silent for as long as they have served.
    pub(crate) fn silence(&self, id: i64) -> Duration {
        self.idle(id).unwrap_or(self.in_service)
    }

    /// Returns whether some node has been hearing a replica without interruption for this long.
    pub(crate) fn has_run_for(&self, id: i64, duration: Duration) -> bool {
        self.runs_of(id, duration).next().is_some()
    }

    /// Returns a replica's sightings at the nodes that have been hearing it without interruption for this long.
    pub(crate) fn runs_of(&self, id: i64, duration: Duration) -> impl Iterator<Item = &'a Sighting> {
        self.sightings_of(id).filter(move |sighting| is_running(sighting) && sighting.steady >= duration)
    }

    /// Returns the longest log that a replica may have, if it is responsive or is waiting for a role.
    pub(crate) fn returned(&self, id: i64) -> Option<&'a Heartbeat> {
        let is_open = self.sightings_of(id).any(may_be_current);
        // A member with a gap in its heartbeats counts as starting only if its restart is recorded. Otherwise the gap
        // means that its host is gone or hung, whatever its connection says, and its log may have grown since its last
        // heartbeat.
        let may_be_starting = self.has_restarted(id) || !self.group.sync_state_set.contains(&id);
        let is_back = is_open && (may_be_starting || self.is_responsive(id));
        self.possible_logs(id).max_by_key(|heartbeat| heartbeat.max_offset).filter(|_| is_back)
    }
}

/// Returns whether a sighting may be the latest word of a running process, even of one that is still starting.
pub(super) fn may_be_current(sighting: &Sighting) -> bool {
    sighting.link == Link::Open && sighting.age < STARTING_GAPS.end
}

/// Returns whether a sighting shows that the replica is running now.
pub(super) fn is_running(sighting: &Sighting) -> bool {
    sighting.link == Link::Open && sighting.age < sighting.heartbeat.gap_max()
}
