//! Decides whether to talk to an authenticated peer, and reports refusals to the operator.

use super::endpoint::Endpoint;
use super::handshake::{ChannelKind, HandshakeError, Hello, PROTOCOL, Refusal};
use super::node_info::{NAMELESS, NodeInfo};
use super::related_clusters;
use crate::api::{AlertKey, NodeId};
use crate::local::LocalNode;

/// Returns the reason to refuse the caller, or `None` to accept it. `me` is this node's handshake info.
pub(crate) fn authorize(local: &LocalNode, hello: &Hello, me: &NodeInfo) -> Option<Refusal> {
    let caller = &hello.info;
    if hello.protocol != PROTOCOL {
        return Some(Refusal::OtherVersion(PROTOCOL));
    }
    // Its connection ends after the introduction.
    if caller.node_id == NAMELESS {
        return None;
    }
    // Only a member is called with its directory. Its address may belong to a node with another ID by now.
    if hello.target_directory.is_some() {
        related_clusters::note_call(local, caller, hello.target);
    }
    if hello.target != me.node_id || caller.node_id == me.node_id {
        if hello.target_directory.is_some()
            && me.cluster_id.is_none()
            && local.options.may_have_unlisted_peers()
        {
            local.alerts.raise_expiring(AlertKey::OwnDirectory, at_address_of_member(local, hello));
        }
        return Some(Refusal::OtherNode(me.node_id));
    }
    if caller.is_too_old() {
        // It cannot decode a new kind of refusal. This one makes it ask for its own upgrade.
        return Some(Refusal::OtherVersion(PROTOCOL + 1));
    }
    if let (Some(mine), Some(theirs)) = (me.cluster_id, caller.cluster_id)
        && mine != theirs
    {
        let text = format!("refused node {} of another cluster ({theirs:032x})", caller.node_id);
        local.warn("other cluster", text);
        return Some(Refusal::OtherCluster(mine));
    }
    if hello.target_directory.is_some_and(|id| id != me.directory_id) {
        own_directory(local, &format!("node {}", caller.node_id));
        return Some(Refusal::OtherDirectory);
    }
    match (me.cluster_id, caller.cluster_id) {
        (None, Some(_)) if hello.target_directory.is_none() && hello.channel != ChannelKind::Call => {
            return Some(Refusal::NoCluster);
        }
        (None, None) if hello.channel != ChannelKind::Call => return Some(Refusal::NoCluster),
        _ => {}
    }
    authorize_member(local, hello, me)
}

fn authorize_member(local: &LocalNode, hello: &Hello, me: &NodeInfo) -> Option<Refusal> {
    let caller = &hello.info;
    let members = local.members.load();
    match members.contact(caller.node_id) {
        Some(known) if known.directory_id != caller.directory_id => {
            local.alerts.raise_expiring(
                AlertKey::DirectoryOf(caller.node_id),
                other_caller(caller.node_id, &known.address),
            );
            Some(Refusal::CallerDirectory)
        }
        Some(_) => None,
        None if me.cluster_id.is_none() => None,
        // A node without a cluster may only ask about the cluster.
        None if caller.cluster_id.is_none() => {
            (hello.channel != ChannelKind::Call).then_some(Refusal::CallerUnknown)
        }
        // This node may be the stale one, so only a newer membership proves a removal.
        None if members.committed.at > caller.members_at && caller.members_at.is_some() => {
            Some(Refusal::CallerRemoved)
        }
        None => None,
    }
}

/// Whether a caller is a member and has the data directory that the membership records.
pub(crate) fn is_member(local: &LocalNode, caller: &NodeInfo) -> bool {
    let members = local.members.load();
    members.contact(caller.node_id).is_some_and(|known| known.directory_id == caller.directory_id)
}

/// Reports that a peer refused this node.
pub(super) fn refused_by_peer(local: &LocalNode, target: NodeId, address: &Endpoint, refusal: &Refusal) {
    let me = local.id();
    let text = match refusal {
        Refusal::OtherNode(other) => {
            format!(
                "{address}, the address of node {target}, leads to node {other}: correct the address, or the \
                 --node-id there if two nodes have the ID {other}"
            )
        }
        Refusal::OtherDirectory => {
            return local.alerts.raise_expiring(AlertKey::DirectoryOf(target), wiped(target, address));
        }
        Refusal::OtherCluster(cluster) => {
            format!("node {target} at {address} belongs to another cluster, {cluster:032x}")
        }
        Refusal::CallerDirectory => return own_directory(local, &format!("node {target} at {address}")),
        Refusal::CallerRemoved => {
            local.members.set_removed(true);
            let text = format!(
                "node {me} was removed from the cluster. To rejoin, it needs an empty data directory and an \
                 unused ID: `raft-namesrv members add NEW_ID=HOST:PEERPORT`, then `raft-namesrv members \
                 promote NEW_ID`"
            );
            // Every peer says so, and the fault is not theirs.
            return local.alerts.raise_expiring(AlertKey::Peer(me), text);
        }
        Refusal::OtherVersion(theirs) => {
            let text = other_version(me, target, &address.to_string(), *theirs);
            return local.alerts.raise_expiring(AlertKey::VersionOf(target), text);
        }
        Refusal::CallerName => format!(
            "node {target} at {address} refuses the certificate of node {me}: it must name the host that \
             node {target} has on record for it, in the membership or in --members"
        ),
        Refusal::NoCluster | Refusal::CallerUnknown => return,
    };
    local.alerts.raise_expiring(AlertKey::Peer(target), text);
}

/// Logs that this node refused a caller for its version.
pub(crate) fn log_other_version(local: &LocalNode, hello: &Hello, from: &str) {
    let caller = hello.info.node_id;
    let text = match hello.protocol {
        PROTOCOL => format!(
            "node {caller} at {from} is refused: {}",
            HandshakeError::TooOld(Box::new(hello.info.clone()))
        ),
        other => other_version(local.id(), caller, from, other),
    };
    local.warn("callers of other versions", text);
}

fn other_version(me: NodeId, peer: NodeId, address: &str, theirs: u16) -> String {
    let old = if theirs < PROTOCOL { peer } else { me };
    format!(
        "node {peer} at {address} speaks version {theirs} of the peer protocol, but this node ({me}) speaks \
         version {PROTOCOL}. Run a newer release of raft-namesrv on node {old}"
    )
}

/// Logs a warning if a peer reports that it truncated its log tail at startup.
pub(crate) fn log_truncated_tail(local: &LocalNode, peer: &NodeInfo) {
    if !peer.tail_truncated {
        return;
    }
    let id = peer.node_id;
    let text = format!(
        "node {id} truncated the unfinished tail of its log at startup and is catching up; if it was killed \
         or lost power, nothing acknowledged is lost unless its disk lies about syncs"
    );
    local.warn(&format!("truncated tail of node {id}"), text);
}

/// Reports that a peer expects this node to have a different data directory. If this node's own membership
/// records its current directory, then the peer is wrong or far behind, and no alert should advise replacing
/// this node.
fn own_directory(local: &LocalNode, peer: &str) {
    let me = local.id();
    if local.members.load().contact(me).is_some_and(|known| known.directory_id == local.directory_id) {
        let text = format!(
            "{peer} expects this node ({me}) to have a different data directory than the membership records"
        );
        local.alerts.clear(&AlertKey::OwnDirectory);
        return local.warn("own directory", text);
    }
    local.alerts.raise_expiring(
        AlertKey::OwnDirectory,
        format!(
            "this node ({me}) started with an empty or wrong data directory: {peer} expects a different \
             one. Check --data. If the disk is lost, {}",
            after_lost_disk(me, &local.address_to_show())
        ),
    );
}

/// A lost member may have returned under a new ID, with a list that names only itself.
fn at_address_of_member(local: &LocalNode, hello: &Hello) -> String {
    let (me, caller, member) = (local.id(), hello.info.node_id, hello.target);
    format!(
        "this empty node ({me}) starts no new cluster: node {caller} of an existing one expects its member \
         {member} at this address. To replace that member, run `raft-namesrv members replace {member} {}`. \
         Otherwise use another peer port",
        member_argument(me, &local.address_to_show())
    )
}

/// The member itself may be healthy, since another process may be using its ID.
fn other_caller(id: NodeId, address: &str) -> String {
    format!(
        "a process started as node {id} with an empty or wrong data directory. Check its --data and \
         --node-id. If the disk of node {id} is lost, {}",
        after_lost_disk(id, address)
    )
}

fn wiped(id: NodeId, address: &Endpoint) -> String {
    format!(
        "node {id} at {address} started with an empty or wrong data directory. Check its --data. If the \
         disk is lost, {}",
        after_lost_disk(id, &address.name)
    )
}

fn after_lost_disk(id: NodeId, address: &str) -> String {
    format!(
        "restart it with replaceLostData=true and an operator's --token-file. Or {}",
        replacement(id, address)
    )
}

/// Advice for making a node that lost its data a voter again.
pub(crate) fn replacement(id: NodeId, address: &str) -> String {
    format!(
        "restart it with an unused `--node-id NEW_ID` and run `raft-namesrv members replace {id} \
         {}`",
        member_argument("NEW_ID", address)
    )
}

/// Formats `ID=ADDRESS` for a shell, to which the brackets of an IPv6 address are a pattern.
pub(crate) fn member_argument(id: impl std::fmt::Display, address: &str) -> String {
    if address.contains('[') { format!("'{id}={address}'") } else { format!("{id}={address}") }
}

/// Whether `found` may respond at the address of `target` because it replaces that node, or has replaced it. The
/// address is known to be wrong only if `found` belongs to another cluster, or at another address.
pub(super) fn may_replace(local: &LocalNode, target: NodeId, found: &NodeInfo) -> bool {
    if found.cluster_id.zip(local.directory.cluster_id()).is_some_and(|(theirs, ours)| theirs != ours) {
        return false;
    }
    let members = local.members.load();
    let has_replaced = members.contact(target).is_none() && members.contact(found.node_id).is_some();
    let (theirs, expected) = (local.addresses(found.node_id), local.addresses(target));
    has_replaced || theirs.is_empty() || theirs.iter().any(|address| expected.contains(address))
}
