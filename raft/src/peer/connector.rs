//! Connects to a single address and runs the client side of the handshake.

use super::handshake::{self, ChannelKind, Client, HandshakeError, PROTOCOL, Refusal, Session};
use super::node_info::{NAMELESS, NodeInfo};
use super::stream::{BoxedStream, PeerNetwork};
use super::tls;
use crate::api::{NodeId, PeerCredentials};
use crate::local::LocalNode;
use crate::util::join_all;
use core::net::SocketAddr;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout, timeout_at};

/// How often the names of all members are resolved.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
const MEMBERS_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a connection waits for a DNS lookup if the name has resolved before. An election must not wait for DNS.
const RESOLVE_AGAIN_MAX: Duration = Duration::from_millis(100);
/// How long it waits otherwise. A later attempt gets the answer.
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

    /// Resolves `host:port` to all of its addresses. If DNS is slow or fails, returns the last known ones.
    pub(super) async fn resolve(&self, name: &str) -> Result<Vec<String>, HandshakeError> {
        if name.parse::<SocketAddr>().is_ok() {
            return Ok(self.network.resolve(name).await?);
        }
        let (Self { local, network }, owned) = (self.clone(), name.to_owned());
        let mut lookup = self.local.lookups.get(name, async move {
            let resolved = local.lifecycle.stop.run_until_cancelled(network.resolve(&owned)).await;
            resolved.ok_or(io::ErrorKind::Interrupted)?.inspect_err(|error| {
                local.warn(
                    "DNS",
                    format!("DNS lookup of {owned} failed; its last address, if any, stays in use: {error}"),
                );
            })
        });
        let previous = lookup.previous.take();
        let patience = if previous.is_some() { RESOLVE_AGAIN_MAX } else { RESOLVE_MAX };
        match (timeout_at(lookup.started + patience, lookup.addresses()).await, previous) {
            (Ok(Ok(addresses)), _) | (_, Some(addresses)) => Ok(addresses),
            (Ok(Err(error)), None) => Err(error.into()),
            (Err(_), None) => {
                self.local.warn("slow DNS", format!("DNS is slow to resolve {name}; check the DNS servers"));
                Err(broken("DNS has not answered yet"))
            }
        }
    }

    /// Keeps the members' addresses known until the node stops. Followers dial each other only for an election,
    /// and DNS may have failed together with the leader.
    pub(crate) async fn refresh_names(self) {
        let names = || -> Vec<String> {
            let others = self.local.members.load().ids().into_iter().filter(|id| *id != self.local.id());
            others.flat_map(|id| self.local.addresses(id)).collect()
        };
        let refresh = async {
            loop {
                let current = names();
                join_all(current.iter().map(|name| self.resolve(name))).await;
                let changed = async {
                    while names() == current {
                        sleep(MEMBERS_POLL_INTERVAL).await;
                    }
                };
                let _ = timeout(REFRESH_INTERVAL, changed).await;
            }
        };
        self.local.lifecycle.stop.run_until_cancelled(refresh).await;
    }

    /// Returns whether a node's host refuses connections to its peer port, and none of its addresses accepts one.
    pub(crate) async fn is_port_closed(&self, id: NodeId) -> bool {
        let mut addresses = Vec::new();
        for name in self.local.addresses(id) {
            addresses.extend(self.resolve(&name).await.unwrap_or_default());
        }
        let attempts = join_all(addresses.iter().map(|address| self.network.connect(address)));
        let Ok(results) = timeout(CONNECT_MAX, attempts).await else { return false };
        let mut errors = results.iter().filter_map(|result| result.as_ref().err());
        results.iter().all(Result::is_err)
            && errors.any(|error| error.kind() == io::ErrorKind::ConnectionRefused)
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
        let stream = tls::connect_mutual(&credentials, stream, name).await?;
        let client = Client {
            protocol: PROTOCOL,
            secret: credentials.own_secret(),
            channel: target.channel,
            target: target.id,
            target_directory: target.directory,
            info: NodeInfo::of(local),
            nonce: handshake::nonce(local.runtime.as_ref()),
        };
        Authenticated::as_client(&credentials, stream, client).await
    }
}

impl Authenticated {
    /// Runs the handshake on a stream that already has mutual TLS, if that is in use.
    pub(super) async fn as_client(
        credentials: &PeerCredentials,
        mut stream: BoxedStream,
        client: Client<'_>,
    ) -> Result<Self, HandshakeError> {
        let target = client.target;
        let (info, session) = handshake::connect(&mut stream, client).await?;
        if ![info.node_id, NAMELESS].contains(&target) {
            return Err(HandshakeError::Refused(Refusal::OtherNode(info.node_id), Box::new(info)));
        }
        if info.is_too_old() {
            return Err(HandshakeError::TooOld(Box::new(info)));
        }
        if let Some(tls) = tls::after_proof(credentials, &info)? {
            stream = tls::connect_bound(tls, stream, &session).await?;
        }
        Ok(Self { stream, info, session })
    }
}

/// Creates a [`HandshakeError::Broken`] from a message.
pub(super) fn broken(why: &str) -> HandshakeError {
    io::Error::other(why).into()
}
