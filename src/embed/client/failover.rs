//! Sends a request to one node after another, until one can answer it.

use crate::client::{Connection, Identity};
use crate::embed::Error;
use crate::embed::nameservers::{ATTEMPT_TIMEOUT, TOTAL_TIMEOUT, check_size};
use crate::limits::CLIENT_REPLY_BYTES_MAX;
use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::protocol::{STALE, remarks};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result;
use crate::security::access::is_change;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, TryFutureExt};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_DELAY: Duration = Duration::from_millis(25);
/// Each concurrent request has its own connection. This many stay open afterward.
const IDLE_MAX: usize = 8;

pub(super) struct Failover {
    pub(super) addresses: Vec<String>,
    pub(super) identity: Identity,
    current: Mutex<Current>,
}

/// The node that answered last, and the unused connections to it.
#[derive(Default)]
struct Current {
    index: usize,
    idle: Vec<Connection>,
    /// A search that found no current node rests for as long as it took, so that dead hosts do not delay every read.
    next_search: Option<Instant>,
}

impl Failover {
    pub(super) fn new(addresses: Vec<String>, identity: Identity) -> Self {
        Self { addresses, identity, current: Mutex::default() }
    }

    /// Sends `check`, if any, and then `command` on the same connection. The reply is a success or a miss.
    pub(super) async fn call(
        &self,
        check: Option<&RemotingCommand>,
        command: &RemotingCommand,
    ) -> Result<RemotingCommand, Error> {
        check_size(command)?;
        let deadline = Instant::now() + TOTAL_TIMEOUT;
        let (mut index, mut idle) = {
            let mut current = self.current.lock();
            (current.index, current.idle.pop())
        };
        loop {
            match self.attempt(index, idle.take(), check, command).await {
                Ok((reply, connection)) => {
                    self.keep(index, connection);
                    return Ok(reply);
                }
                Err(Error::Unavailable(_)) if Instant::now() < deadline => sleep(RETRY_DELAY).await,
                Err(error) => return Err(error),
            }
            index = (index + 1) % self.addresses.len();
        }
    }

    /// Like [`Failover::call`], but leaves a stale node if another is current.
    pub(super) async fn read(&self, command: &RemotingCommand) -> Result<RemotingCommand, Error> {
        let reply = self.call(None, command).await?;
        let begun = Instant::now();
        let Current { index: stale, next_search, .. } = *self.current.lock();
        if !is_stale(&reply) || next_search > Some(begun) {
            return Ok(reply);
        }
        let others = (0..self.addresses.len()).filter(|index| *index != stale);
        let mut attempts: FuturesUnordered<_> = others
            .map(|index| self.attempt(index, None, None, command).map_ok(move |done| (index, done)))
            .collect();
        while let Some(attempt) = attempts.next().await {
            if let Ok((index, (reply, connection))) = attempt
                && !is_stale(&reply)
            {
                self.keep(index, connection);
                return Ok(reply);
            }
        }
        self.current.lock().next_search = Some(Instant::now() + begun.elapsed());
        Ok(reply)
    }

    /// Asks one node, once.
    pub(super) async fn ask(
        &self,
        index: usize,
        command: &RemotingCommand,
    ) -> Result<RemotingCommand, Error> {
        Ok(self.attempt(index, None, None, command).await?.0)
    }

    async fn attempt(
        &self,
        index: usize,
        idle: Option<Connection>,
        check: Option<&RemotingCommand>,
        command: &RemotingCommand,
    ) -> Result<(RemotingCommand, Connection), Error> {
        let address = &self.addresses[index];
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection::open_within(ATTEMPT_TIMEOUT, address, &self.identity)
                .await
                .map(|connection| connection.with_replies_up_to(CLIENT_REPLY_BYTES_MAX))
                .map_err(|why| Error::Unavailable(format!("{address}: {why}")))?,
        };
        if let Some(check) = check {
            exchange(&mut connection, address, check).await?;
        }
        Ok((exchange(&mut connection, address, command).await?, connection))
    }

    fn keep(&self, index: usize, connection: Connection) {
        let mut current = self.current.lock();
        if current.index != index {
            *current = Current { index, ..Current::default() };
        }
        if current.idle.len() < IDLE_MAX {
            current.idle.push(connection);
        }
    }
}

pub(super) fn is_stale(reply: &RemotingCommand) -> bool {
    reply.field(STALE).is_some()
}

/// Returns [`Error::Unavailable`] only if it is safe to send the request again.
async fn exchange(
    connection: &mut Connection,
    address: &str,
    command: &RemotingCommand,
) -> Result<RemotingCommand, Error> {
    let is_write = is_change(command.code);
    let unanswered = if is_write { Error::OutcomeUnknown } else { Error::Unavailable };
    let reply = connection.call_within(ATTEMPT_TIMEOUT, command.clone()).await;
    let reply = reply.map_err(|why| unanswered(format!("{address}: {why}")))?;
    let remark = reply.remark.as_deref().unwrap_or_default().trim();
    let error = match (reply.code, reply.field(REPLY_FIELD).and_then(ErrorCode::decode)) {
        (result::SUCCESS | result::TOPIC_NOT_EXIST | result::QUERY_NOT_FOUND, _) => return Ok(reply),
        (_, Some(ErrorCode::OutcomeUnknown)) => Error::OutcomeUnknown,
        (_, Some(ErrorCode::SignatureRequired)) => Error::Refused,
        (result::SYSTEM_BUSY, _) | (_, Some(ErrorCode::NoLeader)) => Error::Unavailable,
        (result::SYSTEM_ERROR, _) if !is_write && remark != remarks::DISABLED => Error::Unavailable,
        _ => Error::Refused,
    };
    Err(error(format!("{address}: code {}: {remark}", reply.code)))
}
