//! Resolves the names of everything but peers.

use dns_lookup::{LookupError, LookupErrorKind};
use raft::util::Lookups;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

const RETRY_DELAY: Duration = Duration::from_secs(2);

/// See [`wait_at_startup`].
static REPORT_WAIT: OnceLock<fn(&str)> = OnceLock::new();

/// Resolves `host:port`. Unlike with peers, an old address is never used, because no handshake would show that it
/// now belongs to another broker.
pub(crate) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    static LOOKUPS: LazyLock<Lookups> = LazyLock::new(Lookups::default);
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let name = address.to_owned();
    let query = async { Ok(tokio::net::lookup_host(name).await?.map(|found| found.to_string()).collect()) };
    let found = LOOKUPS.get(address, query).addresses().await?;
    found.iter().map(|address| address.parse().map_err(io::Error::other)).collect()
}

/// Resolves a name before the timeout of a connection starts, which may be shorter than a lookup. The connection
/// reuses the result, and reports any error.
pub(crate) async fn prefetch(address: &str) {
    drop(resolve(address).await);
}

/// Makes [`own_addresses`] wait out temporary failures, and `report` each. Only the binary does that: its settings
/// are parsed before anything runs, and a supervisor does not restart it after a usage error.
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
