//! Carries probes and the controller's questions to brokers over TCP, with the TLS settings and keys of notices.

use crate::client::{self, Connection, Identity};
use crate::controller::Brokers;
use crate::limits::{BROKER_REPLIES_BYTES_MAX, BROKER_REPLY_BYTES_MAX};
use crate::namesrv::service::Service;
use crate::remoting::wire::{RemotingCommand, WireError};
use crate::rocketmq_port::{ClientStream, DeadPeer};
use crate::security::credentials::Credentials;
use crate::util::{budget, dns};
use futures_util::future::BoxFuture;
use raft::{BoxedStream, WarnLimit};
use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};

const RETRY_DELAY: Duration = Duration::from_millis(100);
/// A broker also takes sends this far below its port.
const VIP_PORT_OFFSET: u16 = 2;
/// A probe whose path is cut must fail before its silence counts against the broker.
const CUT_PATH: DeadPeer = DeadPeer {
    keepalive_idle: Duration::from_secs(3),
    keepalive_interval: Duration::from_secs(1),
    user_timeout: Duration::from_secs(3),
};

/// Answers up to this size need no budget, so that listings never delay the questions of a failover.
const SMALL_ANSWER_BYTES: usize = 256 << 10;
/// How long a large answer may wait for its share of the budget. TCP holds it back meanwhile.
const BUDGET_WAIT: Duration = Duration::from_secs(30);
/// How long a large answer may then take to arrive.
const TRANSFER_WAIT: Duration = Duration::from_secs(10);

pub(super) struct TcpBrokers {
    service: Arc<Service>,
    credentials: Arc<Credentials>,
    /// One permit for each byte of large answers.
    budget: Arc<Semaphore>,
}

impl TcpBrokers {
    pub(super) fn new(service: Arc<Service>, credentials: Arc<Credentials>) -> Self {
        Self { service, credentials, budget: Arc::new(Semaphore::new(BROKER_REPLIES_BYTES_MAX)) }
    }
}

impl Brokers for TcpBrokers {
    fn call<'a>(
        &'a self,
        address: &'a str,
        request: RemotingCommand,
        patience: Duration,
    ) -> BoxFuture<'a, Option<RemotingCommand>> {
        let identity = Identity::anonymous(self.credentials.notices.as_ref().map(|tls| tls.load_full()));
        let request = self.service.sign_for(address, request);
        Box::pin(async move {
            let response = call(address, &identity, &request, patience, &self.budget).await;
            response.inspect_err(|error| warn_if_too_large(address, &**error)).ok()
        })
    }

    fn until_closed<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move { until_closed(address).await.is_some() })
    }

    fn refuses<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            dns::connect(address).await.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<BoxedStream>> {
        Box::pin(async move {
            let mut stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            stream.detect_dead_peer(&CUT_PATH)?;
            Ok(Box::new(stream) as BoxedStream)
        })
    }
}

/// Takes from the budget only once the answer has begun, so that a silent broker holds none of it.
async fn call(
    address: &str,
    identity: &Identity,
    request: &RemotingCommand,
    patience: Duration,
    budget: &Arc<Semaphore>,
) -> Result<RemotingCommand, client::Error> {
    let deadline = Instant::now() + patience;
    let begun = async {
        let mut connection =
            Connection::open(address, identity).await?.with_replies_up_to(BROKER_REPLY_BYTES_MAX);
        connection.send(request).await?;
        connection.next_frame_bytes().await.map(|bytes| (bytes, connection))
    };
    let (bytes, connection) = timeout_at(deadline, begun).await??;
    if bytes <= SMALL_ANSWER_BYTES {
        return timeout_at(deadline, connection.into_response(bytes)).await?;
    }
    let share = u32::try_from(bytes.min(BROKER_REPLIES_BYTES_MAX))?;
    let permits = timeout(BUDGET_WAIT, Arc::clone(budget).acquire_many_owned(share)).await??;
    let response = timeout(TRANSFER_WAIT, connection.into_response(bytes)).await??;
    Ok(RemotingCommand { body: budget::hold(response.body, permits), ..response })
}

fn warn_if_too_large(address: &str, error: &(dyn Error + 'static)) {
    static TOO_LARGE: WarnLimit = WarnLimit::new();
    if let Some(WireError::FrameLength { .. }) = error.downcast_ref()
        && let Some(held_back) = TOO_LARGE.allow()
    {
        tracing::warn!(
            ?address,
            %error,
            held_back,
            "a broker's answer is too large, so its topics are not checked; spread them over more broker names"
        );
    }
}

/// A closed port alone proves nothing: in a BrokerContainer, the connections outlive it.
async fn until_closed(address: &str) -> Option<()> {
    let mut stream = dns::connect(address).await.ok()?;
    let main = stream.peer_addr().ok()?;
    // A reset can mean that the port closed before this connection was accepted.
    stream.read(&mut [0]).await.ok().filter(|bytes| *bytes == 0)?;
    for port in [main, SocketAddr::new(main.ip(), main.port().checked_sub(VIP_PORT_OFFSET)?)] {
        while !TcpStream::connect(port).await.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            sleep(RETRY_DELAY).await;
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remoting::wire::{Serialization, encode};
    use bytes::BytesMut;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    const PATIENCE: Duration = Duration::from_secs(30);

    /// Asks a new broker, whose answer has a body of this size. Without one, it stays silent.
    async fn ask(body_bytes: Option<usize>, budget: Arc<Semaphore>) -> RemotingCommand {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut stream, mut frame) = (listener.accept().await?.0, BytesMut::new());
            if let Some(bytes) = body_bytes {
                let response = RemotingCommand { flag: 1, ..RemotingCommand::request(0, 1) };
                encode(&response.head(), &vec![0; bytes], Serialization::Json, &mut frame);
            }
            stream.write_all(&frame).await?;
            stream.read_to_end(&mut Vec::new()).await
        });
        call(&address, &Identity::anonymous(None), &RemotingCommand::request(21, 1), PATIENCE, &budget)
            .await
            .unwrap()
    }

    #[tokio::test]
    async fn large_answers_share_a_budget_that_silent_brokers_and_small_answers_do_not_touch() {
        let budget = Arc::new(Semaphore::new(BROKER_REPLIES_BYTES_MAX));
        let _silent = tokio::spawn(ask(None, Arc::clone(&budget)));
        let first = ask(Some(40 << 20), Arc::clone(&budget)).await;
        assert_eq!((first.body.len(), budget.available_permits() >> 20), (40 << 20, 23));

        let second = tokio::spawn(ask(Some(BROKER_REPLIES_BYTES_MAX + 1), Arc::clone(&budget)));
        // A waiter takes what is left.
        while budget.available_permits() > 0 {
            assert!(!second.is_finished());
            tokio::task::yield_now().await;
        }
        assert_eq!(ask(Some(50_000), Arc::clone(&budget)).await.body.len(), 50_000);
        assert!(!second.is_finished());
        drop(first);
        assert_eq!(second.await.unwrap().body.len(), BROKER_REPLIES_BYTES_MAX + 1);
        assert_eq!(budget.available_permits(), BROKER_REPLIES_BYTES_MAX);
    }
}
