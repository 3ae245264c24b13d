//! A client of any nameserver, ours or Java's: one connection, one request at a time.

use super::target::HTTP_SCHEME;
use super::{Failure, advice, identity};
use crate::access::{explained, is_change};
use crate::credentials::tls;
use crate::protocol::{ADDRESSES_ONLY, ReadMode, properties, remarks};
use crate::wire::codes::{request, result};
use crate::wire::{Decoder, RemotingCommand, Serialization, encode};
use bytes::{Buf, BytesMut};
use raft::BoxedStream;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

/// Room for one read, bytes.
const READ_BYTES: usize = 64 << 10;

/// A connection to a nameserver.
pub(crate) struct Client {
    address: String,
    stream: BoxedStream,
    decoder: Decoder,
    received: BytesMut,
    opaque: i32,
    timeout: Duration,
    /// What the port is, if its first bytes were of another protocol.
    other_port: Option<&'static str>,
}

impl Client {
    /// Connects to `host:port`.
    ///
    /// # Errors
    /// No connection in time.
    pub(crate) async fn connect(address: &str, timeout: Duration) -> Result<Self, Failure> {
        Self::check(address)?;
        let (why, advice) =
            match tokio::time::timeout(timeout, tls::connect(address, identity::get().rocketmq_tls.clone()))
                .await
            {
                Ok(Ok(stream)) => return Ok(Self::over(stream, address, timeout)),
                Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {
                    (error.to_string(), advice::IS_IT_READY)
                }
                Ok(Err(error)) => (error.to_string(), advice::IS_IT_RUNNING),
                Err(_) => (format!("no answer in {} ms", timeout.as_millis()), advice::IS_IT_RUNNING),
            };
        let failure = Failure::refused(format!("cannot connect to {address}: {why}"));
        Err(failure.with(Some(advice)))
    }

    /// Refuses an address that `--http` gave.
    pub(crate) fn check(address: &str) -> Result<(), Failure> {
        if address.starts_with(HTTP_SCHEME) {
            return Err(Failure::arguments(
                "this command asks the RocketMQ port: use --addr, not --http".to_owned(),
            ));
        }
        Ok(())
    }

    fn over(stream: BoxedStream, address: &str, timeout: Duration) -> Self {
        Self {
            address: address.to_owned(),
            stream,
            decoder: Decoder::for_client(),
            received: BytesMut::new(),
            opaque: 0,
            other_port: None,
            timeout,
        }
    }

    /// A request with the next number.
    pub(crate) fn request(&mut self, code: i32) -> RemotingCommand {
        self.opaque = self.opaque.wrapping_add(1);
        RemotingCommand::request(code, self.opaque)
    }

    /// Sends a request and waits for its answer, of any code.
    ///
    /// # Errors
    /// The connection broke, or no answer in time.
    pub(crate) async fn call(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, Failure> {
        let deadline = Instant::now() + self.timeout;
        let ms = self.timeout.as_millis();
        let why = match timeout_at(deadline, self.exchange(command)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(why)) => why,
            Err(_) => format!("no answer in {ms} ms"),
        };
        if let Some(port) = self.other_port {
            return Err(
                Failure::refused(format!("{} is {port}", self.address)).with(Some(advice::WHICH_PORT))
            );
        }
        let outcome = if is_change(command.code) { advice::OUTCOME_UNKNOWN } else { "" };
        Err(self.broke(why + outcome).with(Some(advice::IS_IT_RUNNING)))
    }

    /// As [`Client::call`]; an answer other than success is an error with its code and remark.
    ///
    /// # Errors
    /// As [`Client::call`], or the request failed.
    pub(crate) async fn must(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, Failure> {
        let answer = self.call(command).await?;
        self.success(answer)
    }

    fn success(&self, answer: RemotingCommand) -> Result<RemotingCommand, Failure> {
        if answer.code == result::SUCCESS {
            return Ok(answer);
        }
        let remark = answer.remark.unwrap_or_default();
        let why = match remark.trim() {
            remarks::DISABLED => "topic listing is off (enableAllTopicList or enableTopicList is false)",
            other => explained(other),
        };
        Err(self.broke(format!("code {}: {why}", answer.code)).with(advice::about(&remark)))
    }

    /// Sends a one-way request.
    ///
    /// # Errors
    /// The connection broke.
    pub(crate) async fn send(&mut self, command: &RemotingCommand) -> Result<(), Failure> {
        self.write_command(command).await.map_err(|error| self.broke(error))
    }

    async fn write_command(&mut self, command: &RemotingCommand) -> std::io::Result<()> {
        let (command, mut out) = (identity::get().sign(command), BytesMut::new());
        encode(&command.head(), &command.body, Serialization::Json, &mut out);
        self.write(out).await
    }

    async fn exchange(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, String> {
        self.write_command(command).await.map_err(|error| error.to_string())?;
        loop {
            while let Some(answer) = self.decoder.next(&mut self.received).map_err(|e| e.to_string())? {
                // Every other answer is late: its request has timed out.
                if answer.is_response() && answer.opaque == command.opaque {
                    return Ok(answer);
                }
            }
            self.read().await?;
        }
    }

    async fn write(&mut self, mut frames: impl Buf) -> std::io::Result<()> {
        self.stream.write_all_buf(&mut frames).await?;
        self.stream.flush().await
    }

    async fn read(&mut self) -> Result<(), String> {
        self.received.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.received).await {
            Ok(0) if self.opaque == 1 && identity::get().rocketmq_tls.is_none() => {
                Err("the connection was closed; does the node need --tls?".to_owned())
            }
            Ok(0) => Err("the connection was closed".to_owned()),
            Ok(_) => {
                self.other_port = match self.received.as_ref() {
                    [b'H', b'T', b'T', b'P', ..] => Some("an HTTP port; use --http"),
                    [_, _, _, _, _, b'R', b'N', b'S', b'P', ..] => Some("a peer port"),
                    _ => None,
                };
                Ok(())
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Sends requests that are encoded already, without a time limit.
    ///
    /// # Errors
    /// The connection broke.
    pub(crate) async fn send_encoded(&mut self, frames: impl Buf) -> Result<(), Failure> {
        self.write(frames).await.map_err(|e| self.broke(e))
    }

    /// Waits for the next answer, without a time limit, and gives whether its request has succeeded.
    ///
    /// # Errors
    /// The connection broke.
    pub(crate) async fn receive_result(&mut self) -> Result<Result<(), Failure>, Failure> {
        loop {
            // A benchmark must cost less than the nameserver: the usual answer is not parsed.
            if let Some(bytes) = self.decoder.front_bytes(&self.received)
                && self.received.get(8..bytes).is_some_and(|header| header.starts_with(br#"{"code":0,"#))
            {
                self.received.advance(bytes);
                return Ok(Ok(()));
            }
            if let Some(answer) = self.decoder.next(&mut self.received).map_err(|e| self.broke(e))? {
                return Ok(self.success(answer).map(drop));
            }
            self.read().await.map_err(|e| self.broke(e))?;
        }
    }

    fn broke(&self, why: impl std::fmt::Display) -> Failure {
        Failure::refused(format!("{}: {why}", self.address))
    }

    /// The settings that code 319 shows, key and value, in the order of the answer.
    ///
    /// # Errors
    /// As [`Client::must`].
    pub(crate) async fn settings(&mut self) -> Result<Vec<(String, String)>, Failure> {
        self.settings_in(ReadMode::Local).await
    }

    /// The same; with [`ReadMode::Linearizable`] they include every acknowledged change.
    ///
    /// # Errors
    /// As [`Client::must`].
    pub(crate) async fn settings_in(&mut self, mode: ReadMode) -> Result<Vec<(String, String)>, Failure> {
        let mut command = self.request(request::GET_NAMESRV_CONFIG);
        if mode == ReadMode::Linearizable {
            command = command.with("__READ_MODE", "linearizable");
        }
        self.ask_settings(&command).await
    }

    /// The settings that say where the node's HTTP port is. Older builds return all.
    ///
    /// # Errors
    /// As [`Client::must`].
    pub(crate) async fn addresses(&mut self) -> Result<Vec<(String, String)>, Failure> {
        let command = self.request(request::GET_NAMESRV_CONFIG).with(ADDRESSES_ONLY, "true");
        self.ask_settings(&command).await
    }

    async fn ask_settings(&mut self, command: &RemotingCommand) -> Result<Vec<(String, String)>, Failure> {
        let answer = self.must(command).await?;
        Ok(String::from_utf8_lossy(&answer.body).lines().filter_map(setting).collect())
    }
}

/// One line of the answer to code 319. Java escapes nothing, so its Windows paths may be no valid escapes.
fn setting(line: &str) -> Option<(String, String)> {
    let (key, raw) = line.split_once('=')?;
    let parsed = properties::parse(line.as_bytes()).ok().and_then(|mut pairs| pairs.pop());
    Some((key.to_owned(), parsed.map_or_else(|| raw.to_owned(), |(_, value)| value.to_string())))
}
