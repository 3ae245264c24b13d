//! Compares this node's `aclMode` with those of the other members, because one node that admits an unsigned change admits
//! it for all. A node without a mode of its own enforces while most other voters do, and any difference raises an alert.

use crate::api::StatusView;
use crate::namesrv::service::Preparation;
use crate::node::RunningNode;
use crate::node::data_directory::{INHERITED_ACL_FILE, replace_file};
use crate::security::access::{AclMode, Inherited};
use raft::util::{join_all, on_thread};
use raft::{AlertKey, NodeId, Phase};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const INTERVAL: Duration = Duration::from_secs(2);
/// The HTTP port serves the tables of a node that is still catching up.
const INTERVAL_AT_START: Duration = Duration::from_millis(250);
/// The timeout for a member's status, beyond its round trip.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns what the node had inherited when it last ran, which holds until it hears the others.
pub(in crate::run) async fn last_inherited(data: &Path) -> Inherited {
    let path = data.join(INHERITED_ACL_FILE);
    let read = move || serde_json::from_slice(&std::fs::read(path).ok()?).ok();
    on_thread(read).await.ok().flatten().unwrap_or_default()
}

/// Runs until the task is dropped.
pub(in crate::run) async fn watch(running: RunningNode, data: PathBuf) {
    let mut others = Others::default();
    let mut states = running.node.state();
    loop {
        let has_recovered = states.borrow().phase == Phase::Recovered;
        if running.node.table().user_count() > 0 {
            compare(&running, &mut others, &data).await;
        }
        if has_recovered {
            running.service.end_preparation(Preparation::AclMode);
            sleep(INTERVAL).await;
        } else {
            drop(timeout(INTERVAL_AT_START, states.wait_for(|state| state.phase == Phase::Recovered)).await);
        }
    }
}

async fn compare(running: &RunningNode, others: &mut Others, data: &Path) {
    let status = running.node.status();
    let members = || status.members.iter().filter(|known| known.member.id != status.node_id);
    let ask =
        |id| running.status_of(id, false, Instant::now() + running.node.round_trip(id) + STATUS_TIMEOUT);
    let heard: Vec<StatusView> =
        join_all(members().map(|known| ask(known.member.id))).await.into_iter().flatten().collect();
    let voters: Vec<NodeId> = members().filter(|known| known.voter).map(|known| known.member.id).collect();
    let before = running.server.access().inherited;
    let inherited = others.review(&voters, heard.iter().map(|other| (other.node_id, asked_for_by(other))));
    if let Some((before, now)) = before.zip(inherited).filter(|(before, now)| before != now) {
        running.server.inherit(now);
        if let Err(error) = replace_file(data, INHERITED_ACL_FILE, json!(now).to_string().into_bytes()).await
        {
            tracing::warn!(%error, "cannot write {INHERITED_ACL_FILE} in the data directory; set aclMode on this node");
        }
        if now == Inherited::Nothing {
            tracing::warn!("most other voters no longer have aclMode=enforce, so this node only warns again");
        } else if before == Inherited::Nothing {
            tracing::warn!(
                "most other voters have aclMode=enforce, so this node enforces too; set aclMode on it"
            );
        }
    }
    let mut modes = BTreeMap::from([(status.node_id, running.server.access().mode())]);
    modes.extend(heard.iter().filter_map(|other| Some((other.node_id, other.acl_mode?))));
    if modes.values().any(|mode| *mode != modes[&status.node_id]) {
        let listed: Vec<_> =
            modes.iter().map(|(id, mode)| format!("{} at node {id}", mode.as_str())).collect();
        let text = format!(
            "aclMode is {}, and what one node admits reaches all. Give the nodes the same aclMode",
            listed.join(", ")
        );
        running.node.raise_alert(AlertKey::AclModes, text);
    }
}

/// Returns what a member's own settings enforce. What it has inherited does not count, or it could never end.
fn asked_for_by(member: &StatusView) -> Inherited {
    match (member.acl_mode, member.acl_mode_inherited, member.acl_open_reads) {
        (Some(AclMode::Enforce), false, Some(false)) => Inherited::Everything,
        (Some(AclMode::Enforce), false, _) => Inherited::Changes,
        _ => Inherited::Nothing,
    }
}

/// The last answer of each other voter.
#[derive(Default)]
struct Others(BTreeMap<NodeId, Inherited>);

impl Others {
    /// Returns the most that a majority enforces, or `None` if no voter has answered. The majority is of those that
    /// answer now, or of all that ever did, so that the failure of a node opens nothing.
    fn review(
        &mut self,
        voters: &[NodeId],
        heard: impl Iterator<Item = (NodeId, Inherited)>,
    ) -> Option<Inherited> {
        let heard: BTreeMap<_, _> = heard.filter(|(id, _)| voters.contains(id)).collect();
        self.0.retain(|id, _| voters.contains(id));
        self.0.extend(&heard);
        let of_majority = |answers: &BTreeMap<NodeId, Inherited>| {
            let mut sorted: Vec<_> = answers.values().copied().collect();
            sorted.sort_unstable();
            sorted.get(sorted.len().checked_sub(1)? / 2).copied()
        };
        of_majority(&heard).max(of_majority(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Inherited::{Changes, Everything, Nothing};

    #[test]
    fn majority_of_the_other_voters_decides_and_a_failure_opens_nothing() {
        let mut others = Others::default();
        let mut review =
            |voters: &[NodeId], heard: &[(NodeId, Inherited)]| others.review(voters, heard.iter().copied());
        assert_eq!(review(&[2, 3], &[]), None);
        assert_eq!(review(&[2, 3], &[(9, Everything)]), None, "a learner counted");
        assert_eq!(review(&[2, 3], &[(2, Everything), (3, Nothing)]), Some(Nothing));
        assert_eq!(review(&[2, 3], &[(2, Everything), (3, Changes)]), Some(Changes));
        assert_eq!(review(&[2, 3, 4], &[(2, Everything), (3, Everything), (4, Nothing)]), Some(Everything));
        assert_eq!(review(&[2, 3, 4], &[(4, Nothing)]), Some(Everything));
        assert_eq!(review(&[2, 3, 4], &[]), Some(Everything));
        assert_eq!(review(&[2, 4], &[(4, Nothing)]), Some(Nothing));
    }
}
