//! The TLS layer between a connection's socket and its buffers.
//!
//! Plaintext counts as written only once the socket has accepted its ciphertext, so budgets, slow-reader
//! detection and draining work as they do without TLS.

use bytes::{Buf, Bytes, BytesMut};
use rustls::{ProtocolVersion, ServerConfig, ServerConnection};
use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};
use std::sync::Arc;

/// How much a peer may send without producing plaintext: a handshake, or the largest record. Bounds what
/// rustls buffers.
const UNDECRYPTED_BYTES_MAX: usize = 24 << 10;

/// The server side of a TLS session. The socket is nonblocking, so any call may fail with `WouldBlock` and
/// must then be retried.
pub(crate) struct TlsSession {
    connection: ServerConnection,
    /// Bytes received before TLS was detected.
    early: Bytes,
    /// Plaintext bytes whose ciphertext is not fully written yet.
    encrypted_bytes: usize,
    /// Bytes received since the last plaintext or the end of the handshake.
    undecrypted_bytes: usize,
    /// Whether handshake bytes wait for [`Self::process`].
    has_handshake_step: bool,
}

impl TlsSession {
    pub(crate) fn new(config: Arc<ServerConfig>, early: Bytes) -> Result<Self, rustls::Error> {
        Ok(Self {
            connection: ServerConnection::new(config)?,
            early,
            encrypted_bytes: 0,
            undecrypted_bytes: 0,
            has_handshake_step: false,
        })
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Whether a read has stopped at handshake bytes. They are expensive, so the caller decides where [`Self::process`]
    /// runs.
    pub(crate) fn has_handshake_step(&self) -> bool {
        self.has_handshake_step
    }

    /// Whether the server has signed, which is the expensive step. In TLS 1.3, it may first ask for another hello.
    pub(super) fn has_signed(&self) -> bool {
        self.connection.protocol_version().is_some_and(|version| {
            version != ProtocolVersion::TLSv1_3 || self.connection.negotiated_key_exchange_group().is_some()
        })
    }

    /// Whether a read can make progress without new input.
    pub(super) fn has_work(&self) -> bool {
        !self.early.is_empty() || !self.connection.wants_read() || self.connection.wants_write()
    }

    /// Decrypts into the spare capacity of `buffer`, which must not be full. Returns 0 if the peer has
    /// closed. A TLS protocol violation is returned as a wrapped [`rustls::Error`]. After `WouldBlock`, check
    /// [`Self::has_handshake_step`].
    pub(crate) fn read(
        &mut self,
        socket: &mut (impl Read + Write),
        buffer: &mut BytesMut,
    ) -> io::Result<usize> {
        loop {
            match self.send(socket) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
            match self.take_decrypted(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                taken => return taken,
            }
            self.receive(socket)?;
        }
    }

    fn receive(&mut self, socket: &mut impl Read) -> io::Result<()> {
        let bytes = if self.early.is_empty() {
            // An empty `Bytes` would keep the whole first buffer alive.
            self.early = Bytes::new();
            self.connection.read_tls(socket)?
        } else {
            self.connection.read_tls(&mut (&mut self.early).reader())?
        };
        self.undecrypted_bytes += bytes;
        if bytes > 0 && self.is_handshaking() {
            self.has_handshake_step = true;
            return Err(ErrorKind::WouldBlock.into());
        }
        self.process()
    }

    /// Processes the bytes that have been received.
    pub(crate) fn process(&mut self) -> io::Result<()> {
        self.has_handshake_step = false;
        let was_handshaking = self.is_handshaking();
        let state = self.connection.process_new_packets().map_err(io::Error::other)?;
        if state.plaintext_bytes_to_read() > 0 || was_handshaking != self.is_handshaking() {
            self.undecrypted_bytes = 0;
        } else if self.undecrypted_bytes > UNDECRYPTED_BYTES_MAX {
            return Err(io::Error::other(rustls::Error::from(
                rustls::InvalidMessage::HandshakePayloadTooLarge,
            )));
        }
        Ok(())
    }

    /// Copies all records that fit, so that their responses go out in one write.
    fn take_decrypted(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let mut reader = self.connection.reader();
        let before = buffer.len();
        reader.fill_buf()?;
        while buffer.len() < buffer.capacity()
            && let Ok(plain @ [_, ..]) = reader.fill_buf()
        {
            let bytes = plain.len().min(buffer.capacity() - buffer.len());
            buffer.extend_from_slice(&plain[..bytes]);
            reader.consume(bytes);
        }
        Ok(buffer.len() - before)
    }

    /// Sends a prefix of `plain` and returns its length. After `WouldBlock`, the next call must start with
    /// the same bytes.
    pub(crate) fn write(&mut self, socket: &mut impl Write, plain: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.encrypted_bytes == 0 {
            self.encrypted_bytes = self.connection.writer().write_vectored(plain)?;
        }
        self.send(socket)?;
        Ok(std::mem::take(&mut self.encrypted_bytes))
    }

    /// Sends the closing alert if that is possible without blocking.
    pub(super) fn close(&mut self, socket: &mut impl Write) {
        self.connection.send_close_notify();
        let _ = self.send(socket);
    }

    fn send(&mut self, socket: &mut impl Write) -> io::Result<()> {
        while self.connection.wants_write() {
            if self.connection.write_tls(socket)? == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }
}
