//! Finds a node's HTTP port from its RocketMQ address, and checks that both belong to the same node.

use super::Identity;
use super::http::call;
use crate::api::{HashQuery, Request, StatusView, routes};
use crate::config::DIRECTORY_ID_KEY;
use crate::config::{HTTP_ADDRESS_KEY, HTTP_PORT_DISTANCE, HTTP_PORT_KEY, NODE_ID_KEY};
use futures_util::future::select_ok;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;
use storage::HostPort;
use tokio::net::lookup_host;
use tokio::time::{Instant, timeout_at};

/// The HTTP port is on the first of these by default.
const LOOPBACK: [&str; 2] = ["127.0.0.1", "[::1]"];

/// A node whose HTTP port has been found.
#[derive(Clone)]
pub(crate) struct Located {
    /// The HTTP address, as `host:port`.
    pub(crate) http: String,
    pub(crate) status: StatusView,
}

/// Why a server's settings have not led to its HTTP port.
pub(crate) enum NotLocated {
    /// It is not a node of ours.
    Foreign,
    Unreachable(String),
}

/// Looks for the HTTP port that belongs to one RocketMQ address.
pub(crate) struct Locator<'a> {
    address: &'a str,
    host: &'a str,
    port: u16,
    identity: &'a Identity,
}

impl<'a> Locator<'a> {
    /// Returns `None` unless the address is `host:port`.
    pub(crate) fn new(address: &'a str, identity: &'a Identity) -> Option<Self> {
        let parts = HostPort::parse(address)?;
        Some(Self { address, host: parts.host, port: parts.port_number()?, identity })
    }

    /// Uses the node's reply to code 319. With container port mapping, the reported port may lead to another node or
    /// to none.
    pub(crate) async fn by_settings(
        &self,
        shown: Vec<(String, String)>,
        timeout: Duration,
    ) -> Result<Located, NotLocated> {
        let (host, shown) = (self.host, shown.into_iter().collect::<BTreeMap<_, _>>());
        let [Some(port), Some(node_id), Some(directory_id)] =
            [HTTP_PORT_KEY, NODE_ID_KEY, DIRECTORY_ID_KEY].map(|key| shown.get(key))
        else {
            return Err(NotLocated::Foreign);
        };
        let advertised = shown.get(HTTP_ADDRESS_KEY).cloned();
        let is_mapped = shown.get("listenPort").is_some_and(|port| format!("{host}:{port}") != self.address);
        let guessed = is_mapped.then(|| self.default_http(host));
        let candidates: BTreeSet<_> =
            advertised.into_iter().chain([format!("{host}:{port}")]).chain(guessed).collect();
        let is_the_node = |http: String| {
            Box::pin(async move {
                let status = self.status(&http, timeout).await?;
                if (node_id, directory_id) != (&status.node_id.to_string(), &status.directory_id) {
                    return Err(format!("another node responds at {http}"));
                }
                Ok(Located { http, status })
            })
        };
        let mut found = select_ok(candidates.into_iter().map(is_the_node)).await;
        if found.is_err() && self.own_ip().await.is_some() {
            let on_loopback = LOOPBACK.map(|host| is_the_node(format!("{host}:{port}")));
            found = select_ok(on_loopback).await.or(found);
        }
        found.map(|(found, _)| found).map_err(NotLocated::Unreachable)
    }

    /// Returns the IP address of the node, if it is one of this host. Only then does the search include loopback, where
    /// any local program could pose as a remote node and get the caller's token.
    async fn own_ip(&self) -> Option<IpAddr> {
        // A host may allow any address to be bound, but sends only from its own. Connecting sends nothing.
        let is_own =
            |at: &SocketAddr| UdpSocket::bind((at.ip(), 0)).and_then(|socket| socket.connect(at)).is_ok();
        lookup_host(self.address).await.ok()?.find(is_own).map(|address| address.ip())
    }

    /// Tries the default port. A node that is not ready refuses RocketMQ connections, but still serves HTTP, and a
    /// ready one may reject code 319 or plaintext.
    pub(crate) async fn by_default(&self, timeout: Duration) -> Option<Located> {
        let deadline = Instant::now() + timeout;
        let at = async |http: String| {
            let left = || deadline.saturating_duration_since(Instant::now());
            let found = Located { status: self.status(&http, left()).await.ok()?, http };
            self.may_be(&found, left()).await.then_some(found)
        };
        if let Some(found) = at(self.default_http(self.host)).await {
            return Some(found);
        }
        let own = timeout_at(deadline, self.own_ip()).await.ok()??;
        let found = at(self.default_http(LOOPBACK[0])).await?;
        let mut published =
            timeout_at(deadline, lookup_host(found.status.client_address.clone()?)).await.ok()?.ok()?;
        // Nodes at different addresses of one host can have the same port. A single node publishes loopback.
        let is_it = |ip: IpAddr| ip == own || ip.is_unspecified() || ip.is_loopback() && !own.is_loopback();
        published.any(|address| is_it(address.ip())).then_some(found)
    }

    /// Returns the node that was found earlier, if it still answers there.
    pub(crate) async fn again(&self, earlier: &Located, timeout: Duration) -> Option<Located> {
        let status = self.status(&earlier.http, timeout).await.ok()?;
        (status.directory_id == earlier.status.directory_id)
            .then(|| Located { http: earlier.http.clone(), status })
    }

    /// Returns whether the node at the assumed HTTP port can be the one with this RocketMQ port.
    async fn may_be(&self, found: &Located, timeout: Duration) -> bool {
        let port = self.port;
        let is_published =
            found.status.client_address.as_ref().is_some_and(|at| at.ends_with(&format!(":{port}")));
        if is_published || found.status.ready {
            return is_published;
        }
        // A node may withhold its settings from a caller without a token.
        let settings = self.get(&found.http, &routes::SETTINGS.request(&()), timeout).await;
        let settings = settings.map(|settings| settings.node).unwrap_or_default();
        let own =
            |name: &str| settings.iter().find(|setting| setting.name == name)?.value.parse::<u16>().ok();
        // Behind a port mapping, the node's own numbers say nothing.
        own(HTTP_PORT_KEY) != port.checked_add(HTTP_PORT_DISTANCE) || own("listenPort") == Some(port)
    }

    fn default_http(&self, host: &str) -> String {
        format!("{host}:{}", self.port.saturating_add(HTTP_PORT_DISTANCE))
    }

    async fn status(&self, http: &str, timeout: Duration) -> Result<StatusView, String> {
        self.get(http, &routes::STATUS.request(&HashQuery::default()), timeout).await
    }

    async fn get<T: DeserializeOwned>(
        &self,
        http: &str,
        request: &Request<T>,
        timeout: Duration,
    ) -> Result<T, String> {
        call(http, &self.identity.without_secrets(), request, timeout).await.map_err(|error| error.message)
    }
}
