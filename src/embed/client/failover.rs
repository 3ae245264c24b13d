//! The connections of a client. It stays with the node that answered last, unless that one is stale.

use crate::client::{CallError, Connection, Identity, Patience, in_turn};
use crate::embed::Error;
use crate::embed::nameservers::{ATTEMPT_TIMEOUT, TOTAL_TIMEOUT, check_size};
use crate::remoting::protocol::STALE;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result;
use crate::security::access::is_change;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, TryFutureExt};
use parking_lot::Mutex;
use tokio::time::Instant;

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
        let patience = Patience::Until(Instant::now() + TOTAL_TIMEOUT);
        let (first, mut idle) = {
            let mut current = self.current.lock();
            (current.index, current.idle.pop())
        };
        let attempt =
            |index| self.attempt(index, idle.take(), check, command).map_ok(move |done| (index, done));
        let (index, (reply, connection)) =
            in_turn((self.addresses.len(), first), patience, |error: &CallError| error.fate, attempt)
                .await
                .0?;
        self.keep(index, connection);
        Ok(reply)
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
    ) -> Result<(RemotingCommand, Connection), CallError> {
        let address = &self.addresses[index];
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection::to_node(address, &self.identity, ATTEMPT_TIMEOUT).await?,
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

/// A miss is no error.
async fn exchange(
    connection: &mut Connection,
    address: &str,
    command: &RemotingCommand,
) -> Result<RemotingCommand, CallError> {
    let command = RemotingCommand { opaque: connection.request(command.code).opaque, ..command.clone() };
    let reply = connection.ask(address, &command, ATTEMPT_TIMEOUT).await?;
    match reply.code {
        result::SUCCESS | result::TOPIC_NOT_EXIST | result::QUERY_NOT_FOUND => Ok(reply),
        _ => Err(CallError::of_reply(address, &reply, !is_change(command.code))),
    }
}
