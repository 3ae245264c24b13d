//! Token authentication for the HTTP port. Every request that needs a token is audited.

use crate::node::NodeConfig;
use crate::security::access::{AuditLog, AuditedRequest, Verdict, needs_token};
use crate::security::credentials::tokens::Tokens;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use raft::util::{on_thread, spawn};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use storage::command::Name;
use storage::directory::TOKENS_FILE;

/// Any of these headers marks a request from a web page or a proxy, regardless of its source address.
const FOREIGN_HEADERS: [&str; 6] =
    ["origin", "sec-fetch-site", "forwarded", "x-forwarded-for", "x-real-ip", "via"];

/// The sender of an authenticated request, as `name@address`.
#[derive(Debug, Clone)]
pub(super) struct Operator(pub(super) Name);

/// Authorizes the requests to one node.
pub(super) struct Authorizer {
    token_file: String,
    trust_loopback: bool,
    audit: Arc<AuditLog>,
}

impl Authorizer {
    pub(super) fn new(config: &NodeConfig, audit: Arc<AuditLog>) -> Arc<Self> {
        let token_file = match config.credentials.http_token_file.as_str() {
            "" => config.data.join(TOKENS_FILE).display().to_string(),
            path => path.to_owned(),
        };
        Arc::new(Self { token_file, trust_loopback: config.credentials.http_trust_loopback, audit })
    }

    /// Returns the sender's name. Reads the token file on every call, so that a revocation takes effect
    /// immediately.
    async fn authenticate(&self, peer: SocketAddr, headers: &HeaderMap) -> Result<String, String> {
        let Some(value) = headers.get(header::AUTHORIZATION) else {
            let is_trusted = self.trust_loopback && is_local(peer, headers);
            return is_trusted.then(|| "loopback".to_owned()).ok_or_else(|| "no token".to_owned());
        };
        let parts = value.to_str().unwrap_or_default().split_once(' ');
        let (_, token) =
            parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).ok_or("no bearer token")?;
        let path = self.token_file.clone();
        let tokens = on_thread(move || Tokens::read(&path)).await.map_err(|e| e.to_string())??;
        Ok(tokens.name_of(token.trim()).ok_or("unknown token")?.to_owned())
    }
}

/// Whether the request comes directly from a program on this host. A web page can also make a browser call a
/// loopback address, but only under the page's own host name or with headers that reveal it.
fn is_local(peer: SocketAddr, headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let is_literal =
        |host: &str| host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    peer.ip().to_canonical().is_loopback()
        && host.is_some_and(|host| is_literal(host.host()))
        && !FOREIGN_HEADERS.iter().any(|name| headers.contains_key(*name))
}

/// Middleware that runs before every handler.
pub(super) async fn check(
    State(authorizer): State<Arc<Authorizer>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    if !needs_token(request.method(), request.uri().path()) {
        return next.run(request).await;
    }
    let user = authorizer.authenticate(peer, request.headers()).await;
    let name = user.as_deref().unwrap_or_default();
    let audited =
        AuditedRequest::new(name, peer.to_string().into(), request.method().as_str(), request.uri().path());
    if let Err(why) = &user {
        let status = StatusCode::UNAUTHORIZED;
        authorizer.audit.record(audited, Verdict::Refused, status.as_u16().into(), why);
        return (status, [(header::WWW_AUTHENTICATE, "Bearer")], "this request needs a valid token\n")
            .into_response();
    }
    request.extensions_mut().insert(Operator(format!("{name}@{peer}").into()));
    // Spawned, so that a sender cannot avoid the audit record by disconnecting.
    let answered = spawn(async move {
        let response = next.run(request).await;
        authorizer.audit.record(audited, Verdict::Allowed, response.status().as_u16().into(), "");
        response
    });
    answered.await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loopback_address_is_local() {
        let headers = HeaderMap::from_iter([(header::HOST, "127.0.0.1:1".parse().unwrap())]);
        let peers = ["127.0.0.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1", "10.0.0.1:1"];
        assert_eq!(peers.map(|peer| is_local(peer.parse().unwrap(), &headers)), [true, true, true, false]);
    }
}
