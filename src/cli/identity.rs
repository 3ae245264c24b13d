//! What this process proves itself with as a client, and whom it trusts. The flags hold for all commands.

use super::output;
use crate::access::signature;
use crate::credentials::TlsFiles;
use crate::credentials::files::{self, Reader};
use crate::credentials::secrets::SecretFile;
use crate::credentials::tls::{self, ServerCheck};
use crate::text;
use crate::wire::RemotingCommand;
use rustls::ClientConfig;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use storage::user::Secret;

static IDENTITY: OnceLock<Identity> = OnceLock::new();

#[derive(Debug, clap::Args)]
#[group(id = "identity")]
#[command(next_help_heading = "As a client of secured nodes")]
pub(super) struct Args {
    /// File with a token for the HTTP port, which changes and backups need
    #[arg(long, global = true, env = "RAFT_NAMESRV_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<String>,
    /// The user that signs requests to the RocketMQ port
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
    /// PEM file with the authorities that sign the certificates of the nodes
    #[arg(long, global = true, env = "RAFT_NAMESRV_CACERT", value_name = "FILE")]
    cacert: Option<String>,
    /// Accept any certificate instead, such as the self-signed one of a node without files
    #[arg(long, global = true, env = "RAFT_NAMESRV_INSECURE_SKIP_TLS_VERIFY", value_parser = text::boolean)]
    insecure_skip_tls_verify: bool,
    /// PEM file with a client certificate
    #[arg(long, global = true, env = "RAFT_NAMESRV_CERT", value_name = "FILE")]
    cert: Option<String>,
    /// PEM file with its key [default: that of --cert]
    #[arg(long, global = true, env = "RAFT_NAMESRV_CERT_KEY", value_name = "FILE")]
    cert_key: Option<String>,
}

/// What the flags name.
#[derive(Default)]
pub(super) struct Identity {
    pub(super) token: Option<Secret>,
    user: Option<(String, Secret)>,
    pub(super) rocketmq_tls: Option<Arc<ClientConfig>>,
    pub(super) http_tls: Option<Arc<ClientConfig>>,
}

/// The identity of this process.
pub(super) fn get() -> &'static Identity {
    IDENTITY.get_or_init(Identity::default)
}

impl Identity {
    /// The request with the user's signature, if there is a user.
    pub(super) fn sign<'c>(&self, command: &'c RemotingCommand) -> Cow<'c, RemotingCommand> {
        match &self.user {
            Some((access_key, secret)) => Cow::Owned(signature::sign(command.clone(), access_key, secret)),
            None => Cow::Borrowed(command),
        }
    }
}

impl Args {
    /// Reads the files, before any command runs.
    pub(super) fn load(&self) -> Result<(), String> {
        let file = self.secret_key_file.as_deref().map(first_secret).transpose()?;
        let user = match (self.access_key.clone(), file) {
            (Some(user), Some((secret, _))) | (None, Some((secret, Some(user)))) => Some((user, secret)),
            (None, None) => None,
            _ => return Err("give --access-key and --secret-key-file together".to_owned()),
        };
        let token = self.token_file.as_deref().map(first_secret).transpose()?.map(|(token, _)| token);
        let config = self.tls_config()?.map(Arc::new);
        let (rocketmq_tls, http_tls) = (config.clone().filter(|_| self.tls), config.filter(|_| self.https));
        IDENTITY.get_or_init(|| Identity { token, user, rocketmq_tls, http_tls });
        Ok(())
    }

    fn tls_config(&self) -> Result<Option<ClientConfig>, String> {
        let mut files = Reader::default();
        let check = match (self.tls || self.https, &self.cacert) {
            (false, None) if self.cert.is_none() => return Ok(None),
            (false, _) => return Err("--cacert and --cert need --tls, --https or both".to_owned()),
            (true, _) if self.insecure_skip_tls_verify => ServerCheck::None,
            (true, Some(path)) => ServerCheck::NamedBy(files.authorities(path)?),
            (true, None) => return Err("TLS needs --cacert FILE, or --insecure-skip-tls-verify".to_owned()),
        };
        let certificate = self.cert.clone().unwrap_or_default();
        let key = self.cert_key.clone().unwrap_or_else(|| certificate.clone());
        let identity = files.optional_identity(&TlsFiles { certificate, key, ..TlsFiles::default() });
        files.warnings.iter().for_each(|warning| output::warning(warning));
        tls::client(identity?, check).map(Some)
    }
}

/// Reads a file of secrets, and prints its warnings.
pub(super) fn read_secrets(path: &str) -> Result<SecretFile, String> {
    let file = SecretFile::parse(path, files::read(path)?.0.expose())?;
    file.warnings.iter().for_each(|warning| output::warning(warning));
    Ok(file)
}

/// The first secret of a file, and the user that the file names.
fn first_secret(path: &str) -> Result<(Secret, Option<String>), String> {
    let SecretFile { secrets, access_key, .. } = read_secrets(path)?;
    Ok((secrets.into_iter().next().ok_or_else(|| format!("{path} is empty"))?, access_key))
}
