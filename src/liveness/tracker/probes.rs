//! Connects the probes of brokers with their sessions.

use super::Tracker;
use crate::liveness::{ProbeEnd, ProbeTarget, ProbeVerdict};
use std::time::Duration;
use storage::RouteInfo;

impl Tracker {
    pub(crate) fn begin_probe(&mut self, target: &ProbeTarget, table: &RouteInfo) -> bool {
        let is_open = self.sessions.last_heartbeat(target.session, &target.broker).is_some();
        self.freezes.begin(self.moment(), target, is_open, table)
    }

    pub(crate) fn judge_probe(
        &mut self,
        target: &ProbeTarget,
        has_new_connection: bool,
        table: &RouteInfo,
    ) -> ProbeVerdict {
        // A verdict outlasts the session, which this node may close as idle.
        if self.freezes.upholds(target, table) {
            return ProbeVerdict::Frozen;
        }
        match self.sessions.last_heartbeat(target.session, &target.broker) {
            Some(heartbeat) => {
                self.freezes.judge(self.moment(), target, has_new_connection, heartbeat, table)
            }
            None => ProbeVerdict::GiveUp,
        }
    }

    pub(crate) fn end_probe(&mut self, target: &ProbeTarget, end: ProbeEnd) -> Duration {
        self.freezes.end(self.clock.now.in_service, target, end)
    }
}
