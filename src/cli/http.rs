//! A small client of the nodes' HTTP port: one request, one connection.

use super::client::Client;
use super::{Failure, advice};
use crate::config::HTTP_PORT_DISTANCE;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

/// Largest answer that is read.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// Status code and body of an answer.
pub(crate) struct Answer {
    /// HTTP status.
    pub(crate) status: StatusCode,
    /// Body as text.
    pub(crate) body: String,
}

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
    let what = format!("{method} http://{address}{path}");
    let answer = within(timeout, exchange(address, method, path, body)).await;
    answer.map_err(|why| Failure::refused(format!("{what}: {why}")))
}

type Error = Box<dyn std::error::Error + Send + Sync>;

async fn exchange(address: &str, method: Method, path: &str, body: String) -> Result<Answer, Error> {
    let (response, _connection) = request(address, method, path, body).await?;
    collect(response).await
}

/// The head of the answer. Its body can be read while the handle of the connection lives.
async fn request(
    address: &str,
    method: Method,
    path: &str,
    body: String,
) -> Result<(Response<Incoming>, AbortOnDropHandle<hyper::Result<()>>), Error> {
    let stream = TcpStream::connect(address).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", address)
        .header("content-type", "application/json")
        .body(Full::new(Bytes::from(body)))?;
    let connection = AbortOnDropHandle::new(tokio::spawn(connection));
    Ok((sender.send_request(request).await?, connection))
}

async fn collect(response: Response<Incoming>) -> Result<Answer, Error> {
    let status = response.status();
    let bytes = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await?.to_bytes();
    Ok(Answer { status, body: String::from_utf8_lossy(&bytes).into_owned() })
}

/// Finds the HTTP port of the node that serves RocketMQ at `address`: code 319 shows it.
///
/// # Errors
/// The address is not `host:port`.
async fn http_address(address: &str, timeout: Duration) -> Result<String, Failure> {
    let (host, port) = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)))
        .ok_or_else(|| Failure::arguments(format!("'{address}' is not host:port")))?;
    let shown = match Client::connect(address, timeout).await {
        Ok(mut client) => client.http_port().await.ok().flatten(),
        // A node that is not ready takes no connection on that port; its HTTP port answers nevertheless.
        Err(_) => None,
    };
    let port = shown.or_else(|| port.checked_add(HTTP_PORT_DISTANCE)).unwrap_or(port);
    Ok(format!("{host}:{port}"))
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
    let what = format!("{method} http://{http}{path}");
    let answer = send(http, method, path, body, timeout).await;
    let answer = answer.map_err(|failure| failure.with(Some(advice::IS_IT_READY)))?;
    if answer.status != StatusCode::OK {
        let failure = Failure::refused(format!("{what}: {} {}", answer.status, answer.body.trim()));
        return Err(failure.with(advice::about(&answer.body)));
    }
    serde_json::from_str(&answer.body)
        .map_err(|e| Failure::refused(format!("{what}: unexpected answer: {e}")))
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
    let failed = |why: String| Failure::refused(format!("GET http://{http}{path}: {why}"));
    let asked = within(timeout, request(&http, Method::GET, path, String::new())).await;
    let (mut response, _connection) = asked.map_err(|why| failed(why).with(Some(advice::IS_IT_READY)))?;
    if response.status() != StatusCode::OK {
        let Answer { status, body } = within(timeout, collect(response)).await.map_err(failed)?;
        return Err(failed(format!("{status} {}", body.trim())).with(advice::about(&body)));
    }
    while let Some(frame) =
        within(timeout, async { Ok(response.frame().await.transpose()?) }).await.map_err(failed)?
    {
        frame.data_ref().map_or(Ok(()), |bytes| take(bytes))?;
    }
    Ok(())
}

async fn within<T>(timeout: Duration, step: impl Future<Output = Result<T, Error>>) -> Result<T, String> {
    let done = tokio::time::timeout(timeout, step).await;
    done.map_err(|_| format!("no answer in {} ms", timeout.as_millis()))?.map_err(|error| error.to_string())
}
