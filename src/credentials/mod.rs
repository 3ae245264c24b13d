//! Certificates, keys and secrets: read from files at the start, and again when the files change.
//!
//! - [`options`]: which files, as the settings name them. [`files`] reads them.
//! - [`tls`] makes configurations of rustls from them; [`verifier`] has the checks that Java's switches ask for.
//! - [`watched`] keeps a value in step with its files. [`tokens`]: the tokens of the HTTP port.

pub(crate) mod files;
mod options;
mod provider;
pub(crate) mod tls;
pub(crate) mod tokens;
mod verifier;
mod watched;

pub use options::{ClientAuth, CredentialOptions, JavaTls, TlsFiles, TlsMode};
pub use provider::provider;

use arc_swap::ArcSwap;
use raft::{Alert, PeerCredentials, PeerTls};
use rustls::{ClientConfig, ServerConfig};
use std::sync::Arc;
use std::time::Duration;
use tls::{ClientCheck, ServerCheck};
use watched::Watched;

/// Between two looks at the files, as in Java.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Shortest peer secret: a recorded handshake lets an attacker try guesses offline.
const PEER_SECRET_BYTES_MIN: usize = 16;

/// A value that a reload may replace. Each new connection takes the one of its moment.
pub type Current<T> = Arc<ArcSwap<T>>;

/// All that a node proves itself with.
pub(crate) struct Credentials {
    /// For the RocketMQ port, unless TLS is disabled there.
    pub(crate) server: Option<Current<ServerConfig>>,
    /// For notices to brokers, if they use TLS.
    pub(crate) notices: Option<Current<ClientConfig>>,
    /// For the HTTP port, if it has a certificate.
    pub(crate) http: Option<Current<ServerConfig>>,
    /// For the other nodes.
    pub(crate) peers: Current<PeerCredentials>,
    watched: Vec<Watched>,
}

impl Credentials {
    /// Reads all files.
    ///
    /// # Errors
    /// A file is missing or wrong; the text names it.
    pub(crate) fn load(options: &CredentialOptions) -> Result<Self, String> {
        let (java, mut watched) = (&options.java, Vec::new());
        // Each request reads the tokens again. A mistake shall show now, and not when an operator needs one.
        if !options.http_token_file.is_empty() {
            tokens::Tokens::read(&options.http_token_file).map_err(|why| format!("httpTokenFile: {why}"))?;
        }
        let server = (java.mode != TlsMode::Disabled)
            .then(|| Watched::start(&mut watched, "rocketmq", options, rocketmq_port));
        let notices = java.enable.then(|| Watched::start(&mut watched, "notices", options, notices));
        let http = (!options.http.certificate.is_empty())
            .then(|| Watched::start(&mut watched, "http", options, http_port));
        let peers = Watched::start(&mut watched, "peers", options, peers)?;
        Ok(Self {
            server: server.transpose()?,
            notices: notices.transpose()?,
            http: http.transpose()?,
            peers,
            watched,
        })
    }

    /// Follows the files until the task is dropped.
    pub(crate) async fn follow(self: Arc<Self>) {
        while self.watched.iter().any(Watched::has_files) {
            tokio::time::sleep(POLL_INTERVAL).await;
            let this = Arc::clone(&self);
            drop(tokio::task::spawn_blocking(move || this.watched.iter().for_each(Watched::poll)).await);
        }
    }

    /// Files that could not be taken, and certificates that end soon.
    pub(crate) fn alerts(&self, unix_ms: u64) -> impl Iterator<Item = Alert> {
        self.watched.iter().filter_map(move |watched| watched.alert(Duration::from_millis(unix_ms)))
    }

    /// The end of each certificate that comes from a file, by its use, seconds since 1970.
    pub(crate) fn certificate_ends(&self) -> impl Iterator<Item = (String, u64)> {
        self.watched
            .iter()
            .filter_map(|watched| Some((watched.name.to_owned(), watched.validity()?.end.as_secs())))
    }
}

fn rocketmq_port(options: &CredentialOptions, files: &mut files::Reader) -> Result<ServerConfig, String> {
    let java = &options.java;
    if java.test_mode {
        return tls::server(tls::self_signed()?, ClientCheck::None);
    }
    let required = java.client_auth == ClientAuth::Require;
    let check = match (java.client_auth, java.auth_client) {
        (ClientAuth::None, _) => ClientCheck::None,
        (_, false) => ClientCheck::AnyCertificate { required },
        (_, true) => ClientCheck::SignedBy { roots: files.authorities(&java.server.trust)?, required },
    };
    tls::server(files.identity(&java.server)?, check)
}

fn notices(options: &CredentialOptions, files: &mut files::Reader) -> Result<ClientConfig, String> {
    let java = &options.java;
    if java.test_mode {
        return tls::client(None, ServerCheck::None);
    }
    let roots = java.auth_server.then(|| files.authorities(&java.client.trust)).transpose()?;
    tls::client(
        files.optional_identity(&java.client)?,
        roots.map_or(ServerCheck::None, ServerCheck::SignedBy),
    )
}

fn http_port(options: &CredentialOptions, files: &mut files::Reader) -> Result<ServerConfig, String> {
    tls::server(files.identity(&options.http)?, ClientCheck::None)
}

fn peers(options: &CredentialOptions, files: &mut files::Reader) -> Result<PeerCredentials, String> {
    let secrets = match (options.peer_secret_file.as_str(), options.peer_secret.expose()) {
        ("", []) => Vec::new(),
        ("", text) => files::secrets("peerSecret", text, PEER_SECRET_BYTES_MIN)?,
        (path, _) => files::secrets(path, files.private(path)?.expose(), PEER_SECRET_BYTES_MIN)?,
    };
    let mutual = !options.peer.certificate.is_empty();
    let (client, server) = if mutual {
        files.private(&options.peer.key)?;
        let (identity, roots) = (files.identity(&options.peer)?, files.authorities(&options.peer.trust)?);
        let client = tls::client(Some(identity.clone()), ServerCheck::NamedBy(Arc::clone(&roots)))?;
        (client, tls::server(identity, ClientCheck::SignedBy { roots, required: true })?)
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
