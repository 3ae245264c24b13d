//! Client credentials and TLS trust. These flags apply to all commands.

use super::output;
use crate::client::{ClientCredentials, Identity};
use crate::util::text;
use std::sync::OnceLock;

/// The heading of the flags that say where and how to connect.
pub(crate) const CONNECTION_HEADING: &str = "Connection options";
/// The connection flags that each command declares itself. The global ones of [`Args`] follow them
/// under the same heading.
pub(crate) const ADDRESS_FLAGS: [&str; 3] = ["addr", "http", "timeout-ms"];

static IDENTITY: OnceLock<Identity> = OnceLock::new();
static FILES: OnceLock<Vec<String>> = OnceLock::new();

#[derive(Debug, clap::Args)]
#[group(id = "identity")]
#[command(next_help_heading = CONNECTION_HEADING, next_display_order = ADDRESS_FLAGS.len())]
pub(crate) struct Args {
    /// File with a token: a user's NAME:SECRET, which also signs RocketMQ requests, or one from `raft-namesrv token`
    #[arg(long, global = true, env = "RAFT_NAMESRV_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<String>,
    /// User to sign RocketMQ requests and HTTP reads as
    #[arg(long, global = true, env = "RAFT_NAMESRV_ACCESS_KEY", value_name = "NAME")]
    access_key: Option<String>,
    /// File with that user's secret key, or RocketMQ's tools.yml, which also names the user
    #[arg(long, global = true, env = "RAFT_NAMESRV_SECRET_KEY_FILE", value_name = "FILE")]
    secret_key_file: Option<String>,
    /// Connect to RocketMQ ports with TLS
    #[arg(long, global = true, env = "RAFT_NAMESRV_TLS", value_parser = text::boolean)]
    tls: bool,
    /// Connect to HTTP ports with TLS
    #[arg(long, global = true, env = "RAFT_NAMESRV_HTTPS", value_parser = text::boolean)]
    https: bool,
    /// PEM file with the certificate authorities to trust
    #[arg(long, global = true, env = "RAFT_NAMESRV_CACERT", value_name = "FILE")]
    cacert: Option<String>,
    /// Accept any certificate, such as the self-signed one of a node that has no certificate files
    #[arg(long, global = true, env = "RAFT_NAMESRV_INSECURE_SKIP_TLS_VERIFY", value_parser = text::boolean)]
    insecure_skip_tls_verify: bool,
    /// PEM file with a client certificate
    #[arg(long, global = true, env = "RAFT_NAMESRV_CERT", value_name = "FILE")]
    cert: Option<String>,
    /// PEM file with the client certificate's key [default: the --cert file]
    #[arg(long, global = true, env = "RAFT_NAMESRV_CERT_KEY", value_name = "FILE")]
    cert_key: Option<String>,
}

/// Returns this process's identity.
pub(crate) fn get() -> &'static Identity {
    IDENTITY.get_or_init(Identity::default)
}

/// Returns the files that the identity was loaded from.
pub(super) fn files() -> &'static [String] {
    FILES.get_or_init(Vec::new)
}

impl Args {
    /// Loads the credential files. Called before any command runs.
    pub(crate) fn load(self) -> Result<(), String> {
        let files = [&self.token_file, &self.secret_key_file, &self.cacert, &self.cert, &self.cert_key];
        FILES.get_or_init(|| files.into_iter().flatten().cloned().collect());
        let credentials = ClientCredentials {
            token_file: self.token_file,
            access_key: self.access_key,
            secret_key_file: self.secret_key_file,
            tls: self.tls,
            https: self.https,
            cacert: self.cacert,
            insecure_skip_tls_verify: self.insecure_skip_tls_verify,
            cert: self.cert,
            cert_key: self.cert_key,
        };
        let identity = credentials.load(output::warning)?;
        IDENTITY.get_or_init(|| identity);
        Ok(())
    }
}
