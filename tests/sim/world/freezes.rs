//! A frozen broker leaves the routes in time and returns. No fault of the probes or the nodes removes one that runs.

use super::World;
use crate::default_broker::{self, DefaultBroker, HOST_ID, PERIOD};
use crate::dice::Dice;
use crate::network::Filter;
use std::time::Duration;

/// The probe timeout, and time for the removal.
const LEAVES_WITHIN: Duration = Duration::from_secs(12);
/// Probes that failed during one disturbance succeed again within this time.
const PROBED_AGAIN_WITHIN: Duration = Duration::from_secs(18);

#[derive(Debug, Clone, Copy)]
pub(crate) enum Disturbance {
    ProbesDropped,
    ProbesRefused,
    /// The probes' path is cut just after the nodes have connected again to a broker that pauses.
    ProbesCutWhileOverdue,
    ProbersPaused,
    ProbersOverloaded,
    ShortFreeze,
}

impl Disturbance {
    pub(crate) const ALL: [Self; 6] = [
        Self::ProbesDropped,
        Self::ProbesRefused,
        Self::ProbesCutWhileOverdue,
        Self::ProbersPaused,
        Self::ProbersOverloaded,
        Self::ShortFreeze,
    ];

    /// Every seventh seed has one.
    pub(crate) fn of(seed: u64) -> Option<Self> {
        (seed % 7 == 3).then(|| Self::ALL[usize::try_from(seed / 7).unwrap() % Self::ALL.len()])
    }
}

impl World {
    pub(super) fn freeze_a_broker(&mut self, seed: u64, disturbance: Disturbance) -> Result<(), String> {
        let (mut dice, key) = (Dice::of(seed, "freeze", 0), default_broker::key());
        self.record.lock().notices.calm(None);
        let broker = DefaultBroker::start(&self.outside, &self.network, self.record.nodes());
        self.await_default_broker(true, "after it started", 2 * PERIOD)?;
        self.calm(dice.ms(1_000, 4_000))?;

        self.log(|| format!("{disturbance:?}"));
        self.record.occurred(&format!("{disturbance:?}"));
        self.disturb(disturbance, &broker, &mut dice)?;
        self.network.heal();
        self.calm(PROBED_AGAIN_WITHIN + dice.ms(0, 10_000))?;
        if let Some(at) = self.record.lock().last_removal.get(&key) {
            return Err(format!("a running broker was removed at {at:?} for {disturbance:?}"));
        }

        self.log(|| "the default broker freezes".into());
        broker.is_frozen.send_replace(true);
        self.await_default_broker(false, "after it froze", LEAVES_WITHIN)?;
        broker.is_frozen.send_replace(false);
        self.await_default_broker(true, "after it woke", PERIOD)?;
        self.calm(Duration::from_secs(2))?;
        broker.is_frozen.send_replace(true);
        self.await_default_broker(false, "after it froze again", LEAVES_WITHIN)
    }

    fn disturb(
        &mut self,
        disturbance: Disturbance,
        broker: &DefaultBroker,
        dice: &mut Dice,
    ) -> Result<(), String> {
        let (nodes, end) = (self.record.nodes(), self.now + dice.ms(13_000, 18_000));
        match disturbance {
            Disturbance::ProbesDropped => {
                nodes.iter().for_each(|node| self.network.filter(*node, HOST_ID, Filter::DropsAll))
            }
            Disturbance::ProbesRefused => nodes.iter().for_each(|node| self.network.refuse(*node, HOST_ID)),
            Disturbance::ProbesCutWhileOverdue => {
                broker.is_frozen.send_replace(true);
                self.calm(dice.ms(2_500, 3_500))?;
                nodes.iter().for_each(|node| self.network.filter(*node, HOST_ID, Filter::DropsAll));
            }
            Disturbance::ProbersPaused => {
                // The answers to the overdue probes arrive during the pause.
                broker.is_frozen.send_replace(true);
                self.calm(dice.ms(0, 5_000))?;
                self.nodes.iter_mut().for_each(|node| node.paused_until = end);
            }
            Disturbance::ProbersOverloaded => {
                while self.now < end {
                    let stall = dice.ms(100, 2_000);
                    self.nodes.iter_mut().for_each(|node| node.paused_until = self.now + stall);
                    self.calm(stall + dice.ms(20, 200))?;
                }
            }
            Disturbance::ShortFreeze => {
                broker.is_frozen.send_replace(true);
                self.calm(dice.ms(4_000, 7_000))?;
            }
        }
        broker.is_frozen.send_replace(false);
        self.calm(end.saturating_sub(self.now))
    }

    fn await_default_broker(&mut self, is_routed: bool, when: &str, within: Duration) -> Result<(), String> {
        let key = default_broker::key();
        self.await_check(when, within + self.extra_time, |world| {
            let wrong = world.nodes.iter().find(|node| world.record.lock().has(node.id, &key) != is_routed);
            let verb = if is_routed { "lacks" } else { "has" };
            wrong.map_or(Ok(()), |node| Err(format!("node {} {verb} the default broker", node.id)))
        })
    }
}
