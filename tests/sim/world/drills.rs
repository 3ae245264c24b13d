//! A switchover before the first message, as in a failover drill. The brokers do not record its epoch, and the nodes must
//! protect the later messages as in any other epoch.

use super::World;
use crate::controlled::Profile;
use raft_namesrv::test_kit;
use std::time::Duration;
use storage::command::Name;

const WITHIN: Duration = Duration::from_secs(30);
/// For some messages, and for a heartbeat that shows them.
const TRAFFIC: Duration = Duration::from_secs(3);

/// What happens to the master some time after the drill.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Failure {
    /// It has confirmed messages without its slave, in a group with `allAckInSyncStateSet=true`.
    DiesAheadInSafeGroup,
    DiesAhead,
    /// It is alone in the set, and returns with less than its slave has.
    LosesPower,
}

impl Failure {
    pub(crate) const ALL: [Self; 3] = [Self::DiesAheadInSafeGroup, Self::DiesAhead, Self::LosesPower];

    pub(crate) fn run_after_drill(self, number: u64, verbose: bool) -> Result<(), String> {
        let profile =
            if matches!(self, Self::DiesAheadInSafeGroup) { Profile::AllAck } else { Profile::Defaults };
        let (seed, mut world) = World::with_one_group(number, 2, profile, verbose);
        world.groups.is_idle = true;
        world.bootstrap(seed)?;
        let group = world.groups.names[0].clone();
        world.drill(&group)?;
        world.fail_after_drill(&group, self).map_err(|error| format!("{error} ({self:?})"))
    }
}

impl World {
    fn drill(&mut self, group: &Name) -> Result<(), String> {
        let name = group.clone();
        let command = self
            .node(self.leader())
            .ask(|running| async move { test_kit::switch_over(&running, &name, None).await });
        self.await_reply(command.unwrap())??;
        self.await_groups("after the drill")?;
        self.groups.is_idle = false;
        self.calm(TRAFFIC)?;
        let master = self.groups.replicas[self.master_of(group).unwrap()].state();
        let is_unrecorded = master.store.shown_epoch() < master.master_epoch();
        is_unrecorded.then_some(()).ok_or_else(|| "the master has recorded the drill's epoch".to_owned())
    }

    fn fail_after_drill(&mut self, group: &Name, failure: Failure) -> Result<(), String> {
        let (master, slave) = self.master_of(group).zip(self.slave_of(group)).unwrap();
        let view = |world: &Self| world.record.lock().epochs.newest(group);
        if matches!(failure, Failure::LosesPower) {
            self.groups.is_idle = true;
            self.calm(TRAFFIC)?;
        } else {
            self.groups.replicas[master].state().lose_all_proposals();
        }
        self.groups.replicas[slave].stall_until(self.now + 4 * WITHIN);
        self.groups.replicas[slave].state().break_link();
        self.calm(TRAFFIC)?;

        let before = view(self);
        self.groups.replicas[master].die(true);
        if matches!(failure, Failure::LosesPower) {
            self.groups.replicas[master].state().store.lose_tail(1);
            self.calm(TRAFFIC)?;
            self.groups.replicas[master].start(&self.outside);
        }
        self.await_check("until the nodes decided", WITHIN, |world| {
            let now = view(world);
            let awaits_return = now.master.is_none() && matches!(failure, Failure::LosesPower);
            (now.master_epoch > before.master_epoch && !awaits_return).then_some(()).ok_or(format!("{now:?}"))
        })?;

        let winner = self.master_of(group);
        let has_alert = self.record.lock().occurrences.contains_key("unclean election");
        let is_right = match failure {
            Failure::DiesAheadInSafeGroup => winner.is_none(),
            Failure::DiesAhead | Failure::LosesPower => winner == Some(slave) && has_alert,
        };
        is_right
            .then_some(())
            .ok_or_else(|| format!("{before:?} became {:?} (alert: {has_alert})", view(self)))
    }
}
