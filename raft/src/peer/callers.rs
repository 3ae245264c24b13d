//! Inbound connections: the server side of the handshake and of the incarnation exchange.

use super::authorize::{authorize, is_member, log_other_version, log_truncated_tail};
use super::connector::{Authenticated, Connector, HANDSHAKE_MAX};
use super::handshake::{self, ChannelKind, HandshakeError, Hello, PROTOCOL, Refusal, Server};
use super::incarnation::{PeerProcess, exchange_with_client, send};
use super::introduction::Introduction;
use super::node_info::{NAMELESS, NodeInfo};
use super::stream::BoxedStream;
use super::tls::{self, CallerCertificate};
use crate::api::AlertKey;
use crate::local::LocalNode;
use std::io;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// A node that connected to this one.
pub(crate) struct Caller {
    pub(crate) info: NodeInfo,
    /// The caller's process ID.
    pub(crate) process: u64,
    /// The caller's certificate, if the node was unknown during the handshake and the host name could not be
    /// verified.
    unchecked: Option<CallerCertificate>,
}

impl Caller {
    /// Whether the caller is currently a member.
    pub(crate) fn is_member(&self, local: &LocalNode) -> bool {
        let is_named = |certificate: &CallerCertificate| certificate.names(local, self.info.node_id);
        is_member(local, &self.info) && self.unchecked.as_ref().is_none_or(is_named)
    }
}

/// An inbound connection after the handshake.
pub(super) struct CallerConnection {
    pub(super) stream: BoxedStream,
    pub(super) caller: Caller,
    pub(super) channel: ChannelKind,
    /// Canceled when another process replaces the caller, or when this node stops.
    pub(super) ended: CancellationToken,
}

/// The parts of the hello that are needed after the handshake.
struct ConnectionRequest {
    channel: ChannelKind,
    target_directory: Option<u128>,
    /// See [`Caller`].
    unchecked: Option<CallerCertificate>,
}

/// Runs the handshake with a caller. Returns `None` if it is refused, disconnects, or only wants what `introduce`
/// returns.
pub(super) async fn shake_hands(
    connector: &Connector,
    stream: BoxedStream,
    from: &str,
    introduce: impl FnOnce() -> Introduction,
) -> Option<CallerConnection> {
    let local = connector.local();
    let handshaking = async {
        let (mut conn, request) = accept(local, stream, from).await?;
        if conn.info.node_id == NAMELESS {
            send(&mut conn.stream, &conn.session, &introduce()).await?;
            return Ok(None);
        }
        let process = exchange_with_client(connector, &mut conn, from).await?;
        Ok(Some((conn, request, process)))
    };
    let (Authenticated { stream, info, .. }, request, process) =
        match timeout(HANDSHAKE_MAX, handshaking).await {
            Ok(Ok(conn)) => conn?,
            Ok(Err(HandshakeError::Refused(refusal, caller))) => {
                tracing::debug!("refused node {} at {from}: {refusal}", caller.node_id);
                return None;
            }
            Ok(Err(HandshakeError::Secret)) => {
                local.warn(
                    "unauthenticated peers",
                    format!("{from} is refused: it does not know the peer secret"),
                );
                return None;
            }
            Ok(Err(e @ (HandshakeError::Tls(_) | HandshakeError::Intercepted))) => {
                local.warn("unauthenticated peers", format!("{from} is refused at the peer port: {e}"));
                return None;
            }
            Ok(Err(e)) => {
                tracing::debug!("handshake with {from} failed: {e}");
                return None;
            }
            Err(_) => return None,
        };
    log_truncated_tail(local, &info);
    if let Err(e) = join_cluster(local, &info, &request).await {
        local.alerts.raise_expiring(AlertKey::ClusterId, format!("failed to persist the cluster ID: {e}"));
        return None;
    }
    let PeerProcess { id, ended } = process;
    let caller = Caller { info, process: id, unchecked: request.unchecked };
    Some(CallerConnection { stream, caller, channel: request.channel, ended })
}

/// Runs the handshake with a caller, and hangs up. Returns the caller if it is authentic and was refused.
pub(crate) async fn refused_caller(local: &LocalNode, stream: BoxedStream, from: &str) -> Option<NodeInfo> {
    match timeout(HANDSHAKE_MAX, accept(local, stream, from)).await {
        Ok(Err(HandshakeError::Refused(_, caller))) => Some(*caller),
        _ => None,
    }
}

async fn accept(
    local: &LocalNode,
    stream: BoxedStream,
    from: &str,
) -> Result<(Authenticated, ConnectionRequest), HandshakeError> {
    let credentials = local.options.credentials.load_full();
    let (mut stream, mut unchecked) = tls::accept_mutual(&credentials, stream).await?;
    let server = Server {
        protocol: PROTOCOL,
        secrets: credentials.accepted_secrets(),
        nonce: handshake::nonce(local.runtime.as_ref()),
    };
    let accepted = handshake::accept(&mut stream, server, |hello| {
        let me = NodeInfo::of(local);
        let refusal =
            check_certificate(local, hello, &mut unchecked).or_else(|| authorize(local, hello, &me));
        if let Some(Refusal::OtherVersion(_)) = refusal {
            log_other_version(local, hello, from);
        }
        (me, refusal)
    });
    let (hello, session) = accepted.await?;
    let request =
        ConnectionRequest { channel: hello.channel, target_directory: hello.target_directory, unchecked };
    if let Some(tls) = tls::after_proof(&credentials, &hello.info)? {
        stream = tls::accept_bound(tls, stream, &session).await?;
    }
    Ok((Authenticated { stream, info: hello.info, session }, request))
}

/// Verifies a caller's certificate against the member list. Leaves it in `certificate` if that is not
/// possible yet.
fn check_certificate(
    local: &LocalNode,
    hello: &Hello,
    certificate: &mut Option<CallerCertificate>,
) -> Option<Refusal> {
    let id = hello.info.node_id;
    // Ignore the caller's view of the membership: its certificate stays valid after its removal.
    if certificate.is_some() && local.members.is_former(id) {
        let is_ours = hello.info.cluster_id == local.directory.cluster_id();
        return Some(if is_ours { Refusal::CallerRemoved } else { Refusal::CallerUnknown });
    }
    // A node that is about to be added has no known host name yet. Until it has one, it can only ask about
    // the cluster.
    let only_asks = hello.channel == ChannelKind::Call && local.addresses(id).is_empty();
    (!certificate.take_if(|_| !only_asks)?.names(local, id)).then_some(Refusal::CallerName)
}

/// A node without a cluster joins the first cluster whose membership records its data directory.
async fn join_cluster(local: &LocalNode, caller: &NodeInfo, request: &ConnectionRequest) -> io::Result<()> {
    let Some(cluster_id) = caller.cluster_id else { return Ok(()) };
    let by_raft = !matches!(request.channel, ChannelKind::Call | ChannelKind::Message(_));
    if !by_raft || request.target_directory.is_none() || local.directory.cluster_id().is_some() {
        return Ok(());
    }
    tracing::info!("node {} is adding this node to cluster {cluster_id:032x}", caller.node_id);
    local.save_cluster_id(cluster_id).await
}
