//! Certificates, keys and secrets, loaded at startup and reloaded when their files change.
//!
//! - [`options`] lists the files, [`files`] reads them, and [`pem`] and [`secrets`] parse them.
//! - [`certificates`] checks trust, fitness for purpose and expiry.
//! - [`tls`] builds rustls configurations, and [`verifier`] implements the checks that Java's settings
//!   select.
//! - [`watched`] reloads a value when its files change.
//! - [`tokens`] holds the tokens for the HTTP port.

mod certificates;
pub(crate) mod files;
mod options;
mod pem;
mod provider;
pub(crate) mod secrets;
pub(crate) mod tls;
pub(crate) mod tokens;
#[cfg(feature = "cli")]
mod user_secrets;
mod verifier;
mod watched;
mod yaml;

pub use options::{ClientAuth, CredentialOptions, JavaTls, TlsFiles, TlsMode};
pub use provider::provider;

use arc_swap::ArcSwap;
use certificates::Role;
use raft::util::on_thread;
use raft::{Alert, PeerCredentials, PeerTls};
use rustls::{ClientConfig, ServerConfig};
use secrets::SecretFile;
use std::sync::Arc;
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};
use storage::user::Secret;
use tls::{ClientCheck, ServerCheck};
use watched::Watched;

/// The poll interval for the files, as in Java.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum length of a peer secret: a recorded handshake lets an attacker try guesses offline.
const PEER_SECRET_BYTES_MIN: usize = 16;

/// A value that a reload may replace. Each new connection uses the latest one.
pub type Current<T> = Arc<ArcSwap<T>>;

/// All credentials of a node.
pub(crate) struct Credentials {
    /// For the RocketMQ port, unless TLS is disabled there.
    pub(crate) server: Option<Current<ServerConfig>>,
    /// For notifications to brokers, if they use TLS.
    pub(crate) notices: Option<Current<ClientConfig>>,
    /// For the HTTP port, if it has a certificate.
    pub(crate) http: Option<Current<ServerConfig>>,
    /// For the other nodes.
    pub(crate) peers: Current<PeerCredentials>,
    watched: Vec<Watched>,
}

impl Credentials {
    /// Reads all files, and adds what is ambiguous in them to `warnings`.
    ///
    /// # Errors
    /// A file is missing or invalid. The message names it.
    pub(crate) fn load(options: &CredentialOptions, warnings: &mut Vec<String>) -> Result<Self, String> {
        let java = &options.java;
        let mut watched = Vec::new();
        // Tokens are read on every request. Check them here so that a mistake surfaces at startup.
        if !options.http_token_file.is_empty() {
            tokens::Tokens::read(&options.http_token_file).map_err(|why| format!("httpTokenFile: {why}"))?;
        }
        let server = (java.mode != TlsMode::Disabled).then(|| {
            Watched::start(&mut watched, warnings, ("rocketmq", Role::Server), options, rocketmq_port)
        });
        let notices = java
            .enable
            .then(|| Watched::start(&mut watched, warnings, ("notices", Role::Client), options, notices));
        let http = (!options.http.certificate.is_empty())
            .then(|| Watched::start(&mut watched, warnings, ("http", Role::Server), options, http_port));
        let peers = Watched::start(&mut watched, warnings, ("peers", Role::Peer), options, peers)?;
        Ok(Self {
            server: server.transpose()?,
            notices: notices.transpose()?,
            http: http.transpose()?,
            peers,
            watched,
        })
    }

    /// Returns credentials without files or TLS, for `test_kit`.
    pub(crate) fn unencrypted() -> Self {
        let peers = PeerCredentials::unencrypted(b"secret");
        Self { server: None, notices: None, http: None, peers, watched: Vec::new() }
    }

    /// Watches the files until the task is dropped. `peer_address` returns this node's peer address.
    pub(crate) async fn follow(self: Arc<Self>, peer_address: impl Fn() -> Option<String>) {
        self.watched.iter().for_each(|watched| watched.warn_if_unfit(peer_address().as_deref(), now()));
        while self.watched.iter().any(Watched::has_files) {
            tokio::time::sleep(POLL_INTERVAL).await;
            let this = Arc::clone(&self);
            let address = peer_address();
            let poll =
                move || this.watched.iter().for_each(|watched| watched.poll(address.as_deref(), now()));
            drop(on_thread(poll).await);
        }
    }

    /// Files that failed to reload, and certificates that expire soon.
    pub(crate) fn alerts(&self) -> impl Iterator<Item = Alert> {
        self.watched.iter().filter_map(|watched| watched.alert(now()))
    }

    /// For each purpose, the earliest expiry of the certificates it depends on, in seconds since the Unix
    /// epoch.
    pub(crate) fn certificate_ends(&self) -> impl Iterator<Item = (String, u64)> {
        self.watched
            .iter()
            .filter_map(|watched| Some((watched.name.to_owned(), watched.expires_at(now())?.as_secs())))
    }
}

fn now() -> Duration {
    Duration::from_millis(SystemRuntime.unix_ms())
}

fn rocketmq_port(options: &CredentialOptions, files: &mut files::Reader) -> Result<ServerConfig, String> {
    let java = &options.java;
    let versions = java.versions();
    let versions = versions.as_deref().unwrap_or(rustls::DEFAULT_VERSIONS);
    if java.test_mode {
        return tls::server_of_versions(versions, tls::self_signed()?, ClientCheck::None);
    }
    let check = if java.client_auth == ClientAuth::None {
        ClientCheck::None
    } else {
        let trust = java.auth_client.then(|| files.authorities(&java.server.trust)).transpose()?;
        ClientCheck::Certificate { trust, required: java.client_auth == ClientAuth::Require }
    };
    tls::server_of_versions(versions, files.identity(&java.server)?, check)
}

fn notices(options: &CredentialOptions, files: &mut files::Reader) -> Result<ClientConfig, String> {
    let java = &options.java;
    let versions = java.versions();
    let versions = versions.as_deref().unwrap_or(rustls::DEFAULT_VERSIONS);
    if java.test_mode {
        return tls::client_of_versions(versions, None, ServerCheck::None);
    }
    let trust = java.auth_server.then(|| files.authorities(&java.client.trust)).transpose()?;
    let check = trust.map_or(ServerCheck::None, ServerCheck::SignedBy);
    tls::client_of_versions(versions, files.optional_identity(&java.client)?, check)
}

fn http_port(options: &CredentialOptions, files: &mut files::Reader) -> Result<ServerConfig, String> {
    tls::server(files.identity(&options.http)?, ClientCheck::None)
}

fn peer_secrets(options: &CredentialOptions, files: &mut files::Reader) -> Result<Vec<Secret>, String> {
    let (source, text) = match options.peer_secret_file.as_str() {
        "" if options.peer_secret.expose().is_empty() => return Ok(Vec::new()),
        "" => ("peerSecret", options.peer_secret.clone()),
        path => (path, files.private(path)?),
    };
    let mut file = SecretFile::parse(source, text.expose())?;
    files.warnings.append(&mut file.warnings);
    file.check(source, PEER_SECRET_BYTES_MIN)?;
    Ok(file.secrets)
}

fn peers(options: &CredentialOptions, files: &mut files::Reader) -> Result<PeerCredentials, String> {
    let secrets = peer_secrets(options, files)?;
    let mutual = !options.peer.certificate.is_empty();
    let (client, server) = if mutual {
        files.private(&options.peer.key)?;
        let (identity, trust) = (files.identity(&options.peer)?, files.authorities(&options.peer.trust)?);
        let client = tls::client(Some(identity.clone()), ServerCheck::NamedBy(Arc::clone(&trust)))?;
        (client, tls::server(identity, ClientCheck::Certificate { trust: Some(trust), required: true })?)
    } else if secrets.is_empty() {
        return Ok(PeerCredentials::default());
    } else {
        tls::for_channel_binding()?
    };
    Ok(PeerCredentials {
        secrets,
        tls: Some(PeerTls { client: client.into(), server: server.into(), mutual }),
    })
}
