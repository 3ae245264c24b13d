//! Connection handling for the HTTP port: TLS, the connection limit, and request timeouts.

use super::slots::{ConnectionSlots, Slot};
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_HEAD_BYTES_MAX};
use crate::remoting::wire::TLS_HANDSHAKE;
use crate::rocketmq_port::dual_stack::canonical;
use crate::security::credentials::Current;
use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use raft::{BoxedStream, WarnLimit};
use rustls::ServerConfig;
use std::convert::Infallible;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// Timeout for a request head, which is also the idle timeout of a connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff after a failed accept, for example when out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Sent to a client that gets no slot.
const REFUSAL: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";

/// Paths that a TLS port also serves in plaintext: for probes, and for Java clients, which fetch their
/// nameserver list over `http://`.
const PLAIN_PATHS: [&str; 3] = ["/livez", "/readyz", "/rocketmq/"];

/// Serves connections. Dropping the future closes them all.
pub(super) async fn run(
    listener: TcpListener,
    tls: Option<Current<ServerConfig>>,
    router: Router,
    slots: Arc<ConnectionSlots>,
) {
    let (failed, refused) = (WarnLimit::new(), WarnLimit::new());
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => match slots.acquire().await {
                Some(slot) => {
                    drop(connections.spawn(serve(stream, canonical(peer), tls.clone(), router.clone(), slot)))
                }
                None => {
                    if let Some(held_back) = refused.allow() {
                        tracing::warn!(%peer, held_back, "HTTP connection refused: all slots are busy with requests");
                    }
                    refuse(stream);
                }
            },
            Err(error) => {
                if let Some(held_back) = failed.allow() {
                    tracing::warn!(%error, held_back, "failed to accept an HTTP connection");
                }
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// Best effort: the client may miss the response if it has already sent its request.
fn refuse(stream: TcpStream) {
    if let Ok(mut stream) = stream.into_std() {
        let _ = stream.write(REFUSAL);
    }
}

/// Performs a TLS handshake if the client starts one. The flag is true for a plaintext client on a TLS port.
async fn open(stream: TcpStream, tls: Option<Current<ServerConfig>>) -> io::Result<(BoxedStream, bool)> {
    let mut first = [0];
    match tls {
        Some(config) if stream.peek(&mut first).await? > 0 && first == [TLS_HANDSHAKE] => {
            Ok((Box::new(TlsAcceptor::from(config.load_full()).accept(stream).await?), false))
        }
        _ => Ok((Box::new(stream), tls.is_some())),
    }
}

async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    tls: Option<Current<ServerConfig>>,
    router: Router,
    slot: Arc<Slot>,
) {
    let connection = async {
        let (stream, lacks_tls) = timeout(HEAD_TIMEOUT, open(stream, tls)).await??;
        let service =
            service_fn(|request| answer(request, peer, lacks_tls, router.clone(), Arc::clone(&slot)));
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_buf_size(HTTP_HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), service);
        connection.await.map_err(io::Error::other)
    };
    tokio::select! {
        biased;
        () = slot.evicted() => {}
        ended = connection => {
            if let Err(error) = ended {
                tracing::debug!(%peer, %error, "HTTP connection ended");
            }
        }
    }
}

/// Handles one request. Reads the body first, so that the slot is protected from eviction only while the
/// handler runs.
async fn answer(
    request: hyper::Request<Incoming>,
    peer: SocketAddr,
    lacks_tls: bool,
    router: Router,
    slot: Arc<Slot>,
) -> Result<Response, Infallible> {
    let (mut head, body) = request.into_parts();
    let is_health_check = head.method == Method::OPTIONS && head.uri.path() == "/";
    if lacks_tls && !is_health_check && !PLAIN_PATHS.iter().any(|path| head.uri.path().starts_with(path)) {
        return Ok((StatusCode::FORBIDDEN, "this port needs TLS: use https://, or --https\n").into_response());
    }
    head.extensions.insert(ConnectInfo(peer));
    let too_large = || {
        let text = format!("the body exceeds the limit of {HTTP_BODY_BYTES_MAX} bytes\n");
        Ok((StatusCode::PAYLOAD_TOO_LARGE, text).into_response())
    };
    if body.size_hint().lower() > HTTP_BODY_BYTES_MAX as u64 {
        return too_large();
    }
    let body = match timeout(BODY_TIMEOUT, Limited::new(body, HTTP_BODY_BYTES_MAX).collect()).await {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(error)) if error.is::<LengthLimitError>() => return too_large(),
        Ok(Err(error)) => return Ok((StatusCode::BAD_REQUEST, format!("{error}\n")).into_response()),
        Err(_) => return Ok((StatusCode::REQUEST_TIMEOUT, "timed out reading the body\n").into_response()),
    };
    let Some(running) = slot.run().map(Arc::new) else {
        return Ok(StatusCode::SERVICE_UNAVAILABLE.into_response());
    };
    // A streaming handler holds this to keep its slot.
    head.extensions.insert(Arc::clone(&running));
    TowerToHyperService::new(router).call(Request::from_parts(head, Body::from(body))).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::task::JoinHandle;
    use tokio::time::{self, Instant};

    /// A client that has sent `bytes`, and the task that serves it.
    async fn connect(bytes: &str) -> (TcpStream, JoinHandle<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(bytes.as_bytes()).await.unwrap();
        let (stream, peer) = listener.accept().await.unwrap();
        let slot = ConnectionSlots::new(1).acquire().await.unwrap();
        (client, tokio::spawn(serve(stream, peer, None, Router::new(), slot)))
    }

    #[tokio::test(start_paused = true)]
    async fn an_incomplete_head_times_out() {
        for sent in ["", "GET /livez HT"] {
            let (_client, serving) = connect(sent).await;
            let begun = Instant::now();
            timeout(2 * HEAD_TIMEOUT, serving).await.unwrap().unwrap();
            assert!(begun.elapsed() >= HEAD_TIMEOUT / 2, "{sent:?}");
        }
    }

    #[tokio::test]
    async fn an_incomplete_body_times_out_with_408() {
        const CONTINUE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";
        let head = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n";
        let (mut client, serving) = connect(head).await;
        // A paused clock does not wait for sockets: pause it once the server waits for the body.
        let mut interim = [0; CONTINUE.len()];
        client.read_exact(&mut interim).await.unwrap();
        assert_eq!(interim, CONTINUE);
        time::pause();
        timeout(2 * BODY_TIMEOUT, serving).await.unwrap().unwrap();
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 408"), "{response}");
    }
}
