//! The rules of starts: which process is the node that it says it is, and what the operator learns of one that is not.

use super::authorize::{is_member, replacement};
use super::node_info::{COUNTS_STARTS, NodeInfo};
use super::start_exchange::Stated;
use crate::api::{AlertKey, NodeId};
use crate::local::{LocalNode, StartRefusal};
use crate::util::blocking;
use std::io;
use std::sync::Arc;
use storage::marker::{Outdated, OutdatedStart, SeenStart};

/// Whether this node and a peer both count their starts; otherwise neither states one.
pub(super) fn both_count(local: &LocalNode, peer: &NodeInfo) -> bool {
    local.starts.own().is_some() && peer.capabilities & COUNTS_STARTS != 0
}

/// What this node states of its own start.
pub(super) fn state(local: &LocalNode) -> io::Result<Stated> {
    let start = local.starts.own().ok_or_else(|| io::Error::other("this node counts no starts"))?;
    Ok(Stated { start, outdated: local.starts.outdated() })
}

/// Whether the process of a peer is checked: only members take part in Raft.
pub(super) fn is_checked(local: &LocalNode, peer: &NodeInfo) -> bool {
    is_member(local, peer)
}

/// Keeps on disk which start of a node is known now.
pub(super) fn save_seen(local: &Arc<LocalNode>, id: NodeId) {
    let node = Arc::clone(local);
    local.lifecycle.tasks.spawn(async move {
        let saved = blocking(move || node.starts.save_seen(id, node.directory.as_ref())).await;
        if let Err(e) = saved {
            tracing::warn!("the newest start of node {id} cannot be noted: {e}");
        }
    });
}

/// Refuses a process that says itself that it may not take part any more. Forgets it, or the one before it that was found
/// out, if that was accepted before, on disk too: the node itself must not be taken for the one that went back.
pub(super) fn refuse_outdated(
    local: &Arc<LocalNode>,
    info: &NodeInfo,
    stated: &Stated,
    place: &str,
) -> Result<(), StartRefusal> {
    let Some(outdated) = stated.outdated else { return Ok(()) };
    let processes = [stated.start.process, outdated.process];
    let is_saved = |seen: &SeenStart| seen.node_id == info.node_id && processes.contains(&seen.process);
    if local.starts.forget(info.node_id, processes) || local.directory.seen_starts().iter().any(is_saved) {
        save_seen(local, info.node_id);
    }
    Err(refuse(local, info.node_id, StartRefusal::Outdated(outdated.why), place))
}

/// A peer refused this node's process: what that proves of this node's directory stays.
pub(crate) fn refused_by_peer(local: &Arc<LocalNode>, peer: NodeId, refusal: StartRefusal) {
    match refusal.outdates() {
        Some(why) => {
            if let Some(at) = local.starts.set_outdated(why) {
                tracing::error!("node {peer} refuses this node for good: {refusal}");
                report_outdated(local, why);
                save_outdated(local, at);
            }
        }
        None => local.alerts.raise_expiring(
            AlertKey::RefusedBy(peer),
            format!(
                "node {peer} refuses this process of node {0}: {refusal}. If the other one is node {0}, stop this process and \
                 delete its data directory. If the other one runs on a copy, stop both. {1}",
                local.id(),
                replace(local.id(), &local.address_to_show())
            ),
        ),
    }
}

fn save_outdated(local: &Arc<LocalNode>, at: OutdatedStart) {
    let directory = Arc::clone(&local.directory);
    local.lifecycle.tasks.spawn(async move {
        if let Err(e) = blocking(move || directory.save_outdated(at)).await {
            tracing::warn!("that the data directory is outdated cannot be noted in it: {e}");
        }
    });
}

/// Raises the alert, when the directory was outdated already.
pub(crate) fn report(local: &LocalNode) {
    if let Some(outdated) = local.starts.outdated() {
        report_outdated(local, outdated.why);
    }
}

fn report_outdated(local: &LocalNode, why: Outdated) {
    let me = local.id();
    let text = match why {
        Outdated::OlderCopy => format!(
            "the data directory of this node, {me}, is an older copy or has lost synced writes: other nodes saw votes, \
             entries or starts that it does not have, so it takes no part in Raft any more. {}",
            replace(me, &local.address_to_show())
        ),
        Outdated::RunsTwice => format!(
            "another process ran as node {me} at the address of that node, so this one is on a copy of its data directory \
             and takes no part in Raft any more: stop this process. A further node needs an empty data directory and an id \
             never used before"
        ),
    };
    local.alerts.raise(AlertKey::Fenced, text);
}

/// Tells the operator of a process that this node refuses. `place`: where it is.
pub(crate) fn refuse(local: &LocalNode, id: NodeId, refusal: StartRefusal, place: &str) -> StartRefusal {
    let address = local.members.load().contact(id).map(|contact| contact.address.clone());
    let address = address.unwrap_or_else(|| "HOST:PEERPORT".to_owned());
    let text = match refusal {
        StartRefusal::RunsTwice
        | StartRefusal::Outdated(Outdated::RunsTwice)
        | StartRefusal::Replaced
        | StartRefusal::AnotherAnswers => format!(
            "two processes call themselves node {id}, and the one that {place} gets no Raft traffic: {refusal}. Stop the \
             one that runs on a copy of the data directory; node {id} itself belongs at {address}"
        ),
        StartRefusal::OlderStart { .. }
        | StartRefusal::OlderVote { .. }
        | StartRefusal::OlderLog { .. }
        | StartRefusal::Outdated(Outdated::OlderCopy) => format!(
            "node {id}, which {place}, runs on an older copy of its data directory or lost synced writes, so it gets no \
             Raft traffic: {refusal}. {}",
            replace(id, &address)
        ),
    };
    local.alerts.raise_expiring(AlertKey::IncarnationOf(id), text);
    refusal
}

/// A voter that has forgotten what it acknowledged may not vote again.
fn replace(id: NodeId, address: &str) -> String {
    format!(
        "Put the newest data directory back, or replace the node: with a majority of the voters up (start the others \
         first), stop it, empty its data directory, {}",
        replacement(id, address)
    )
}
