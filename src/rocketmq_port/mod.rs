//! The RocketMQ port.
//!
//! - [`Server`] accepts connections while this node is ready. [`port`] keeps the port reserved while it is
//!   not.
//! - [`connection`] runs one task per connection, which decodes requests and answers lookups inline.
//! - [`drain`] and [`shedding`] move clients to other nodes.
//! - [`worker`] executes the requests that have to wait.
//! - [`admission`] enforces the connection and request limits, and [`socket`] configures sockets.

mod admission;
mod connection;
mod counters;
mod drain;
pub(crate) mod dual_stack;
mod limits;
pub(crate) mod port;
mod registry;
mod response_times;
mod shedding;
mod socket;
pub(crate) mod tls_session;
mod worker;

pub(crate) use counters::Counters;
pub use limits::DeadPeer;
pub(crate) use limits::Limits;
pub use port::Port;
pub(crate) use port::{ACCEPT_QUEUE, ClientListener, ClientPort};
pub(crate) use response_times::ResponseTimes;
pub use socket::ClientStream;

use crate::liveness::SessionId;
use crate::namesrv::service::{PortState, Service};
use crate::remoting::wire::Serialization;
use crate::security::access::callers::Callers;
use crate::security::access::{AccessRules, KnownWriters};
use crate::security::credentials::Current;
use admission::Admission;
use raft::WarnLimit;
use registry::{CloseReason, Registry};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Server settings.
#[derive(Debug, Clone, Default)]
pub struct ServerOptions {
    /// Limits on peers.
    pub limits: Limits,
    /// How the server detects that a broker's host has vanished.
    pub dead_peer: DeadPeer,
    /// Serialization of responses and notifications, regardless of the request's.
    pub serialization: Serialization,
    /// Access rules for requests.
    pub access: AccessRules,
    /// If `None`, connections that start with a TLS handshake are closed.
    pub tls: Option<Current<rustls::ServerConfig>>,
    /// Whether plaintext connections are closed.
    pub tls_only: bool,
}

/// A server on one port. Clones are cheap handles to the same server.
#[derive(Clone)]
pub struct Server {
    context: Arc<ServerContext>,
    tasks: TaskTracker,
    stopping: CancellationToken,
}

/// State shared by the listener and all connections.
struct ServerContext {
    service: Arc<Service>,
    options: ServerOptions,
    counters: Arc<Counters>,
    admission: Admission,
    registry: Registry,
    writers: KnownWriters,
    callers: Arc<Callers>,
    /// The next session id.
    next_session: AtomicU64,
    warnings: Warnings,
    listening: watch::Sender<Listening>,
    /// Whether the port stays closed even if the node is ready.
    drained: watch::Sender<bool>,
}

/// Whether the RocketMQ port accepts connections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Listening {
    /// The port refuses connections.
    #[default]
    No,
    /// The port accepts connections.
    Yes,
    /// The port should be open, but listening failed with this error.
    Failed(String),
}

/// Rate limits for the warnings that peers can trigger.
#[derive(Debug, Default)]
struct Warnings {
    broken_frame: WarnLimit,
    proxy: WarnLimit,
    tls: WarnLimit,
    crowd: WarnLimit,
    refused: WarnLimit,
    busy: WarnLimit,
    slow_reader: WarnLimit,
    slow_frame: WarnLimit,
    accept: WarnLimit,
    listen: WarnLimit,
}

/// How many ready sockets the runtime that serves this port may take from the kernel at once. With fewer than the 61 tasks
/// that tokio runs between two polls, the backlog of a saturated node stays in the kernel. A request that has begun then
/// goes on at once after each wait, and not behind all busy connections.
pub(crate) const IO_EVENTS_MAX: usize = 32;

/// Backoff after a failed accept, for example when out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// How long a stopping server waits for its connections to close.
const CLOSE_WAIT: Duration = Duration::from_millis(500);
/// How long a node may be unready before it disconnects its clients. A shorter gap may be just an election.
const NOT_READY_GRACE: Duration = Duration::from_secs(1);
/// Backoff after a failed attempt to listen.
const LISTEN_BACKOFF: Duration = Duration::from_millis(500);
/// How often a stopping server polls for requests in flight.
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

impl Server {
    /// Creates a server that executes requests with `service`.
    #[must_use]
    pub fn new(service: Arc<Service>, options: ServerOptions) -> Self {
        let counters = Arc::new(Counters::default());
        let admission = Admission::new(Arc::new(options.limits.clone()), Arc::clone(&counters));
        let context = ServerContext {
            service,
            options,
            counters,
            admission,
            registry: Registry::default(),
            writers: KnownWriters::default(),
            callers: Arc::default(),
            next_session: AtomicU64::new(1),
            warnings: Warnings::default(),
            listening: watch::Sender::default(),
            drained: watch::Sender::default(),
        };
        Self { context: Arc::new(context), tasks: TaskTracker::new(), stopping: CancellationToken::new() }
    }

    /// Counters for metrics.
    #[must_use]
    pub fn counters(&self) -> &Arc<Counters> {
        &self.context.counters
    }

    /// The maximum number of open connections.
    #[must_use]
    pub fn connections_max(&self) -> usize {
        self.context.options.limits.connections
    }

    /// The access rules for this port.
    #[must_use]
    pub fn access(&self) -> &AccessRules {
        &self.context.options.access
    }

    pub(crate) fn callers(&self) -> &Callers {
        &self.context.callers
    }

    /// Subscribes to changes in the port's listening state.
    #[must_use]
    pub fn listening(&self) -> watch::Receiver<Listening> {
        self.context.listening.subscribe()
    }

    /// Accepts connections while this node is ready, until [`Server::stop`]. Closes the sessions received on
    /// `expired`, and closes client connections when this node is not ready.
    pub async fn run(&self, port: Port, expired: mpsc::UnboundedReceiver<SessionId>) {
        self.run_on(port, expired).await;
    }

    pub(crate) async fn run_on(&self, port: impl ClientPort, expired: mpsc::UnboundedReceiver<SessionId>) {
        tokio::select! {
            biased;
            () = self.stopping.cancelled() => {}
            () = self.close_expired(expired) => {}
            () = self.listen_unless_drained(port) => {}
        }
        self.context.listening.send_replace(Listening::No);
    }

    async fn close_expired(&self, mut expired: mpsc::UnboundedReceiver<SessionId>) {
        while let Some(session) = expired.recv().await {
            self.expired(session);
        }
        // Liveness has stopped, but the port keeps running.
        std::future::pending().await
    }

    /// A client keeps a working connection regardless of the responses, and connects to any node that
    /// accepts. So a node that is not ready refuses new connections and closes existing ones.
    async fn listen_while_ready(&self, port: &mut impl ClientPort) {
        let mut wanted = self.context.service.port();
        // The channel never closes, because this server keeps the service alive.
        while wanted.wait_for(|state| *state == PortState::Open).await.is_ok() {
            let listener = match port.listen() {
                Ok(listener) => listener,
                Err(error) => {
                    self.listen_failed(port.address(), &error).await;
                    continue;
                }
            };
            self.context.listening.send_replace(Listening::Yes);
            tracing::info!(address = %port.address(), "ready: brokers and clients can connect");
            tokio::select! {
                biased;
                () = not_ready(&mut wanted) => {}
                () = self.shed_while_leaderless() => {}
                () = self.accept_all(&listener) => {}
            }
            drop(listener);
            port.keep();
            self.context.listening.send_replace(Listening::No);
            let open = self.context.counters.connections_now.get();
            tracing::warn!(
                open,
                "not ready for {} s: brokers and clients cannot connect, and connections are closed; \
                 see /readyz on the HTTP port for the reason",
                NOT_READY_GRACE.as_secs()
            );
            self.close_until_ready(&mut wanted).await;
        }
    }

    async fn accept_all(&self, listener: &impl ClientListener) {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => self.take(stream, peer),
                Err(error) => self.accept_failed(&error).await,
            }
        }
    }

    /// Closes the connections that this node should not have while it is not ready.
    async fn close_until_ready(&self, wanted: &mut watch::Receiver<PortState>) {
        loop {
            let state = *wanted.borrow_and_update();
            match state {
                PortState::Open => return,
                PortState::KeepsBrokers => self.close_clients(),
                PortState::Closed => self.context.registry.close_all(CloseReason::NotReady),
            }
            if wanted.changed().await.is_err() {
                return;
            }
        }
    }

    /// Closes a connection because its broker expired.
    pub fn expired(&self, session: SessionId) {
        self.context.registry.close(session, CloseReason::BrokerExpired);
    }

    /// Closes all connections except broker connections.
    pub fn close_clients(&self) {
        self.context.registry.close_clients(CloseReason::NotReady);
    }

    /// Stops accepting, waits for the requests in flight, and closes all connections.
    pub async fn stop(&self) {
        self.stopping.cancel();
        let drained = async {
            while self.context.counters.in_flight_now.get() > 0 {
                tokio::time::sleep(DRAIN_INTERVAL).await;
            }
        };
        if tokio::time::timeout(self.context.options.limits.drain, drained).await.is_err() {
            let left = self.context.counters.in_flight_now.get();
            tracing::warn!(left, "stopped with requests in flight");
        }
        self.tasks.close();
        self.context.registry.close_all(CloseReason::Stopping);
        let _ = tokio::time::timeout(CLOSE_WAIT, self.tasks.wait()).await;
    }

    /// Spawns a task that serves the connection, unless the connection limit is reached.
    pub fn take(&self, stream: impl ClientStream, peer: SocketAddr) {
        let Some(permit) = self.context.admission.connection() else {
            if let Some(held_back) = self.context.warnings.refused.allow() {
                let limit = self.context.options.limits.connections;
                tracing::warn!(%peer, limit, held_back, "connection refused: too many open connections");
            }
            return;
        };
        let session = SessionId(self.context.next_session.fetch_add(1, Ordering::Relaxed));
        self.tasks.spawn(connection::serve(Arc::clone(&self.context), stream, peer, session, permit));
    }

    async fn accept_failed(&self, error: &io::Error) {
        if let Some(held_back) = self.context.warnings.accept.allow() {
            tracing::warn!(%error, held_back, "failed to accept a connection");
        }
        tokio::time::sleep(ACCEPT_BACKOFF).await;
    }

    /// Reports a failed listen. Typically, another process took the port while this node was not ready.
    async fn listen_failed(&self, address: SocketAddr, error: &io::Error) {
        let why = format!("the RocketMQ port {address} cannot be opened: {error}");
        if let Some(held_back) = self.context.warnings.listen.allow() {
            tracing::error!(held_back, "{why}; retrying until the port is free");
        }
        self.context.listening.send_replace(Listening::Failed(why));
        tokio::time::sleep(LISTEN_BACKOFF).await;
    }
}

/// Returns once this node has been unready for longer than [`NOT_READY_GRACE`].
async fn not_ready(wanted: &mut watch::Receiver<PortState>) {
    while wanted.wait_for(|state| *state != PortState::Open).await.is_ok() {
        let ready_again = wanted.wait_for(|state| *state == PortState::Open);
        if tokio::time::timeout(NOT_READY_GRACE, ready_again).await.is_err() {
            return;
        }
    }
}
