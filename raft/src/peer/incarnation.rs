//! The incarnation exchange, which detects a process that runs on a copy of a node's data directory.
//!
//! The exchange follows the handshake. Each message ends with a proof under
//! the handshake's session key.
//!
//! ```text
//! server → client   IncarnationState   sent first, so that a client that only probes need not reply
//! client → server   ClientVerdict      the client's state, optional refusal
//! server → client   ServerVerdict      optional refusal
//! ```
//!
//! Before a new process is accepted, all addresses of its node are probed, since a host name may resolve to
//! several. If the known process still responds, the new one is a copy. An address that does not respond
//! proves nothing. [`crate::local::Incarnations`] decides; this module does the I/O and raises the alerts.

use super::authorize::{is_member, replacement};
use super::connector::{Authenticated, Connector, HANDSHAKE_MAX, Target, broken};
use super::frame;
use super::handshake::{ChannelKind, HandshakeError, Session};
use super::node_info::NodeInfo;
use super::stream::BoxedStream;
use crate::api::{AlertKey, NodeId};
use crate::limits::{ADDRESSES_PER_NAME_MAX, HANDSHAKE_BYTES_MAX};
use crate::local::{Incarnation, IncarnationRefusal, LocalNode, ProcessClaim};
use crate::util::{blocking, join_all};
use futures_util::FutureExt;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use storage::HostPort;
use storage::format;
use storage::marker::{Outdated, OutdatedStart, SeenStart};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

/// A node's incarnation, and whether it is fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct IncarnationState {
    start: Incarnation,
    /// The fenced marker, if the node may no longer take part in Raft.
    outdated: Option<OutdatedStart>,
}

/// The client's own state, and its verdict on the server's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct ClientVerdict {
    stated: IncarnationState,
    refused: Option<IncarnationRefusal>,
}

/// The server's verdict on the client's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct ServerVerdict {
    refused: Option<IncarnationRefusal>,
}

/// A message in the exchange.
pub(super) trait Message: Serialize + DeserializeOwned {
    /// The proof covers this name, so it is part of the wire format and must not change.
    const NAME: &'static str;
}

impl Message for IncarnationState {
    const NAME: &'static str = "start of the server";
}

impl Message for ClientVerdict {
    const NAME: &'static str = "answer of the client";
}

impl Message for ServerVerdict {
    const NAME: &'static str = "decision of the server";
}

pub(super) async fn send<S, M>(stream: &mut S, session: &Session, message: &M) -> io::Result<()>
where
    S: AsyncWrite + Unpin,
    M: Message,
{
    let bytes = format::encode(M::NAME, message).map_err(io::Error::other)?;
    let proof = session.prove(M::NAME, &bytes);
    frame::write_sized(stream, &[bytes.as_slice(), &proof].concat()).await
}

pub(super) async fn receive<S, M>(stream: &mut S, session: &Session) -> Result<M, HandshakeError>
where
    S: AsyncRead + Unpin,
    M: Message,
{
    let received = frame::read(stream, HANDSHAKE_BYTES_MAX, || ()).await?;
    let bytes = session.verify(M::NAME, &received)?;
    let decoded = format::decode(M::NAME, bytes);
    decoded.map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e).into())
}

/// The timeout for probing a node's addresses.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// An accepted process at the other end of a connection.
#[derive(Debug, Clone)]
pub(crate) struct PeerProcess {
    pub(crate) id: u64,
    /// Canceled when another process replaces this one, or when this node stops.
    pub(crate) ended: CancellationToken,
}

/// Where a peer's process was encountered.
#[derive(Debug, Clone, Copy)]
enum Location<'a> {
    /// This node dialed the process at this address.
    ListensAt(&'a str),
    /// The process connected from this address.
    ConnectsFrom(&'a str),
}

impl Location<'_> {
    fn text(self) -> String {
        match self {
            Self::ListensAt(address) => format!("answers at {address}"),
            Self::ConnectsFrom(from) => format!("connects from {from}"),
        }
    }
}

/// Runs the client side of the exchange.
pub(super) async fn exchange_with_server(
    connector: &Connector,
    conn: &mut Authenticated,
    address: &str,
) -> Result<PeerProcess, HandshakeError> {
    let exchange = async {
        let local = connector.local();
        let stated: IncarnationState = receive(&mut conn.stream, &conn.session).await?;
        let checked = check(connector, conn, &stated, Location::ListensAt(address)).await?;
        let verdict = ClientVerdict { stated: own_state(local), refused: checked.as_ref().err().copied() };
        send(&mut conn.stream, &conn.session, &verdict).await?;
        let process = checked.map_err(HandshakeError::PeerIncarnationRefused)?;
        let ServerVerdict { refused } = receive(&mut conn.stream, &conn.session).await?;
        match refused {
            None => Ok(process),
            Some(refusal) => {
                refused_by_peer(local, conn.info.node_id, refusal);
                Err(HandshakeError::OwnIncarnationRefused(refusal))
            }
        }
    };
    timeout(HANDSHAKE_MAX, exchange)
        .await
        .map_err(|_| broken("timed out waiting for the peer's incarnation"))?
}

/// Runs the server side of the exchange.
pub(super) async fn exchange_with_client(
    connector: &Connector,
    conn: &mut Authenticated,
    from: &str,
) -> Result<PeerProcess, HandshakeError> {
    let local = connector.local();
    send(&mut conn.stream, &conn.session, &own_state(local)).await?;
    let ClientVerdict { stated, refused } = receive(&mut conn.stream, &conn.session).await?;
    // Ignore refusals from a fenced peer.
    if let Some(refusal) = refused.filter(|_| stated.outdated.is_none()) {
        refused_by_peer(local, conn.info.node_id, refusal);
        return Err(HandshakeError::OwnIncarnationRefused(refusal));
    }
    let checked = check(connector, conn, &stated, Location::ConnectsFrom(from)).await?;
    if checked.is_ok()
        && is_member(local, &conn.info)
        && let Some(HostPort { host, .. }) = HostPort::parse(from)
    {
        local.caller_hosts.lock().insert(conn.info.node_id, host.to_owned());
    }
    let verdict = ServerVerdict { refused: checked.as_ref().err().copied() };
    send(&mut conn.stream, &conn.session, &verdict).await?;
    checked.map_err(HandshakeError::PeerIncarnationRefused)
}

/// Checks the peer's process. Non-members take no part in Raft, so they are only refused if they are fenced.
async fn check(
    connector: &Connector,
    conn: &mut Authenticated,
    stated: &IncarnationState,
    location: Location<'_>,
) -> Result<Result<PeerProcess, IncarnationRefusal>, HandshakeError> {
    let local = connector.local();
    let info = &conn.info;
    if let Err(refusal) = refuse_fenced(local, info, stated, &location.text()) {
        return Ok(Err(refusal));
    }
    let id = stated.start.process;
    if !is_member(local, info) {
        return Ok(Ok(PeerProcess { id, ended: local.lifecycle.stop.clone() }));
    }
    let claim = process_claim(info, stated);
    if let Some(ended) = local.incarnations.known(&claim) {
        return Ok(Ok(PeerProcess { id, ended }));
    }
    let before = local.incarnations.process_of(claim.node_id);
    let listening = probe_addresses(connector, &claim, location).await;
    if has_hung_up(&mut conn.stream) {
        return Err(broken("the peer closed the connection"));
    }
    // A process can also end without hanging up, as in a power cut. One that is alive connects again.
    if ![before, Some(id)].contains(&local.incarnations.process_of(claim.node_id)) {
        return Err(broken("another process of the peer's node connected during the handshake"));
    }
    Ok(match local.incarnations.accept(&claim, &listening) {
        Ok(ended) => {
            save_seen(local, claim.node_id);
            // The member restarted with the right data. A refused process that is still running will raise
            // the alerts again.
            for key in AlertKey::identity_of(claim.node_id) {
                local.alerts.clear(&key);
            }
            Ok(PeerProcess { id, ended })
        }
        Err(refusal) => Err(refuse(local, claim.node_id, refusal, &location.text())),
    })
}

/// Whether the peer has closed the connection. It is waiting for this node, so a read is only ready at EOF. A
/// killed process's last message must not make it look like a duplicate of its successor.
fn has_hung_up(stream: &mut BoxedStream) -> bool {
    stream.read(&mut [0]).now_or_never().is_some()
}

/// Returns the unfenced processes that respond in time at a node's addresses. That includes the claimant if
/// this node dialed it.
async fn probe_addresses(
    connector: &Connector,
    claim: &ProcessClaim,
    location: Location<'_>,
) -> Vec<ProcessClaim> {
    let directory = Some(claim.directory_id);
    let target = Target { id: claim.node_id, channel: ChannelKind::Call, directory };
    let deadline = Instant::now() + PROBE_TIMEOUT;
    let here = match location {
        Location::ListensAt(address) => Some(address),
        Location::ConnectsFrom(_) => None,
    };
    let names = connector.local().addresses(claim.node_id);
    let probes = names.iter().map(|name| async move {
        let resolved = timeout_at(deadline, connector.resolve(name)).await;
        let Ok(Ok(mut addresses)) = resolved else { return Vec::new() };
        addresses.truncate(ADDRESSES_PER_NAME_MAX);
        addresses.retain(|address| Some(address.as_str()) != here);
        let probes = addresses
            .iter()
            .map(|address| timeout_at(deadline, process_at(connector, target, name, address)));
        join_all(probes).await.into_iter().filter_map(Result::ok).flatten().collect()
    });
    let mut listening = join_all(probes).await.concat();
    listening.extend(here.map(|_| claim.clone()));
    listening
}

/// Returns the unfenced process that responds at an address, if any. Does not reveal this node's incarnation.
async fn process_at(
    connector: &Connector,
    target: Target,
    name: &str,
    address: &str,
) -> Option<ProcessClaim> {
    let Authenticated { mut stream, info, session } =
        connector.shake_hands(target, name, address).await.ok()?;
    let stated: IncarnationState = receive(&mut stream, &session).await.ok()?;
    stated.outdated.is_none().then(|| process_claim(&info, &stated))
}

fn process_claim(info: &NodeInfo, stated: &IncarnationState) -> ProcessClaim {
    let &NodeInfo { node_id, directory_id, vote, last, .. } = info;
    ProcessClaim { node_id, directory_id, incarnation: stated.start, vote, last }
}

fn own_state(local: &LocalNode) -> IncarnationState {
    IncarnationState { start: local.incarnations.own(), outdated: local.incarnations.fenced() }
}

/// Persists a node's known incarnation in the background.
fn save_seen(local: &Arc<LocalNode>, id: NodeId) {
    let node = Arc::clone(local);
    local.lifecycle.tasks.spawn(async move {
        let saving = Arc::clone(&node);
        let saved = blocking(move || saving.incarnations.save_seen(id, saving.directory.as_ref())).await;
        if let Err(e) = saved {
            node.warn("incarnation", format!("failed to persist the incarnation of node {id}: {e}"));
        }
    });
}

/// Refuses a process that reports being fenced. If it or its fenced predecessor was accepted earlier, forgets
/// that incarnation, on disk too, so that the original is not mistaken for a rollback.
fn refuse_fenced(
    local: &Arc<LocalNode>,
    info: &NodeInfo,
    stated: &IncarnationState,
    location: &str,
) -> Result<(), IncarnationRefusal> {
    let Some(outdated) = stated.outdated else { return Ok(()) };
    let processes = [stated.start.process, outdated.process];
    let is_saved = |seen: &SeenStart| seen.node_id == info.node_id && processes.contains(&seen.process);
    if local.incarnations.forget(info.node_id, processes)
        || local.directory.seen_starts().iter().any(is_saved)
    {
        save_seen(local, info.node_id);
    }
    Err(refuse(local, info.node_id, IncarnationRefusal::Outdated(outdated.why), location))
}

/// Raises an alert when a peer refuses this process, and fences this node if the refusal proves that it is
/// running on a copy.
fn refused_by_peer(local: &Arc<LocalNode>, peer: NodeId, refusal: IncarnationRefusal) {
    match refusal.fence_reason() {
        Some(why) => {
            if let Some(at) = local.incarnations.fence(why) {
                tracing::error!("node {peer} fenced this node: {refusal}");
                raise_fenced_alert(local, why);
                save_fenced(local, at);
            }
        }
        None => local.alerts.raise_expiring(
            AlertKey::RefusedBy(peer),
            format!(
                "node {peer} refuses this process of node {0}: {refusal}. If the other one is node {0}, \
                 stop this process and delete its data directory. If the other one runs on a copy, stop \
                 both. {1}",
                local.id(),
                replace(local.id(), &local.address_to_show())
            ),
        ),
    }
}

fn save_fenced(local: &Arc<LocalNode>, at: OutdatedStart) {
    let directory = Arc::clone(&local.directory);
    local.lifecycle.tasks.spawn(async move {
        if let Err(e) = blocking(move || directory.save_outdated(at)).await {
            tracing::warn!("failed to persist the fenced marker: {e}");
        }
    });
}

/// Raises the alert at startup if the data directory is already fenced.
pub(crate) fn report_if_fenced(local: &LocalNode) {
    if let Some(outdated) = local.incarnations.fenced() {
        raise_fenced_alert(local, outdated.why);
    }
}

fn raise_fenced_alert(local: &LocalNode, why: Outdated) {
    let me = local.id();
    let text = match why {
        Outdated::OlderCopy => format!(
            "this node ({me}) is fenced and takes no part in Raft: its data directory is an older copy or \
             has lost synced writes. Other nodes saw votes, entries or incarnations that it does not have. \
             {}",
            replace(me, &local.address_to_show())
        ),
        Outdated::RunsTwice => format!(
            "this process is fenced and takes no part in Raft: another process ran as node {me} at that \
             node's address, so this one is on a copy of its data directory; stop this process. An \
             additional node needs an empty data directory and an unused ID"
        ),
    };
    local.alerts.raise(AlertKey::Fenced, text);
}

/// Raises an alert about a process that this node refuses, and returns the refusal.
fn refuse(local: &LocalNode, id: NodeId, refusal: IncarnationRefusal, location: &str) -> IncarnationRefusal {
    let address = local.members.load().contact(id).map(|contact| contact.address.clone());
    let address = address.unwrap_or_else(|| "HOST:PEERPORT".to_owned());
    let text = match refusal {
        IncarnationRefusal::RunsTwice
        | IncarnationRefusal::Outdated(Outdated::RunsTwice)
        | IncarnationRefusal::Replaced
        | IncarnationRefusal::AnotherAnswers => format!(
            "two processes claim to be node {id}, and the one that {location} gets no Raft traffic: \
             {refusal}. Stop the one that runs on a copy of the data directory; node {id} itself belongs at \
             {address}"
        ),
        IncarnationRefusal::OlderStart { .. }
        | IncarnationRefusal::OlderVote { .. }
        | IncarnationRefusal::OlderLog { .. }
        | IncarnationRefusal::Outdated(Outdated::OlderCopy) => format!(
            "node {id}, which {location}, runs on an older copy of its data directory or lost synced \
             writes, so it gets no Raft traffic: {refusal}. {}",
            replace(id, &address)
        ),
    };
    local.alerts.raise_expiring(AlertKey::IncarnationOf(id), text);
    refusal
}

/// Advice for a voter that has forgotten what it acknowledged, and so must not vote again.
fn replace(id: NodeId, address: &str) -> String {
    format!(
        "Restore the latest data directory, or replace the node: with a majority of the voters up (start \
         the others first), stop it, empty its data directory, {}",
        replacement(id, address)
    )
}

/// Checks that `bytes` round-trips as each message that it decodes to. See [`crate::fuzzing`].
#[cfg(any(test, fuzzing))]
pub(crate) fn check_round_trip(bytes: &[u8]) {
    fn one<M: Message + PartialEq>(bytes: &[u8]) {
        let Ok(message) = format::decode::<M>(M::NAME, bytes) else { return };
        let again = format::encode(M::NAME, &message).and_then(|bytes| format::decode::<M>(M::NAME, &bytes));
        assert!(again.is_ok_and(|again| again == message));
    }
    one::<IncarnationState>(bytes);
    one::<ClientVerdict>(bytes);
    one::<ServerVerdict>(bytes);
}

#[cfg(test)]
mod tests;
