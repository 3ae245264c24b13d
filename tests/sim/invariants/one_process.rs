//! Kills and power cuts never cause a node to be refused or fenced. Only restoring an older copy of a data
//! directory does.

use crate::node::SimNode;
use raft::{Alert, AlertKey, NodeId};
use std::time::Duration;

/// Refusals raise alerts that last ten seconds, so checks at this interval miss few of them.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Refusal alerts have cleared after this time.
pub(crate) const ALERT_DURATION: Duration = Duration::from_secs(11);

/// Whether either side of a refusal raised this alert.
fn is_refusal(alert: &Alert) -> bool {
    matches!(
        AlertKey::decode(&alert.key),
        AlertKey::Fenced | AlertKey::RefusedBy(_) | AlertKey::IncarnationOf(_)
    )
}

/// `older_copy` is the node that runs on an older copy, if any. Its peers are expected to raise alerts about
/// it.
pub(crate) fn check(nodes: &[SimNode], older_copy: Option<NodeId>, alerts_count: bool) -> Result<(), String> {
    for (node, id) in nodes.iter().map(|node| (node, node.id)).filter(|(_, id)| Some(*id) != older_copy) {
        if let Some(why) = node.fenced_reason() {
            return Err(format!("the data directory of node {id} was fenced: {why:?}"));
        }
        let alerts = node.alerts();
        if alerts_count && let Some(alert) = alerts.into_iter().find(is_refusal) {
            return Err(format!("node {id} raised an alert: {}", alert.text));
        }
    }
    Ok(())
}
