//! The handshake: both ends identify themselves and prove that they know the shared secret without revealing
//! it.
//!
//! ```text
//! server → client   Challenge   protocol version, nonce
//! client → server   Hello       client info, expected node, nonce, proof over the transcript
//! server → client   Welcome     server info, optional refusal, proof over the transcript
//! ```
//! A client without the secret learns nothing but the challenge. A server without it learns which node
//! called.
//!
//! The layout of these three messages never changes, so that nodes of different versions can refuse each
//! other with a clear error. The [`super::incarnation`] exchange follows the handshake.

use super::frame;
use super::node_info::NodeInfo;
use crate::limits::HANDSHAKE_BYTES_MAX;
use crate::local::IncarnationRefusal;
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use std::io;
use storage::runtime::Runtime;
use storage::{ClusterVersion, format};
use tokio::io::{AsyncRead, AsyncWrite};

/// Identifies the peer protocol in the challenge.
pub(crate) const MAGIC: [u8; 4] = *b"RNSP";
/// The version of everything that is sent after the handshake. The client sends its version and the server
/// refuses one that it does not support, so a newer server can still accept this one.
pub(crate) const PROTOCOL: u16 = 1;

/// The kind of traffic on a channel. Each channel has its own connection, to avoid head-of-line blocking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum ChannelKind {
    /// Heartbeats, votes, leadership transfer.
    Control,
    /// Log entries.
    Append,
    /// Snapshots.
    Snapshot,
    /// Forwarded commands, read barriers, membership, bootstrap.
    Call,
    /// Application messages, in order. There are four such channels.
    Message(u8),
}

impl ChannelKind {
    /// Probes of the link. On this channel, their connections evict none that is in use.
    pub(crate) const PROBE: Self = Self::Message(u8::MAX);
    /// The channels that stay open.
    pub(crate) const ALL: [Self; 8] = [
        Self::Control,
        Self::Append,
        Self::Snapshot,
        Self::Call,
        Self::Message(0),
        Self::Message(1),
        Self::Message(2),
        Self::Message(3),
    ];
}

pub(crate) type Nonce = [u64; 4];

pub(crate) fn nonce(runtime: &dyn Runtime) -> Nonce {
    std::array::from_fn(|_| runtime.random_u64())
}

/// An HMAC-SHA256 tag.
type Proof = [u8; 32];

/// The server's first message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Challenge {
    magic: [u8; 4],
    protocol: u16,
    nonce: Nonce,
}

/// The client's message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The client's protocol version.
    pub(crate) protocol: u16,
    pub(crate) channel: ChannelKind,
    /// The node that the client expects.
    pub(crate) target: u64,
    /// That node's data directory, according to the client's membership.
    pub(crate) target_directory: Option<u128>,
    pub(crate) info: NodeInfo,
    nonce: Nonce,
}

/// The server's reply to the hello.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Welcome {
    info: NodeInfo,
    refused: Option<Refusal>,
}

/// The reason why a server refuses an authenticated client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Refusal {
    /// The address belongs to another node.
    #[error("this address is node {0}")]
    OtherNode(u64),
    /// The target's data directory is not the one in the caller's membership. It was wiped or restored.
    #[error("the node's data directory does not match the membership")]
    OtherDirectory,
    /// The target belongs to another cluster.
    #[error("the node belongs to cluster {0:032x}")]
    OtherCluster(u128),
    /// The caller's data directory is not the one in the membership. It was wiped or copied.
    #[error("this node's ID is registered with another data directory")]
    CallerDirectory,
    /// The caller is no longer a member.
    #[error("this node was removed from the cluster")]
    CallerRemoved,
    /// This channel is unavailable before bootstrap.
    #[error("the node has not joined a cluster yet")]
    NoCluster,
    /// The caller is not a member.
    #[error("this node is not a member")]
    CallerUnknown,
    /// The server speaks this protocol version, and not the client's.
    #[error("the node speaks version {0} of the peer protocol")]
    OtherVersion(u16),
    /// The caller's certificate is not valid for that node's host name.
    #[error("this node's certificate is not valid for its hostname in the member list")]
    CallerName,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// The connection failed, or the peer sent a malformed message.
    #[error("{0}")]
    Broken(io::Error),
    /// The TLS handshake failed at either end.
    #[error("TLS failed: {0}")]
    Tls(#[from] rustls::Error),
    /// The two nodes are in different TLS sessions.
    #[error("something between the nodes intercepts TLS")]
    Intercepted,
    /// The peer does not know the secret.
    #[error("the handshake failed; is the peer secret the same on all nodes?")]
    Secret,
    /// The server refused the client. Includes the other end's info.
    #[error("{0}")]
    Refused(Refusal, Box<NodeInfo>),
    /// The server accepted this node, but its build is too old to run beside it.
    #[error(
        "it knows cluster version {}, and this release runs only beside nodes that know version {}. Upgrade through each \
         release in turn, or stop all nodes and start them with this release. No data is lost",
        .0.known_version(),
        ClusterVersion::OLDEST_PEER
    )]
    TooOld(Box<NodeInfo>),
    /// This node refused the peer's process.
    #[error("{0}")]
    PeerIncarnationRefused(IncarnationRefusal),
    /// The peer refused this node's process.
    #[error("this node is refused: {0}")]
    OwnIncarnationRefused(IncarnationRefusal),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        error.downcast().map_or_else(Self::Broken, Self::Tls)
    }
}

/// The key that both ends derive from the handshake. It authenticates the messages that follow.
#[derive(Debug)]
pub(crate) struct Session {
    key: Proof,
}

impl Session {
    fn new(secret: &[u8], challenge: &[u8], rest: &[&[u8]]) -> Self {
        Self { key: prove(secret, "session", challenge, rest).finalize().into_bytes().into() }
    }

    #[cfg(test)]
    pub(crate) const fn of(key: Proof) -> Self {
        Self { key }
    }

    /// Computes the proof of a message.
    pub(crate) fn prove(&self, name: &str, message: &[u8]) -> Proof {
        prove(&self.key, name, message, &[]).finalize().into_bytes().into()
    }

    /// Verifies the trailing proof, and returns the message without it.
    pub(crate) fn verify<'a>(&self, name: &str, received: &'a [u8]) -> Result<&'a [u8], HandshakeError> {
        let (message, proof) = split_proof(received)?;
        let expected = prove(&self.key, name, message, &[]);
        expected.verify_slice(proof).map_err(|_| HandshakeError::Secret)?;
        Ok(message)
    }
}

fn prove(secret: &[u8], role: &str, challenge: &[u8], rest: &[&[u8]]) -> Hmac<Sha256> {
    // HMAC accepts keys of any length, so this cannot fail.
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).unwrap_or_else(|_| Hmac::new(&Default::default()));
    for part in std::iter::once(role.as_bytes()).chain([challenge]).chain(rest.iter().copied()) {
        mac.update(&(part.len() as u64).to_be_bytes());
        mac.update(part);
    }
    mac
}

fn encode<T: Serialize>(what: &'static str, value: &T) -> io::Result<Vec<u8>> {
    format::encode(what, value).map_err(io::Error::other)
}

fn decode<T: serde::de::DeserializeOwned>(what: &'static str, bytes: &[u8]) -> io::Result<T> {
    format::decode(what, bytes).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))
}

/// Splits off a message's trailing proof.
fn split_proof(bytes: &[u8]) -> io::Result<(&[u8], &Proof)> {
    bytes
        .split_last_chunk::<32>()
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "handshake message has no proof"))
}

/// Returns the id that a caller claims in its hello, which is given without its length prefix. Nothing is authenticated:
/// this is for proxies that inject faults between chosen nodes.
///
/// # Errors
/// The message is not a hello.
pub fn claimed_caller(message: &[u8]) -> io::Result<u64> {
    let hello: Hello = decode("hello", split_proof(message)?.0)?;
    Ok(hello.info.node_id)
}

/// The client's handshake parameters. See [`Hello`].
pub(crate) struct Client<'a> {
    pub(crate) protocol: u16,
    pub(crate) secret: &'a [u8],
    pub(crate) channel: ChannelKind,
    pub(crate) target: u64,
    pub(crate) target_directory: Option<u128>,
    pub(crate) info: NodeInfo,
    pub(crate) nonce: Nonce,
}

/// Runs the client side of the handshake. Returns the server's info and the session.
pub(crate) async fn connect<S>(
    stream: &mut S,
    client: Client<'_>,
) -> Result<(NodeInfo, Session), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let challenge_bytes = frame::read(stream, HANDSHAKE_BYTES_MAX, || ()).await?;
    let challenge: Challenge = decode("challenge", &challenge_bytes)?;
    if challenge.magic != MAGIC {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "not a peer port").into());
    }
    // Send the hello even if the versions differ, so that the server can report the mismatch.
    let hello = Hello {
        protocol: client.protocol,
        channel: client.channel,
        target: client.target,
        target_directory: client.target_directory,
        info: client.info,
        nonce: client.nonce,
    };
    let hello_bytes = encode("hello", &hello)?;
    let proof = prove(client.secret, "client", &challenge_bytes, &[&hello_bytes]).finalize().into_bytes();
    frame::write_sized(stream, &[hello_bytes.as_slice(), proof.as_slice()].concat()).await?;

    let answer = frame::read(stream, HANDSHAKE_BYTES_MAX, || ()).await.map_err(closed_early)?;
    let (welcome_bytes, proof) = split_proof(&answer)?;
    prove(client.secret, "server", &challenge_bytes, &[&hello_bytes, welcome_bytes])
        .verify_slice(proof)
        .map_err(|_| HandshakeError::Secret)?;
    let welcome: Welcome = decode("welcome", welcome_bytes)?;
    match welcome.refused {
        // An older server cannot support the client's version.
        None if challenge.protocol < client.protocol => {
            Err(HandshakeError::Refused(Refusal::OtherVersion(challenge.protocol), Box::new(welcome.info)))
        }
        None => {
            let session = Session::new(client.secret, &challenge_bytes, &[&hello_bytes, welcome_bytes]);
            Ok((welcome.info, session))
        }
        Some(refusal) => Err(HandshakeError::Refused(refusal, Box::new(welcome.info))),
    }
}

/// A server hangs up on an unauthenticated client without replying, so EOF here suggests a wrong secret.
fn closed_early(e: io::Error) -> HandshakeError {
    if e.kind() == io::ErrorKind::UnexpectedEof { HandshakeError::Secret } else { e.into() }
}

/// The server's handshake parameters.
pub(crate) struct Server<'a> {
    /// The highest protocol version that it supports.
    pub(crate) protocol: u16,
    /// The accepted secrets. The server replies with the one that the client used.
    pub(crate) secrets: Vec<&'a [u8]>,
    pub(crate) nonce: Nonce,
}

/// Runs the server side of the handshake. `authorize` returns this node's info and an optional refusal.
pub(crate) async fn accept<S>(
    stream: &mut S,
    server: Server<'_>,
    authorize: impl FnOnce(&Hello) -> (NodeInfo, Option<Refusal>),
) -> Result<(Hello, Session), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let Server { protocol, secrets, nonce } = server;
    let challenge_bytes = encode("challenge", &Challenge { magic: MAGIC, protocol, nonce })?;
    frame::write_sized(stream, &challenge_bytes).await?;
    let received = frame::read(stream, HANDSHAKE_BYTES_MAX, || ()).await?;
    let (hello_bytes, proof) = split_proof(&received)?;
    let is_proved = |secret: &&[u8]| {
        prove(secret, "client", &challenge_bytes, &[hello_bytes]).verify_slice(proof).is_ok()
    };
    let secret = secrets.into_iter().find(is_proved).ok_or(HandshakeError::Secret)?;
    let hello: Hello = decode("hello", hello_bytes)?;
    let (info, refused) = authorize(&hello);
    let welcome_bytes = encode("welcome", &Welcome { info, refused: refused.clone() })?;
    let proof =
        prove(secret, "server", &challenge_bytes, &[hello_bytes, &welcome_bytes]).finalize().into_bytes();
    frame::write_sized(stream, &[welcome_bytes.as_slice(), proof.as_slice()].concat()).await?;
    match refused {
        None => {
            let session = Session::new(secret, &challenge_bytes, &[hello_bytes, &welcome_bytes]);
            Ok((hello, session))
        }
        Some(refusal) => Err(HandshakeError::Refused(refusal, Box::new(hello.info))),
    }
}

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) use tests::samples;
