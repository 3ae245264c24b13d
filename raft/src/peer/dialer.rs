//! Connects to a node by trying each of its addresses in turn.

use super::authorize::{log_truncated_tail, may_replace, refused_by_peer};
use super::connection::Connection;
use super::connector::{Authenticated, Connector, Target, broken};
use super::endpoint::Endpoint;
use super::handshake::{ChannelKind, HandshakeError, Refusal};
use super::incarnation::exchange_with_server;
use super::node_info::NodeInfo;
use super::related_clusters;
use crate::api::{AlertKey, NodeId};
use crate::limits::ADDRESSES_PER_NAME_MAX;
use crate::local::LocalNode;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use storage::HostPort;

pub(crate) struct Dialer {
    connector: Connector,
    /// The last endpoint that worked for each node. It is tried first.
    last_good: Mutex<BTreeMap<NodeId, Endpoint>>,
}

/// A failed attempt to connect to one endpoint.
struct DialFailure {
    at: Endpoint,
    error: HandshakeError,
}

impl Dialer {
    pub(crate) fn new(connector: Connector) -> Self {
        Self { connector, last_good: Mutex::default() }
    }

    pub(crate) fn local(&self) -> &Arc<LocalNode> {
        self.connector.local()
    }

    /// Tries all known addresses of a node, and raises an alert if the failure needs an operator. `directory`
    /// is the data directory that the node must have. Boxed, or each calling crate would compile the handshake.
    pub(crate) fn connect(
        &self,
        target: NodeId,
        channel: ChannelKind,
        directory: Option<u128>,
    ) -> BoxFuture<'_, Result<Connection, String>> {
        Box::pin(async move {
            let local = self.local();
            let mut names = local.addresses(target);
            let last_good = self.last_good(target);
            names.sort_by_key(|name| last_good.as_ref().is_none_or(|last_good| last_good.name != *name));
            let mut failed = Vec::new();
            for name in names {
                match self.try_member(Target { id: target, channel, directory }, &name).await {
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
        })
    }

    /// Opens a call channel to a node at an address that may not be in the membership yet. Raises no alert,
    /// because the caller reports the error.
    pub(crate) async fn connect_at(&self, target: NodeId, address: &str) -> Result<Connection, String> {
        let tried = self.try_name(call_target(target), address).await;
        tried.map_err(|failed| text(&failed))
    }

    /// Like [`Dialer::connect_at`], but returns only the handshake info, and the target may be this node.
    pub(crate) async fn probe(&self, target: NodeId, address: &str) -> Result<NodeInfo, String> {
        let failed = match self.try_name(call_target(target), address).await {
            Ok(connection) => return Ok(connection.info.clone()),
            Err(failed) => failed,
        };
        // A node refuses connections from itself, but the refusal identifies it.
        let own = failed.iter().find_map(|failed| match &failed.error {
            HandshakeError::Refused(Refusal::OtherNode(id), info) if *id == target => Some(info),
            _ => None,
        });
        own.map(|info| (**info).clone()).ok_or_else(|| text(&failed))
    }

    /// Returns whether the node at an address refuses this one, and belongs to another cluster. Raises no alert.
    pub(crate) async fn is_in_other_cluster(&self, target: NodeId, address: &str) -> bool {
        let own = self.local().directory.cluster_id();
        let failed = self.try_name(call_target(target), address).await.err().unwrap_or_default();
        failed.iter().any(|failed| matches!(&failed.error, HandshakeError::Refused(_, info) | HandshakeError::TooOld(info) if info.cluster_id.is_some() && info.cluster_id != own))
    }

    /// Like [`Dialer::try_name`], but without DNS it tries the host that the member has connected from.
    async fn try_member(&self, target: Target, name: &str) -> Result<Connection, Vec<DialFailure>> {
        let host = self.local().caller_hosts.lock().get(&target.id).cloned();
        if let Some((host, HostPort { port, .. })) = host.zip(HostPort::parse(name))
            && self.connector.resolve(name).await.is_err()
        {
            let guess = Endpoint { name: name.to_owned(), address: format!("{host}:{port}") };
            // Behind NAT the guess is wrong, which is not worth an alert.
            if let Ok(connection) = self.try_address(target, &guess).await {
                return Ok(connection);
            }
        }
        self.try_name(target, name).await
    }

    /// Tries all addresses that `name` resolves to.
    async fn try_name(&self, target: Target, name: &str) -> Result<Connection, Vec<DialFailure>> {
        let endpoint = |address| Endpoint { name: name.to_owned(), address };
        let failure = |error| vec![DialFailure { at: endpoint(name.to_owned()), error }];
        let resolved = self.connector.resolve(name).await.map_err(failure)?;
        let last_good = self.last_good(target.id);
        let mut endpoints: Vec<Endpoint> = resolved.into_iter().map(endpoint).collect();
        endpoints.sort_by_key(|endpoint| last_good.as_ref() != Some(endpoint));
        endpoints.truncate(ADDRESSES_PER_NAME_MAX);
        let mut failed = Vec::new();
        for endpoint in endpoints {
            match self.try_address(target, &endpoint).await {
                Ok(connection) => {
                    self.lock_last_good().insert(target.id, endpoint);
                    return Ok(connection);
                }
                // Keep going even after a refusal: another process may respond at the next address.
                Err(error) => {
                    tracing::debug!("no connection to node {} at {endpoint}: {error}", target.id);
                    failed.push(DialFailure { at: endpoint, error });
                }
            }
        }
        if failed.is_empty() {
            return Err(failure(broken("the name resolves to no usable address")));
        }
        Err(failed)
    }

    /// Connects to one endpoint, which must be an accepted incarnation of the target.
    async fn try_address(
        &self,
        target: Target,
        Endpoint { name, address }: &Endpoint,
    ) -> Result<Connection, HandshakeError> {
        let mut conn = match self.connector.shake_hands(target, name, address).await {
            // A node that stops hangs up just like one with a different secret, but only once.
            Err(HandshakeError::Secret) => self.connector.shake_hands(target, name, address).await,
            first => first,
        }?;
        let process = exchange_with_server(&self.connector, &mut conn, address).await?;
        let Authenticated { stream, info, .. } = conn;
        Ok(Connection::new(stream, info, process, &self.local().lifecycle.tasks))
    }

    /// Raises or clears alerts after all addresses of a node have failed.
    fn report(&self, target: NodeId, failed: &[DialFailure]) {
        let local = self.local();
        let mut other_version = false;
        // A node that is down rejects nothing any more.
        let is_down = |failed: &DialFailure| matches!(&failed.error, HandshakeError::Broken(e) if e.kind() == ErrorKind::ConnectionRefused);
        if failed.iter().all(is_down) {
            local.alerts.clear(&AlertKey::Peer(target));
        }
        for DialFailure { at, error } in failed {
            match error {
                HandshakeError::Refused(_, found) if related_clusters::is_related(local, found) => {
                    related_clusters::note_refusal(local, found);
                }
                // A name may resolve to several nodes. It is only wrong if none of them is the target.
                HandshakeError::Refused(Refusal::OtherNode(_), _) if !all_are_others(failed) => {}
                HandshakeError::Refused(Refusal::OtherNode(_), found)
                    if may_replace(local, target, found) => {}
                HandshakeError::Refused(refusal, _) => {
                    other_version |= matches!(refusal, Refusal::OtherVersion(_));
                    refused_by_peer(local, target, at, refusal);
                }
                HandshakeError::TooOld(_) => {
                    other_version = true;
                    let text = format!("node {target} at {at} is refused: {error}");
                    local.alerts.raise_expiring(AlertKey::VersionOf(target), text);
                }
                HandshakeError::Secret => local.alerts.raise_expiring(
                    AlertKey::Peer(target),
                    format!(
                        "node {target} at {at} rejects this node's peer secret; it must be the same on all \
                         nodes"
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
                // The incarnation exchange reports its own refusals.
                HandshakeError::PeerIncarnationRefused(_)
                | HandshakeError::OwnIncarnationRefused(_)
                | HandshakeError::Broken(_) => {}
            }
        }
        if !other_version {
            local.alerts.clear(&AlertKey::VersionOf(target));
        }
    }

    fn last_good(&self, target: NodeId) -> Option<Endpoint> {
        self.lock_last_good().get(&target).cloned()
    }

    fn lock_last_good(&self) -> MutexGuard<'_, BTreeMap<NodeId, Endpoint>> {
        self.last_good.lock()
    }
}

fn all_are_others(failed: &[DialFailure]) -> bool {
    let is_other =
        |failed: &DialFailure| matches!(failed.error, HandshakeError::Refused(Refusal::OtherNode(_), _));
    failed.iter().all(is_other)
}

fn call_target(id: NodeId) -> Target {
    Target { id, channel: ChannelKind::Call, directory: None }
}

/// Lists each address that was tried, with its error.
fn text(failed: &[DialFailure]) -> String {
    let texts: Vec<String> = failed.iter().map(|failed| format!("{}: {}", failed.at, failed.error)).collect();
    texts.join("; ")
}
