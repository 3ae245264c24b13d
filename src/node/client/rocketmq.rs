//! A connection to the RocketMQ port of any nameserver, ours or Java's.

use super::{Error, Identity};
use crate::remoting::wire::{Decoder, RemotingCommand, Serialization, encode};
use crate::security::credentials::tls;
use bytes::{Buf, BytesMut};
use raft::BoxedStream;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Capacity for one read.
const READ_BYTES: usize = 64 << 10;

/// One connection. Its methods have no timeouts.
pub(crate) struct Connection {
    stream: BoxedStream,
    identity: Identity,
    decoder: Decoder,
    received: BytesMut,
    opaque: i32,
    /// What the port is, if its first bytes were of another protocol.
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
            other_port: None,
        })
    }

    /// A request with the next number.
    pub(crate) fn request(&mut self, code: i32) -> RemotingCommand {
        self.opaque = self.opaque.wrapping_add(1);
        RemotingCommand::request(code, self.opaque)
    }

    /// Signs and sends a request.
    pub(crate) async fn send(&mut self, command: &RemotingCommand) -> io::Result<()> {
        let (command, mut out) = (self.identity.sign(command), BytesMut::new());
        encode(&command.head(), &command.body, Serialization::Json, &mut out);
        self.send_encoded(out).await
    }

    /// Sends requests that are encoded already.
    pub(crate) async fn send_encoded(&mut self, mut frames: impl Buf) -> io::Result<()> {
        self.stream.write_all_buf(&mut frames).await?;
        self.stream.flush().await
    }

    /// Sends a request and waits for its answer, of any code.
    pub(crate) async fn call(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, Error> {
        self.send(command).await?;
        loop {
            while let Some(answer) = self.decoder.next(&mut self.received)? {
                // Every other answer is late: its request has timed out.
                if answer.is_response() && answer.opaque == command.opaque {
                    return Ok(answer);
                }
            }
            self.read().await?;
        }
    }

    /// Waits for the next answer. `None`: it is a success, and was not parsed, as a benchmark must cost less than the server.
    pub(crate) async fn receive_unless_success(&mut self) -> Result<Option<RemotingCommand>, Error> {
        loop {
            if let Some(bytes) = self.decoder.front_bytes(&self.received)
                && self.received.get(8..bytes).is_some_and(|header| header.starts_with(br#"{"code":0,"#))
            {
                self.received.advance(bytes);
                return Ok(None);
            }
            if let Some(answer) = self.decoder.next(&mut self.received)? {
                return Ok(Some(answer));
            }
            self.read().await?;
        }
    }

    async fn read(&mut self) -> Result<(), Error> {
        self.received.reserve(READ_BYTES);
        if self.stream.read_buf(&mut self.received).await? == 0 {
            let may_need_tls = self.opaque == 1 && self.identity.rocketmq_tls.is_none();
            let hint = if may_need_tls { "; does the node need --tls?" } else { "" };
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
