//! An in-memory network with fault injection. An isolated node's connections are closed and refused, a deaf
//! node's incoming data is dropped, and a connection can break between a request and its reply.

use super::cable;
use raft::{BoxedStream, NetworkFuture, NodeId, PeerNetwork};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The currently active faults.
#[derive(Default)]
pub struct Partitions {
    isolated: Mutex<BTreeSet<NodeId>>,
    deaf: Mutex<BTreeSet<NodeId>>,
    losing: Mutex<Option<LostReply>>,
    ports: Mutex<BTreeMap<String, Port>>,
    names: Mutex<BTreeMap<String, Vec<String>>>,
    pub dns: Mutex<Dns>,
    /// The node whose links drop writes above this size.
    pub small_mtu: Mutex<Option<(NodeId, usize)>>,
    /// The filters on connections that the first node opens to the second.
    pub filters: Mutex<BTreeMap<(NodeId, NodeId), Filter>>,
    /// The round trip of each distant node's links.
    round_trips: Arc<Mutex<BTreeMap<NodeId, Duration>>>,
}

/// What a firewall does to connections in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filter {
    DropsAll,
    RejectsNew,
    DropsLarge,
}

/// How the names of [`Partitions::name`] resolve.
#[derive(Default, Clone, Copy)]
pub struct Dns {
    pub delay: Duration,
    pub fails: bool,
    pub queries: u64,
}

/// A node's listening port.
#[derive(Clone)]
struct Port {
    id: NodeId,
    incoming: mpsc::UnboundedSender<BoxedStream>,
    unplugged: CancellationToken,
}

/// The address of a host that drops all packets, so connection attempts hang.
pub const BLACK_HOLE: &str = "black-hole:1";

/// A request whose reply is dropped once.
struct LostReply {
    /// The node that sends the request.
    asker: NodeId,
    /// Bytes that identify the request.
    needle: Vec<u8>,
    /// How many times the request was sent.
    sent: usize,
}

impl Partitions {
    pub fn isolate(&self, id: NodeId) {
        self.isolated.lock().unwrap().insert(id);
    }

    pub fn heal(&self, id: NodeId) {
        self.isolated.lock().unwrap().remove(&id);
    }

    /// Sets the round trip of all links of these nodes, also on the open connections.
    pub fn set_round_trip(&self, ids: impl IntoIterator<Item = NodeId>, round_trip: Duration) {
        self.round_trips.lock().unwrap().extend(ids.into_iter().map(|id| (id, round_trip)));
    }

    fn round_trip(&self, ends: [Option<NodeId>; 2]) -> impl Fn() -> Duration + use<> {
        let round_trips = Arc::clone(&self.round_trips);
        move || {
            let round_trips = round_trips.lock().unwrap();
            ends.iter().flatten().filter_map(|id| round_trips.get(id)).max().copied().unwrap_or_default()
        }
    }

    /// Drops everything that the node receives after a handshake. It can still send.
    pub fn deafen(&self, id: NodeId) {
        self.deaf.lock().unwrap().insert(id);
    }

    pub fn undeafen(&self, id: NodeId) {
        self.deaf.lock().unwrap().remove(&id);
    }

    /// Breaks the connection instead of delivering the reply to `asker`'s next request that contains
    /// `needle`.
    pub fn lose_answer(&self, asker: NodeId, needle: &str) {
        *self.losing.lock().unwrap() = Some(LostReply { asker, needle: needle.into(), sent: 0 });
    }

    /// Returns how many times that request was sent.
    pub fn times_sent(&self) -> usize {
        self.losing.lock().unwrap().as_ref().map_or(0, |losing| losing.sent)
    }

    /// Inspects outgoing bytes and returns whether their reply should be dropped.
    fn loses_answer(&self, asker: NodeId, bytes: &[u8]) -> bool {
        let mut losing = self.losing.lock().unwrap();
        let Some(losing) = losing.as_mut().filter(|losing| losing.asker == asker) else { return false };
        if !bytes.windows(losing.needle.len()).any(|part| part == losing.needle) {
            return false;
        }
        losing.sent += 1;
        losing.sent == 1
    }

    fn filter(&self, from: NodeId, to: Option<NodeId>) -> Option<Filter> {
        self.filters.lock().unwrap().get(&(from, to?)).copied()
    }

    fn is_deaf(&self, id: NodeId) -> bool {
        self.deaf.lock().unwrap().contains(&id)
    }

    fn is_isolated(&self, a: NodeId, b: Option<NodeId>) -> bool {
        let isolated = self.isolated.lock().unwrap();
        isolated.contains(&a) || b.is_some_and(|b| isolated.contains(&b))
    }

    /// Makes `name` resolve to `addresses`.
    pub fn name(&self, name: &str, addresses: &[&str]) {
        let addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
        self.names.lock().unwrap().insert(name.to_owned(), addresses);
    }

    /// The network for a node that listens at `address` until it is unplugged.
    pub fn network(
        self: &Arc<Self>,
        id: NodeId,
        address: &str,
        unplugged: CancellationToken,
    ) -> Arc<dyn PeerNetwork> {
        let (incoming, accepted) = mpsc::unbounded_channel();
        let port = Port { id, incoming, unplugged: unplugged.clone() };
        self.ports.lock().unwrap().insert(address.to_owned(), port);
        Arc::new(FaultyNetwork { id, partitions: Arc::clone(self), accepted: accepted.into(), unplugged })
    }

    /// Connects to an address, without faults.
    pub fn connect(&self, address: &str, unplugged: CancellationToken) -> io::Result<BoxedStream> {
        self.connect_from(None, address, unplugged)
    }

    fn connect_from(
        &self,
        from: Option<NodeId>,
        address: &str,
        unplugged: CancellationToken,
    ) -> io::Result<BoxedStream> {
        let port = self.ports.lock().unwrap().get(address).cloned();
        let port = port.filter(|port| !port.unplugged.is_cancelled() && !unplugged.is_cancelled());
        let port = port.ok_or(io::ErrorKind::ConnectionRefused)?;
        let (near, far) = cable::connect([unplugged, port.unplugged], self.round_trip([from, Some(port.id)]));
        port.incoming.send(Box::new(far)).map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(Box::new(near))
    }
}

struct FaultyNetwork {
    id: NodeId,
    partitions: Arc<Partitions>,
    accepted: tokio::sync::Mutex<mpsc::UnboundedReceiver<BoxedStream>>,
    unplugged: CancellationToken,
}

impl PeerNetwork for FaultyNetwork {
    fn resolve<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, Vec<String>> {
        let known = self.partitions.names.lock().unwrap().get(address).cloned();
        Box::pin(async move {
            let Some(known) = known else { return Ok(vec![address.to_owned()]) };
            self.partitions.dns.lock().unwrap().queries += 1;
            let dns = *self.partitions.dns.lock().unwrap();
            tokio::time::sleep(dns.delay).await;
            if dns.fails { Err(io::Error::other("temporary failure")) } else { Ok(known) }
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        Box::pin(async move {
            if address == BLACK_HOLE {
                return std::future::pending().await;
            }
            let other = self.partitions.ports.lock().unwrap().get(address).map(|port| port.id);
            if self.partitions.is_isolated(self.id, other) {
                return Err(io::ErrorKind::HostUnreachable.into());
            }
            match self.partitions.filter(self.id, other) {
                Some(Filter::DropsAll) => return std::future::pending().await,
                Some(Filter::RejectsNew) => return Err(io::ErrorKind::ConnectionRefused.into()),
                Some(Filter::DropsLarge) | None => {}
            }
            let round_trip = self.partitions.round_trip([Some(self.id), other])();
            if !round_trip.is_zero() {
                // TCP's handshake takes one and a half round trips until the accept, and TLS would take another.
                tokio::time::sleep(round_trip * 5 / 2).await;
            }
            let stream = self.partitions.connect_from(Some(self.id), address, self.unplugged.clone())?;
            Ok(Box::new(FaultyStream::new(self, other, stream)) as BoxedStream)
        })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(async move {
            let stream = self.accepted.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected)?;
            Ok((Box::new(FaultyStream::new(self, None, stream)) as BoxedStream, "127.0.0.1:1".to_owned()))
        })
    }
}

/// A stream that fails on the next I/O once either end is isolated.
struct FaultyStream {
    a: NodeId,
    /// The remote node, or `None` on the accepting side.
    b: Option<NodeId>,
    partitions: Arc<Partitions>,
    stream: BoxedStream,
    /// The number of writes so far. The connecting side writes once for the handshake.
    writes: usize,
    loses_answer: bool,
    /// A packet was dropped, and TCP delivers nothing behind it.
    is_jammed: bool,
}

impl FaultyStream {
    fn new(network: &FaultyNetwork, b: Option<NodeId>, stream: BoxedStream) -> Self {
        let partitions = Arc::clone(&network.partitions);
        Self { a: network.id, b, partitions, stream, writes: 0, loses_answer: false, is_jammed: false }
    }

    /// Returns whether incoming data is dropped.
    fn hears_nothing(&self) -> bool {
        self.partitions.is_deaf(self.a) && (self.b.is_none() || self.writes > 1)
    }

    fn check(&self) -> io::Result<()> {
        if self.partitions.is_isolated(self.a, self.b) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }
}

impl AsyncRead for FaultyStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check()?;
        let before = buf.filled().len();
        loop {
            let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
            if buf.filled().len() == before {
                return polled;
            }
            self.check()?;
            if self.loses_answer {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            if !self.hears_nothing() {
                return polled;
            }
            buf.set_filled(before);
        }
    }
}

impl AsyncWrite for FaultyStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.check()?;
        let small_mtu = *self.partitions.small_mtu.lock().unwrap();
        self.is_jammed |=
            small_mtu.is_some_and(|(id, mtu)| buf.len() > mtu && (id == self.a || Some(id) == self.b));
        self.is_jammed |= match self.partitions.filter(self.a, self.b) {
            Some(Filter::DropsAll) => true,
            Some(Filter::DropsLarge) => buf.len() > 9_000,
            Some(Filter::RejectsNew) | None => false,
        };
        if self.is_jammed {
            return Poll::Ready(Ok(buf.len()));
        }
        let polled = Pin::new(&mut self.stream).poll_write(cx, buf);
        if polled.is_ready() {
            self.writes += 1;
            self.loses_answer |= self.b.is_some() && self.partitions.loses_answer(self.a, buf);
        }
        polled
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
