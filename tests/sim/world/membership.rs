//! Machines that join and leave a run.

use super::World;
use crate::failures::missed_bound;
use crate::node::SimNode;
use crate::runbooks::Runbook;
use raft::NodeId;
use std::time::Duration;

/// Time limit for a runbook in an undisturbed cluster.
const DONE_WITHIN: Duration = Duration::from_secs(40);

impl World {
    /// Adds a machine with an empty disk.
    pub(crate) fn add_node(&mut self, id: NodeId) -> &mut SimNode {
        self.nodes.push(SimNode::new(id, self.nodes[0].setup, &self.network, &self.record));
        self.record.lock().reachability.roster.in_transit.insert(id);
        self.update_address_lists();
        self.node(id)
    }

    pub(crate) fn discard_node(&mut self, id: NodeId) {
        self.node(id).power_cut(0);
        self.nodes.retain(|node| node.id != id);
        self.reporting_since.remove(&id);
        self.update_address_lists();
    }

    pub(crate) fn has_node(&self, id: NodeId) -> bool {
        self.nodes.iter().any(|node| node.id == id)
    }

    fn update_address_lists(&mut self) {
        let nodes: Vec<_> = self.nodes.iter().map(|node| node.id).collect();
        self.record.lock().reachability.roster.nodes.clone_from(&nodes);
        for node in nodes {
            self.brokers.iter_mut().for_each(|broker| broker.connect_to(node, &self.outside));
            self.groups.replicas.iter_mut().for_each(|replica| replica.connect_to(node, &self.outside));
        }
    }

    pub(super) fn finish(&mut self, mut runbook: Runbook) -> Result<(), String> {
        let latest = self.now + DONE_WITHIN + 4 * self.extra_time;
        while let Some(step) = runbook.pending() {
            if self.now > latest {
                return Err(missed_bound(format!("the operator is stuck at {step}")));
            }
            runbook.step(self);
            self.step()?;
        }
        Ok(())
    }
}
