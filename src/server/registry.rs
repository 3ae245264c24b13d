//! The open connections, so that other tasks can close them.

use super::message::{CloseReason, QuietClose, ToConnection};
use crate::liveness::SessionId;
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

    /// Closes all connections but those of brokers.
    pub(super) fn close_clients(&self, reason: CloseReason) {
        for connection in self.connections().values() {
            let _ = connection.send(ToConnection::CloseUnlessBroker(reason));
        }
    }

    /// Closes the connections of clients that have all their responses and were quiet for so long. Gives whether that
    /// were all.
    pub(super) async fn close_quiet_clients(&self, quiet: Duration) -> bool {
        let (stays, mut staying) = mpsc::channel(1);
        let attempt = Arc::new(QuietClose { quiet, stays });
        for connection in self.connections().values() {
            let _ = connection.send(ToConnection::CloseIfQuiet(Arc::clone(&attempt)));
        }
        drop(attempt);
        staying.recv().await.is_none()
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.0.lock()
    }
}
