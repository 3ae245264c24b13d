//! Replication connections. A slave follows whichever process has the address that the nodes gave it.

use super::{Groups, Release, State};
use crate::dice::Dice;
use crate::host::{Host, Moment};
use crate::invariants::losses::Loss;
use crate::record::Record;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use storage::command::Name;

/// Either end closes a connection after this long without traffic.
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// A slave's end of a connection.
#[derive(Clone, Copy)]
pub(super) struct Upstream {
    /// The index of the replica at the other end.
    peer: usize,
    heard: Moment,
}

/// The other end.
pub(super) struct Downstream {
    pub(super) reported: Option<usize>,
    /// Reports on their way, with their arrival times.
    reports: VecDeque<(Moment, usize)>,
    /// The next offset to send.
    position: usize,
    /// The end of the log at the last transfer.
    target: usize,
    /// The last epoch at the handshake. 5.3.3 files all later messages under it.
    epoch: i32,
    /// For the invariants: this end has cut messages that it had sent.
    is_undercut: bool,
    heard: Moment,
}

impl Groups {
    /// Lets every replica accept, copy and acknowledge messages.
    pub(super) fn replicate(&mut self, now: Moment, record: &Record) {
        for index in 0..self.replicas.len() {
            self.close_broken_links(now, index);
        }
        for index in 0..self.replicas.len() {
            if self.dice.chance(50) && !self.is_idle {
                self.replicas[index].state().accept(now, self.dice.next());
            }
            self.dial(now, index);
            let upstream = self.replicas[index].state().process.upstream;
            if let Some(Upstream { peer, .. }) = upstream.filter(|link| self.can_talk(now, index, link.peer))
            {
                self.replicas[peer].state().transfer(now, &mut self.replicas[index].state(), &mut self.dice);
            }
        }
        for replica in self.replicas.iter().filter(|replica| replica.state().is_responsive()) {
            let mut state = replica.state();
            state.commit_if_due(now);
            state.finish_role_change(now);
            let reporters = state.receive_reports(now);
            let messages = state.acknowledge(now);
            if !messages.is_empty() {
                record.lock().writable.acknowledged(&replica.shared.group, now);
            }
            record.lock().in_sync.acknowledged(&replica.shared.group, messages);
            reporters.into_iter().for_each(|id| state.grow_set(id));
        }
    }

    /// Returns the id of a running master that shows the nodes an earlier epoch than another replica does.
    pub(crate) fn seemingly_deposed(&self, group: &Name) -> Option<i64> {
        let latest = self.members(group).map(|replica| replica.state().store.last_epoch().number).max()?;
        let mut states = self.members(group).map(|replica| replica.state());
        states.find(|s| s.is_master() && s.settings.hides_epoch && s.store.last_epoch().number < latest)?.id
    }

    /// Does what the manual says about the two cases that keep a running slave out of the set. Returns whether there
    /// was one.
    pub(crate) fn unblock(&mut self, host: &Host) -> bool {
        let mut has_acted = false;
        for index in 0..self.replicas.len() {
            let mut state = self.replicas[index].state();
            if state.is_master() && state.store.last_epoch().start > state.store.log.len() {
                state.settings.min_in_sync = 1;
                has_acted = true;
            }
            // The nodes must have named the right master by now.
            let followed = state.process.upstream.map(|link| self.replicas[link.peer].shared.ha_address());
            if followed.is_some() && followed != state.process.source {
                drop(state);
                self.replicas[index].die(true);
                self.replicas[index].start(host);
                has_acted = true;
            }
        }
        has_acted
    }

    fn can_talk(&self, now: Moment, slave: usize, peer: usize) -> bool {
        now >= self.replicas[slave].stalled_until
            && [slave, peer].iter().all(|index| self.replicas[*index].state().is_responsive())
    }

    /// Closes a replica's end of each connection that is silent, or whose other end has closed.
    fn close_broken_links(&self, now: Moment, index: usize) {
        let mut state = self.replicas[index].state();
        let Some(id) = state.id.filter(|_| state.is_responsive()) else { return };
        for (number, other) in self.replicas.iter().enumerate() {
            if number == index || other.shared.group != self.replicas[index].shared.group {
                continue;
            }
            let other = other.state();
            let is_over =
                |is_open: bool, heard: Moment| !is_open && !other.has_vanished || now > heard + SILENCE_MAX;
            state.process.upstream.take_if(|link| {
                link.peer == number && is_over(other.process.slaves.contains_key(&id), link.heard)
            });
            let is_open = other.process.upstream.is_some_and(|link| link.peer == index);
            if let Some(slave) = other.id
                && state.process.slaves.get(&slave).is_some_and(|link| is_over(is_open, link.heard))
            {
                state.drop_slave(slave);
            }
        }
    }

    /// The handshake checks neither the peer's role nor its master epoch.
    fn dial(&mut self, now: Moment, index: usize) {
        let replica = &self.replicas[index];
        let source = {
            let mut state = replica.state();
            let is_ready = state.is_slave() && !state.process.buffer.delays_registration;
            if !is_ready || state.process.upstream.is_some() || now < state.process.next_dial {
                return;
            }
            state.process.next_dial = now + self.dice.ms(200, 1_500);
            state.process.source.clone()
        };
        let peer = self.replicas.iter().rposition(|other| Some(other.shared.ha_address()) == source);
        let Some(peer) = peer.filter(|peer| *peer != index && self.can_talk(now, index, *peer)) else {
            return;
        };
        // Its master has left id 0 in the routes.
        if replica.state().settings.may_act_as_master && self.replicas[peer].state().has_stepped_down() {
            replica.state().process.source = None;
            return;
        }
        let has_misfiled =
            self.members(&replica.shared.group).any(|member| member.state().store.has_misfiled);
        let (mut slave, mut master) = (replica.state(), self.replicas[peer].state());
        let common = slave.store.log.iter().zip(&master.store.log).take_while(|(a, b)| a == b).count();
        let before = slave.store.log.len();
        let offset = slave.store.truncate_for(&master.store, master.settings.release);
        let length = slave.store.log.len();
        slave.process.slaves.values_mut().for_each(|link| link.is_undercut |= link.position > length);
        if length != common && has_misfiled {
            slave.store.flaw = Some(Loss::UnrecordedEpoch);
        } else if let Some(flaw) = master.store.flaw.filter(|_| common < before) {
            slave.store.flaw = Some(if flaw == Loss::AllCopies { Loss::ShorterLog } else { flaw });
        }
        replica.shared.log(|| {
            format!(
                "follows {source:?} from {offset:?}; had {before}, {common} in common, flaw {:?}",
                slave.store.flaw
            )
        });
        slave.process.is_stuck = offset != Some(length) || length > master.store.log.len();
        let (Some(position), Some(id)) = (offset, slave.id) else { return };
        slave.process.upstream = Some(Upstream { peer, heard: now });
        master.drop_slave(id);
        let reports = [(now + self.dice.ms(100, 1_000), position)].into();
        let epoch = master.store.last_epoch().number;
        master.process.slaves.insert(
            id,
            Downstream {
                reported: None,
                reports,
                position,
                target: 0,
                is_undercut: false,
                epoch,
                heard: now,
            },
        );
    }
}

impl State {
    pub(super) fn close_links(&mut self) {
        self.process.source = None;
        self.process.upstream = None;
        while let Some(id) = self.process.slaves.keys().next() {
            self.drop_slave(*id);
        }
    }

    fn drop_slave(&mut self, id: i64) {
        let sets = &mut self.process.sets;
        if self.process.slaves.remove(&id).is_some() && sets.local.contains(&id) {
            sets.propose(&sets.local - &BTreeSet::from([id]));
            if self.settings.release == Release::V551 {
                sets.local.remove(&id);
            }
        }
    }

    /// Copying starts with the slave's first report, and a batch stays within one epoch.
    fn transfer(&mut self, now: Moment, slave: &mut Self, dice: &mut Dice) {
        let (id, store, end) = (slave.id.unwrap(), &self.store, self.max_offset());
        let Some(link) = self.process.slaves.get_mut(&id).filter(|link| link.reported.is_some()) else {
            return;
        };
        if link.is_undercut {
            slave.store.flaw = Some(Loss::DeposedSource);
        }
        let unsent = store.log.get(link.position..end).unwrap_or_default();
        let batch = usize::try_from(dice.within(0, 5).pow(3)).unwrap().min(unsent.len());
        if let Some(epoch) =
            store.epochs.iter().rfind(|epoch| epoch.start <= link.position).filter(|_| batch > 0)
        {
            if link.position != slave.store.log.len() {
                slave.process.upstream = None;
                return;
            }
            if self.settings.release == Release::V533 && epoch.number > link.epoch {
                slave.store.has_misfiled = true;
            } else {
                slave.store.record(*epoch);
            }
            slave.store.log.extend(&unsent[..batch.min(store.end_of(*epoch) - link.position)]);
            slave.store.confirmed = store.confirmed.min(slave.store.log.len());
            (link.position, link.target) = (slave.store.log.len(), end);
        }
        if link.position >= end {
            // Transfers without messages name the epoch of the handshake.
            let last = store.last_epoch();
            if last.number == link.epoch && last.start == slave.store.log.len() && !store.epochs.is_empty() {
                slave.store.record(last);
            }
            self.process.caught_up.insert(id, now);
        }
        let delay = if dice.chance(5) { dice.ms(100, 600) } else { Duration::ZERO };
        link.reports.push_back((now + delay, link.position));
        slave.process.upstream.iter_mut().for_each(|link| link.heard = now);
    }

    /// Returns the slaves that have reported.
    fn receive_reports(&mut self, now: Moment) -> BTreeSet<i64> {
        let mut reporters = BTreeSet::new();
        for (id, link) in &mut self.process.slaves {
            while let Some((_, offset)) = link.reports.front().copied().filter(|(at, _)| *at <= now) {
                link.reports.pop_front();
                (link.reported, link.heard) = (Some(offset), now);
                reporters.insert(*id);
            }
        }
        reporters
    }

    fn grow_set(&mut self, id: i64) {
        let link = &self.process.slaves[&id];
        let needed = self.store.confirmed.max(self.store.last_epoch().start).max(link.target);
        let proposes = self.is_master() || self.process.is_half_promoted;
        if proposes && !self.process.sets.local.contains(&id) && link.reported >= Some(needed) {
            self.process.sets.propose(&self.process.sets.local | &BTreeSet::from([id]));
        }
    }
}
