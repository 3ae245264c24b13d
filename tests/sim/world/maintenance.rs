//! Planned work on the nodes of a healthy cluster.

use super::World;
use crate::dice::Dice;
use crate::disk::SLOW_WRITE_MAX;
use crate::failures::missed_bound;
use crate::network::{HostId, client_address};
use raft::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// A host that takes no other part in the run.
const PROBING_HOST: HostId = 99;
/// Time for stalled writes and lost packets to arrive, and for the nodes to catch up.
pub(super) const SETTLES_WITHIN: Duration = SLOW_WRITE_MAX.saturating_mul(3);
/// A node opens its channels to a distant member in the course of three link probes.
const CONNECTED_WITHIN: Duration = Duration::from_secs(27);
const STOPS_WITHIN: Duration = Duration::from_secs(5);

impl World {
    /// A drained follower must refuse connections, and a stopping leader must hand over to another node.
    pub(super) fn stop_leader_beside_a_drained_node(&mut self, dice: &mut Dice) -> Result<(), String> {
        // A leader that hears too late who is ready may hand over to any voter.
        let lost_permille = std::mem::take(&mut self.network.lock().conditions.lost_permille);
        self.nodes.iter().for_each(|node| node.disk.set_steady(true));
        self.calm(if self.is_distant() { CONNECTED_WITHIN } else { SETTLES_WITHIN })?;

        let leader = self.leaders().next().ok_or("a healthy cluster has no leader")?;
        let mut followers: Vec<NodeId> = self.others(leader).collect();
        let drained = followers.remove(usize::from(dice.chance(50)));
        let outcome = self.node(drained).drain(false).ok_or("a healthy node cannot be drained")?;
        self.await_reply(outcome)??;
        self.check_refuses_clients(drained)?;

        self.node(leader).stop();
        let end = self.now + STOPS_WITHIN;
        let mut has_handed_over = false;
        while self.node(leader).is_up() || !has_handed_over {
            if self.leaders().any(|node| node == drained) {
                return Err(format!("node {leader} stopped and left the drained node {drained} to lead"));
            }
            if self.now > end {
                return Err(missed_bound(format!(
                    "node {leader} did not hand over and stop in {STOPS_WITHIN:?}"
                )));
            }
            has_handed_over |= self.leaders().any(|node| followers.contains(&node));
            self.step()?;
        }

        self.calm(dice.ms(100, 500))?;
        let now = self.now;
        self.node(leader).start(now);
        self.node(drained).undrain();
        self.nodes.iter().for_each(|node| node.disk.set_steady(false));
        self.network.lock().conditions.lost_permille = lost_permille;
        Ok(())
    }

    pub(super) fn leaders(&self) -> impl Iterator<Item = NodeId> {
        let statuses = self.nodes.iter().filter_map(|node| node.status());
        statuses.filter(|status| status.leadership.leading).map(|status| status.node_id)
    }

    fn check_refuses_clients(&mut self, node: NodeId) -> Result<(), String> {
        let (network, clock) = (Arc::clone(&self.network), self.outside.clock);
        let (report, is_refused) = oneshot::channel();
        self.outside.spawn(async move {
            report.send(network.connect(PROBING_HOST, clock, &client_address(node), None).await.is_err())
        });
        if !self.await_reply(is_refused)? {
            return Err(format!("node {node} is drained but accepted a connection"));
        }
        self.record.occurred("refusal by a drained node");
        Ok(())
    }

    pub(super) fn await_reply<T>(&mut self, mut reply: oneshot::Receiver<T>) -> Result<T, String> {
        loop {
            match reply.try_recv() {
                Err(TryRecvError::Empty) => self.step()?,
                reply => return reply.map_err(|_| "a task ended without its reply".to_owned()),
            }
        }
    }
}
