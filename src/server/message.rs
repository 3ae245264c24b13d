//! What other tasks send to a connection's task.

use super::admission::RequestPermit;
use crate::remoting::protocol::Reply;
use crate::util::budget::Charge;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// A message to a connection.
#[derive(Debug)]
pub(super) enum ToConnection {
    /// Write this response. Boxed: each connection's channel has room for many from the start.
    Respond(Box<Response>),
    /// Close the connection.
    Close(CloseReason),
    /// Close the connection, unless it is a broker's.
    CloseUnlessBroker(CloseReason),
    /// Close the connection, unless it is a broker's or is in use.
    CloseIfQuiet(Arc<QuietClose>),
}

/// One attempt to close the connections of clients between their requests.
#[derive(Debug)]
pub(super) struct QuietClose {
    /// A connection is in use until no byte has moved for this long.
    pub(super) quiet: Duration,
    /// A client's connection that stays says so here.
    pub(super) stays: mpsc::Sender<()>,
}

/// A response to write.
#[derive(Debug)]
pub(super) struct Response {
    /// Opaque of the request.
    pub(super) opaque: i32,
    pub(super) reply: Reply,
    /// Held until the response is encoded.
    pub(super) permit: RequestPermit,
    /// For what the response takes until then.
    pub(super) charge: Option<Charge>,
}

/// Why another task closes a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseReason {
    /// Its broker expired.
    BrokerExpired,
    /// The server stops.
    Stopping,
    /// This node is not ready: its clients should go to another one.
    NotReady,
}
