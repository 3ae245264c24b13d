//! Settings that locate a node's credentials. An empty path means unset.

use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};
use storage::user::Secret;

/// Settings for certificates, secrets and tokens.
#[derive(Debug, Clone, Default)]
pub struct CredentialOptions {
    /// TLS settings for the RocketMQ port and for notices to brokers.
    pub java: JavaTls,
    /// `peerSecret`.
    pub peer_secret: Secret,
    /// `peerSecretFile`.
    pub peer_secret_file: String,
    /// Files for mutual TLS between nodes.
    pub peer: TlsFiles,
    /// Files for TLS on the HTTP port.
    pub http: TlsFiles,
    /// `httpTokenFile`.
    pub http_token_file: String,
    /// `httpTrustLoopback`.
    pub http_trust_loopback: bool,
}

/// Paths of the PEM files for one end of a TLS connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate, followed by any intermediates.
    pub certificate: String,
    /// The certificate's private key.
    pub key: String,
    /// The password, if the key is encrypted.
    pub key_password: Secret,
    /// The trusted CA certificates.
    pub trust: String,
}

/// Java's `tls.*` keys, mirroring its `TlsSystemConfig`.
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
    /// Returns the supported versions listed in `protocols`, or `None` if there are none.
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

/// Which connections the RocketMQ port accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(clap::ValueEnum))]
pub enum TlsMode {
    /// Plaintext only.
    Disabled,
    /// Both plaintext and TLS.
    Permissive,
    /// TLS only.
    Enforcing,
}

/// Whether the RocketMQ port requests a client certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(clap::ValueEnum))]
pub enum ClientAuth {
    /// Do not request a certificate.
    None,
    /// Request a certificate, but accept clients without one.
    Optional,
    /// Reject clients without a certificate.
    Require,
}
