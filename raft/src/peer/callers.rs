//! The handshake with a node that calls, and whether its process is the node that it says it is.

use super::authorize::{authorize, is_member, log_other_version, log_truncated_tail};
use super::connector::{Connector, HANDSHAKE_MAX, Shaken};
use super::handshake::{self, ChannelKind, HandshakeError, Hello, PROTOCOL, Refusal, Server};
use super::node_info::NodeInfo;
use super::start_check::{PeerProcess, exchange_with_client};
use super::stream::BoxedStream;
use super::tls::{self, CallerCertificate};
use crate::api::AlertKey;
use crate::local::LocalNode;
use crate::util::blocking;
use std::io;
use std::sync::Arc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// A node that called.
pub(crate) struct Caller {
    /// What it states.
    pub(crate) info: NodeInfo,
    /// Its process, if both count their starts.
    pub(crate) process: Option<u64>,
    /// The certificate of a node that was not known at the handshake, so that no name could be checked.
    unchecked: Option<CallerCertificate>,
}

impl Caller {
    /// Whether it is a member now.
    pub(crate) fn is_member(&self, local: &LocalNode) -> bool {
        let is_named = |certificate: &CallerCertificate| certificate.names(local, self.info.node_id);
        is_member(local, &self.info) && self.unchecked.as_ref().is_none_or(is_named)
    }
}

/// Its connection, after the handshake.
pub(super) struct CallerConnection {
    pub(super) stream: BoxedStream,
    pub(super) caller: Caller,
    pub(super) channel: ChannelKind,
    /// Ends the connection: another process is that node now, or this node stops.
    pub(super) ended: CancellationToken,
}

/// What a caller wants.
struct Wanted {
    channel: ChannelKind,
    target_directory: Option<u128>,
    /// See [`Caller`].
    unchecked: Option<CallerCertificate>,
}

/// Shakes hands with a caller. `None`: it is refused, or gone.
pub(super) async fn shake_hands(
    connector: &Connector,
    stream: BoxedStream,
    from: &str,
) -> Option<CallerConnection> {
    let local = connector.local();
    let shaking = async {
        let (mut shaken, wanted) = accept(local, stream, from).await?;
        let process = exchange_with_client(connector, &mut shaken, from).await?;
        Ok((shaken, wanted, process))
    };
    let (Shaken { stream, info, .. }, wanted, process) = match timeout(HANDSHAKE_MAX, shaking).await {
        Ok(Ok(shaken)) => shaken,
        Ok(Err(HandshakeError::Refused(refusal, caller))) => {
            tracing::debug!("node {} at {from} is refused: {refusal}", caller.node_id);
            return None;
        }
        Ok(Err(HandshakeError::Secret)) => {
            local.warn(
                "unauthenticated peers",
                format!("{from} is refused: it does not know the peer secret, or uses another"),
            );
            return None;
        }
        Ok(Err(e @ (HandshakeError::Tls(_) | HandshakeError::Intercepted))) => {
            local.warn("unauthenticated peers", format!("{from} is refused at the peer port: {e}"));
            return None;
        }
        Ok(Err(e)) => {
            tracing::debug!("handshake with {from} broke: {e}");
            return None;
        }
        Err(_) => return None,
    };
    log_truncated_tail(local, &info);
    if let Err(e) = join_cluster(local, &info, &wanted).await {
        local.alerts.raise_expiring(AlertKey::ClusterId, format!("the cluster's id cannot be saved: {e}"));
        return None;
    }
    let PeerProcess { id, ended } = process;
    let caller = Caller { info, process: id, unchecked: wanted.unchecked };
    Some(CallerConnection { stream, caller, channel: wanted.channel, ended })
}

async fn accept(
    local: &LocalNode,
    stream: BoxedStream,
    from: &str,
) -> Result<(Shaken, Wanted), HandshakeError> {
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
    let wanted = Wanted { channel: hello.channel, target_directory: hello.target_directory, unchecked };
    if let Some(tls) = tls::after_proof(local, &credentials, &hello.info) {
        stream = tls::accept_bound(tls, stream, &session).await?;
    }
    Ok((Shaken { stream, info: hello.info, session }, wanted))
}

/// Checks the certificate of a caller against the member list, and takes it if that could be done.
fn check_certificate(
    local: &LocalNode,
    hello: &Hello,
    certificate: &mut Option<CallerCertificate>,
) -> Option<Refusal> {
    let id = hello.info.node_id;
    // Whatever it states of its membership: its certificate outlives its removal.
    if certificate.is_some() && local.members.is_former(id) {
        let is_ours = hello.info.cluster_id == local.directory.cluster_id();
        return Some(if is_ours { Refusal::CallerRemoved } else { Refusal::CallerUnknown });
    }
    // A node that is about to be added has no name here yet. Until it has, its calls can only ask about the cluster.
    let only_asks = hello.channel == ChannelKind::Call && local.addresses(id).is_empty();
    (!certificate.take_if(|_| !only_asks)?.names(local, id)).then_some(Refusal::CallerName)
}

/// A node without a cluster joins the first one whose membership names its data directory.
async fn join_cluster(local: &LocalNode, caller: &NodeInfo, wanted: &Wanted) -> io::Result<()> {
    let Some(cluster_id) = caller.cluster_id else { return Ok(()) };
    let by_raft = !matches!(wanted.channel, ChannelKind::Call | ChannelKind::Message(_));
    if !by_raft || wanted.target_directory.is_none() || local.directory.cluster_id().is_some() {
        return Ok(());
    }
    tracing::info!("node {} adds this node to cluster {cluster_id:032x}", caller.node_id);
    let directory = Arc::clone(&local.directory);
    blocking(move || directory.save_cluster_id(cluster_id)).await
}
