//! A client of any nameserver, ours or Java's: one connection, one request at a time.

use super::cause::{Cause, MAY_HAVE_BEEN_APPLIED};
use super::target::HTTP_SCHEME;
use super::{Failure, identity};
use crate::node::client::{Connection, within};
use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::protocol::{ADDRESSES_ONLY, ReadMode, properties, remarks};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::security::access::{explained, is_change};
use bytes::Buf;
use std::io::ErrorKind;
use std::time::Duration;

/// A connection to a nameserver, with timeouts and the failures of a command.
pub(crate) struct Client {
    address: String,
    connection: Connection,
    timeout: Duration,
}

impl Client {
    /// Connects to `host:port`.
    ///
    /// # Errors
    /// No connection in time.
    pub(crate) async fn connect(address: &str, timeout: Duration) -> Result<Self, Failure> {
        Self::check(address)?;
        let (why, cause) =
            match tokio::time::timeout(timeout, Connection::open(address, identity::get())).await {
                Ok(Ok(connection)) => return Ok(Self { address: address.to_owned(), connection, timeout }),
                Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {
                    (error.to_string(), Cause::PortClosed)
                }
                Ok(Err(error)) => (error.to_string(), Cause::Unreachable),
                Err(_) => (format!("no answer in {} ms", timeout.as_millis()), Cause::Unreachable),
            };
        let failure = Failure::refused(format!("cannot connect to {address}: {why}"));
        Err(failure.with(Some(cause)))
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

    /// A request with the next number.
    pub(crate) fn request(&mut self, code: i32) -> RemotingCommand {
        self.connection.request(code)
    }

    /// Sends a request and waits for its answer, of any code.
    ///
    /// # Errors
    /// The connection broke, or no answer in time.
    pub(crate) async fn call(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, Failure> {
        let why = match within(self.timeout, self.connection.call(command)).await {
            Ok(answer) => return Ok(answer),
            Err(why) => why,
        };
        if let Some(port) = self.connection.other_port {
            return Err(Failure::refused(format!("{} is {port}", self.address)).with(Some(Cause::WrongPort)));
        }
        if is_change(command.code) {
            return Err(self.broke(why + MAY_HAVE_BEEN_APPLIED).with(Some(Cause::OutcomeUnknown)));
        }
        Err(self.broke(why).with(Some(Cause::Unreachable)))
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
        let cause = if answer.code == result::NO_PERMISSION && !identity::get().has_user() {
            Some(Cause::SignatureRequired)
        } else {
            answer.field(REPLY_FIELD).and_then(ErrorCode::decode).and_then(Cause::of)
        };
        let remark = answer.remark.unwrap_or_default();
        let why = match remark.trim() {
            remarks::DISABLED => {
                "topic listing is off (enableAllTopicList or enableTopicList is false)".to_owned()
            }
            other => explained(other),
        };
        Err(self.broke(format!("code {}: {why}", answer.code)).with(cause))
    }

    /// Sends a one-way request.
    ///
    /// # Errors
    /// The connection broke.
    pub(crate) async fn send(&mut self, command: &RemotingCommand) -> Result<(), Failure> {
        self.connection.send(command).await.map_err(|error| self.broke(error))
    }

    /// Sends requests that are encoded already, without a time limit.
    ///
    /// # Errors
    /// The connection broke.
    pub(crate) async fn send_encoded(&mut self, frames: impl Buf) -> Result<(), Failure> {
        self.connection.send_encoded(frames).await.map_err(|e| self.broke(e))
    }

    /// Waits for the next answer, without a time limit, and gives whether its request has succeeded.
    ///
    /// # Errors
    /// The connection broke.
    pub(crate) async fn receive_result(&mut self) -> Result<Result<(), Failure>, Failure> {
        let answer = self.connection.receive_unless_success().await.map_err(|e| self.broke(e))?;
        Ok(answer.map_or(Ok(()), |answer| self.success(answer).map(drop)))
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
