//! The first bytes of a connection: a PROXY header or none, then TLS or none.

use super::Connection;
use super::end_reason::EndReason;
use crate::remoting::wire::Transport;
use crate::server::socket::ClientStream;
use crate::server::tls_session::TlsSession;
use std::time::Duration;
use tokio::time::Instant;

/// For a TLS handshake, as in Java.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

impl<S: ClientStream> Connection<S> {
    /// Finds the peer's address and the transport, once enough bytes are there.
    pub(super) fn open(&mut self) -> Result<(), EndReason> {
        let begun = self.decoder.begin(&mut self.stream.inbound.buffer).map_err(EndReason::BrokenFrame)?;
        let Some(transport) = begun else { return Ok(()) };
        self.take_proxied_address();
        let options = &self.shared.options;
        self.stream.inbound.of_writer =
            options.access.expects_writes(self.peer.ip(), &self.shared.writers, &self.shared.service.table());
        match (transport, &options.tls) {
            (Transport::Plain, _) if options.tls_only => {
                Err(EndReason::Tls("the peer does not use TLS, and tls.server.mode is enforcing".into()))
            }
            (Transport::Plain, _) => Ok(()),
            (Transport::Tls, None) => {
                Err(EndReason::Tls("the peer uses TLS, and tls.server.mode is disabled".into()))
            }
            (Transport::Tls, Some(config)) => {
                let early = std::mem::take(&mut self.stream.inbound.buffer).freeze();
                let session = TlsSession::new(config.load_full(), early).map_err(EndReason::of_tls)?;
                self.stream.tls = Some(Box::new(session));
                self.shared.counters.tls_connections.add_one();
                Ok(())
            }
        }
    }

    /// When a TLS handshake that is under way must be over. Its bytes do not count as moved, so the peer cannot delay this.
    pub(super) fn handshake_due(&self) -> Option<Instant> {
        let limit = HANDSHAKE_MAX.min(self.shared.options.limits.frame_time);
        self.stream.tls.as_ref().filter(|tls| tls.is_handshaking()).map(|_| self.stream.last_moved + limit)
    }

    fn take_proxied_address(&mut self) {
        let Some(claimed) = self.decoder.proxied() else { return };
        if self.shared.options.access.trusted_proxies.contains(self.peer.ip()) {
            self.peer = claimed;
        } else if let Some(held_back) = self.shared.warnings.proxy.allow() {
            let peer = self.peer;
            tracing::warn!(%peer, %claimed, held_back, "a PROXY header is ignored: if the peer is a proxy, add it to trustedProxies");
        }
    }
}
