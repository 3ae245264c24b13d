//! Runs in which the nodes are far apart throughout, as far as [the manual](../../../docs/sites.md) allows for their timeouts.
//! Without faults they hold no election, and fail no write.

use super::World;
use super::maintenance::SETTLES_WITHIN;
use crate::brokers::Broker;
use crate::failures::missed_bound;
use crate::host::{Moment, STEP};
use crate::roster::Roster;
use raft::Timing;
use std::time::Duration;

/// Extra time for the handshakes of a new leader.
pub(super) const MARGIN: Duration = Duration::from_secs(3);
const STEADY_FOR: Duration = Duration::from_secs(5);

/// How far apart the nodes are, and their timeouts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Distance {
    round_trip_ms: u64,
    pub(super) timing: Timing,
}

impl Distance {
    /// The rows of the manual's table.
    fn rows() -> [Self; 2] {
        let raised = Timing { election_min_ms: 500, election_max_ms: 1_000, ..Timing::default() };
        [Self { round_trip_ms: 100, timing: Timing::default() }, Self { round_trip_ms: 200, timing: raised }]
    }

    /// The distance at which the defaults still keep a leader, but are slow to replace it.
    pub(crate) fn at_the_limit() -> Self {
        Self { round_trip_ms: 200, timing: Timing::default() }
    }

    /// Every tenth seed is distant, and those alternate between the rows.
    pub(crate) fn of(seed: u64) -> Option<Self> {
        let [near, far] = Self::rows();
        let is_distant = seed % 10 == 9 && Roster::founding(seed).nodes.len() > 1;
        is_distant.then_some(if seed % 20 == 9 { near } else { far })
    }

    /// The usual latency comes on top, which is at least one step.
    pub(super) fn one_way(self) -> Duration {
        Duration::from_millis(self.round_trip_ms / 2) - STEP
    }
}

impl World {
    /// A run without any fault, in which there must be no election.
    pub(crate) fn run_undisturbed(mut self, seed: u64) -> Result<(), String> {
        self.bootstrap(seed)?;
        self.keep_the_leader().map(drop)
    }

    pub(super) fn write_without_failures(&mut self) -> Result<(), String> {
        let began = self.keep_the_leader()?;
        let mut observed = self.record.lock();
        observed.occurred("distant nodes");
        if let Some(sent) = observed.last_failed_write.filter(|sent| *sent >= began) {
            return Err(missed_bound(format!("distant nodes failed a write of {sent:?}")));
        }
        match observed.failed_registrations.iter().find(|(sent, ..)| *sent >= began) {
            Some((sent, node, remark)) => {
                Err(missed_bound(format!("distant node {node} failed a registration of {sent:?}: {remark}")))
            }
            None => Ok(()),
        }
    }

    /// Changes topics on a steady network. Returns when that began.
    fn keep_the_leader(&mut self) -> Result<Moment, String> {
        self.nodes.iter().for_each(|node| node.disk.set_steady(true));
        let lost_permille = std::mem::take(&mut self.network.lock().conditions.lost_permille);
        self.calm(SETTLES_WITHIN)?;
        let (term, began) = (self.highest_term(), self.now);
        for _ in 0..2 {
            self.brokers.iter().for_each(Broker::change_topic);
            self.calm(STEADY_FOR)?;
        }
        self.network.lock().conditions.lost_permille = lost_permille;
        self.nodes.iter().for_each(|node| node.disk.set_steady(false));
        if self.highest_term() != term {
            return Err(missed_bound(format!(
                "distant nodes held an election after {began:?}, without a fault"
            )));
        }
        Ok(began)
    }
}
