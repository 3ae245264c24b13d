//! A pod of a StatefulSet: which entry of the members is its own.

use raft::{Member, NodeId};

/// The ids of one pod differ by multiples of this: the pod with the ordinal 2 is node 3, then 103, then 203.
pub(crate) const POD_ID_STEP: NodeId = 100;

/// The id under which a pod bootstraps the cluster: its ordinal plus one.
pub(super) fn first_id(pod_name: &str, given: Option<NodeId>, members: &[Member]) -> Result<NodeId, String> {
    let ordinal = pod_name.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse::<NodeId>().ok());
    let id = ordinal.map(|ordinal| ordinal.saturating_add(1)).filter(|id| *id < POD_ID_STEP);
    let id = id.ok_or_else(|| {
        format!("podName={pod_name} is not NAME-ORDINAL with an ordinal from 0 to {}", POD_ID_STEP - 2)
    })?;
    if let Some(given) = given.filter(|given| *given != id) {
        return Err(format!("leave nodeId={given} out: podName={pod_name} decides the id"));
    }
    if members.iter().any(|member| member.id == id) {
        return Ok(id);
    }
    Err(format!(
        "give members one entry for each replica (with Helm: set `replicas`): podName={pod_name} needs an entry with the \
         id {id}"
    ))
}
