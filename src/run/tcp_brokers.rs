//! Carries probes and the controller's questions to brokers over TCP, with the TLS settings and keys of notices.

use crate::client::{Connection, Identity};
use crate::controller::Brokers;
use crate::namesrv::service::Service;
use crate::remoting::wire::{RemotingCommand, WireError};
use crate::rocketmq_port::{ClientStream, DeadPeer};
use crate::security::credentials::Credentials;
use crate::util::dns;
use futures_util::future::BoxFuture;
use raft::{BoxedStream, WarnLimit};
use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::sleep;

const RETRY_DELAY: Duration = Duration::from_millis(100);
/// A broker also takes sends this far below its port.
const VIP_PORT_OFFSET: u16 = 2;
/// A probe whose path is cut must fail before its silence counts against the broker.
const CUT_PATH: DeadPeer = DeadPeer {
    keepalive_idle: Duration::from_secs(3),
    keepalive_interval: Duration::from_secs(1),
    user_timeout: Duration::from_secs(3),
};

pub(super) struct TcpBrokers {
    pub(super) service: Arc<Service>,
    pub(super) credentials: Arc<Credentials>,
}

impl Brokers for TcpBrokers {
    fn call<'a>(
        &'a self,
        address: &'a str,
        request: RemotingCommand,
    ) -> BoxFuture<'a, Option<RemotingCommand>> {
        let identity = Identity::anonymous(self.credentials.notices.as_ref().map(|tls| tls.load_full()));
        let request = self.service.sign_for(address, request);
        Box::pin(async move {
            let response = Connection::open(address, &identity).await.ok()?.call(&request).await;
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

fn warn_if_too_large(address: &str, error: &(dyn Error + 'static)) {
    static TOO_LARGE: WarnLimit = WarnLimit::new();
    if let Some(WireError::FrameLength { .. }) = error.downcast_ref()
        && let Some(held_back) = TOO_LARGE.allow()
    {
        tracing::warn!(
            ?address,
            %error,
            held_back,
            "a broker's answer is too large, so its topics are not checked, and its slaves may not copy them either; upgrade \
             it to 5.5.1 and leave enableSplitMetadata on"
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
