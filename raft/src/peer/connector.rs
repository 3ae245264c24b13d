//! Connects to one address, and shakes hands with what listens there.

use super::handshake::{self, ChannelKind, Client, HandshakeError, PROTOCOL, Refusal, Session};
use super::node_info::NodeInfo;
use super::stream::{BoxedStream, PeerNetwork};
use super::tls;
use crate::api::NodeId;
use crate::local::LocalNode;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// To look a name up.
const RESOLVE_MAX: Duration = Duration::from_secs(2);
/// To connect to one address: short, since others may follow.
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// To shake hands with what listens there.
pub(super) const HANDSHAKE_MAX: Duration = Duration::from_secs(2);

/// Connects this node to single addresses.
#[derive(Clone)]
pub(crate) struct Connector {
    local: Arc<LocalNode>,
    network: Arc<dyn PeerNetwork>,
}

/// Which node must answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target {
    pub(super) id: NodeId,
    pub(super) channel: ChannelKind,
    /// The data directory that it must have.
    pub(super) directory: Option<u128>,
}

/// A connection after its handshake.
pub(super) struct Shaken {
    pub(super) stream: BoxedStream,
    /// What the other end states.
    pub(super) info: NodeInfo,
    pub(super) session: Session,
}

impl Connector {
    /// For this node.
    pub(crate) fn new(local: Arc<LocalNode>, network: Arc<dyn PeerNetwork>) -> Self {
        Self { local, network }
    }

    /// This node.
    pub(crate) fn local(&self) -> &Arc<LocalNode> {
        &self.local
    }

    /// All addresses that a name stands for.
    pub(super) async fn resolve(&self, name: &str) -> Result<Vec<String>, HandshakeError> {
        let resolved = timeout(RESOLVE_MAX, self.network.resolve(name)).await;
        Ok(resolved.map_err(|_| broken("the name is not resolved in time"))??)
    }

    /// Connects to one of the addresses that `name` stands for. It must lead to the target.
    pub(super) async fn shake_hands(
        &self,
        target: Target,
        name: &str,
        address: &str,
    ) -> Result<Shaken, HandshakeError> {
        let stream = timeout(CONNECT_MAX, self.network.connect(address))
            .await
            .map_err(|_| broken("not connected in time"))??;
        timeout(HANDSHAKE_MAX, self.authenticate(target, name, stream))
            .await
            .map_err(|_| broken("what listens there has not finished the handshake in time"))?
    }

    async fn authenticate(
        &self,
        target: Target,
        name: &str,
        stream: BoxedStream,
    ) -> Result<Shaken, HandshakeError> {
        let (local, credentials) = (&self.local, self.local.options.credentials.load_full());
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
        Ok(Shaken { stream, info, session })
    }
}

/// A handshake that broke for a reason of its own.
pub(super) fn broken(why: &str) -> HandshakeError {
    std::io::Error::other(why).into()
}
