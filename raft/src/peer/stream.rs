//! The transport between nodes: TCP in production, replaceable in simulations.

use parking_lot::Mutex;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

/// A byte stream to a node.
pub trait PeerStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> PeerStream for T {}

/// A type-erased [`PeerStream`].
pub type BoxedStream = Box<dyn PeerStream>;

/// The future that [`PeerNetwork`] methods return.
pub type NetworkFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Opens and accepts connections between nodes.
pub trait PeerNetwork: Send + Sync + 'static {
    /// Resolves `host:port` to its addresses, in the order to try them. The node reuses a result briefly, and
    /// while later lookups fail. The default returns the address unchanged.
    fn resolve<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, Vec<String>> {
        Box::pin(async move { Ok(vec![address.to_owned()]) })
    }

    /// Connects to an address that [`PeerNetwork::resolve`] returned.
    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream>;

    /// Waits for the next connection, and returns it with its remote address.
    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)>;
}

/// The idle time before the first TCP keepalive probe.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(1);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// The number of unanswered probes after which the connection is dead.
const KEEPALIVE_RETRIES: u32 = 3;
/// The connection is dead if sent data stays unacknowledged for this long.
#[cfg(target_os = "linux")]
const USER_TIMEOUT: Duration = Duration::from_secs(4);

/// A [`PeerNetwork`] over TCP.
#[derive(Debug)]
pub struct TcpPeers {
    /// `None` once closed.
    listener: Mutex<Option<Arc<TcpListener>>>,
    closed: CancellationToken,
}

impl TcpPeers {
    /// Wraps a bound listener.
    #[must_use]
    pub fn new(listener: TcpListener) -> Self {
        Self { listener: Mutex::new(Some(Arc::new(listener))), closed: CancellationToken::new() }
    }

    /// Returns a network that only connects.
    pub(super) fn unbound() -> Self {
        Self { listener: Mutex::new(None), closed: CancellationToken::new() }
    }

    /// Closes the port, even if handles to the node still exist.
    pub fn close(&self) {
        self.closed.cancel();
        self.listener.lock().take();
    }
}

impl PeerNetwork for TcpPeers {
    fn resolve<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, Vec<String>> {
        Box::pin(async move {
            let found = tokio::net::lookup_host(address).await?;
            // A wildcard address would connect to this node itself.
            let mut found: Vec<_> = found.filter(|at| !at.ip().to_canonical().is_unspecified()).collect();
            found.dedup();
            Ok(found.iter().map(ToString::to_string).collect())
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await.map_err(|error| match error.kind() {
                // Drop the "(os error 111)" from the message.
                io::ErrorKind::ConnectionRefused => error.kind().into(),
                _ => error,
            })?;
            prepare(&stream)?;
            let stream: BoxedStream = Box::new(stream);
            Ok(stream)
        })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(async move {
            let listener = self.listener.lock().clone();
            let listener = listener.ok_or_else(|| io::Error::other("the peer port is closed"))?;
            let (stream, mut from) = tokio::select! {
                biased;
                () = self.closed.cancelled() => return Err(io::Error::other("the peer port is closed")),
                accepted = listener.accept() => accepted?,
            };
            prepare(&stream)?;
            let stream: BoxedStream = Box::new(stream);
            // A dual-stack listener sees an IPv4 peer as `::ffff:a.b.c.d`.
            from.set_ip(from.ip().to_canonical());
            Ok((stream, from.to_string()))
        })
    }
}

/// Disables Nagle's algorithm, and enables detection of dead hosts.
fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = socket2::SockRef::from(stream);
    let keepalive = socket2::TcpKeepalive::new()
        .with_time(KEEPALIVE_IDLE)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(KEEPALIVE_RETRIES);
    socket.set_tcp_keepalive(&keepalive)?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(USER_TIMEOUT))?;
    Ok(())
}
