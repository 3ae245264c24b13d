//! A drained server takes no connections, and lets its clients go between two requests. It answers them until then.

use super::Server;
use super::port::Port;
use super::shared::Listening;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A client asks for the routes of all its topics in a row: after such a pause the row is over.
const QUIET: Duration = Duration::from_millis(100);
/// A client that makes no such pause within this time goes as soon as it has all its responses.
const QUIET_WITHIN: Duration = Duration::from_millis(500);
/// Between two attempts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(25);

impl Server {
    /// Closes the port although the node could serve, or opens it again.
    pub fn set_drained(&self, drained: bool) {
        self.shared.drained.send_replace(drained);
    }

    /// See [`Server::set_drained`].
    #[must_use]
    pub fn is_drained(&self) -> bool {
        *self.shared.drained.borrow()
    }

    /// Closes each connection of a client at a moment when it is not in use. Ends when none is left, or the server is not
    /// drained any more. Brokers stay: their heartbeats count as before.
    pub(crate) async fn let_clients_go(&self) {
        let begun = Instant::now();
        while self.is_drained() {
            let quiet = if begun.elapsed() < QUIET_WITHIN { QUIET } else { Duration::ZERO };
            // As long as the port is open, a client would only come back.
            let is_open = *self.shared.listening.borrow() == Listening::Yes;
            if !is_open && self.shared.registry.close_quiet_clients(quiet).await {
                return;
            }
            sleep(ATTEMPT_PAUSE).await;
        }
    }

    pub(super) async fn listen_unless_drained(&self, mut port: Port) {
        let mut drained = self.shared.drained.subscribe();
        while drained.wait_for(|drained| !drained).await.is_ok() {
            tokio::select! {
                biased;
                _ = drained.wait_for(|drained| *drained) => {}
                () = self.listen_while_ready(&mut port) => return,
            }
            port.keep();
            self.shared.listening.send_replace(Listening::No);
        }
    }
}
