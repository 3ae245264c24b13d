//! Draining. A drained server accepts no connections, and disconnects each client between requests. Until
//! then, the client is still served.

use super::port::ClientPort;
use super::{Listening, Server};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A client looks up all its topics in one burst. A pause this long means that the burst is over.
pub(super) const QUIET: Duration = Duration::from_millis(100);
/// A client that does not pause within this time is disconnected as soon as it has all its responses.
const QUIET_WITHIN: Duration = Duration::from_millis(500);
/// Delay between attempts to disconnect clients.
const RETRY_DELAY: Duration = Duration::from_millis(25);

impl Server {
    /// Closes the port even if the node is ready, or reopens it.
    pub fn set_drained(&self, drained: bool) {
        self.context.drained.send_replace(drained);
    }

    /// See [`Server::set_drained`].
    #[must_use]
    pub fn is_drained(&self) -> bool {
        *self.context.drained.borrow()
    }

    /// Closes each client connection once it is idle. Returns when none is left or the drain is canceled.
    /// Brokers stay connected, and their heartbeats still count.
    pub(crate) async fn disconnect_clients(&self) {
        let begun = Instant::now();
        while self.is_drained() {
            let quiet = if begun.elapsed() < QUIET_WITHIN { QUIET } else { Duration::ZERO };
            // While the port is open, a client would just reconnect.
            let is_open = *self.context.listening.borrow() == Listening::Yes;
            if !is_open && self.context.registry.close_quiet_clients(quiet).await {
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    pub(super) async fn listen_unless_drained(&self, mut port: impl ClientPort) {
        let mut drained = self.context.drained.subscribe();
        while drained.wait_for(|drained| !drained).await.is_ok() {
            tokio::select! {
                biased;
                _ = drained.wait_for(|drained| *drained) => {}
                () = self.listen_while_ready(&mut port) => return,
            }
            port.keep();
            self.context.listening.send_replace(Listening::No);
        }
    }
}
