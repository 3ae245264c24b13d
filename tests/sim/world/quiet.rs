//! The phase in which nothing happens any more, and the cluster must [fall quiet](crate::invariants::quiet).

use super::World;
use crate::dice::Dice;
use crate::failures::missed_bound;
use crate::invariants::quiet::Causes;
use crate::invariants::topics;
use crate::wall_clock::SKEW_MAX_MS;
use raft_namesrv::test_kit;
use std::time::Duration;
use storage::command::{HEARTBEAT_TIMEOUT_DEFAULT_MS, Name};

/// The alert about a refused plain master lasts 90 s. A refusal must end before the broker expires, after 120 s.
const QUIET_WITHIN: Duration = Duration::from_secs(100);
/// Replicas register with the default timeout.
const REPLICA_TIMEOUT: Duration = Duration::from_millis(HEARTBEAT_TIMEOUT_DEFAULT_MS);
/// For the alerts that last minutes by design.
const FORGOTTEN_WITHIN: Duration = Duration::from_secs(130);
/// Long enough for two registrations on each connection.
const SILENT_FOR: Duration = Duration::from_secs(7);
/// Role notices slow down to one a minute, so a few runs with the controller listen for longer.
const LONG_SILENCE: Duration = Duration::from_secs(65);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl World {
    pub(super) fn fall_quiet(&mut self, seed: u64, limit: Duration) -> Result<(), String> {
        self.log(|| "the cluster is left alone".into());
        self.end_all_causes();
        let mut dice = Dice::of(seed, "quiet", 0);
        let silent_for =
            if dice.chance(10) && !self.groups.names.is_empty() { LONG_SILENCE } else { SILENT_FOR };
        let without_slaves = self.groups.names.last().filter(|_| dice.chance(50)).cloned();
        if let Some(group) = &without_slaves {
            self.await_groups("before the slaves stop")?;
            self.groups.kill_slaves(group);
        }
        if self.check_no_replaced_replica().is_err() {
            self.await_check(
                "before the quiet phase",
                REPLICA_TIMEOUT + limit,
                Self::check_no_replaced_replica,
            )?;
        }
        self.record.lock().noise.listen(self.now, without_slaves.clone());
        self.await_progress("after all brokers returned", limit)?;
        self.await_quiet(without_slaves.as_ref(), silent_for, true)?;
        self.await_check("in a quiet cluster", limit, |world| {
            topics::check_groups(&world.groups, &world.table())
        })?;
        // What lasts that long goes by the wall clock, so the hour need not be simulated. A node may have
        // gone on correcting its clock for a few seconds.
        self.record.lock().wall_clock.advance(Duration::from_millis(3_600_000 + SKEW_MAX_MS));
        self.await_quiet(without_slaves.as_ref(), silent_for, false)
    }

    /// A replica that is gone for good stays in the routes until its timeout if no node has trusted its close, and a new
    /// leader may grant it that timeout again.
    fn check_no_replaced_replica(&self) -> Result<(), String> {
        let table = self.table();
        let mut replicas = table.live_brokers().filter(|(_, live)| self.groups.names.contains(&live.broker));
        let is_gone =
            |address: &Name| !self.groups.current().any(|replica| replica.shared.address == *address);
        let gone = replicas.find(|(key, _)| is_gone(&key.address));
        gone.map_or(Ok(()), |(key, _)| {
            Err(format!("the replaced replica {} is still registered", key.address))
        })
    }

    fn end_all_causes(&mut self) {
        self.users.drain(..).for_each(|task| task.abort());
        self.record.lock().wall_clock.synchronize();
        self.network.lock().conditions.lost_permille = 0;
        self.nodes.iter().for_each(|node| node.disk.set_steady(true));
        for broker in &mut self.brokers {
            if !broker.is_alive() {
                broker.start(self.now, &self.outside, &self.network, &self.record);
            }
            broker.stop_splitting();
            self.nodes.iter().for_each(|node| broker.connect_to(node.id, &self.outside));
        }
    }

    fn await_quiet(
        &mut self,
        without_slaves: Option<&Name>,
        silent_for: Duration,
        is_within_the_hour: bool,
    ) -> Result<(), String> {
        let within = if is_within_the_hour { QUIET_WITHIN } else { FORGOTTEN_WITHIN };
        let latest = self.now + within + silent_for;
        loop {
            let drained = self.table().drains().map(|(name, _)| name.clone()).collect();
            let causes = Causes { drained, without_slaves: without_slaves.cloned(), is_within_the_hour };
            match self.find_noise(&causes, silent_for)? {
                None => return Ok(()),
                Some(noise) if self.now > latest => {
                    return Err(missed_bound(format!("the cluster is not quiet within {within:?}: {noise}")));
                }
                Some(_) => self.calm(POLL_INTERVAL)?,
            }
        }
    }

    fn find_noise(&mut self, causes: &Causes, silent_for: Duration) -> Result<Option<String>, String> {
        if let Err(noise) = self.record.lock().noise.check(self.now, silent_for) {
            return Ok(Some(noise));
        }
        for node in self.record.nodes() {
            let reply =
                self.node(node).ask(|running| async move { test_kit::alerts_and_marks(&running).await });
            let (alerts, marks) = self.await_reply(reply.ok_or_else(|| format!("node {node} is down"))?)?;
            if let Err(shown) = causes.check(&alerts, &marks) {
                return Ok(Some(format!("node {node} shows {shown}")));
            }
        }
        Ok(None)
    }
}
