//! A frozen master is suspended in time, and no longer than it is frozen, whatever happens to the nodes meanwhile. No
//! fault of the probes or the nodes suspends one that runs, and a freeze removes none.

use super::World;
use crate::default_broker::{self, CUT_PATH_FAILS_WITHIN, DefaultBroker, HOST_ID, NAME, PERIOD};
use crate::dice::Dice;
use crate::network::Filter;
use crate::node::SimNode;
use std::time::Duration;
use storage::outcome::Event;

/// The probe timeout, and time for the suspension.
const SUSPENDED_WITHIN: Duration = Duration::from_secs(12);
const RESUMED_WITHIN: Duration = Duration::from_secs(3);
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

/// What happens to the nodes during a suspension.
#[derive(Debug, Clone, Copy)]
enum Upheaval {
    LeaderKilled,
    AllRestarted,
    AllPaused,
    NodesPartitioned,
    BrokerUnreachable,
}

impl Upheaval {
    const ALL: [Self; 5] = [
        Self::LeaderKilled,
        Self::AllRestarted,
        Self::AllPaused,
        Self::NodesPartitioned,
        Self::BrokerUnreachable,
    ];
}

impl World {
    pub(super) fn freeze_a_broker(
        &mut self,
        seed: u64,
        disturbance: Disturbance,
        limit: Duration,
    ) -> Result<(), String> {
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
        if self.was_ever_suspended() {
            return Err(format!("a running broker was suspended for {disturbance:?}"));
        }

        self.log(|| "the default broker freezes".into());
        broker.is_frozen.send_replace(true);
        self.await_suspension(true, "after it froze", SUSPENDED_WITHIN)?;
        self.calm(dice.ms(0, 5_000))?;
        broker.is_frozen.send_replace(false);
        self.await_suspension(false, "after it woke", RESUMED_WITHIN)?;
        self.calm(Duration::from_secs(3))?;
        // If a registration were due at the waking, that alone would end the next suspension.
        let before = broker.registrations();
        // The period starts with the answer to a registration, which takes a round trip too.
        self.await_check("after it woke", PERIOD + Duration::from_secs(1), |_| {
            (broker.registrations() > before)
                .then_some(())
                .ok_or("the default broker does not register".into())
        })?;
        broker.is_frozen.send_replace(true);
        self.await_suspension(true, "after it froze again", SUSPENDED_WITHIN)?;
        let upheaval = Upheaval::ALL[usize::try_from(seed / 7).unwrap() % Upheaval::ALL.len()];
        self.wake_during(upheaval, &broker, &mut dice, limit)?;
        if let Some(at) = self.record.lock().last_removal.get(&key) {
            return Err(format!("the default broker was removed at {at:?}, before its timeout"));
        }
        let _leaving = broker.stop(&self.outside, self.leader());
        self.await_default_broker(false, "after it unregistered", limit)
    }

    fn wake_during(
        &mut self,
        upheaval: Upheaval,
        broker: &DefaultBroker,
        dice: &mut Dice,
        limit: Duration,
    ) -> Result<(), String> {
        self.log(|| format!("{upheaval:?}"));
        let (nodes, leader, end) = (self.record.nodes(), self.leader(), self.now + dice.ms(2_000, 5_000));
        match upheaval {
            Upheaval::LeaderKilled => self.node(leader).kill(),
            Upheaval::AllRestarted => self.nodes.iter_mut().for_each(SimNode::kill),
            Upheaval::AllPaused => self.nodes.iter_mut().for_each(|node| node.paused_until = end),
            Upheaval::NodesPartitioned => {
                nodes.iter().for_each(|from| self.others(*from).for_each(|to| self.network.cut(*from, to)));
            }
            Upheaval::BrokerUnreachable => {
                nodes.iter().for_each(|node| self.network.filter(*node, HOST_ID, Filter::DropsAll));
            }
        }
        self.calm(dice.ms(0, 2_000))?;
        broker.is_frozen.send_replace(false);
        self.calm(end.saturating_sub(self.now))?;
        let mut within = RESUMED_WITHIN;
        if matches!(upheaval, Upheaval::BrokerUnreachable) {
            within += CUT_PATH_FAILS_WITHIN;
        } else {
            let now = self.now;
            self.network.heal();
            self.nodes.iter_mut().filter(|node| !node.is_up()).for_each(|node| node.start(now));
            self.await_progress(&format!("after {upheaval:?}"), limit)?;
        }
        self.await_suspension(false, &format!("after it woke during {upheaval:?}"), within)?;
        self.network.heal();
        Ok(())
    }

    fn was_ever_suspended(&self) -> bool {
        let is_suspension =
            |event: &Event| matches!(event, Event::Cluster(event) if event.process().is_some());
        let mut tables = self.nodes.iter().filter_map(SimNode::node).map(|node| node.table());
        tables.any(|table| table.change_feed().any(|record| is_suspension(&record.event)))
    }

    fn await_suspension(&mut self, wanted: bool, when: &str, within: Duration) -> Result<(), String> {
        self.await_check(when, within + self.extra_time, |world| {
            let is_suspended =
                |node: &SimNode| node.node().map(|node| node.table().suspension(NAME).is_some());
            let wrong = world.nodes.iter().find(|node| is_suspended(node) != Some(wanted));
            let state = if wanted { "is not suspended" } else { "stays suspended" };
            wrong.map_or(Ok(()), |node| Err(format!("the default broker {state} at node {}", node.id)))
        })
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
