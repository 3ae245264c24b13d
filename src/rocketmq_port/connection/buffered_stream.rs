//! A connection's stream and its read and write buffers.

use super::inbound::Inbound;
use super::outbound::Outbound;
use crate::remoting::wire::Decoder;
use crate::rocketmq_port::counters::Counters;
use crate::rocketmq_port::socket::{ClientStream, Polled, pending};
use crate::rocketmq_port::tls_session::TlsSession;
use crate::util::budget::Budgets;
use std::future::Future;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;

/// Maximum slices per vectored write: the headers and bodies of eight large replies.
const WRITE_PARTS: usize = 16;

/// A stream with a read buffer and a write buffer. An idle connection allocates neither.
pub(super) struct BufferedStream<S> {
    pub(super) socket: S,
    /// The buffers hold plaintext even when TLS is in use.
    pub(super) tls: Option<Box<TlsSession>>,
    /// Received bytes that are not decoded yet.
    pub(super) inbound: Inbound,
    /// Responses not yet written to the socket.
    pub(super) outbound: Outbound,
    /// When a byte was last read or written.
    pub(super) last_moved: Instant,
    counters: Arc<Counters>,
}

impl<S: ClientStream> BufferedStream<S> {
    pub(super) fn new(socket: S, counters: Arc<Counters>, budgets: &Arc<Budgets>) -> Self {
        Self {
            socket,
            tls: None,
            inbound: Inbound::new(Arc::clone(budgets)),
            outbound: Outbound::new(Arc::clone(budgets)),
            last_moved: Instant::now(),
            counters,
        }
    }

    /// Reads the available bytes; 0 means the peer has closed. The buffer is allocated only once data has
    /// arrived, and reading pauses while the budget cannot cover more of a large frame.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>, decoder: &Decoder) -> Poll<io::Result<usize>> {
        if self.inbound.buffer.capacity() == 0 && self.tls.as_ref().is_none_or(|tls| !tls.has_work()) {
            std::task::ready!(self.socket.poll_read_ready(cx))?;
        }
        std::task::ready!(self.inbound.poll_reserve(cx, |received| decoder.front_bytes(received)));
        let read = std::task::ready!(match &mut self.tls {
            None => pin!(self.socket.read_buf(&mut self.inbound.buffer)).poll(cx),
            Some(tls) => pending(tls.read(&mut Polled(&mut self.socket, cx), &mut self.inbound.buffer)),
        });
        if let Ok(bytes @ 1..) = read {
            self.last_moved = Instant::now();
            self.counters.received_bytes.add(bytes as u64);
        }
        Poll::Ready(read)
    }

    /// Writes once the socket is writable. Pending while the outbound buffer is empty.
    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.outbound.len() == 0 {
            return Poll::Pending;
        }
        let mut parts = [IoSlice::new(&[]); WRITE_PARTS];
        let parts = self.outbound.front(&mut parts);
        let written = std::task::ready!(match &mut self.tls {
            None => Pin::new(&mut self.socket).poll_write_vectored(cx, parts),
            Some(tls) => pending(tls.write(&mut Polled(&mut self.socket, cx), parts)),
        });
        Poll::Ready(written.map(|bytes| self.written(bytes)))
    }

    /// Writes as much as the socket accepts without blocking.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        while self.outbound.len() > 0 {
            match self.try_write() {
                Ok(bytes) => self.written(bytes),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn try_write(&mut self) -> io::Result<usize> {
        let mut parts = [IoSlice::new(&[]); WRITE_PARTS];
        let parts = self.outbound.front(&mut parts);
        let Some(tls) = &mut self.tls else { return self.socket.try_write(parts) };
        // No waker is needed: `poll_write` handles the remainder.
        tls.write(&mut Polled(&mut self.socket, &mut Context::from_waker(Waker::noop())), parts)
    }

    /// Closes the socket.
    pub(super) fn close(mut self) {
        if let Some(tls) = &mut self.tls {
            tls.close(&mut Polled(&mut self.socket, &mut Context::from_waker(Waker::noop())));
        }
    }

    fn written(&mut self, bytes: usize) {
        self.outbound.advance(bytes);
        self.last_moved = Instant::now();
        self.counters.sent_bytes.add(bytes as u64);
    }
}
