//! Tracks which links between hosts are up.

use super::{HostId, Network};
use crate::host::{Moment, STEP};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Data that a partition held back arrives within this time after it heals.
const RECOVERY_TIME: Duration = Duration::from_secs(2);

/// A fault of one direction of calls, which leaves the other host's own connections alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filter {
    DropsAll,
    DropsLargePackets,
}

impl Filter {
    pub(super) fn drops(self, bytes: usize) -> bool {
        self == Self::DropsAll || bytes > 1_400
    }
}

#[derive(Default)]
pub(super) struct Paths {
    /// Links that are down, as (from, to).
    cuts: BTreeSet<(HostId, HostId)>,
    /// Links that are down and say so.
    pub(super) rejecting: BTreeSet<(HostId, HostId)>,
    /// Filters on the connections that the first host opens to the second.
    pub(super) filters: BTreeMap<(HostId, HostId), Filter>,
    powered_off: BTreeSet<HostId>,
    /// Hosts that are running but disconnected from everything.
    unplugged: BTreeSet<HostId>,
    /// When each host was last affected by a partition.
    last_cut: BTreeMap<HostId, Moment>,
}

impl Paths {
    pub(super) fn can_deliver(&self, from: HostId, to: HostId) -> bool {
        let off = |host_id| self.powered_off.contains(&host_id) || self.unplugged.contains(&host_id);
        !self.cuts.contains(&(from, to)) && !off(from) && !off(to)
    }

    pub(super) fn step(&mut self, now: Moment) {
        self.last_cut.extend(self.cuts.iter().flat_map(|(from, to)| [(*from, now), (*to, now)]));
        self.last_cut.extend(self.unplugged.iter().map(|host_id| (*host_id, now)));
    }
}

impl Network {
    /// Cuts a host's power. Its peers do not see their connections close.
    pub(crate) fn power_off(&self, host_id: HostId) {
        let mut inner = self.lock();
        inner.paths.powered_off.insert(host_id);
        inner.changed = true;
        inner.listeners.retain(|_, listener| listener.host_id != host_id);
        inner.close_all(host_id);
    }

    pub(crate) fn power_on(&self, host_id: HostId) {
        let mut inner = self.lock();
        inner.changed |= inner.paths.powered_off.remove(&host_id);
    }

    /// Disconnects a host from all others.
    pub(crate) fn unplug(&self, host_id: HostId) {
        let mut inner = self.lock();
        inner.changed |= inner.paths.unplugged.insert(host_id);
    }

    pub(crate) fn plug_in(&self, host_id: HostId) {
        let mut inner = self.lock();
        inner.changed |= inner.paths.unplugged.remove(&host_id);
    }

    pub(crate) fn cut(&self, from: HostId, to: HostId) {
        let mut inner = self.lock();
        inner.changed |= inner.paths.cuts.insert((from, to));
    }

    /// Resets the connections between two hosts and refuses new ones until [`Self::heal`], as a firewall or a stopped
    /// proxy does.
    pub(crate) fn reject(&self, a: HostId, b: HostId) {
        let (links, mut inner) = ([(a, b), (b, a)], self.lock());
        inner.paths.cuts.extend(links);
        inner.paths.rejecting.extend(links);
        let at = inner.now + STEP;
        for wire in inner.wires.values_mut().filter(|wire| links.contains(&wire.direction(0))) {
            (0..2).for_each(|end| wire.break_end(end, at));
        }
    }

    /// Refuses the connections that `from` opens to `to`, and silences the open ones, until [`Self::heal`].
    pub(crate) fn refuse(&self, from: HostId, to: HostId) {
        self.filter(from, to, Filter::DropsAll);
        self.lock().paths.rejecting.insert((from, to));
    }

    /// Filters the connections that `from` opens to `to`, until [`Self::heal`].
    pub(crate) fn filter(&self, from: HostId, to: HostId, filter: Filter) {
        self.lock().paths.filters.insert((from, to), filter);
    }

    pub(crate) fn heal(&self) {
        let mut inner = self.lock();
        inner.paths.filters.clear();
        inner.paths.cuts.clear();
        inner.paths.rejecting.clear();
        inner.paths.unplugged.clear();
        inner.changed = true;
    }

    pub(crate) fn heal_between(&self, a: HostId, b: HostId) {
        let mut inner = self.lock();
        inner.paths.cuts.retain(|cut| *cut != (a, b) && *cut != (b, a));
        inner.changed = true;
    }

    /// Whether both directions work.
    pub(crate) fn linked(&self, a: HostId, b: HostId) -> bool {
        let inner = self.lock();
        [(a, b), (b, a)]
            .iter()
            .all(|link| inner.paths.can_deliver(link.0, link.1) && !inner.paths.filters.contains_key(link))
    }

    /// Whether at least one direction works.
    pub(crate) fn half_linked(&self, a: HostId, b: HostId) -> bool {
        let inner = self.lock();
        inner.paths.can_deliver(a, b) || inner.paths.can_deliver(b, a)
    }

    /// Whether peers would see this host's connections close promptly: it was not partitioned recently, no
    /// node is unplugged, and packet loss is low.
    pub(crate) fn closes_are_seen_promptly(&self, host_id: HostId) -> bool {
        let inner = self.lock();
        let Paths { cuts, unplugged, last_cut, .. } = &inner.paths;
        let recently_cut = last_cut.get(&host_id).is_some_and(|at| inner.now < *at + RECOVERY_TIME);
        !recently_cut
            && unplugged.is_empty()
            && !cuts.iter().any(|(from, to)| *from == host_id || *to == host_id)
            && inner.is_healthy()
    }
}
