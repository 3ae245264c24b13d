//! A client for raft-namesrv and the Java nameserver, with one connection and one request at a time.

use super::cause::Cause;
use super::target::HTTP_SCHEME;
use super::{Failure, changes, identity};
use crate::client::{CallError, Connection, settings_of};
use crate::remoting::protocol::{ADDRESSES_ONLY, CHANGED, ReadMode};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use bytes::Buf;
use std::time::Duration;

/// A connection to a nameserver that applies timeouts and reports errors as [`Failure`]s.
pub(crate) struct Client {
    address: String,
    connection: Connection,
    timeout: Duration,
}

impl Client {
    /// Connects to `host:port`.
    ///
    /// # Errors
    /// Fails if the connection fails or times out.
    pub(crate) async fn connect(address: &str, timeout: Duration) -> Result<Self, Failure> {
        Self::check(address)?;
        let connection = Connection::to_node(address, identity::get(), timeout).await?;
        Ok(Self { address: address.to_owned(), connection, timeout })
    }

    /// Rejects an address that came from `--http`.
    pub(crate) fn check(address: &str) -> Result<(), Failure> {
        if address.starts_with(HTTP_SCHEME) {
            return Err(Failure::arguments(
                "this command needs the RocketMQ port: use --addr, not --http".to_owned(),
            ));
        }
        Ok(())
    }

    /// Sets another limit on replies.
    pub(crate) fn with_replies_up_to(self, bytes: usize) -> Self {
        Self { connection: self.connection.with_replies_up_to(bytes), ..self }
    }

    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// Creates a request with the next request ID.
    pub(crate) fn request(&mut self, code: i32) -> RemotingCommand {
        self.connection.request(code)
    }

    /// Gives a request the next request ID.
    pub(crate) fn numbered(&mut self, command: RemotingCommand) -> RemotingCommand {
        RemotingCommand { opaque: self.request(command.code).opaque, ..command }
    }

    /// Sends a request and returns the response, whatever its code.
    ///
    /// # Errors
    /// Fails if the connection breaks or the request times out.
    pub(crate) async fn call(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, Failure> {
        Ok(self.connection.ask(&self.address, command, self.timeout).await?)
    }

    /// Sends reads without waiting in between, and returns their responses in order.
    ///
    /// # Errors
    /// Fails if the connection breaks, or no response arrives in time.
    pub(super) async fn call_all(
        &mut self,
        commands: &[RemotingCommand],
    ) -> Result<Vec<RemotingCommand>, Failure> {
        let responses = self.connection.call_all(self.timeout, commands).await;
        responses.map_err(|why| self.failure(why).with(Some(Cause::Unreachable)))
    }

    /// Like [`Client::call`], but turns an error response into a failure with its code and remark.
    ///
    /// # Errors
    /// Fails like [`Client::call`], and on an error response.
    pub(crate) async fn must(&mut self, command: &RemotingCommand) -> Result<RemotingCommand, Failure> {
        let response = self.call(command).await?;
        self.success(response)
    }

    /// Like [`Client::must`], for a write of which the command reports whether it has changed anything.
    pub(super) async fn write(&mut self, command: RemotingCommand) -> Result<(), Failure> {
        // A node adds fields of its own only to a request that has one.
        let response = self.must(&command.with("__READ_MODE", "local")).await?;
        response.field(CHANGED).inspect(|changed| changes::note(*changed == "true"));
        Ok(())
    }

    /// Turns an error response into a failure with its code and remark.
    ///
    /// # Errors
    /// Fails on an error response.
    pub(crate) fn success(&self, response: RemotingCommand) -> Result<RemotingCommand, Failure> {
        if response.code == result::SUCCESS {
            return Ok(response);
        }
        Err(CallError::of_reply(&self.address, &response, false).into())
    }

    /// Sends a one-way request.
    ///
    /// # Errors
    /// Fails if the connection breaks.
    pub(crate) async fn send(&mut self, command: &RemotingCommand) -> Result<(), Failure> {
        self.connection.send(command).await.map_err(|error| self.failure(error))
    }

    /// Sends pre-encoded requests, without a timeout.
    ///
    /// # Errors
    /// Fails if the connection breaks.
    pub(crate) async fn send_encoded(&mut self, frames: impl Buf) -> Result<(), Failure> {
        self.connection.send_encoded(frames).await.map_err(|e| self.failure(e))
    }

    /// Waits for the next response, without a timeout. The inner result is that of the request.
    ///
    /// # Errors
    /// Fails if the connection breaks.
    pub(crate) async fn receive_result(&mut self) -> Result<Result<(), Failure>, Failure> {
        let response = self.connection.receive_unless_success().await.map_err(|e| self.failure(e))?;
        Ok(response.map_or(Ok(()), |response| self.success(response).map(drop)))
    }

    pub(super) fn failure(&self, why: impl std::fmt::Display) -> Failure {
        Failure::at(&self.address, why)
    }

    /// Returns the key-value pairs from request code 319, in response order.
    ///
    /// # Errors
    /// See [`Client::must`].
    pub(crate) async fn settings(&mut self) -> Result<Vec<(String, String)>, Failure> {
        self.settings_in(ReadMode::Local).await
    }

    /// Like [`Client::settings`]. With [`ReadMode::Linearizable`], the result includes every acknowledged
    /// change.
    ///
    /// # Errors
    /// See [`Client::must`].
    pub(crate) async fn settings_in(&mut self, mode: ReadMode) -> Result<Vec<(String, String)>, Failure> {
        let mut command = self.request(request::GET_NAMESRV_CONFIG);
        if mode == ReadMode::Linearizable {
            command = command.with("__READ_MODE", "linearizable");
        }
        self.fetch_settings(&command).await
    }

    /// Returns the settings that locate the node's HTTP port.
    ///
    /// # Errors
    /// See [`Client::must`].
    pub(crate) async fn addresses(&mut self) -> Result<Vec<(String, String)>, Failure> {
        let command = self.request(request::GET_NAMESRV_CONFIG).with(ADDRESSES_ONLY, "true");
        self.fetch_settings(&command).await
    }

    async fn fetch_settings(&mut self, command: &RemotingCommand) -> Result<Vec<(String, String)>, Failure> {
        Ok(settings_of(&self.must(command).await?))
    }
}
