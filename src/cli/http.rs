//! Locates a node's HTTP port and sends API requests to it.

use super::cause::Cause;
use super::client::Client;
use super::target::{HTTP_SCHEME, Target, combine_failures, warn_skipped};
use super::{Failure, changes, identity, output};
use crate::api::{ClusterQuery, ClusterView, HashQuery, Raw, Request, StatusView, routes};
use crate::client::http::{Download, parse, result, send};
pub(crate) use crate::client::locate::Located;
use crate::client::locate::{Locator, NotLocated};
use crate::client::{CallError, HttpResponse};
use hyper::StatusCode;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// Timeout for member statuses when they are not the command's main result.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// A node that has just answered gets this long to start sending a table, which can be most of its state.
const TABLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends a read to `host:port`, and returns the response, whatever its status.
///
/// # Errors
/// Fails if the connection fails or the response does not complete in time.
pub(crate) async fn read(
    address: &str,
    request: &Request<Raw>,
    timeout: Duration,
) -> Result<HttpResponse, Failure> {
    send(address, identity::get(), request, timeout).await.map_err(|error| Failure::refused(error.message))
}

impl HttpResponse {
    /// Converts the error response to a read into a failure.
    pub(crate) fn failure(&self, address: &str) -> Failure {
        CallError::of_response(address, false, self).into()
    }
}

/// Finds the HTTP port for a [`Target`] address, and checks that it belongs to the same node.
///
/// # Errors
/// Fails if the port is not found in time.
pub(crate) async fn locate(address: &str, timeout: Duration) -> Result<Located, Failure> {
    if let Some(http) = address.strip_prefix(HTTP_SCHEME) {
        return status_at(http.to_owned(), timeout).await;
    }
    let locator = Locator::new(address, identity::get());
    let locator = locator.ok_or_else(|| Failure::arguments(format!("'{address}' is not host:port")))?;
    let started = tokio::time::Instant::now();
    let shown = async { Client::connect(address, timeout).await?.addresses().await };
    match shown.await {
        Ok(shown) => locator.by_settings(shown, timeout).await.map_err(|error| match error {
            NotLocated::Foreign => {
                Failure::refused(format!("{address} has no HTTP port: it is not a raft-namesrv node"))
            }
            NotLocated::Unreachable(why) => {
                Failure::refused(format!("cannot find the HTTP port of {address}: {why}"))
                    .with(Some(Cause::HttpPortNotFound))
            }
        }),
        Err(failure) if failure.cause != Some(Cause::WrongPort) => {
            let found = locator.by_default(timeout.saturating_sub(started.elapsed())).await;
            found.ok_or_else(|| failure.with(Some(Cause::PortClosed)))
        }
        Err(failure) => Err(failure),
    }
}

/// Fetches the status of the node at an HTTP address.
///
/// # Errors
/// See [`api`].
pub(crate) async fn status_at(http: String, timeout: Duration) -> Result<Located, Failure> {
    let status = api_at(&http, &routes::STATUS.request(&HashQuery::default()), timeout).await?;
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
    Ok(quickest_member(target).await?.1)
}

/// Runs `ask` at [any member](any_member), and at the next while one cannot judge the token: it may lag, or the token may
/// be another node's own. Such a member has changed nothing.
///
/// # Errors
/// Fails if no member admits the token, or `ask` fails otherwise.
pub(crate) async fn at_a_member<T>(
    target: &Target,
    ask: impl AsyncFn(&Located) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (mut rest, mut skipped) = (target.clone(), Vec::<Failure>::new());
    while skipped.is_empty() || !rest.addresses().is_empty() {
        let (address, member) = match quickest_member(&rest).await {
            Ok(found) => found,
            Err(failure) => {
                skipped.push(failure);
                break;
            }
        };
        let passes_on = [StatusCode::UNAUTHORIZED, StatusCode::SERVICE_UNAVAILABLE].map(Some);
        match ask(&member).await {
            Err(failure) if passes_on.contains(&failure.http_status) => skipped.push(failure),
            result => {
                warn_skipped(skipped.iter().filter(|failure| failure.cause != Some(Cause::TokenRequired)));
                return result;
            }
        }
        rest =
            rest.with_addresses(rest.addresses().iter().filter(|other| *other != address).cloned().collect());
    }
    Err(combine_failures(skipped))
}

/// Sends a request that needs a token [to a member](at_a_member).
///
/// # Errors
/// See [`at_a_member`].
pub(crate) async fn operate<T: DeserializeOwned>(
    target: &Target,
    request: &Request<T>,
    timeout: Duration,
) -> Result<T, Failure> {
    at_a_member(target, async |member| api_at(&member.http, request, timeout).await).await
}

async fn quickest_member(target: &Target) -> Result<(&str, Located), Failure> {
    let member = async |address: &str| {
        let found = locate(address, target.timeout()).await?;
        match found.status.role.as_str() {
            "voter" | "learner" => Ok(found),
            role => {
                Err(Failure::refused(format!("the node at {address} is {role}; connect to a member instead")))
            }
        }
    };
    target.any(member).await
}

/// Sends a request to the JSON API of the node that serves RocketMQ at `address`.
///
/// # Errors
/// Fails if there is no response, the status is not 200, or the JSON has an unexpected shape.
pub(crate) async fn api<T: DeserializeOwned>(
    address: &str,
    request: &Request<T>,
    timeout: Duration,
) -> Result<T, Failure> {
    let http = http_address(address, timeout).await?;
    api_at(&http, request, timeout).await
}

/// Fetches the cluster view from the HTTP address `http`. That node waits half of `timeout` for its peers.
///
/// # Errors
/// See [`api`].
pub(crate) async fn cluster_at(http: &str, hash: bool, timeout: Duration) -> Result<ClusterView, Failure> {
    let query = ClusterQuery { hash, timeout_ms: u64::try_from(timeout.as_millis() / 2).ok() };
    api_at(http, &routes::CLUSTER.request(&query), timeout).await
}

/// Reads a table of any size from the first node that serves it, and warns if that node has no leader.
///
/// # Errors
/// Fails if [`api`] would fail at every address.
pub(crate) async fn table<T: DeserializeOwned>(target: &Target, request: &Request<T>) -> Result<T, Failure> {
    Ok(table_and_source(target, request).await?.1)
}

/// Like [`table`], but also returns the HTTP address that served it.
///
/// # Errors
/// See [`table`].
pub(crate) async fn table_and_source<T: DeserializeOwned>(
    target: &Target,
    request: &Request<T>,
) -> Result<(String, T), Failure> {
    let read = async |address: &str| {
        let Located { http, status } = locate(address, target.timeout()).await?;
        let mut body = Vec::new();
        let collect = |bytes: &[u8]| {
            body.extend_from_slice(bytes);
            Ok(())
        };
        download_at(&http, &request.target, target.timeout_or(TABLE_TIMEOUT), collect).await?;
        let table = parse(&http, request, &body)?;
        warn_if_stale(&status);
        Ok((http, table))
    };
    target.first(read).await
}

pub(crate) fn warn_if_stale(status: &StatusView) {
    if status.stale {
        output::warning(&format!("node {} has no leader, so this may be out of date", status.node_id));
    }
}

/// Sends a request to the JSON API at the HTTP address `http`.
///
/// # Errors
/// See [`api`].
pub(crate) async fn api_at<T: DeserializeOwned>(
    http: &str,
    request: &Request<T>,
    timeout: Duration,
) -> Result<T, Failure> {
    let response = send(http, identity::get(), request, timeout).await?;
    response.changed.inspect(|changed| changes::note(*changed));
    Ok(result(http, request, &response)?)
}

/// Streams a response of any length to `on_chunk`. `timeout` applies to each chunk.
///
/// # Errors
/// Fails if there is no response, the status is not 200, the body is truncated, or `on_chunk` fails.
pub(crate) async fn download(
    address: &str,
    path: &str,
    timeout: Duration,
    on_chunk: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    download_at(&http_address(address, timeout).await?, path, timeout, on_chunk).await
}

async fn download_at(
    http: &str,
    path: &str,
    timeout: Duration,
    mut on_chunk: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let failed = |why: String| Failure::at(http, why);
    let begun = Download::begin(http, identity::get(), path, timeout).await;
    let mut download = begun.map_err(|why| failed(why).with(Some(Cause::PortClosed)))?;
    if !download.is_ok() {
        return Err(download.collect().await.map_err(failed)?.failure(http));
    }
    while let Some(bytes) = download.chunk().await.map_err(failed)? {
        on_chunk(&bytes)?;
    }
    Ok(())
}
