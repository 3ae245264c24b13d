//! Connects to a node: tries the addresses that lead to it, each with a handshake of its own.

use super::authorize::{log_truncated_tail, refused_by_peer};
use super::connection::Connection;
use super::connector::{Connector, Shaken, Target, broken};
use super::handshake::{ChannelKind, HandshakeError, Refusal};
use super::node_info::NodeInfo;
use super::start_check::exchange_with_server;
use crate::api::{AlertKey, NodeId};
use crate::limits::ADDRESSES_PER_NAME_MAX;
use crate::local::LocalNode;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

/// Connects to other nodes.
pub(crate) struct Dialer {
    connector: Connector,
    /// For each node what led to it last: it is tried first.
    worked: Mutex<BTreeMap<NodeId, Place>>,
}

/// An address as it was written, and one of those that it stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Place {
    name: String,
    address: String,
}

impl Place {
    fn text(&self) -> String {
        if self.name == self.address {
            self.name.clone()
        } else {
            format!("{} ({})", self.name, self.address)
        }
    }
}

/// What was tried, and what answered.
struct Failed {
    at: String,
    error: HandshakeError,
}

impl Dialer {
    /// A dialer of this node.
    pub(crate) fn new(connector: Connector) -> Self {
        Self { connector, worked: Mutex::default() }
    }

    /// This node.
    pub(crate) fn local(&self) -> &Arc<LocalNode> {
        self.connector.local()
    }

    /// Tries all addresses of a node that this one knows. `directory`: the data directory that the node must have. Tells
    /// the operator what is wrong when none leads to it.
    pub(crate) async fn connect(
        &self,
        target: NodeId,
        channel: ChannelKind,
        directory: Option<u128>,
    ) -> Result<Connection, String> {
        let local = self.local();
        let mut names = local.addresses(target);
        let worked = self.worked(target);
        names.sort_by_key(|name| worked.as_ref().is_none_or(|worked| worked.name != *name));
        let mut failed = Vec::new();
        for name in names {
            match self.try_name(Target { id: target, channel, directory }, &name).await {
                Ok(connection) => {
                    local.alerts.clear(&AlertKey::VersionOf(target));
                    local.alerts.clear(&AlertKey::Peer(target));
                    log_truncated_tail(local, &connection.info);
                    return Ok(connection);
                }
                Err(more) => failed.extend(more),
            }
        }
        self.report(target, &failed);
        if failed.is_empty() {
            return Err(format!("no address of node {target} is known"));
        }
        Err(text(&failed))
    }

    /// Connects to a node at an address that may not be recorded yet, for calls. Raises no alert: the caller has asked.
    pub(crate) async fn connect_at(&self, target: NodeId, address: &str) -> Result<Connection, String> {
        let tried = self.try_name(to_call(target), address).await;
        tried.map_err(|failed| text(&failed))
    }

    /// Connects as [`Dialer::connect_at`], also to this node itself. Gives what the node states.
    pub(crate) async fn probe(&self, target: NodeId, address: &str) -> Result<NodeInfo, String> {
        let failed = match self.try_name(to_call(target), address).await {
            Ok(connection) => return Ok(connection.info.clone()),
            Err(failed) => failed,
        };
        // A node refuses its own calls, and states by that that it is the one.
        let own = failed.iter().find_map(|failed| match &failed.error {
            HandshakeError::Refused(Refusal::OtherNode(id), info) if *id == target => Some(info),
            _ => None,
        });
        own.map(|info| (**info).clone()).ok_or_else(|| text(&failed))
    }

    /// Tries all addresses that a name stands for.
    async fn try_name(&self, target: Target, name: &str) -> Result<Connection, Vec<Failed>> {
        let failure = |at: &str, error| vec![Failed { at: at.to_owned(), error }];
        let resolved = self.connector.resolve(name).await.map_err(|e| failure(name, e))?;
        let worked = self.worked(target.id);
        let place = |address| Place { name: name.to_owned(), address };
        let mut places: Vec<Place> = resolved.into_iter().map(place).collect();
        places.sort_by_key(|place| worked.as_ref() != Some(place));
        places.truncate(ADDRESSES_PER_NAME_MAX);
        let mut failed = Vec::new();
        for place in places {
            match self.try_address(target, &place).await {
                Ok(connection) => {
                    self.lock_worked().insert(target.id, place);
                    return Ok(connection);
                }
                // Another process may answer at the next address: what one of them may not do says nothing of that.
                Err(error) => {
                    let at = place.text();
                    tracing::debug!("no connection to node {} at {at}: {error}", target.id);
                    failed.push(Failed { at, error });
                }
            }
        }
        if failed.is_empty() {
            return Err(failure(name, broken("the name has no address of a host")));
        }
        Err(failed)
    }

    /// Connects to one address, which must lead to the target, and to a process that this node talks to.
    async fn try_address(
        &self,
        target: Target,
        Place { name, address }: &Place,
    ) -> Result<Connection, HandshakeError> {
        let mut shaken = self.connector.shake_hands(target, name, address).await?;
        let process = exchange_with_server(&self.connector, &mut shaken, address).await?;
        let Shaken { stream, info, .. } = shaken;
        Ok(Connection::new(stream, info, process, &self.local().lifecycle.tasks))
    }

    /// Tells the operator why no address led to a node.
    fn report(&self, target: NodeId, failed: &[Failed]) {
        let local = self.local();
        let mut other_version = false;
        // A node that is killed during a handshake hangs up just like one with another secret. Then it refuses connections.
        let is_down = |failed: &Failed| matches!(&failed.error, HandshakeError::Broken(e) if e.kind() == ErrorKind::ConnectionRefused);
        if failed.iter().all(is_down) {
            local.alerts.clear(&AlertKey::Peer(target));
        }
        for Failed { at, error } in failed {
            match error {
                // Of the addresses of one name each may be another node: only if all are, the address is wrong.
                HandshakeError::Refused(Refusal::OtherNode(_), _) if !all_are_others(failed) => {}
                HandshakeError::Refused(refusal, _) => {
                    other_version |= matches!(refusal, Refusal::OtherVersion(_));
                    refused_by_peer(local, target, at, refusal);
                }
                HandshakeError::Secret => local.alerts.raise_expiring(
                    AlertKey::Peer(target),
                    format!(
                        "node {target} at {at} rejects this node's peer secret; it must be the same on all nodes"
                    ),
                ),
                HandshakeError::Tls(_) => local.alerts.raise_expiring(
                    AlertKey::Peer(target),
                    format!(
                        "check that this node and node {target} at {at} both have certificates, and trust \
                         each other's: {error}"
                    ),
                ),
                HandshakeError::Intercepted => local.alerts.raise_expiring(
                    AlertKey::Peer(target),
                    format!("check the network to node {target} at {at}: {error}"),
                ),
                // The rules of starts have reported refusals of a process.
                HandshakeError::StartRefused(_)
                | HandshakeError::OwnStartRefused(_)
                | HandshakeError::Broken(_) => {}
            }
        }
        if !other_version {
            local.alerts.clear(&AlertKey::VersionOf(target));
        }
    }

    fn worked(&self, target: NodeId) -> Option<Place> {
        self.lock_worked().get(&target).cloned()
    }

    fn lock_worked(&self) -> MutexGuard<'_, BTreeMap<NodeId, Place>> {
        self.worked.lock()
    }
}

fn all_are_others(failed: &[Failed]) -> bool {
    let is_other =
        |failed: &Failed| matches!(failed.error, HandshakeError::Refused(Refusal::OtherNode(_), _));
    failed.iter().all(is_other)
}

fn to_call(id: NodeId) -> Target {
    Target { id, channel: ChannelKind::Call, directory: None }
}

/// Which addresses were tried, and what answered at each.
fn text(failed: &[Failed]) -> String {
    let texts: Vec<String> = failed.iter().map(|failed| format!("{}: {}", failed.at, failed.error)).collect();
    texts.join("; ")
}
