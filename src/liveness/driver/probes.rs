//! The part of the handle that the task which probes brokers uses.

use super::Liveness;
use crate::liveness::probe_addresses::probe_address;
use crate::liveness::{ProbeEnd, ProbeOptions, ProbeTarget, ProbeVerdict, SessionId, SessionsFull, Strength};
use core::net::IpAddr;
use std::time::Duration;
use storage::RouteInfo;
use storage::route_info::BrokerKey;
use tokio::sync::mpsc;

impl Liveness {
    /// Switches probing on, and returns the targets as they appear. Only the first call gets them.
    pub(crate) fn start_probing(&self, options: ProbeOptions) -> mpsc::UnboundedReceiver<ProbeTarget> {
        let (sender, targets) = mpsc::unbounded_channel();
        self.driver.tracker.lock().freezes.options = options;
        self.driver.probe_targets.get_or_init(|| sender);
        targets
    }

    /// Like [`Self::heartbeat`], for a connection from `peer`. Starts probing the broker if it qualifies.
    pub(crate) fn heartbeat_from(
        &self,
        session: SessionId,
        peer: IpAddr,
        broker: &BrokerKey,
        strength: Strength,
        table: &RouteInfo,
    ) -> Result<(), SessionsFull> {
        self.heartbeat(session, broker, strength)?;
        if let Some(targets) = self.driver.probe_targets.get()
            && let Some(address) =
                probe_address(&broker.address, peer, |ip| self.driver.own_addresses.contains(ip))
            && let Some(target) = self.driver.tracker.lock().freezes.offer(session, address, broker, table)
        {
            // If the receiver is gone, the node is stopping.
            let _ = targets.send(target);
        }
        Ok(())
    }

    /// Starts a probe. Returns `false` if the target needs no more.
    pub(crate) fn begin_probe(&self, target: &ProbeTarget, table: &RouteInfo) -> bool {
        self.driver.with(|tracker| tracker.begin_probe(target, table))
    }

    /// Judges an unanswered probe.
    pub(crate) fn judge_probe(
        &self,
        target: &ProbeTarget,
        has_new_connection: bool,
        table: &RouteInfo,
    ) -> ProbeVerdict {
        self.driver.with(|tracker| tracker.judge_probe(target, has_new_connection, table))
    }

    /// Ends a probe, and returns the time until the next one.
    pub(crate) fn end_probe(&self, target: &ProbeTarget, end: ProbeEnd) -> Duration {
        self.driver.with(|tracker| tracker.end_probe(target, end))
    }

    /// Counts the brokers that answered their last probe.
    pub(crate) fn brokers_answering(&self) -> usize {
        self.driver.with(|tracker| tracker.freezes.answering())
    }
}
