//! The registry of open connections, and the messages that other tasks send to them.

use super::admission::RequestPermit;
use super::shedding::Shedding;
use crate::liveness::SessionId;
use crate::remoting::protocol::Reply;
use crate::util::budget::Charge;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Sorted by session, so that a simulation closes connections in the same order in each run.
type Connections = BTreeMap<SessionId, mpsc::UnboundedSender<ToConnection>>;

/// The open connections by session.
#[derive(Debug, Clone, Default)]
pub(super) struct Registry(Arc<Mutex<Connections>>);

impl Registry {
    pub(super) fn add(&self, session: SessionId, connection: mpsc::UnboundedSender<ToConnection>) {
        self.connections().insert(session, connection);
    }

    pub(super) fn remove(&self, session: SessionId) {
        self.connections().remove(&session);
    }

    /// Closes one connection, if it is still open.
    pub(super) fn close(&self, session: SessionId, reason: CloseReason) {
        if let Some(connection) = self.connections().get(&session) {
            let _ = connection.send(ToConnection::Close(reason));
        }
    }

    /// Closes all connections.
    pub(super) fn close_all(&self, reason: CloseReason) {
        for connection in self.connections().values() {
            let _ = connection.send(ToConnection::Close(reason));
        }
    }

    /// Closes all connections except broker connections.
    pub(super) fn close_clients(&self, reason: CloseReason) {
        for connection in self.connections().values() {
            let _ = connection.send(ToConnection::CloseUnlessBroker(reason));
        }
    }

    /// Closes the client connections that have all their responses and have been idle for `quiet`. Returns
    /// whether no client is left.
    pub(super) async fn close_quiet_clients(&self, quiet: Duration) -> bool {
        let (stays, mut staying) = mpsc::channel(1);
        let attempt = Arc::new(QuietClose { quiet, stays });
        for connection in self.connections().values() {
            let _ = connection.send(ToConnection::CloseIfQuiet(Arc::clone(&attempt)));
        }
        drop(attempt);
        staying.recv().await.is_none()
    }

    /// Has each connection from `first` on check whether it should close.
    pub(super) fn shed(&self, first: SessionId, shedding: &Arc<Shedding>) {
        for (_, connection) in self.connections().range(first..) {
            let _ = connection.send(ToConnection::Shed(Arc::clone(shedding)));
        }
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.0.lock()
    }
}

/// A message from another task to a connection's task.
#[derive(Debug)]
pub(super) enum ToConnection {
    /// Write this response. Boxed, because each connection's channel preallocates many slots.
    Respond(Box<Response>),
    /// Close the connection.
    Close(CloseReason),
    /// Close the connection, unless it is a broker's.
    CloseUnlessBroker(CloseReason),
    /// Close the connection, unless it is a broker's or is in use.
    CloseIfQuiet(Arc<QuietClose>),
    /// Close the connection if its client should try another node.
    Shed(Arc<Shedding>),
}

/// One attempt to close client connections between requests.
#[derive(Debug)]
pub(super) struct QuietClose {
    /// A connection counts as in use until it has been idle for this long.
    pub(super) quiet: Duration,
    /// A client connection that stays open signals on this channel.
    pub(super) stays: mpsc::Sender<()>,
}

/// A response to write.
#[derive(Debug)]
pub(super) struct Response {
    /// The request's opaque.
    pub(super) opaque: i32,
    pub(super) reply: Reply,
    /// Held until the response is encoded.
    pub(super) permit: RequestPermit,
    /// Covers the response's memory until it is encoded.
    pub(super) charge: Option<Charge>,
}

/// Why another task closes a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseReason {
    /// The connection's broker expired.
    BrokerExpired,
    /// The server is stopping.
    Stopping,
    /// This node is not ready, so its clients should move to another one.
    NotReady,
}
