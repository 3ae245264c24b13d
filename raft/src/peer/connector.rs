//! Connects to a single address and runs the client side of the handshake.

use super::handshake::{self, ChannelKind, Client, HandshakeError, PROTOCOL, Refusal, Session};
use super::node_info::NodeInfo;
use super::stream::{BoxedStream, PeerNetwork};
use super::tls;
use crate::api::NodeId;
use crate::local::LocalNode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout for a DNS lookup.
const RESOLVE_MAX: Duration = Duration::from_secs(2);
/// The connect timeout per address. It is short because there may be more addresses to try.
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// The timeout for a handshake.
pub(super) const HANDSHAKE_MAX: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct Connector {
    local: Arc<LocalNode>,
    network: Arc<dyn PeerNetwork>,
}

/// The node that is expected at an address.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target {
    pub(super) id: NodeId,
    pub(super) channel: ChannelKind,
    /// The data directory that the node must have, if known.
    pub(super) directory: Option<u128>,
}

/// A stream that has completed the handshake.
pub(super) struct Authenticated {
    pub(super) stream: BoxedStream,
    /// The peer's handshake info.
    pub(super) info: NodeInfo,
    pub(super) session: Session,
}

impl Connector {
    pub(crate) fn new(local: Arc<LocalNode>, network: Arc<dyn PeerNetwork>) -> Self {
        Self { local, network }
    }

    pub(crate) fn local(&self) -> &Arc<LocalNode> {
        &self.local
    }

    /// Resolves `host:port` to all of its addresses.
    pub(super) async fn resolve(&self, name: &str) -> Result<Vec<String>, HandshakeError> {
        let resolved = timeout(RESOLVE_MAX, self.network.resolve(name)).await;
        Ok(resolved.map_err(|_| broken("DNS lookup timed out"))??)
    }

    /// Connects to `address`, which `name` resolved to, and verifies that the peer is `target`.
    pub(super) async fn shake_hands(
        &self,
        target: Target,
        name: &str,
        address: &str,
    ) -> Result<Authenticated, HandshakeError> {
        let stream = timeout(CONNECT_MAX, self.network.connect(address))
            .await
            .map_err(|_| broken("connect timed out"))??;
        timeout(HANDSHAKE_MAX, self.authenticate(target, name, stream))
            .await
            .map_err(|_| broken("handshake timed out"))?
    }

    async fn authenticate(
        &self,
        target: Target,
        name: &str,
        stream: BoxedStream,
    ) -> Result<Authenticated, HandshakeError> {
        let local = &self.local;
        let credentials = self.local.options.credentials.load_full();
        let mut stream = tls::connect_mutual(&credentials, stream, name).await?;
        let client = Client {
            protocol: PROTOCOL,
            secret: credentials.own_secret(),
            channel: target.channel,
            target: target.id,
            target_directory: target.directory,
            info: NodeInfo::of(local),
            nonce: handshake::nonce(local.runtime.as_ref()),
        };
        let (info, session) = handshake::connect(&mut stream, client).await?;
        if info.node_id != target.id {
            return Err(HandshakeError::Refused(Refusal::OtherNode(info.node_id), Box::new(info)));
        }
        if let Some(tls) = tls::after_proof(local, &credentials, &info) {
            stream = tls::connect_bound(tls, stream, &session).await?;
        }
        Ok(Authenticated { stream, info, session })
    }
}

/// Creates a [`HandshakeError::Broken`] from a message.
pub(super) fn broken(why: &str) -> HandshakeError {
    std::io::Error::other(why).into()
}
