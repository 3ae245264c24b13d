//! Finds a node's HTTP port, and sends the requests of commands to it.

use super::cause::{Cause, MAY_HAVE_BEEN_APPLIED};
use super::client::Client;
use super::target::{HTTP_SCHEME, Target};
use super::{Failure, identity, output};
use crate::admin::api::{ClusterView, StatusView};
use crate::node::DIRECTORY_ID_KEY;
use crate::node::client::http::{Answer, collect, connect, request};
use crate::node::client::within;
use crate::node::config::{HTTP_ADDRESS_KEY, HTTP_PORT_DISTANCE, HTTP_PORT_KEY, NODE_ID_KEY};
use futures_util::future::select_ok;
use http_body_util::BodyExt;
use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The longest that a command waits for the states of the members when they are not its result.
pub(crate) const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends one request to `host:port`.
///
/// # Errors
/// No connection, or no whole answer in time.
pub(crate) async fn send(
    address: &str,
    method: Method,
    path: &str,
    body: String,
    timeout: Duration,
) -> Result<Answer, Failure> {
    let is_change = method != Method::GET;
    let is_sent = AtomicBool::new(false);
    let exchange = async {
        let stream = connect(address, identity::get()).await?;
        is_sent.store(true, Ordering::Relaxed);
        let (response, _connection) = request(stream, identity::get(), address, method, path, body).await?;
        collect(response).await
    };
    within(timeout, exchange).await.map_err(|why| {
        if is_change && is_sent.load(Ordering::Relaxed) {
            return Failure::refused(format!("{address}: {why}{MAY_HAVE_BEEN_APPLIED}"))
                .with(Some(Cause::OutcomeUnknown));
        }
        Failure::refused(format!("{address}: {why}"))
    })
}

impl Answer {
    /// The failure for a status other than 200.
    pub(crate) fn failure(&self, address: &str) -> Failure {
        let cause = match self.status {
            StatusCode::UNAUTHORIZED => Some(Cause::TokenRequired),
            _ => self.error_code.and_then(Cause::of),
        };
        Failure { http_status: Some(self.status), ..Failure::refused(self.describe(address)).with(cause) }
    }
}

/// A node whose HTTP port answers.
pub(crate) struct Located {
    /// `host:port` of that port.
    pub(crate) http: String,
    /// What it answered.
    pub(crate) status: StatusView,
}

/// Finds the HTTP port of the node at an address of a [`Target`], and checks that the same node answers there.
///
/// # Errors
/// It is not found in time.
pub(crate) async fn locate(address: &str, timeout: Duration) -> Result<Located, Failure> {
    if let Some(http) = address.strip_prefix(HTTP_SCHEME) {
        return status_at(http.to_owned(), timeout).await;
    }
    let (host, port) = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)))
        .ok_or_else(|| Failure::arguments(format!("'{address}' is not host:port")))?;
    let usual = format!("{host}:{}", port.saturating_add(HTTP_PORT_DISTANCE));
    let begun = tokio::time::Instant::now();
    let shown = async { Client::connect(address, timeout).await?.addresses().await };
    match shown.await {
        // Older builds do not escape values, and any client may set one. Forged lines break the order of the keys.
        Ok(shown)
            if shown.iter().any(|(key, _)| key == HTTP_PORT_KEY) && !shown.is_sorted_by(|a, b| a.0 < b.0) =>
        {
            Err(Failure::refused(format!(
                "the settings of {address} contain forged lines, so its HTTP address is unknown: name it with --http"
            )))
        }
        Ok(shown) => by_settings(address, host, usual, &shown.into_iter().collect(), timeout).await,
        // A node that is not ready refuses connections; its HTTP port answers nevertheless.
        Err(failure) => match status_at(usual, timeout.saturating_sub(begun.elapsed())).await {
            Ok(found) if !found.status.ready => Ok(found),
            // A ready node may refuse code 319 or plain text. With another port it is another node.
            Ok(found)
                if found
                    .status
                    .client_address
                    .as_ref()
                    .is_some_and(|at| at.ends_with(&format!(":{port}"))) =>
            {
                Ok(found)
            }
            _ => Err(failure.with(Some(Cause::PortClosed))),
        },
    }
}

/// Behind published container ports, the port that code 319 shows may lead to another node, or to none.
async fn by_settings(
    address: &str,
    host: &str,
    usual: String,
    shown: &BTreeMap<String, String>,
    timeout: Duration,
) -> Result<Located, Failure> {
    let Some(port) = shown.get(HTTP_PORT_KEY) else {
        return Err(Failure::refused(format!("{address} has no HTTP port: it is not a raft-namesrv node")));
    };
    let advertised = shown.get(HTTP_ADDRESS_KEY).cloned();
    let is_mapped = shown.get("listenPort").is_some_and(|port| format!("{host}:{port}") != address);
    // Older builds show no ids: then only the port that they show counts.
    let ids = shown.get(NODE_ID_KEY).zip(shown.get(DIRECTORY_ID_KEY));
    let guessed = Some(usual).filter(|_| is_mapped && ids.is_some());
    let candidates: BTreeSet<_> =
        advertised.into_iter().chain([format!("{host}:{port}")]).chain(guessed).collect();
    let attempts = candidates.iter().map(|http| {
        Box::pin(async move {
            let found = status_at(http.clone(), timeout).await.map_err(|failure| failure.message)?;
            let answered = (&found.status.node_id.to_string(), &found.status.directory_id);
            if ids.is_none_or(|ids| ids == answered) {
                Ok(found)
            } else {
                Err(format!("another node answers at {http}"))
            }
        })
    });
    let found = select_ok(attempts).await.map(|(found, _)| found);
    found.map_err(|why| {
        Failure::refused(format!("cannot find the HTTP port of {address}: {why}"))
            .with(Some(Cause::HttpPortNotFound))
    })
}

/// The node that answers at an HTTP address.
///
/// # Errors
/// As [`api`].
pub(crate) async fn status_at(http: String, timeout: Duration) -> Result<Located, Failure> {
    let status = api_at(&http, Method::GET, "/api/v1/status", String::new(), timeout).await?;
    Ok(Located { http, status })
}

/// The HTTP address of the node at an address of a [`Target`].
async fn http_address(address: &str, timeout: Duration) -> Result<String, Failure> {
    Ok(locate(address, timeout).await?.http)
}

/// A member that answers. All addresses are asked side by side, so that a node that hangs holds nothing up.
///
/// # Errors
/// No member answers.
pub(crate) async fn any_member(target: &Target) -> Result<Located, Failure> {
    let member = async |address: &str| {
        let found = locate(address, target.timeout()).await?;
        match found.status.role.as_str() {
            "voter" | "learner" => Ok(found),
            role => Err(Failure::refused(format!("the node at {address} is {role}: ask a member"))),
        }
    };
    Ok(target.any(member).await?.1)
}

/// Sends a request to the JSON API of the node that serves RocketMQ at `address`.
///
/// # Errors
/// No answer, another status than 200, or JSON of another shape.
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

/// How the node at the HTTP address `http` sees all members. It waits for them for half of `timeout`.
///
/// # Errors
/// As [`api`].
pub(crate) async fn cluster_at(http: &str, hash: bool, timeout: Duration) -> Result<ClusterView, Failure> {
    let path = format!("/api/v1/cluster?hash={hash}&timeoutMs={}", timeout.as_millis() / 2);
    api_at(http, Method::GET, &path, String::new(), timeout).await
}

/// Reads a table from the first node that serves it, and warns if that node has no leader.
///
/// # Errors
/// As [`api`], at every address.
pub(crate) async fn table<T: DeserializeOwned>(target: &Target, path: &str) -> Result<T, Failure> {
    let read = async |address: &str| {
        let Located { http, status } = locate(address, target.timeout()).await?;
        let table = api_at(&http, Method::GET, path, String::new(), target.timeout()).await?;
        if status.stale {
            output::warning(&format!("node {} has no leader, so this may be out of date", status.node_id));
        }
        Ok(table)
    };
    target.first(read).await
}

/// Sends a request to the JSON API at the HTTP address `http`.
///
/// # Errors
/// As [`api`].
pub(crate) async fn api_at<T: DeserializeOwned>(
    http: &str,
    method: Method,
    path: &str,
    body: String,
    timeout: Duration,
) -> Result<T, Failure> {
    let answer = send(http, method, path, body, timeout).await;
    let answer = answer.map_err(|failure| failure.with(Some(Cause::PortClosed)))?;
    if answer.status != StatusCode::OK {
        return Err(answer.failure(http));
    }
    serde_json::from_str(&answer.body)
        .map_err(|e| Failure::refused(format!("{http}: unexpected answer to {path}: {e}")))
}

/// Gives an answer of any length to `take`, part by part. `timeout` holds for each part.
///
/// # Errors
/// No answer, another status than 200, an answer that breaks off, or `take` fails.
pub(crate) async fn download(
    address: &str,
    path: &str,
    timeout: Duration,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let http = http_address(address, timeout).await?;
    let failed = |why: String| Failure::refused(format!("{http}: {why}"));
    let identity = identity::get();
    let asked = async {
        request(connect(&http, identity).await?, identity, &http, Method::GET, path, String::new()).await
    };
    let asked = within(timeout, asked).await;
    let (mut response, _connection) = asked.map_err(|why| failed(why).with(Some(Cause::PortClosed)))?;
    if response.status() != StatusCode::OK {
        return Err(within(timeout, collect(response)).await.map_err(failed)?.failure(&http));
    }
    while let Some(frame) =
        within(timeout, async { Ok(response.frame().await.transpose()?) }).await.map_err(failed)?
    {
        frame.data_ref().map_or(Ok(()), |bytes| take(bytes))?;
    }
    Ok(())
}
