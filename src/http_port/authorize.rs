//! Authentication for the HTTP port. Every request that always needs a token is audited, and so is every refusal.

use super::error::ApiError;
use super::host_names::{HostNames, host_of, is_literal};
use crate::api::{Access, BackupQuery, routes};
use crate::config::NodeConfig;
use crate::node::RunningNode;
use crate::security::access::{AuditedRequest, Credential, Proof, Verdict, http_signature};
use crate::security::credentials::tokens::Tokens;
use axum::body::Body;
use axum::extract::{ConnectInfo, Query, Request, State};
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use raft::Phase;
use raft::util::{on_thread, spawn};
use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Name;
use storage::user::Role;
use tokio::time::{Instant, sleep, timeout};

/// Any of these headers marks a request from a web page or a proxy, regardless of its source address.
const FOREIGN_HEADERS: [&str; 6] =
    ["origin", "sec-fetch-site", "forwarded", "x-forwarded-for", "x-real-ip", "via"];

const WATCH_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);
/// A read that works without a token must not hang with the disk that has the token file.
const OPTIONAL_TOKEN_TIMEOUT: Duration = Duration::from_millis(250);
const WITHDRAWN: &str = "the users or the access settings changed during the request";
const NO_USER: &str = "with aclMode=enforce, this request needs a valid token or a user's signature; the role client is enough\n";
const NO_TOKEN: &str = "this request needs a valid token: NAME:SECRET of a user with the role operator, or one from `raft-namesrv token`\n";
const FOREIGN_HOST: &str = "this port is on loopback, and the request names another host; use an IP address or localhost, or send a token\n";

/// The sender of an authenticated request, as `name@address`.
#[derive(Debug, Clone)]
pub(super) struct Operator(pub(super) Name);

/// Why a request is not served.
enum Refusal {
    /// The sender has no valid credential. The reason is for the audit log, and the text for the response.
    Unknown(String, &'static str),
    /// A user who is no operator.
    Role(String, Role),
    /// This node's tables may be too old to judge the sender.
    Unsure(ApiError),
}

/// Authorizes the requests to one node.
pub(super) struct Authorizer {
    host_names: HostNames,
    running: RunningNode,
}

impl Authorizer {
    pub(super) fn new(config: &NodeConfig, running: RunningNode) -> Arc<Self> {
        Arc::new(Self { host_names: HostNames::new(&running, config), running })
    }

    /// Returns the sender's name and credential. Reads the token file on every call, so that a revocation takes effect
    /// immediately.
    async fn authenticate(
        &self,
        peer: SocketAddr,
        headers: &HeaderMap,
    ) -> Result<(String, Credential), String> {
        if !headers.contains_key(header::AUTHORIZATION) {
            let is_trusted = self.running.trusts_loopback && is_local(peer, headers);
            return is_trusted
                .then(|| ("loopback".to_owned(), Credential::OfNode))
                .ok_or_else(|| "no token".to_owned());
        }
        let (token, table) = (token_in(headers).ok_or("no bearer token")?, self.running.node.table());
        if let Some(user) = Proof::of_token(token, &table) {
            self.running.service.audit.note_use(user, &table);
            return Ok((user.name.to_string(), user.into()));
        }
        let path = Arc::clone(&self.running.token_file);
        let tokens = on_thread(move || Tokens::read(&path)).await.map_err(|e| e.to_string())?;
        match tokens.as_ref().ok().and_then(|tokens| tokens.name_of(token)) {
            Some(name) => Ok((name.to_owned(), Credential::OfNode)),
            None if token.contains(':') => Err("a wrong user or secret in the token".to_owned()),
            None => Err(tokens.err().unwrap_or_else(|| "unknown token".to_owned())),
        }
    }

    /// Checks a request that always needs a token, and returns the sender's name and credential.
    async fn check_operator(
        &self,
        peer: SocketAddr,
        uri: &Uri,
        headers: &HeaderMap,
        access: Access,
    ) -> Result<(String, Credential), Refusal> {
        let mut sender = self.authenticate(peer, headers).await;
        let is_of_user = !matches!(sender, Ok((_, Credential::OfNode)))
            && token_in(headers).is_some_and(|token| token.contains(':'));
        if is_of_user && (access == Access::CurrentToken && !is_stale_backup(uri) || self.is_new()) {
            self.pass_barrier(uri).await?;
            sender = self.authenticate(peer, headers).await;
        }
        let (name, credential) = sender.map_err(|why| Refusal::Unknown(why, NO_TOKEN))?;
        match credential.role(&self.running.node.table()) {
            Some(Role::Operator) => Ok((name, credential)),
            Some(role) => Err(Refusal::Role(name, role)),
            None => Err(Refusal::Unknown(WITHDRAWN.to_owned(), NO_TOKEN)),
        }
    }

    /// Waits until the tables have every acknowledged change of the users.
    async fn pass_barrier(&self, uri: &Uri) -> Result<(), Refusal> {
        let node = &self.running.node;
        let Err(error) = node.read_barrier(Instant::now() + BARRIER_TIMEOUT).await else { return Ok(()) };
        let advice = match node.other_leader() {
            Some(id) => {
                let address = node.table().addresses_of(id).map(|known| format!(" at {}", known.client));
                format!("Ask the leader, node {id}{}", address.unwrap_or_default())
            }
            None => "Try again once the node has a leader".to_owned(),
        };
        let other_way =
            if uri.path() == routes::BACKUP.route.path { ", or use `backup --stale`" } else { "" };
        Err(Refusal::Unsure(ApiError::of_read(&error).with_message(format!(
            "this node may lack changes to the users ({error}), so nothing was changed. {advice}{other_way}"
        ))))
    }

    /// Whether the node has never caught up, so that its tables may be from any time in the cluster's past. Once it has, it
    /// publishes its addresses.
    fn is_new(&self) -> bool {
        let node = &self.running.node;
        let phase = node.state().borrow().phase;
        matches!(phase, Phase::Waiting | Phase::Recovering)
            && node.table().addresses_of(node.status().node_id).is_none()
    }

    fn lets_read(&self, credential: &Credential) -> bool {
        self.running.server.access().lets_read(credential, &self.running.node.table())
    }

    /// Returns a reader's credential. A command sends all that it has, and its token may be one of another node.
    async fn identify(
        &self,
        peer: SocketAddr,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<Credential, String> {
        let (table, signature) = (self.running.node.table(), headers.get(http_signature::HEADER));
        let signer =
            signature.and_then(|signature| http_signature::verify(path, signature.as_bytes(), &table));
        if let Some(user) = signer {
            self.running.service.audit.note_use(user, &table);
        }
        if self.running.trusts_loopback && is_local(peer, headers) {
            return Ok(Credential::OfNode);
        }
        if let Some(user) = signer {
            return Ok(user.into());
        }
        let signed = if signature.is_some() { "a wrong user or signature" } else { "no signature" };
        let sender = self.authenticate(peer, headers).await;
        sender.map(|(_, credential)| credential).map_err(|why| format!("{signed}, and {why}"))
    }

    /// Checks a read that needs no token by default.
    async fn check_read(
        &self,
        peer: SocketAddr,
        uri: &Uri,
        headers: &HeaderMap,
        access: Access,
    ) -> Result<Credential, Refusal> {
        let path = uri.path_and_query().map_or("", PathAndQuery::as_str);
        let is_foreign = path.starts_with(routes::API.route.path)
            && self.host_names.is_foreign(&self.running, headers).await;
        let credential = if is_foreign {
            let refusal = |why| Refusal::Unknown(format!("a foreign host name, and {why}"), FOREIGN_HOST);
            self.authenticate(peer, headers).await.map_err(refusal)?.1
        } else if access == Access::Open {
            Credential::None
        } else if access == Access::Reader && !self.lets_read(&Credential::None) {
            self.identify(peer, path, headers).await.map_err(|why| Refusal::Unknown(why, NO_USER))?
        } else {
            let found = timeout(OPTIONAL_TOKEN_TIMEOUT, self.identify(peer, path, headers)).await;
            found.ok().and_then(Result::ok).unwrap_or(Credential::None)
        };
        if access == Access::Reader && credential != Credential::OfNode && self.is_new() {
            let why =
                "this node is new, and has not caught up with a cluster yet; ask another node".to_owned();
            return Err(Refusal::Unsure(ApiError::refused(StatusCode::SERVICE_UNAVAILABLE, why)));
        }
        Ok(credential)
    }

    /// Serves a read. A handler may wait for later tables than those that have admitted it, so these judge it again.
    async fn read(
        self: &Arc<Self>,
        peer: SocketAddr,
        access: Access,
        mut request: Request,
        next: Next,
    ) -> Result<Response, Refusal> {
        let credential = self.check_read(peer, request.uri(), request.headers(), access).await?;
        request.extensions_mut().insert(credential.clone());
        let response = if request.uri().path() == routes::WATCH.route.path {
            Arc::clone(self).watch_while_allowed(peer, credential.clone(), request, next).await
        } else {
            next.run(request).await
        };
        if access == Access::Reader && !self.lets_read(&credential) {
            return Err(Refusal::Unknown(WITHDRAWN.to_owned(), NO_USER));
        }
        Ok(response)
    }

    /// Serves a watch until its request would be refused: the first user may be added, or its own user or token deleted.
    async fn watch_while_allowed(
        self: Arc<Self>,
        peer: SocketAddr,
        credential: Credential,
        request: Request,
        next: Next,
    ) -> Response {
        let (uri, headers, checker) = (request.uri().clone(), request.headers().clone(), Arc::clone(&self));
        let refused = async move {
            while checker.check_read(peer, &uri, &headers, Access::Reader).await.is_ok() {
                sleep(WATCH_CHECK_INTERVAL).await;
            }
        };
        // A node that catches up applies the withdrawal and all that follows within one interval.
        let is_allowed = move |_: &_| ready(self.lets_read(&credential));
        next.run(request)
            .await
            .map(|body| Body::from_stream(body.into_data_stream().take_while(is_allowed).take_until(refused)))
    }

    /// Records the refusal. `audited` takes the sender's name.
    fn refuse(&self, audited: impl FnOnce(&str) -> AuditedRequest, refusal: Refusal) -> Response {
        let (name, why, response) = match refusal {
            Refusal::Unknown(why, text) => {
                let challenge = [(header::WWW_AUTHENTICATE, "Bearer")];
                (String::new(), why, (StatusCode::UNAUTHORIZED, challenge, text).into_response())
            }
            Refusal::Role(name, role) => {
                let why =
                    format!("user {name} has the role {role}, and this request needs the role operator");
                let response = (StatusCode::FORBIDDEN, format!("{why}\n")).into_response();
                (name, why, response)
            }
            // This is no verdict on the sender.
            Refusal::Unsure(error) => return error.into_response(),
        };
        let status = response.status().as_u16().into();
        self.running.service.audit.record(audited(&name), Verdict::Refused, status, &why);
        response
    }
}

fn token_in(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) =
        str::from_utf8(headers.get(header::AUTHORIZATION)?.as_bytes()).ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Such a backup has only what this node knows, and must work without a majority.
fn is_stale_backup(uri: &Uri) -> bool {
    uri.path() == routes::BACKUP.route.path
        && Query::<BackupQuery>::try_from_uri(uri).is_ok_and(|query| query.stale)
}

/// Whether the request comes directly from a program on this host. A web page can also make a browser call a
/// loopback address, but only under the page's own host name or with headers that reveal it.
fn is_local(peer: SocketAddr, headers: &HeaderMap) -> bool {
    peer.ip().to_canonical().is_loopback()
        && host_of(headers).is_some_and(|host| is_literal(&host))
        && !FOREIGN_HEADERS.iter().any(|name| headers.contains_key(*name))
}

/// Middleware that runs before every handler.
pub(super) async fn check(
    State(authorizer): State<Arc<Authorizer>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let audited =
        |name: &str| AuditedRequest::new(name, peer.to_string().into(), method.as_str(), uri.path());
    let access = Access::of(&method, uri.path());
    if !access.needs_token() {
        let served = authorizer.read(peer, access, request, next).await;
        return served.unwrap_or_else(|refusal| authorizer.refuse(audited, refusal));
    }
    let (name, credential) = match authorizer.check_operator(peer, &uri, request.headers(), access).await {
        Ok(sender) => sender,
        Err(refusal) => return authorizer.refuse(audited, refusal),
    };
    let audited = audited(&name);
    request.extensions_mut().insert(Operator(format!("{name}@{peer}").into()));
    request.extensions_mut().insert(credential.clone());
    // Spawned, so that a sender cannot avoid the audit record by disconnecting.
    let answered = spawn(async move {
        let response = next.run(request).await;
        if method == Method::GET && credential.role(&authorizer.running.node.table()) != Some(Role::Operator)
        {
            return authorizer.refuse(|_| audited, Refusal::Unknown(WITHDRAWN.to_owned(), NO_TOKEN));
        }
        let status = response.status().as_u16().into();
        authorizer.running.service.audit.record(audited, Verdict::Allowed, status, "");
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
