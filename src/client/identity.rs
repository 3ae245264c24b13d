//! Client credentials and TLS trust.

use crate::remoting::wire::RemotingCommand;
use crate::security::access::{http_signature, signature, split_token};
use crate::security::credentials::TlsFiles;
use crate::security::credentials::files::{self, Reader};
use crate::security::credentials::secrets::SecretFile;
use crate::security::credentials::tls::{self, ServerCheck};
use rustls::ClientConfig;
use std::borrow::Cow;
use std::sync::Arc;
use storage::user::Secret;

/// Credentials for a client, a simulated broker, or the requests that a node sends: to the old nameservers
/// during adoption, and to the HTTP ports of other pods.
///
/// The fields match the command-line options of the same names.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ClientCredentials {
    /// A file with a token for HTTP ports. Without `access_key`, a user's `NAME:SECRET` also signs as that user.
    pub token_file: Option<String>,
    /// The user that signs requests to RocketMQ ports.
    pub access_key: Option<String>,
    /// A file with that user's secret key, or RocketMQ's `tools.yml`.
    pub secret_key_file: Option<String>,
    /// Whether to use TLS with RocketMQ ports.
    pub tls: bool,
    /// Whether to use TLS with HTTP ports.
    pub https: bool,
    /// A PEM file with the certificate authorities to trust.
    pub cacert: Option<String>,
    /// Whether to accept any server certificate.
    pub insecure_skip_tls_verify: bool,
    /// A PEM file with a client certificate.
    pub cert: Option<String>,
    /// A PEM file with the client certificate's key, if it is not in `cert`.
    pub cert_key: Option<String>,
}

/// Loaded [`ClientCredentials`].
#[derive(Clone, Default)]
pub(crate) struct Identity {
    pub(crate) token: Option<Secret>,
    token_file: Option<String>,
    user: Option<(String, Secret)>,
    pub(super) rocketmq_tls: Option<Arc<ClientConfig>>,
    pub(crate) http_tls: Option<Arc<ClientConfig>>,
}

impl Identity {
    pub(crate) fn anonymous(rocketmq_tls: Option<Arc<ClientConfig>>) -> Self {
        Self { rocketmq_tls, ..Self::default() }
    }

    /// The same trust and certificate, for an address that may not be a node's.
    pub(crate) fn without_secrets(&self) -> Self {
        Self { token: None, token_file: None, user: None, ..self.clone() }
    }

    /// Reads the token's file again, using blocking I/O. The token stays if the file is gone, or was a pipe.
    pub(crate) fn with_current_token(self) -> Result<Self, String> {
        let file =
            self.token_file.as_deref().filter(|path| std::fs::metadata(path).is_ok_and(|it| it.is_file()));
        let token = file.map(|path| read_token(path, |_| ())).transpose()?.or(self.token);
        Ok(Self { token, ..self })
    }

    /// Signs an HTTP read if a user is configured.
    pub(super) fn sign_path(&self, path: &str) -> Option<String> {
        self.user.as_ref().map(|(access_key, secret)| http_signature::sign(path, access_key, secret))
    }

    /// Signs the request if a user is configured.
    pub(crate) fn sign<'c>(&self, command: &'c RemotingCommand) -> Cow<'c, RemotingCommand> {
        match &self.user {
            Some((access_key, secret)) => Cow::Owned(signature::sign(command.clone(), access_key, secret)),
            None => Cow::Borrowed(command),
        }
    }
}

impl ClientCredentials {
    /// Loads the files, and reports ambiguous content through `warn`.
    pub(crate) fn load(&self, warn: fn(&str)) -> Result<Identity, String> {
        let key = self.secret_key_file.as_deref();
        let key = key.map(|path| {
            first_secret(path, read_with(SecretFile::parse, path, warn)?, self.access_key.as_deref())
        });
        let user = match (self.access_key.clone(), key.transpose()?) {
            (Some(user), Some((secret, _))) | (None, Some((secret, Some(user)))) => Some((user, secret)),
            (None, None) => None,
            _ => return Err("--access-key and --secret-key-file must be used together".to_owned()),
        };
        let token = self.token_file.as_deref().map(|path| read_token(path, warn)).transpose()?;
        let user = user.or_else(|| {
            let (name, secret) = split_token(str::from_utf8(token.as_ref()?.expose()).ok()?)?;
            Some((name.to_owned(), Secret::new(secret)))
        });
        let config = self.tls_config(warn)?.map(Arc::new);
        let rocketmq_tls = config.clone().filter(|_| self.tls);
        let http_tls = config.filter(|_| self.https);
        Ok(Identity { token, token_file: self.token_file.clone(), user, rocketmq_tls, http_tls })
    }

    fn tls_config(&self, warn: fn(&str)) -> Result<Option<ClientConfig>, String> {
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
        for warning in &files.warnings {
            warn(warning);
        }
        tls::client(identity?, check).map(Some)
    }
}

/// Reads a secrets file, and reports ambiguous content through `warn`.
pub(crate) fn read_with(
    parse: fn(&str, &[u8]) -> Result<SecretFile, String>,
    path: &str,
    warn: fn(&str),
) -> Result<SecretFile, String> {
    let file = parse(path, files::read(path)?.0.expose())?;
    for warning in &file.warnings {
        warn(warning);
    }
    Ok(file)
}

fn read_token(path: &str, warn: fn(&str)) -> Result<Secret, String> {
    Ok(first_secret(path, read_with(SecretFile::parse_token, path, warn)?, None)?.0)
}

/// Returns the first secret in a file, and the user that the file names, if any.
fn first_secret(
    path: &str,
    file: SecretFile,
    user: Option<&str>,
) -> Result<(Secret, Option<String>), String> {
    let SecretFile { secrets, access_key, .. } = file.of_user(path, user)?;
    Ok((secrets.into_iter().next().ok_or_else(|| format!("{path} is empty"))?, access_key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_outlasts_a_file_that_cannot_be_read_twice() {
        let token = Some(Secret::new("ops:open-sesame"));
        for path in ["/dev/null", "/no/such/file"] {
            let loaded =
                Identity { token: token.clone(), token_file: Some(path.into()), ..Identity::default() };
            assert_eq!(loaded.with_current_token().unwrap().token, token, "{path}");
        }
    }
}
