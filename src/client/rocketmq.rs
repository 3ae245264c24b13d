//! A connection to the RocketMQ port of raft-namesrv or a Java nameserver.

use super::{CallError, Error, Identity, Symptom, within};
use crate::limits::CLIENT_REPLY_BYTES_MAX;
use crate::remoting::wire::{Decoder, RemotingCommand, Serialization, encode};
use crate::security::credentials::tls;
use crate::util::dns;
use bytes::{Buf, BytesMut};
use futures_util::FutureExt;
use raft::BoxedStream;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Buffer space reserved for each read.
const READ_BYTES: usize = 64 << 10;

/// A RocketMQ connection. Only the methods that take a timeout have one.
pub(crate) struct Connection {
    stream: BoxedStream,
    identity: Identity,
    decoder: Decoder,
    received: BytesMut,
    opaque: i32,
    /// Ends the error if the other side closes a plaintext connection at the first request.
    tls_hint: &'static str,
    /// A description of the port, if its first bytes belong to another protocol.
    pub(crate) other_port: Option<&'static str>,
}

impl Connection {
    /// Connects to `host:port`.
    pub(crate) async fn open(address: &str, identity: &Identity) -> io::Result<Self> {
        Ok(Self {
            stream: tls::connect(address, identity.rocketmq_tls.clone()).await?,
            identity: identity.clone(),
            decoder: Decoder::for_client(),
            received: BytesMut::new(),
            opaque: 0,
            tls_hint: "; does the node need --tls?",
            other_port: None,
        })
    }

    /// Adapts the connection to a node's own use: it limits a response to `reply_bytes_max`, and has no `--tls`.
    pub(crate) fn of_node(self, reply_bytes_max: usize) -> Self {
        let tls_hint = "; does this node need tls.enable=true?";
        Self { tls_hint, ..self.with_replies_up_to(reply_bytes_max) }
    }

    pub(crate) fn with_replies_up_to(self, bytes: usize) -> Self {
        Self { decoder: Decoder::for_client_within(bytes), ..self }
    }

    /// Creates a request with the next request ID.
    pub(crate) fn request(&mut self, code: i32) -> RemotingCommand {
        self.opaque = self.opaque.wrapping_add(1);
        RemotingCommand::request(code, self.opaque)
    }

    /// Resolves the address, and then connects with a timeout.
    pub(crate) async fn open_within(
        timeout: Duration,
        address: &str,
        identity: &Identity,
    ) -> Result<Self, String> {
        dns::prefetch(address).await;
        within(timeout, async { Ok(Self::open(address, identity).await?) }).await
    }

    /// Connects for a command or the library, whose errors say what became of a request.
    pub(crate) async fn to_node(
        address: &str,
        identity: &Identity,
        timeout: Duration,
    ) -> Result<Self, CallError> {
        dns::prefetch(address).await;
        let (why, symptom) = match tokio::time::timeout(timeout, Self::open(address, identity)).await {
            Ok(Ok(connection)) => return Ok(connection.with_replies_up_to(CLIENT_REPLY_BYTES_MAX)),
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                (error.to_string(), Symptom::PortClosed)
            }
            Ok(Err(error)) => (error.to_string(), Symptom::Silence),
            Err(_) => (format!("timed out after {} ms", timeout.as_millis()), Symptom::Silence),
        };
        Err(CallError::not_connected(address, why, symptom))
    }

    /// Like [`Connection::call`], on a connection from [`Connection::to_node`].
    pub(crate) async fn ask(
        &mut self,
        address: &str,
        command: &RemotingCommand,
        timeout: Duration,
    ) -> Result<RemotingCommand, CallError> {
        within(timeout, self.call(command)).await.map_err(|why| match self.other_port {
            Some(port) => CallError::wrong_port(address, port),
            None => CallError::unanswered(address, command, why),
        })
    }

    /// Like [`Connection::call`], under the next request ID and with a timeout.
    pub(crate) async fn call_within(
        &mut self,
        timeout: Duration,
        mut command: RemotingCommand,
    ) -> Result<RemotingCommand, String> {
        command.opaque = self.request(command.code).opaque;
        within(timeout, self.call(&command)).await
    }

    /// Signs and sends a request.
    pub(crate) async fn send(&mut self, command: &RemotingCommand) -> io::Result<()> {
        self.send_encoded(self.encoded(std::slice::from_ref(command))).await
    }

    fn encoded(&self, commands: &[RemotingCommand]) -> BytesMut {
        let mut out = BytesMut::new();
        for command in commands.iter().map(|command| self.identity.sign(command)) {
            encode(&command.head(), &command.body, Serialization::Json, &mut out);
        }
        out
    }

    /// Sends pre-encoded requests.
    pub(crate) async fn send_encoded(&mut self, mut frames: impl Buf) -> io::Result<()> {
        self.stream.write_all_buf(&mut frames).await?;
        self.stream.flush().await
    }

    /// Sends a request and returns the response, whatever its code.
    pub(crate) async fn call(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, Error> {
        self.send(command).await?;
        loop {
            let response = self.next_response().await?;
            // Skip late responses to requests that have timed out.
            if response.opaque == command.opaque {
                return Ok(response);
            }
        }
    }

    /// Sends requests together, and returns their responses in the same order. `timeout` applies to each step. The
    /// requests must fit into the socket's buffers, since nothing is read meanwhile.
    pub(crate) async fn call_all(
        &mut self,
        timeout: Duration,
        commands: &[RemotingCommand],
    ) -> Result<Vec<RemotingCommand>, String> {
        within(timeout, async { Ok(self.send_encoded(self.encoded(commands)).await?) }).await?;
        let mut early = BTreeMap::new();
        let mut responses = Vec::new();
        while let Some(command) = commands.get(responses.len()) {
            if let Some(response) = early.remove(&command.opaque) {
                responses.push(response);
            } else {
                let response = within(timeout, self.next_response()).await?;
                early.insert(response.opaque, response);
            }
        }
        Ok(responses)
    }

    /// Waits for the start of the next frame, and returns its size.
    pub(crate) async fn next_frame_bytes(&mut self) -> Result<usize, Error> {
        loop {
            if let Some(bytes) = self.decoder.front_bytes(&self.received) {
                return Ok(bytes);
            }
            // This only reports a length that is invalid.
            self.decoder.next(&mut self.received)?;
            self.read().await?;
        }
    }

    /// Reads the last response, which has this size, and closes the connection.
    pub(crate) async fn into_response(mut self, bytes: usize) -> Result<RemotingCommand, Error> {
        self.received.reserve(bytes + READ_BYTES);
        self.with_replies_up_to(bytes).next_response().await
    }

    async fn next_response(&mut self) -> Result<RemotingCommand, Error> {
        loop {
            while let Some(response) = self.decoder.next(&mut self.received)? {
                if response.is_response() {
                    return Ok(response);
                }
            }
            self.read().await?;
        }
    }

    /// Waits for the next response. Returns `None` for a success without parsing it, because a benchmark must
    /// use less CPU than the server.
    pub(crate) async fn receive_unless_success(&mut self) -> Result<Option<RemotingCommand>, Error> {
        loop {
            if let Some(bytes) = self.decoder.front_bytes(&self.received)
                && self.received.get(8..bytes).is_some_and(|header| header.starts_with(br#"{"code":0,"#))
            {
                self.received.advance(bytes);
                return Ok(None);
            }
            if let Some(response) = self.decoder.next(&mut self.received)? {
                return Ok(Some(response));
            }
            self.read().await?;
        }
    }

    /// Returns whether the other side is known to have closed the connection.
    pub(crate) fn is_closed(&mut self) -> bool {
        matches!(self.read().now_or_never(), Some(Err(_)))
    }

    async fn read(&mut self) -> Result<(), Error> {
        self.received.reserve(READ_BYTES);
        if self.stream.read_buf(&mut self.received).await? == 0 {
            let may_need_tls = self.opaque == 1 && self.identity.rocketmq_tls.is_none();
            let hint = if may_need_tls { self.tls_hint } else { "" };
            return Err(format!("the connection was closed{hint}").into());
        }
        self.other_port = match self.received.as_ref() {
            [b'H', b'T', b'T', b'P', ..] => Some("an HTTP port; use --http"),
            [_, _, _, _, _, b'R', b'N', b'S', b'P', ..] => Some("a peer port"),
            _ => None,
        };
        Ok(())
    }
}
