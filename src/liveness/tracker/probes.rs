//! Connects the probes of brokers with their sessions and removals.

use super::Tracker;
use crate::liveness::{ProbeEnd, ProbeTarget, ProbeVerdict};
use std::time::Duration;
use storage::command::Cause;
use storage::route_info::BrokerKey;
use storage::{Change, RouteInfo};

impl Tracker {
    pub(crate) fn begin_probe(&mut self, target: &ProbeTarget, table: &RouteInfo) -> bool {
        let is_open = self.sessions.last_heartbeat(target.session, &target.broker).is_some();
        self.freezes.begin(self.moment(), target, is_open, table)
    }

    pub(crate) fn judge_probe(&mut self, target: &ProbeTarget, has_new_connection: bool) -> ProbeVerdict {
        let Some(heartbeat) = self.sessions.last_heartbeat(target.session, &target.broker) else {
            return ProbeVerdict::GiveUp;
        };
        let verdict = self.freezes.judge(self.moment(), target, has_new_connection, heartbeat);
        if verdict == ProbeVerdict::Frozen {
            let since = self.freezes.take_answer(target).unwrap_or_default().max(heartbeat);
            let change = self.sessions.freeze(target.session, &target.broker, since);
            self.changed(change);
        }
        verdict
    }

    pub(crate) fn end_probe(&mut self, target: &ProbeTarget, end: ProbeEnd) -> Duration {
        self.freezes.end(self.clock.now.in_service, target, end)
    }

    /// Gives silence as the cause for each broker that this node found frozen. Reports cannot tell a freeze from a close.
    pub(super) fn name_freezes(&self, change: &mut Change) {
        let (Change::RemoveBrokers(removals), Some(leader)) = (change, &self.leader) else { return };
        for removal in removals.brokers.iter_mut().filter(|removal| removal.cause == Cause::Disconnected) {
            let key = BrokerKey { cluster: removal.cluster.clone(), address: removal.address.clone() };
            // A broker that another node has heard since the verdict has woken.
            if let Some((since, lease)) = self.sessions.frozen.get(&key).zip(leader.leases.get(&key))
                && lease.idle_since() < *since + self.freezes.options.timeout
            {
                removal.cause = Cause::Expired { idle_ms: self.clock.now.idle_ms(*since) };
            }
        }
    }
}
