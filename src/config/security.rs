//! Validates the security settings as a whole, so that none of them is silently ignored.

use super::{Config, environment};
use crate::security::credentials::{ClientAuth, JavaTls, TlsFiles, TlsMode};
use crate::util::paths;
use std::ffi::OsStr;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// An unknown key with one of these prefixes is an error, because ignoring a typo could leave a port
/// unprotected.
const PREFIXES: [&str; 7] = ["tls", "acl", "peersecret", "peertls", "httptls", "httptoken", "writenetwork"];
/// Java keys that have such a prefix but no effect here.
const IGNORED: [&str; 5] =
    ["aclCacheExpiredSecond", "aclCacheMaxNum", "aclCacheRefreshSecond", "aclEnable", "tls.ciphers"];

/// Rejects an unknown key or environment variable if it looks like a security setting.
pub(crate) fn check_unknown(key: &str) -> Result<(), String> {
    let letters = key.trim_start_matches(environment::PREFIX).replace(['_', '.'], "").to_ascii_lowercase();
    if PREFIXES.iter().any(|prefix| letters.starts_with(prefix)) && !IGNORED.contains(&key) {
        return Err(format!(
            "unknown security setting {key}; check its spelling in `raft-namesrv serve --help`"
        ));
    }
    Ok(())
}

/// Returns whether a secret names a file, or leads into a directory that cannot be entered. Other errors come from texts
/// that are no paths, such as long ones.
fn may_be_file(secret: &Path) -> bool {
    paths::find(secret).map_or_else(
        // A closed working directory denies any relative path.
        |error| {
            error.kind() == ErrorKind::PermissionDenied
                && (secret.is_absolute() || paths::find(Path::new(".")).is_ok())
        },
        |found| found.is_some_and(|found| found.is_file()),
    )
}

impl Config {
    /// Returns whether the peer port may listen on a non-loopback address.
    pub(super) fn may_open_peer_port(&self) -> bool {
        self.insecure_peers || self.authenticates_peers()
    }

    pub(super) fn authenticates_peers(&self) -> bool {
        let options = &self.node.credentials;
        !(options.peer_secret_file.is_empty()
            && options.peer_secret.expose().is_empty()
            && options.peer.certificate.is_empty())
    }

    /// Validates the security settings and records any warnings.
    ///
    /// # Errors
    /// The settings are unsafe or inconsistent. The message names the one to change.
    pub(super) fn check_security(&mut self) -> Result<(), String> {
        if !self.peer_listen.ip().is_loopback() && !self.authenticates_peers() {
            let open =
                format!("anyone who can reach the peer port {} can impersonate a node", self.peer_listen);
            if !self.insecure_peers {
                return Err(format!(
                    "{open}; configure a shared secret (peerSecretFile) or certificates (peerTlsCertPath) on all nodes, or set insecurePeers=true"
                ));
            }
            self.warnings.push(format!("insecurePeers=true: {open}"));
        }
        let options = &self.node.credentials;
        if !options.peer_secret_file.is_empty() && !options.peer_secret.expose().is_empty() {
            return Err("set peerSecret or peerSecretFile, not both".to_owned());
        }
        // The message omits the value, in case it is the secret after all.
        let secret = Path::new(OsStr::from_bytes(options.peer_secret.expose()));
        if may_be_file(secret)
            || paths::expand("peerSecret", secret).is_ok_and(|(path, _)| may_be_file(&path))
        {
            return Err(
                "peerSecret is the path of a file, which anyone can guess; to use the file's content, set \
                        peerSecretFile instead. See `raft-namesrv docs security`"
                    .to_owned(),
            );
        }
        let peer = &options.peer;
        let http = &options.http;
        check_all_or_none(
            "peerTlsCertPath, peerTlsKeyPath and peerTlsTrustCertPath",
            &[&peer.certificate, &peer.key, &peer.trust],
        )?;
        check_all_or_none("httpTlsCertPath and httpTlsKeyPath", &[&http.certificate, &http.key])?;
        check_java(&options.java)?;
        let requires_certificate =
            options.java.client_auth == ClientAuth::Require && options.java.mode != TlsMode::Disabled;
        if requires_certificate && !self.chooses_client_checks {
            return Err("tls.server.need.client.auth=require has no effect with the defaults of two other keys, so set both. \
                To admit only trusted certificates: tls.server.authClient=true and tls.server.mode=enforcing. To admit \
                any certificate and plain text, as Java does: tls.server.authClient=false and tls.server.mode=permissive"
                .to_owned());
        }
        self.warnings.extend(warnings(&options.java).map(str::to_owned));
        Ok(())
    }
}

fn check_all_or_none(keys: &str, paths: &[&str]) -> Result<(), String> {
    let given = paths.iter().filter(|path| !path.is_empty()).count();
    if given == 0 || given == paths.len() { Ok(()) } else { Err(format!("set {keys} together")) }
}

fn check_java(java: &JavaTls) -> Result<(), String> {
    let serves_tls = java.mode != TlsMode::Disabled;
    let problem = if java.test_mode {
        (serves_tls && java.client_auth == ClientAuth::Require)
            .then_some("tls.server.need.client.auth=require needs tls.test.mode.enable=false")
    } else if serves_tls && (java.server.certificate.is_empty() || java.server.key.is_empty()) {
        Some("tls.test.mode.enable=false needs tls.server.certPath and tls.server.keyPath")
    } else if serves_tls
        && java.auth_client
        && java.client_auth != ClientAuth::None
        && java.server.trust.is_empty()
    {
        Some("tls.server.authClient=true needs tls.server.trustCertPath")
    } else if java.enable && java.auth_server && java.client.trust.is_empty() {
        Some("tls.client.authServer=true needs tls.client.trustCertPath")
    } else {
        return check_all_or_none(
            "tls.client.certPath and tls.client.keyPath",
            &[&java.client.certificate, &java.client.key],
        );
    };
    problem.map_or(Ok(()), |problem| Err(problem.to_owned()))
}

/// Returns warnings for combinations that behave as in Java, but are less secure than they look.
fn warnings(java: &JavaTls) -> impl Iterator<Item = &'static str> {
    let has_paths = [&java.server, &java.client].into_iter().any(|files| *files != TlsFiles::default());
    let requests_certificate = java.client_auth != ClientAuth::None;
    let all = [
        (java.test_mode && has_paths, "the tls.* paths are ignored unless tls.test.mode.enable=false"),
        (
            !java.protocols.is_empty() && java.versions().is_none(),
            "tls.protocols names neither TLSv1.2 nor TLSv1.3, and no others are supported, so both are enabled",
        ),
        (
            requests_certificate && !java.auth_client,
            "any client certificate is accepted unless tls.server.authClient=true",
        ),
        (
            !requests_certificate && java.auth_client,
            "clients are not asked for a certificate unless tls.server.need.client.auth is set",
        ),
        (
            java.client_auth == ClientAuth::Require && java.mode != TlsMode::Enforcing,
            "plaintext clients need no certificate unless tls.server.mode=enforcing",
        ),
    ];
    all.into_iter().filter_map(|(applies, text)| applies.then_some(text))
}
