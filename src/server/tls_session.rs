//! TLS on one connection, between the socket and the buffers of the connection.
//!
//! Plain bytes count as written only when the socket has taken their ciphertext. So budgets, slow readers and draining work
//! as they do without TLS.

use bytes::{Buf, Bytes, BytesMut};
use rustls::{ServerConfig, ServerConnection};
use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};
use std::sync::Arc;

/// What a peer may send without any plain byte in it: a handshake, or the largest record. It bounds what rustls buffers.
const UNDECRYPTED_BYTES_MAX: usize = 24 << 10;

/// The server's end. Its socket does not block: each call may fail with `WouldBlock`, and is then repeated.
pub(crate) struct TlsSession {
    connection: ServerConnection,
    /// What was received before the server knew that this is TLS.
    early: Bytes,
    /// Plain bytes whose ciphertext the socket has not taken whole.
    encrypted_bytes: usize,
    /// Received since the last plain byte, or the end of the handshake.
    undecrypted_bytes: usize,
}

impl TlsSession {
    pub(crate) fn new(config: Arc<ServerConfig>, early: Bytes) -> Result<Self, rustls::Error> {
        Ok(Self {
            connection: ServerConnection::new(config)?,
            early,
            encrypted_bytes: 0,
            undecrypted_bytes: 0,
        })
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Whether a read has something to do although nothing new has arrived.
    pub(super) fn has_work(&self) -> bool {
        !self.early.is_empty() || !self.connection.wants_read() || self.connection.wants_write()
    }

    /// Decrypts into the spare capacity of `buffer`, which must have some; 0 bytes: the peer has closed. The error holds a
    /// [`rustls::Error`] when the peer broke the rules of TLS.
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
        self.undecrypted_bytes += if self.early.is_empty() {
            // An empty view would keep the whole first buffer.
            self.early = Bytes::new();
            self.connection.read_tls(socket)?
        } else {
            self.connection.read_tls(&mut (&mut self.early).reader())?
        };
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

    /// Takes all records that fit, so that their responses go out in one write.
    fn take_decrypted(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let (mut reader, before) = (self.connection.reader(), buffer.len());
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

    /// Sends the start of `plain`, and returns how much. After `WouldBlock` the next call must begin with the same bytes.
    pub(crate) fn write(&mut self, socket: &mut impl Write, plain: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.encrypted_bytes == 0 {
            self.encrypted_bytes = self.connection.writer().write_vectored(plain)?;
        }
        self.send(socket)?;
        Ok(std::mem::take(&mut self.encrypted_bytes))
    }

    /// Sends the alert that says why the session ends, if the socket takes it now.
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
