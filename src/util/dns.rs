//! Resolves the names of everything but peers, and connects to them.

use dns_lookup::{AddrInfoHints, LookupError, LookupErrorKind};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::util::Lookups;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;
use storage::HostPort;
use tokio::net::TcpStream;
use tokio::time::timeout;

const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long an address of a name is tried alone, as RFC 8305 recommends.
const HEAD_START: Duration = Duration::from_millis(250);

/// See [`wait_at_startup`].
static REPORT_WAIT: OnceLock<fn(&str)> = OnceLock::new();

/// Resolves `host:port`. Unlike with peers, an old address is never used, because no handshake would show that it
/// now belongs to another broker.
async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    static LOOKUPS: LazyLock<Lookups> = LazyLock::new(Lookups::default);
    // The standard parser takes a link-local address whose zone is a number.
    if let Some(address) = HostPort::or_host(address).socket_address().or(address.parse().ok()) {
        return Ok(vec![address]);
    }
    let name = address.to_owned();
    let query = async { Ok(tokio::net::lookup_host(name).await?.map(|found| found.to_string()).collect()) };
    let found = LOOKUPS.get(address, query).addresses().await?;
    found.iter().map(|address| address.parse().map_err(io::Error::other)).collect()
}

/// Connects to the first address of `host:port` that accepts.
pub(crate) async fn connect(address: &str) -> io::Result<TcpStream> {
    first_success(resolve(address).await?.into_iter().map(TcpStream::connect)).await
}

/// Starts each attempt when the one before has failed or had its head start. Earlier attempts keep running, so
/// neither a filtered address nor a slow network makes the caller fail.
async fn first_success<T>(
    attempts: impl Iterator<Item = impl Future<Output = io::Result<T>>>,
) -> io::Result<T> {
    let mut running = FuturesUnordered::new();
    let mut errors = Vec::new();
    let mut attempts = attempts.peekable();
    loop {
        running.extend(attempts.next());
        let ended = match attempts.peek() {
            Some(_) => timeout(HEAD_START, running.next()).await,
            None => Ok(running.next().await),
        };
        match ended {
            Ok(Some(Ok(connected))) => return Ok(connected),
            Ok(Some(Err(error))) => errors.push(error),
            Ok(None) => break,
            Err(_) => {}
        }
    }
    // A refusal shows that the host is up, which says more than an address family without a route.
    let telling = errors.into_iter().max_by_key(|error| error.kind() == io::ErrorKind::ConnectionRefused);
    Err(telling.unwrap_or_else(|| io::Error::other("the name resolves to no address")))
}

/// Resolves a name before the timeout of a connection starts, which may be shorter than a lookup. The connection
/// reuses the result, and reports any error.
pub(crate) async fn prefetch(address: &str) {
    drop(resolve(address).await);
}

/// Makes [`own_addresses`] wait out temporary failures, and `report` each. Only the binary does that: its settings
/// are parsed before anything runs.
#[cfg(feature = "cli")]
pub(crate) fn wait_at_startup(report: fn(&str)) {
    REPORT_WAIT.get_or_init(|| report);
}

/// Resolves a host to listen on. Blocks.
#[expect(clippy::disallowed_methods, reason = "nothing signals that DNS is back")]
pub(crate) fn own_addresses(host: &str) -> Result<Vec<IpAddr>, LookupError> {
    loop {
        match (dns_lookup::lookup_host(host), REPORT_WAIT.get()) {
            (Err(error), Some(report)) if matches!(error.kind(), LookupErrorKind::Again) => {
                report(&format!(
                    "waiting for DNS to resolve {host}; check the DNS servers, or listen on an IP address"
                ));
                std::thread::sleep(RETRY_DELAY);
            }
            (result, _) => return result.map(Iterator::collect),
        }
    }
}

/// Returns this machine's name, also in its short and its fully qualified form. Blocks.
pub(crate) fn machine_names() -> Vec<String> {
    let Ok(name) = dns_lookup::get_hostname() else { return Vec::new() };
    // `AI_CANONNAME`, which has this value on Linux and macOS.
    let hints = AddrInfoHints { flags: 2, ..AddrInfoHints::default() };
    let found = dns_lookup::getaddrinfo(Some(&name), None, Some(hints)).into_iter().flatten().flatten();
    let short = name.split('.').next().map(str::to_owned);
    found.filter_map(|info| info.canonname).chain(short).chain([name.clone()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use io::ErrorKind::{ConnectionRefused, NetworkUnreachable};
    use tokio::time::{Instant, sleep};

    /// Each attempt ends after its milliseconds. Returns the winner or the error, and the time taken.
    async fn race(attempts: &[(u64, Result<(), io::ErrorKind>)]) -> (Result<usize, io::ErrorKind>, u128) {
        let begun = Instant::now();
        let attempts = attempts.iter().enumerate().map(async |(at, (ms, result))| {
            sleep(Duration::from_millis(*ms)).await;
            result.map(|()| at).map_err(io::Error::from)
        });
        (first_success(attempts).await.map_err(|error| error.kind()), begun.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn no_address_holds_up_the_others() {
        let filtered = (120_000, Err(io::ErrorKind::TimedOut));
        assert_eq!(race(&[filtered, filtered, (1, Ok(()))]).await, (Ok(2), 501));
        assert_eq!(race(&[(900, Ok(())), filtered]).await, (Ok(0), 900));
        assert_eq!(race(&[(1, Err(ConnectionRefused)), (1, Ok(()))]).await, (Ok(1), 2));
        let failures = [(1, Err(ConnectionRefused)), (1, Err(NetworkUnreachable))];
        assert_eq!(race(&failures).await, (Err(ConnectionRefused), 2));
    }
}
