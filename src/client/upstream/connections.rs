//! Sends a lookup to the first upstream nameserver that answers.

use crate::client::{Connection, Error, Identity};
use crate::limits::{UPSTREAM_CONNECTIONS_MAX, UPSTREAM_REPLY_BYTES_MAX};
use crate::remoting::protocol::{Reply, remarks};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result;
use crate::security::credentials::Credentials;
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

/// A lookup that is not sent with this much time left is given up. Its timeout would blame a working nameserver.
const TIME_TO_ANSWER: Duration = Duration::from_secs(1);
/// A firewall may have forgotten a connection that was idle for longer.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Why a lookup got no answer.
pub(super) enum Failure {
    /// All connections were in use.
    Busy,
    /// The last nameserver that was tried, and what went wrong there.
    At(String, String),
}

/// The nameserver in use, and the idle connections to it.
#[derive(Default)]
struct Current {
    address: String,
    idle: Vec<(Connection, Instant)>,
}

impl Current {
    fn take_idle(&mut self, address: &str) -> Option<Connection> {
        // A close must not go unnoticed because lookups are rare.
        self.idle.retain_mut(|(connection, since)| since.elapsed() < IDLE_MAX || connection.is_closed());
        self.idle.pop_if(|_| self.address == address).map(|(connection, _)| connection)
    }
}

pub(super) struct Connections {
    credentials: Arc<Credentials>,
    /// Each connection carries one lookup at a time, which also bounds the replies being received.
    slots: Semaphore,
    current: Mutex<Current>,
}

impl Connections {
    pub(super) fn new(credentials: Arc<Credentials>) -> Self {
        Self { credentials, slots: Semaphore::new(UPSTREAM_CONNECTIONS_MAX), current: Mutex::default() }
    }

    /// Tries each of `addresses` once, starting with the one in use.
    pub(super) async fn ask(
        &self,
        addresses: &[String],
        lookup: &RemotingCommand,
        deadline: Instant,
    ) -> Result<Reply, Failure> {
        let _slot =
            timeout_at(deadline - TIME_TO_ANSWER, self.slots.acquire()).await.map_err(|_| Failure::Busy)?;
        let order = addresses.iter().cycle().skip(self.start_in(addresses));
        let (mut failure, mut untried) = (Failure::Busy, addresses.len());
        for (address, next) in order.clone().zip(order.skip(1)) {
            let why = match timeout_at(deadline, self.ask_one(address, lookup)).await {
                Ok(Ok(Some(reply))) => return Ok(reply),
                // A stale node sends its clients away like this. It may also have restarted, so it gets the last turn.
                Ok(Ok(None)) => {
                    self.leave(address, next);
                    continue;
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no answer in time".to_owned(),
            };
            self.leave(address, next);
            failure = Failure::At(address.clone(), why);
            untried -= 1;
            if untried == 0 || Instant::now() + TIME_TO_ANSWER > deadline {
                break;
            }
        }
        Err(failure)
    }

    /// Returns the position of the nameserver in use. If the list no longer has it, the first takes its place.
    fn start_in(&self, addresses: &[String]) -> usize {
        let mut current = self.current.lock();
        addresses.iter().position(|address| *address == current.address).unwrap_or_else(|| {
            *current = Current { address: addresses.first().cloned().unwrap_or_default(), idle: Vec::new() };
            0
        })
    }

    /// Moves on to `next`, unless another lookup has already left `failed`.
    fn leave(&self, failed: &str, next: &str) {
        let mut current = self.current.lock();
        if current.address == failed {
            *current = Current { address: next.to_owned(), idle: Vec::new() };
        }
    }

    /// Returns `None` if the nameserver has closed the idle connection.
    async fn ask_one(&self, address: &str, lookup: &RemotingCommand) -> Result<Option<Reply>, Error> {
        let idle = self.current.lock().take_idle(address);
        let response = if let Some(idle) = idle {
            self.call(address, idle, lookup).await.ok()
        } else {
            let identity = Identity::anonymous(self.credentials.notices.as_ref().map(|tls| tls.load_full()));
            let connection = Connection::open(address, &identity).await?.of_node(UPSTREAM_REPLY_BYTES_MAX);
            Some(self.call(address, connection, lookup).await?)
        };
        response.map(|response| relayed(lookup, &response)).transpose()
    }

    /// Sends the lookup, and keeps the connection if it worked.
    async fn call(
        &self,
        address: &str,
        mut connection: Connection,
        lookup: &RemotingCommand,
    ) -> Result<RemotingCommand, Error> {
        let opaque = connection.request(lookup.code).opaque;
        let response = connection.call(&RemotingCommand { opaque, ..lookup.clone() }).await?;
        let mut current = self.current.lock();
        if current.address == address {
            current.idle.push((connection, Instant::now()));
        }
        Ok(response)
    }
}

/// Returns the reply for the client, if the response is a route or says that there is none.
fn relayed(lookup: &RemotingCommand, response: &RemotingCommand) -> Result<Reply, Error> {
    match response.code {
        // A copy, because the body would keep the whole read buffer alive until the client reads it.
        result::SUCCESS if response.body.starts_with(b"{") => {
            Ok(Reply::with_body(Bytes::copy_from_slice(&response.body)))
        }
        result::SUCCESS => Err("its reply is not a route".into()),
        result::TOPIC_NOT_EXIST => {
            Ok(Reply::refused(result::TOPIC_NOT_EXIST, remarks::no_route(lookup.field("topic"))))
        }
        code => Err(format!("it answered with code {code}").into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn old_connection_is_kept_only_to_show_that_it_was_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        for is_closed in [false, true] {
            let mut connection = Connection::open(&address, &Identity::default()).await.unwrap();
            let accepted = listener.accept().await.unwrap();
            if is_closed {
                drop(accepted);
                connection.receive_unless_success().await.unwrap_err();
            }
            let idle = vec![(connection, Instant::now() - IDLE_MAX)];
            assert_eq!(Current { address: address.clone(), idle }.take_idle(&address).is_some(), is_closed);
        }
    }
}
