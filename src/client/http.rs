//! An HTTP client for the nodes' API, with one connection per request.

use super::{CallError, Error, HttpResponse, Identity, within};
use crate::api::{self, Access, PROGRAM_HEADER};
use crate::limits::HTTP_RESPONSE_BYTES_MAX;
use crate::remoting::error_code::{ErrorCode, HTTP_HEADER};
use crate::security::access::http_signature;
use crate::security::credentials::tls;
use crate::util::dns;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use raft::BoxedStream;
use raft::util::spawn;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;

/// Sends a request to the JSON API at `host:port`.
pub(crate) async fn call<T: DeserializeOwned>(
    address: &str,
    identity: &Identity,
    request: &api::Request<T>,
    timeout: Duration,
) -> Result<T, CallError> {
    result(address, request, &send(address, identity, request, timeout).await?)
}

/// Decodes a response of the JSON API, whatever its status.
pub(crate) fn result<T: DeserializeOwned>(
    address: &str,
    request: &api::Request<T>,
    response: &HttpResponse,
) -> Result<T, CallError> {
    if response.status != StatusCode::OK {
        return Err(CallError::of_response(address, request.is_change(), response));
    }
    parse(address, request, response.body.as_bytes())
}

/// Sends a request to `host:port`, and returns the response, whatever its status.
pub(crate) async fn send<T>(
    address: &str,
    identity: &Identity,
    asked @ api::Request { method, target, body, .. }: &api::Request<T>,
    timeout: Duration,
) -> Result<HttpResponse, CallError> {
    let mut sent = None;
    let exchange = async {
        let stream = connect(address, identity).await?;
        sent = Some(asked.is_change());
        let (response, _connection) =
            request(stream, identity, address, method.clone(), target, body.clone()).await?;
        collect(response).await
    };
    dns::prefetch(address).await;
    within(timeout, exchange).await.map_err(|why| CallError::no_response(address, sent, why))
}

/// Decodes the body of a successful response.
pub(crate) fn parse<T: DeserializeOwned>(
    address: &str,
    request: &api::Request<T>,
    body: &[u8],
) -> Result<T, CallError> {
    serde_json::from_slice(body).map_err(|error| {
        CallError::unreadable(
            address,
            request.is_change(),
            format!("unexpected response to {}: {error}", request.target),
        )
    })
}

/// Connects to `host:port`.
pub(crate) async fn connect(address: &str, identity: &Identity) -> Result<BoxedStream, Error> {
    Ok(tls::connect(address, identity.http_tls.clone()).await?)
}

/// Sends a request. The response body is readable for as long as the returned connection handle is alive.
pub(crate) async fn request(
    stream: BoxedStream,
    identity: &Identity,
    address: &str,
    method: Method,
    path: &str,
    body: String,
) -> Result<(Response<Incoming>, AbortOnDropHandle<hyper::Result<()>>), Error> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let mut request = Request::builder();
    // Send credentials only where they may be needed. A request for the status finds out who is at a guessed address.
    let access = Access::of(&method, path);
    let has_credentials = access != Access::Open && !path.starts_with(api::routes::STATUS.route.path);
    if let Some(token) = identity.token.as_ref().filter(|_| has_credentials) {
        request = request.header("authorization", [b"Bearer ", token.expose()].concat());
    }
    if let Some(signature) = identity.sign_path(path).filter(|_| has_credentials && !access.needs_token()) {
        request = request.header(http_signature::HEADER, signature);
    }
    let request = request
        .method(method)
        .uri(path)
        .header("host", address)
        .header(PROGRAM_HEADER, "raft-namesrv")
        .header("content-type", "application/json")
        .body(Full::new(Bytes::from(body)))?;
    let connection = AbortOnDropHandle::new(spawn(connection));
    let response = sender.send_request(request).await.map_err(|error| -> Error {
        let is_silent = error.is_incomplete_message() || error.is_canceled() || error.is_parse();
        if is_silent { "no HTTP response; is this the node's HTTP port?".into() } else { error.into() }
    })?;
    Ok((response, connection))
}

/// Reads the entire response.
async fn collect(response: Response<Incoming>) -> Result<HttpResponse, Error> {
    let status = response.status();
    let error_code =
        response.headers().get(HTTP_HEADER).and_then(|code| ErrorCode::decode(code.to_str().ok()?));
    let changed = response.headers().get(api::CHANGED_HEADER).map(|value| value == "true");
    let bytes = Limited::new(response.into_body(), HTTP_RESPONSE_BYTES_MAX).collect().await?.to_bytes();
    Ok(HttpResponse { status, error_code, changed, body: String::from_utf8_lossy(&bytes).into_owned() })
}

/// A response of any length, which is read in chunks.
pub(crate) struct Download {
    response: Response<Incoming>,
    _connection: AbortOnDropHandle<hyper::Result<()>>,
    /// For each step.
    timeout: Duration,
}

impl Download {
    /// Sends a GET request to `host:port`, and waits for the head of its response.
    pub(crate) async fn begin(
        address: &str,
        identity: &Identity,
        path: &str,
        timeout: Duration,
    ) -> Result<Self, String> {
        let sent = async {
            request(connect(address, identity).await?, identity, address, Method::GET, path, String::new())
                .await
        };
        dns::prefetch(address).await;
        let (response, _connection) = within(timeout, sent).await?;
        Ok(Self { response, _connection, timeout })
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.response.status() == StatusCode::OK
    }

    /// Reads the entire response.
    pub(crate) async fn collect(self) -> Result<HttpResponse, String> {
        within(self.timeout, collect(self.response)).await
    }

    /// Returns `None` at the end of a complete body.
    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>, String> {
        let frame = within(self.timeout, async { Ok(self.response.frame().await.transpose()?) }).await?;
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::error::Fate;

    #[tokio::test]
    async fn unanswered_check_for_lockouts_has_changed_nothing() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, identity) = (listener.local_addr().unwrap().to_string(), Identity::default());
        let fate = async |request: api::Request<_>| {
            let hang_up = async { drop(listener.accept().await) };
            let (sent, ()) =
                tokio::join!(send(&address, &identity, &request, Duration::from_secs(60)), hang_up);
            sent.err().unwrap().fate
        };
        let setting = || serde_json::from_str(r#"{"name":"aclMode","value":"enforce"}"#).unwrap();
        let query = api::LockoutsQuery { of: api::AccessChange::Setting(setting()), after: None };
        assert_eq!(fate(api::routes::LOCKOUTS.request(&query).raw()).await, Fate::Unavailable);
        assert_eq!(fate(api::routes::SET_ACCESS.request(&setting()).raw()).await, Fate::OutcomeUnknown);
    }
}
