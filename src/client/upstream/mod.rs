//! `clusterTest`: the client for the nameservers of another environment, the *upstream*. `address_server` fetches their
//! addresses, and `connections` asks them.

mod address_server;
mod connections;

use crate::config::upstream::{AddressServer, Addresses, Source};
use crate::namesrv::service::{Lookup, Upstream};
use crate::remoting::protocol::Reply;
use crate::security::credentials::Credentials;
use connections::{Connections, Failure};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, WeakShared};
use parking_lot::Mutex;
use raft::WarnLimit;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Clients wait 3 s for a route.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the list is fetched, as in Java.
const FETCH_EVERY: Duration = Duration::from_secs(120);
/// The pause between fetches while they fail, or while the listed nameservers do.
const FETCH_RETRY: Duration = Duration::from_secs(3);

/// What a node knows of the upstream's addresses.
#[derive(Clone, PartialEq, Eq)]
enum List {
    Awaited,
    /// Every fetch so far has failed.
    Unavailable,
    Known(Addresses),
}

pub(crate) struct UpstreamClient {
    list: watch::Sender<List>,
    /// Asks for an early fetch, because the nameservers may have moved.
    has_failed: Notify,
    connections: Connections,
    /// Equal lookups share one request. That also ends a loop through a Java nameserver, which drops the mark of a
    /// forwarded lookup: the lookup that comes back waits, instead of going around again.
    in_flight: Mutex<HashMap<Lookup, WeakShared<BoxFuture<'static, Reply>>>>,
    warnings: WarnLimit,
}

impl UpstreamClient {
    pub(crate) fn new(credentials: Arc<Credentials>) -> Arc<Self> {
        Arc::new(Self {
            list: watch::Sender::new(List::Awaited),
            has_failed: Notify::new(),
            connections: Connections::new(credentials),
            in_flight: Mutex::default(),
            warnings: WarnLimit::new(),
        })
    }

    /// Keeps the list of nameservers current. Returns at once if the source is a fixed list.
    pub(crate) async fn follow(self: Arc<Self>, source: Source, node: raft::Node) {
        let server = match source {
            Source::List(addresses) => return drop(self.list.send_replace(List::Known(addresses))),
            Source::Server(server) => server,
        };
        let mut applied = node.applied();
        while applied.wait_for(|_| node.table().settings().forwards_misses()).await.is_ok() {
            let is_fetched = self.refresh(&server).await;
            sleep(FETCH_RETRY).await;
            if is_fetched {
                drop(timeout(FETCH_EVERY - FETCH_RETRY, self.has_failed.notified()).await);
            }
        }
    }

    /// Fetches the list, and keeps the last good one if that fails.
    async fn refresh(&self, server: &AddressServer) -> bool {
        let fetched = address_server::fetch(server).await;
        let (url, before) = (server.url(), self.list.borrow().clone());
        match &fetched {
            Ok(addresses) if before != List::Known(Arc::clone(addresses)) => {
                tracing::info!("{url} lists the upstream nameservers {}", addresses.join(";"));
                self.list.send_replace(List::Known(Arc::clone(addresses)));
            }
            Ok(_) => {}
            Err(why) => {
                self.warn(&format!(
                    "cannot fetch the upstream nameservers from {url}: {why}; check that address server"
                ));
                if before == List::Awaited {
                    self.list.send_replace(List::Unavailable);
                }
            }
        }
        fetched.is_ok()
    }

    async fn ask(&self, lookup: &Lookup) -> Reply {
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        drop(timeout_at(deadline, self.list.subscribe().wait_for(|list| *list != List::Awaited)).await);
        let List::Known(addresses) = self.list.borrow().clone() else {
            return Reply::error(
                "the address server has not listed the upstream nameservers; see the node's log",
            );
        };
        match self.connections.ask(&addresses, &lookup.command(), deadline).await {
            Ok(reply) => reply,
            Err(Failure::Busy) => Reply::error("the upstream nameservers are too slow; try again"),
            Err(Failure::At(address, why)) => {
                self.has_failed.notify_one();
                let text = format!("the lookup failed at the upstream nameserver {address}: {why}");
                self.warn(&format!("{text}; check that it runs and does not forward back to this cluster"));
                Reply::error(text)
            }
        }
    }

    fn warn(&self, text: &str) {
        if let Some(held_back) = self.warnings.allow() {
            tracing::warn!(held_back, "{text}");
        }
    }
}

/// Removes a lookup from [`UpstreamClient::in_flight`] when it is answered, or when its last client has gone.
struct InFlight(Arc<UpstreamClient>, Lookup);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.lock().remove(&self.1);
    }
}

impl Upstream for UpstreamClient {
    fn look_up(self: Arc<Self>, lookup: Lookup) -> BoxFuture<'static, Reply> {
        let mut in_flight = self.in_flight.lock();
        if let Some(equal) = in_flight.get(&lookup).and_then(WeakShared::upgrade) {
            return equal.boxed();
        }
        let entry = InFlight(Arc::clone(&self), lookup.clone());
        let asking = async move { entry.0.ask(&entry.1).await }.boxed().shared();
        in_flight.extend(asking.downgrade().map(|weak| (lookup, weak)));
        asking.boxed()
    }
}
