//! The RocketMQ port: sockets in, frames out.
//!
//! - [`Server`] accepts connections while this node is ready, and stops. [`port`] holds the port meanwhile. [`connection`] is one task per connection: it decodes requests, answers
//!   look-ups at once, and writes once per buffer. [`worker`] carries out the requests that have to wait.
//! - [`admission`] is the one place that admits a connection or a request, [`socket`] the one that sets a socket up.

mod admission;
mod audited_change;
mod connection;
mod counters;
mod drain;
pub(crate) mod dual_stack;
mod limits;
mod member_query;
mod message;
mod options;
mod port;
mod registry;
mod response_times;
mod shared;
mod socket;
pub(crate) mod tls_session;
mod worker;

pub use counters::{Counters, PerCode};
pub use limits::{DeadPeer, Limits};
pub use options::ServerOptions;
pub(crate) use port::ACCEPT_QUEUE;
pub use port::Port;
pub use response_times::ResponseTimes;
pub use shared::Listening;
pub use socket::ClientStream;

use crate::liveness::SessionId;
use crate::namesrv::service::{PortState, Service};
use crate::security::access::{AccessRules, KnownWriters};
use admission::Admission;
use message::CloseReason;
use registry::Registry;
use shared::{Shared, Warnings};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A server on one port. A cheap handle: clones are the same server.
#[derive(Clone)]
pub struct Server {
    shared: Arc<Shared>,
    tasks: TaskTracker,
    stopping: CancellationToken,
}

/// Pause after an accept that failed (no file descriptors, for example).
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long a stopping server waits for its connections to close.
const CLOSE_WAIT: Duration = Duration::from_millis(500);
/// A node that is not ready for longer sends its clients to other nodes. It may be an election.
const NOT_READY_GRACE: Duration = Duration::from_secs(1);
/// Pause after the port could not be opened.
const LISTEN_PAUSE: Duration = Duration::from_millis(500);
/// How often a draining server looks at its requests in flight.
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

impl Server {
    /// Makes a server that carries its requests out by `service`.
    #[must_use]
    pub fn new(service: Arc<Service>, options: ServerOptions) -> Self {
        let counters = Arc::new(Counters::default());
        let admission = Admission::new(Arc::new(options.limits.clone()), Arc::clone(&counters));
        let shared = Shared {
            service,
            options,
            counters,
            admission,
            registry: Registry::default(),
            writers: KnownWriters::default(),
            next_session: AtomicU64::new(1),
            warnings: Warnings::default(),
            listening: watch::Sender::default(),
            drained: watch::Sender::default(),
        };
        Self { shared: Arc::new(shared), tasks: TaskTracker::new(), stopping: CancellationToken::new() }
    }

    /// Counters for metrics.
    #[must_use]
    pub fn counters(&self) -> &Arc<Counters> {
        &self.shared.counters
    }

    /// Connections that it serves at one time.
    #[must_use]
    pub fn connections_max(&self) -> usize {
        self.shared.options.limits.connections
    }

    /// Who may send which request.
    #[must_use]
    pub fn access(&self) -> &AccessRules {
        &self.shared.options.access
    }

    /// Whether its port takes connections, as it changes.
    #[must_use]
    pub fn listening(&self) -> watch::Receiver<Listening> {
        self.shared.listening.subscribe()
    }

    /// Accepts connections while this node is ready, until [`Server::stop`]. Closes the connections that `expired` names,
    /// and those of clients when this node is not ready.
    pub async fn run(&self, port: Port, expired: mpsc::UnboundedReceiver<SessionId>) {
        tokio::select! {
            biased;
            () = self.stopping.cancelled() => {}
            () = self.close_expired(expired) => {}
            () = self.listen_unless_drained(port) => {}
        }
        self.shared.listening.send_replace(Listening::No);
    }

    async fn close_expired(&self, mut expired: mpsc::UnboundedReceiver<SessionId>) {
        while let Some(session) = expired.recv().await {
            self.expired(session);
        }
        // Liveness has stopped, the port has not.
        std::future::pending().await
    }

    /// A client keeps a connection that works, whatever the responses say, and takes a new one to any node that accepts
    /// it. So a node that is not ready refuses connections, and closes those that it has.
    async fn listen_while_ready(&self, port: &mut Port) {
        let mut wanted = self.shared.service.port();
        // The channel is closed only when the service is gone, which this server holds.
        while wanted.wait_for(|state| *state == PortState::Open).await.is_ok() {
            let listener = match port.listen() {
                Ok(listener) => listener,
                Err(error) => {
                    self.listen_failed(port.address(), &error).await;
                    continue;
                }
            };
            self.shared.listening.send_replace(Listening::Yes);
            tracing::info!(address = %port.address(), "ready: brokers and clients can connect");
            tokio::select! {
                biased;
                () = not_ready(&mut wanted) => {}
                () = self.accept_all(&listener) => {}
            }
            port.close(listener);
            self.shared.listening.send_replace(Listening::No);
            let open = self.shared.counters.connections_now.get();
            tracing::warn!(
                open,
                "not ready for {} s: brokers and clients cannot connect, and connections are closed; \
                 /readyz of the HTTP port says why",
                NOT_READY_GRACE.as_secs()
            );
            self.close_until_ready(&mut wanted).await;
        }
    }

    async fn accept_all(&self, listener: &TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => match socket::set_up(&stream) {
                    Ok(()) => self.take(stream, dual_stack::canonical(peer)),
                    Err(error) => tracing::debug!(%peer, %error, "connection ended at once"),
                },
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
                PortState::Closed => self.shared.registry.close_all(CloseReason::NotReady),
            }
            if wanted.changed().await.is_err() {
                return;
            }
        }
    }

    /// Closes a connection since its broker expired.
    pub fn expired(&self, session: SessionId) {
        self.shared.registry.close(session, CloseReason::BrokerExpired);
    }

    /// Closes all connections but those of brokers.
    pub fn close_clients(&self) {
        self.shared.registry.close_clients(CloseReason::NotReady);
    }

    /// Accepts no more connections, waits for the requests in flight, and closes all connections.
    pub async fn stop(&self) {
        self.stopping.cancel();
        let drained = async {
            while self.shared.counters.in_flight_now.get() > 0 {
                tokio::time::sleep(DRAIN_INTERVAL).await;
            }
        };
        if tokio::time::timeout(self.shared.options.limits.drain, drained).await.is_err() {
            let left = self.shared.counters.in_flight_now.get();
            tracing::warn!(left, "stopped with requests in flight");
        }
        self.tasks.close();
        self.shared.registry.close_all(CloseReason::Stopping);
        let _ = tokio::time::timeout(CLOSE_WAIT, self.tasks.wait()).await;
    }

    /// Serves one connection in a task of its own, if the limit allows one more.
    pub fn take(&self, stream: impl ClientStream, peer: SocketAddr) {
        let Some(permit) = self.shared.admission.connection() else {
            if let Some(held_back) = self.shared.warnings.refused.allow() {
                let limit = self.shared.options.limits.connections;
                tracing::warn!(%peer, limit, held_back, "connection refused: too many");
            }
            return;
        };
        let session = SessionId(self.shared.next_session.fetch_add(1, Ordering::Relaxed));
        self.tasks.spawn(connection::serve(Arc::clone(&self.shared), stream, peer, session, permit));
    }

    async fn accept_failed(&self, error: &io::Error) {
        if let Some(held_back) = self.shared.warnings.accept.allow() {
            tracing::warn!(%error, held_back, "no connection could be accepted");
        }
        tokio::time::sleep(ACCEPT_PAUSE).await;
    }

    /// Another process took the port while this node was not ready.
    async fn listen_failed(&self, address: SocketAddr, error: &io::Error) {
        let why = format!("the RocketMQ port {address} cannot be opened: {error}");
        if let Some(held_back) = self.shared.warnings.listen.allow() {
            tracing::error!(held_back, "{why}; this node tries again until the port is free");
        }
        self.shared.listening.send_replace(Listening::Failed(why));
        tokio::time::sleep(LISTEN_PAUSE).await;
    }
}

/// Ends once this node has not been ready for longer than the grace.
async fn not_ready(wanted: &mut watch::Receiver<PortState>) {
    while wanted.wait_for(|state| *state != PortState::Open).await.is_ok() {
        let ready_again = wanted.wait_for(|state| *state == PortState::Open);
        if tokio::time::timeout(NOT_READY_GRACE, ready_again).await.is_err() {
            return;
        }
    }
}
