//! Runs in which the nodes are 200 ms of round trip apart throughout. Without faults they hold no election, and fail
//! no write.

use super::World;
use super::maintenance::SETTLES_WITHIN;
use crate::brokers::Broker;
use crate::roster::Roster;
use std::time::Duration;

/// The usual latency comes on top, which is at least 4 ms.
pub(super) const ONE_WAY: Duration = Duration::from_millis(96);
/// Extra time for the handshakes of a new leader.
pub(super) const MARGIN: Duration = Duration::from_secs(3);
const STEADY_FOR: Duration = Duration::from_secs(5);

pub(crate) fn is_distant(seed: u64) -> bool {
    seed % 10 == 9 && Roster::founding(seed).nodes.len() > 1
}

impl World {
    pub(super) fn keep_the_leader(&mut self) -> Result<(), String> {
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
            return Err(format!("distant nodes held an election after {began:?}, without a fault"));
        }
        let mut observed = self.record.lock();
        observed.occurred("distant nodes");
        if let Some(sent) = observed.last_failed_write.filter(|sent| *sent >= began) {
            return Err(format!("distant nodes failed a write of {sent:?}"));
        }
        match observed.failed_registrations.iter().find(|(sent, ..)| *sent >= began) {
            Some((sent, node, remark)) => {
                Err(format!("distant node {node} failed a registration of {sent:?}: {remark}"))
            }
            None => Ok(()),
        }
    }
}
