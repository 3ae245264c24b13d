//! Members, their addresses, and membership changes.

// From `core`, so that this module cannot use sockets.
use storage::HostPort;
use storage::limits::NAME_BYTES_MAX;

/// A node ID. The operator chooses it, and the data directory stores it. It is never reused for another
/// directory.
pub type NodeId = u64;

/// A node that replaces itself adds a multiple of this to the id in its member list.
pub const ID_STEP: NodeId = 100;

/// A member's ID and peer address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// The node ID.
    pub id: NodeId,
    /// The `host:port` of the peer port. The host is resolved on every connection attempt.
    pub address: String,
}

/// A membership change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a node that has no cluster yet as a learner, which replicates and serves lookups but does not
    /// vote.
    AddLearner(Member),
    /// Promotes a caught-up learner to voter.
    Promote(NodeId),
    /// Removes a member. Its ID is never reused. To remove the leader, transfer leadership first.
    Remove(NodeId),
    /// Changes a member's address, after verifying that the node is reachable there.
    UpdateAddress(Member),
    /// Adds `new`, waits for it to catch up, promotes it and removes `old`.
    Replace {
        /// The dead node.
        old: NodeId,
        /// The replacement, which must have a new ID.
        new: Member,
    },
}

/// Checks `host:port`, with an IPv6 host in brackets.
///
/// # Errors
/// Returns a message that explains why the address is invalid.
pub fn check_address(text: &str) -> Result<(), String> {
    let wrong = |why: &str| format!("'{text}' is not host:port ({why})");
    if text.len() > NAME_BYTES_MAX {
        return Err(format!("an address of {} bytes is not host:port", text.len()));
    }
    let parts @ HostPort { host, .. } = HostPort::parse(text).ok_or_else(|| wrong("no port"))?;
    parts.port_number().ok_or_else(|| wrong("the port must be a number up to 65535"))?;
    if host.is_empty() {
        return Err(wrong("no host"));
    }
    if host.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return Err(wrong("no spaces are allowed in the host"));
    }
    if host.contains(':') && parts.bare_host() == host {
        return Err(wrong("write an IPv6 address in brackets: [::1]:9876"));
    }
    Ok(())
}

/// Checks that other nodes can connect to an address: `host:port` without a wildcard host or port 0.
///
/// # Errors
/// Returns a message that explains why the address is invalid.
pub fn check_peer_address(text: &str) -> Result<(), String> {
    check_address(text)?;
    let parts = HostPort::or_host(text);
    if parts.port_number() == Some(0) {
        return Err(format!("'{text}' has port 0: other nodes need the port at which this member listens"));
    }
    if parts.ip().is_some_and(|ip| ip.to_canonical().is_unspecified()) {
        return Err(format!("'{text}' is a wildcard address: other nodes cannot connect to it"));
    }
    Ok(())
}
