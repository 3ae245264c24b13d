//! Where the credentials of a node come from. An empty path stands for none.

use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};
use storage::user::Secret;

/// The settings about certificates, secrets and tokens.
#[derive(Debug, Clone, Default)]
pub struct CredentialOptions {
    /// For the RocketMQ port and for notices to brokers.
    pub java: JavaTls,
    /// `peerSecret`.
    pub peer_secret: Secret,
    /// `peerSecretFile`.
    pub peer_secret_file: String,
    /// For mutual TLS between the nodes.
    pub peer: TlsFiles,
    /// For the HTTP port.
    pub http: TlsFiles,
    /// `httpTokenFile`.
    pub http_token_file: String,
    /// `httpTrustLoopback`.
    pub http_trust_loopback: bool,
}

/// PEM files of one end of TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// Its certificate, then those between it and the authority.
    pub certificate: String,
    /// Its private key.
    pub key: String,
    /// The password of an encrypted key.
    pub key_password: Secret,
    /// The authorities that it trusts.
    pub trust: String,
}

/// Java's `tls.*` keys, as its `TlsSystemConfig` has them.
#[derive(Debug, Clone)]
pub struct JavaTls {
    /// `tls.server.mode`.
    pub mode: TlsMode,
    /// `tls.test.mode.enable`.
    pub test_mode: bool,
    /// `tls.server.need.client.auth`.
    pub client_auth: ClientAuth,
    /// `tls.server.authClient`.
    pub auth_client: bool,
    /// The paths under `tls.server`.
    pub server: TlsFiles,
    /// `tls.enable`.
    pub enable: bool,
    /// `tls.client.authServer`.
    pub auth_server: bool,
    /// The paths under `tls.client`.
    pub client: TlsFiles,
    /// `tls.protocols`.
    pub protocols: Vec<String>,
}

impl JavaTls {
    /// The supported versions among `protocols`, if there are any.
    pub(crate) fn versions(&self) -> Option<Vec<&'static SupportedProtocolVersion>> {
        let is_listed = |name: &str| self.protocols.iter().any(|listed| listed.eq_ignore_ascii_case(name));
        let supported = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter();
        let versions: Vec<_> =
            supported.filter(|(name, _)| is_listed(name)).map(|(_, version)| version).collect();
        (!versions.is_empty()).then_some(versions)
    }
}

impl Default for JavaTls {
    fn default() -> Self {
        Self {
            mode: TlsMode::Permissive,
            test_mode: true,
            client_auth: ClientAuth::None,
            auth_client: false,
            server: TlsFiles::default(),
            enable: false,
            auth_server: false,
            client: TlsFiles::default(),
            protocols: Vec::new(),
        }
    }
}

/// Which connections the RocketMQ port takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(clap::ValueEnum))]
pub enum TlsMode {
    /// Plain ones.
    Disabled,
    /// Both kinds.
    Permissive,
    /// Those with TLS.
    Enforcing,
}

/// Whether the RocketMQ port asks for a client's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(clap::ValueEnum))]
pub enum ClientAuth {
    /// It does not.
    None,
    /// It does, and serves a client that has none.
    Optional,
    /// It refuses a client that has none.
    Require,
}
