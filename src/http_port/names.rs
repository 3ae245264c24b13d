//! Keeps the names of topics and KV entries from a caller who may not read them, on the routes that stay open.

use crate::api::StatusView;
use crate::controller::GroupStatus;
use crate::node::RunningNode;
use crate::security::access::{AclMode, Credential};
use raft::AlertCode;

const ADVICE: &str = "With a user's credentials, `raft-namesrv alerts` shows the names and what to do";

fn may_read(running: &RunningNode, caller: &Credential) -> bool {
    running.server.access().lets_read(caller, &running.node.table())
}

/// The groups were read behind a barrier, so this node's tables can judge the caller.
pub(super) fn withhold_in_groups(running: &RunningNode, caller: &Credential, groups: &mut [GroupStatus]) {
    if may_read(running, caller) {
        return;
    }
    for group in groups {
        group.hidden_topics.clear();
        group.uncopied_topics.iter_mut().for_each(|uncopied| uncopied.topics.clear());
    }
}

/// `status` may be that of another member, whose callers a node that lags cannot judge.
pub(super) fn withhold_in_status(running: &RunningNode, caller: &Credential, status: &mut StatusView) {
    let is_closed = status.acl_mode == Some(AclMode::Enforce) && status.acl_open_reads != Some(true);
    let can_judge = *caller == Credential::OfNode
        || status.node_id == running.node.status().node_id
        || *caller != Credential::None && running.node.is_current();
    if may_read(running, caller) && (can_judge || !is_closed) {
        return;
    }
    for alert in &mut status.alerts {
        let names_follow = match alert.code {
            AlertCode::HiddenTopics => ". Run `",
            AlertCode::JavaKvFile => ". The entries: ",
            _ => continue,
        };
        // Another release may word it differently.
        let before = alert.text.split_once(names_follow).map_or(&*alert.key, |(before, _)| before);
        alert.text = format!("{before}. {ADVICE}");
    }
    status.alert = status.alerts.iter().map(|alert| &*alert.text).collect::<Vec<_>>().join("; ");
}
