//! Derives the node id of a StatefulSet pod from its name.

use raft::{ID_STEP, Member, NodeId};

/// Returns the id that a pod uses at bootstrap: its ordinal plus one.
pub(super) fn first_id(pod_name: &str, given: Option<NodeId>, members: &[Member]) -> Result<NodeId, String> {
    let ordinal = pod_name.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse::<NodeId>().ok());
    let id = ordinal.map(|ordinal| ordinal.saturating_add(1)).filter(|id| *id < ID_STEP);
    let id = id.ok_or_else(|| {
        format!("podName={pod_name} is not NAME-ORDINAL with an ordinal from 0 to {}", ID_STEP - 2)
    })?;
    if let Some(given) = given.filter(|given| *given != id) {
        return Err(format!(
            "nodeId={given} conflicts with podName={pod_name}, which determines the id; remove nodeId"
        ));
    }
    if members.iter().any(|member| member.id == id) {
        return Ok(id);
    }
    Err(format!(
        "podName={pod_name} needs an entry with id {id} in members; list one member per replica (with Helm, set \
         `replicas`)"
    ))
}
