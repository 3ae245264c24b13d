//! The start of a connection: an optional PROXY header, then optional TLS.

use super::Connection;
use super::end_reason::EndReason;
use crate::remoting::wire::Transport;
use crate::rocketmq_port::socket::ClientStream;
use crate::rocketmq_port::tls_session::TlsSession;
use raft::util::{CROWDED_AFTER, Cost, Queue, Step};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// TLS handshake timeout, as in Java.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

impl<S: ClientStream> Connection<S> {
    /// Determines the peer's address and the transport, once enough bytes have arrived.
    pub(super) fn open(&mut self) -> Result<(), EndReason> {
        let begun = self.decoder.begin(&mut self.stream.inbound.buffer).map_err(EndReason::BrokenFrame)?;
        let Some(transport) = begun else { return Ok(()) };
        self.apply_proxy_header();
        let options = &self.context.options;
        self.stream.inbound.is_writer = options.access.expects_writes(
            self.peer.ip(),
            &self.context.writers,
            &self.context.service.table(),
        );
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
                self.context.counters.tls_connections.add_one();
                Ok(())
            }
        }
    }

    /// The deadline of a TLS handshake in progress. Handshake bytes do not count as activity, so the peer
    /// cannot extend it.
    pub(super) fn handshake_due(&self) -> Option<Instant> {
        let limit = HANDSHAKE_TIMEOUT.min(self.context.options.limits.frame_time);
        self.stream.tls.as_ref().filter(|tls| tls.is_handshaking()).map(|_| self.stream.last_moved + limit)
    }

    /// Processes the handshake bytes that have arrived. That happens on another thread, so that the lookups of other
    /// connections do not wait for a signature.
    pub(super) async fn advance_handshake(&mut self) -> Result<(), EndReason> {
        let (Some(due), Some(mut tls)) = (self.handshake_due(), self.stream.tls.take()) else {
            return Ok(());
        };
        let (step, queued) = (if tls.has_signed() { Step::Later } else { Step::First }, Instant::now());
        if queued >= due {
            return Err(EndReason::handshake_timeout());
        }
        if step == Step::First && self.stream.socket.is_closed_by_peer() {
            return Err(EndReason::Peer);
        }
        let done = tokio::select! {
            biased;
            done = Queue::Handshakes.run(step, Cost::HANDSHAKE, move || (tls.process(), tls)) => {
                done.map_err(EndReason::of_read)
            }
            // A client may send requests with its last step, and close at once.
            () = self.stream.socket.closed_by_peer(), if step == Step::First => Err(EndReason::Peer),
            () = sleep_until(due) => Err(EndReason::handshake_timeout()),
        };
        if queued.elapsed() >= CROWDED_AFTER
            && let Some(held_back) = self.context.warnings.crowd.allow()
        {
            tracing::warn!(
                held_back,
                "TLS handshakes wait for more than {} s, so the newest are served first; if this lasts, use an ECDSA \
                 certificate, or add cores or nodes",
                CROWDED_AFTER.as_secs()
            );
        }
        let (processed, tls) = done?;
        self.stream.tls = Some(tls);
        processed.map_err(EndReason::of_read)
    }

    fn apply_proxy_header(&mut self) {
        let Some(claimed) = self.decoder.proxied() else { return };
        if self.context.options.access.trusted_proxies.contains(self.peer.ip()) {
            self.peer = claimed;
        } else if let Some(held_back) = self.context.warnings.proxy.allow() {
            let peer = self.peer;
            tracing::warn!(%peer, %claimed, held_back, "ignoring a PROXY header: if the peer is a proxy, add it to trustedProxies");
        }
    }
}
