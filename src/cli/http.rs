//! Locates a node's HTTP port and sends API requests to it.

use super::cause::{Cause, MAY_HAVE_BEEN_APPLIED};
use super::client::Client;
use super::target::{HTTP_SCHEME, Target};
use super::{Failure, identity, output};
use crate::admin::api::{ClusterView, StatusView};
use crate::node::DIRECTORY_ID_KEY;
use crate::node::client::http::{HttpResponse, collect, connect, request};
use crate::node::client::within;
use crate::node::config::{HTTP_ADDRESS_KEY, HTTP_PORT_DISTANCE, HTTP_PORT_KEY, NODE_ID_KEY};
use crate::util::dns;
use futures_util::future::select_ok;
use http_body_util::BodyExt;
use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Timeout for member statuses when they are not the command's main result.
pub(crate) const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends one request to `host:port`.
///
/// # Errors
/// Fails if the connection fails or the response does not complete in time.
pub(crate) async fn send(
    address: &str,
    method: Method,
    path: &str,
    body: String,
    timeout: Duration,
) -> Result<HttpResponse, Failure> {
    let is_change = method != Method::GET;
    let is_sent = AtomicBool::new(false);
    let exchange = async {
        let stream = connect(address, identity::get()).await?;
        is_sent.store(true, Ordering::Relaxed);
        let (response, _connection) = request(stream, identity::get(), address, method, path, body).await?;
        collect(response).await
    };
    dns::prefetch(address).await;
    within(timeout, exchange).await.map_err(|why| {
        if is_change && is_sent.load(Ordering::Relaxed) {
            return Failure::refused(format!("{address}: {why}{MAY_HAVE_BEEN_APPLIED}"))
                .with(Some(Cause::OutcomeUnknown));
        }
        Failure::refused(format!("{address}: {why}"))
    })
}

impl HttpResponse {
    /// Converts a non-200 response into a failure.
    pub(crate) fn failure(&self, address: &str) -> Failure {
        let cause = match self.status {
            StatusCode::UNAUTHORIZED => Some(Cause::TokenRequired),
            _ => self.error_code.and_then(Cause::of),
        };
        Failure { http_status: Some(self.status), ..Failure::refused(self.describe(address)).with(cause) }
    }
}

/// A node whose HTTP port has been found.
pub(crate) struct Located {
    /// The HTTP address, as `host:port`.
    pub(crate) http: String,
    pub(crate) status: StatusView,
}

/// Finds the HTTP port for a [`Target`] address, and checks that it belongs to the same node.
///
/// # Errors
/// Fails if the port is not found in time.
pub(crate) async fn locate(address: &str, timeout: Duration) -> Result<Located, Failure> {
    if let Some(http) = address.strip_prefix(HTTP_SCHEME) {
        return status_at(http.to_owned(), timeout).await;
    }
    let (host, port) = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)))
        .ok_or_else(|| Failure::arguments(format!("'{address}' is not host:port")))?;
    let default_http = format!("{host}:{}", port.saturating_add(HTTP_PORT_DISTANCE));
    let started = tokio::time::Instant::now();
    let shown = async { Client::connect(address, timeout).await?.addresses().await };
    match shown.await {
        // Older releases do not escape values, which any client can set. Forged lines break the key order.
        Ok(shown)
            if shown.iter().any(|(key, _)| key == HTTP_PORT_KEY) && !shown.is_sorted_by(|a, b| a.0 < b.0) =>
        {
            Err(Failure::refused(format!(
                "the settings of {address} contain forged lines, so its HTTP address is unknown: pass it with --http"
            )))
        }
        Ok(shown) => {
            locate_from_settings(address, host, default_http, &shown.into_iter().collect(), timeout).await
        }
        // A node that is not ready refuses RocketMQ connections, but still serves HTTP.
        Err(failure) if failure.cause != Some(Cause::WrongPort) => {
            let left = || timeout.saturating_sub(started.elapsed());
            match status_at(default_http, left()).await {
                Ok(found) if may_serve_at(&found, port, left()).await => Ok(found),
                _ => Err(failure.with(Some(Cause::PortClosed))),
            }
        }
        Err(failure) => Err(failure),
    }
}

/// Returns whether the node at the assumed HTTP port can be the one with this RocketMQ port.
async fn may_serve_at(found: &Located, port: u16, timeout: Duration) -> bool {
    // A ready node may reject code 319 or plaintext.
    let is_published =
        found.status.client_address.as_ref().is_some_and(|at| at.ends_with(&format!(":{port}")));
    if is_published || found.status.ready {
        return is_published;
    }
    // Older releases do not tell their ports.
    let settings: Value = api_at(&found.http, Method::GET, "/api/v1/settings", String::new(), timeout)
        .await
        .unwrap_or_default();
    let own = |name: &str| {
        let setting = settings["node"].as_array()?.iter().find(|setting| setting["name"] == name)?;
        setting["value"].as_str()?.parse::<u16>().ok()
    };
    // Behind a port mapping, the node's own numbers say nothing.
    own(HTTP_PORT_KEY) != port.checked_add(HTTP_PORT_DISTANCE) || own("listenPort") == Some(port)
}

/// Locates the HTTP port from a code 319 response. With container port mapping, the reported port may lead to
/// another node or to none.
async fn locate_from_settings(
    address: &str,
    host: &str,
    default_http: String,
    shown: &BTreeMap<String, String>,
    timeout: Duration,
) -> Result<Located, Failure> {
    let Some(port) = shown.get(HTTP_PORT_KEY) else {
        return Err(Failure::refused(format!("{address} has no HTTP port: it is not a raft-namesrv node")));
    };
    let advertised = shown.get(HTTP_ADDRESS_KEY).cloned();
    let is_mapped = shown.get("listenPort").is_some_and(|port| format!("{host}:{port}") != address);
    // Older releases report no IDs, so a guessed port could not be verified.
    let ids = shown.get(NODE_ID_KEY).zip(shown.get(DIRECTORY_ID_KEY));
    let guessed = Some(default_http).filter(|_| is_mapped && ids.is_some());
    let candidates: BTreeSet<_> =
        advertised.into_iter().chain([format!("{host}:{port}")]).chain(guessed).collect();
    let attempts = candidates.iter().map(|http| {
        Box::pin(async move {
            let found = status_at(http.clone(), timeout).await.map_err(|failure| failure.message)?;
            let answered = (&found.status.node_id.to_string(), &found.status.directory_id);
            if ids.is_none_or(|ids| ids == answered) {
                Ok(found)
            } else {
                Err(format!("another node responds at {http}"))
            }
        })
    });
    let found = select_ok(attempts).await.map(|(found, _)| found);
    found.map_err(|why| {
        Failure::refused(format!("cannot find the HTTP port of {address}: {why}"))
            .with(Some(Cause::HttpPortNotFound))
    })
}

/// Fetches the status of the node at an HTTP address.
///
/// # Errors
/// See [`api`].
pub(crate) async fn status_at(http: String, timeout: Duration) -> Result<Located, Failure> {
    let status = api_at(&http, Method::GET, "/api/v1/status", String::new(), timeout).await?;
    Ok(Located { http, status })
}

/// Resolves a [`Target`] address to the node's HTTP address.
async fn http_address(address: &str, timeout: Duration) -> Result<String, Failure> {
    Ok(locate(address, timeout).await?.http)
}

/// Returns the first member to respond. Addresses are tried concurrently, so a hung node causes no delay.
///
/// # Errors
/// Fails if no member responds.
pub(crate) async fn any_member(target: &Target) -> Result<Located, Failure> {
    let member = async |address: &str| {
        let found = locate(address, target.timeout()).await?;
        match found.status.role.as_str() {
            "voter" | "learner" => Ok(found),
            role => {
                Err(Failure::refused(format!("the node at {address} is {role}; connect to a member instead")))
            }
        }
    };
    Ok(target.any(member).await?.1)
}

/// Sends a request to the JSON API of the node that serves RocketMQ at `address`.
///
/// # Errors
/// Fails if there is no response, the status is not 200, or the JSON has an unexpected shape.
pub(crate) async fn api<T: DeserializeOwned>(
    address: &str,
    method: Method,
    path: &str,
    body: String,
    timeout: Duration,
) -> Result<T, Failure> {
    let http = http_address(address, timeout).await?;
    api_at(&http, method, path, body, timeout).await
}

/// Fetches the cluster view from the HTTP address `http`. That node waits half of `timeout` for its peers.
///
/// # Errors
/// See [`api`].
pub(crate) async fn cluster_at(http: &str, hash: bool, timeout: Duration) -> Result<ClusterView, Failure> {
    let path = format!("/api/v1/cluster?hash={hash}&timeoutMs={}", timeout.as_millis() / 2);
    api_at(http, Method::GET, &path, String::new(), timeout).await
}

/// Reads a table from the first node that serves it, and warns if that node has no leader.
///
/// # Errors
/// Fails if [`api`] would fail at every address.
pub(crate) async fn table<T: DeserializeOwned>(target: &Target, path: &str) -> Result<T, Failure> {
    Ok(table_and_source(target, path).await?.1)
}

/// Like [`table`], but also returns the HTTP address that served it.
///
/// # Errors
/// See [`table`].
pub(crate) async fn table_and_source<T: DeserializeOwned>(
    target: &Target,
    path: &str,
) -> Result<(String, T), Failure> {
    let read = async |address: &str| {
        let Located { http, status } = locate(address, target.timeout()).await?;
        let table = api_at(&http, Method::GET, path, String::new(), target.timeout()).await?;
        if status.stale {
            output::warning(&format!("node {} has no leader, so this may be out of date", status.node_id));
        }
        Ok((http, table))
    };
    target.first(read).await
}

/// Sends a request to the JSON API at the HTTP address `http`.
///
/// # Errors
/// See [`api`].
pub(crate) async fn api_at<T: DeserializeOwned>(
    http: &str,
    method: Method,
    path: &str,
    body: String,
    timeout: Duration,
) -> Result<T, Failure> {
    let response = send(http, method, path, body, timeout).await;
    let response = response.map_err(|failure| failure.with(Some(Cause::PortClosed)))?;
    if response.status != StatusCode::OK {
        return Err(response.failure(http));
    }
    serde_json::from_str(&response.body)
        .map_err(|e| Failure::refused(format!("{http}: unexpected response to {path}: {e}")))
}

/// Streams a response of any length to `on_chunk`. `timeout` applies to each chunk.
///
/// # Errors
/// Fails if there is no response, the status is not 200, the body is truncated, or `on_chunk` fails.
pub(crate) async fn download(
    address: &str,
    path: &str,
    timeout: Duration,
    mut on_chunk: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let http = http_address(address, timeout).await?;
    let failed = |why: String| Failure::refused(format!("{http}: {why}"));
    let identity = identity::get();
    let sent = async {
        request(connect(&http, identity).await?, identity, &http, Method::GET, path, String::new()).await
    };
    dns::prefetch(&http).await;
    let sent = within(timeout, sent).await;
    let (mut response, _connection) = sent.map_err(|why| failed(why).with(Some(Cause::PortClosed)))?;
    if response.status() != StatusCode::OK {
        return Err(within(timeout, collect(response)).await.map_err(failed)?.failure(&http));
    }
    while let Some(frame) =
        within(timeout, async { Ok(response.frame().await.transpose()?) }).await.map_err(failed)?
    {
        frame.data_ref().map_or(Ok(()), |bytes| on_chunk(bytes))?;
    }
    Ok(())
}
