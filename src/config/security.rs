//! Checks that the settings about security fit together. None of them may silently do nothing.

use super::{Config, environment};
use crate::credentials::{ClientAuth, JavaTls, TlsFiles, TlsMode};

/// A key that begins so and is unknown is an error: ignored, a misspelt one would leave a port open.
const PREFIXES: [&str; 7] = ["tls", "acl", "peersecret", "peertls", "httptls", "httptoken", "writenetwork"];
/// Keys of Java with such a beginning that mean nothing here.
const IGNORED: [&str; 2] = ["aclEnable", "tls.ciphers"];

/// Checks a key, or an environment variable, that belongs to no setting.
pub(crate) fn check_unknown(key: &str) -> Result<(), String> {
    let letters = key.trim_start_matches(environment::PREFIX).replace(['_', '.'], "").to_ascii_lowercase();
    if PREFIXES.iter().any(|prefix| letters.starts_with(prefix)) && !IGNORED.contains(&key) {
        return Err(format!(
            "unknown security setting {key}; check its spelling in `raft-namesrv serve --help`"
        ));
    }
    Ok(())
}

impl Config {
    /// Whether the peer port may listen beyond loopback.
    pub(super) fn may_open_peer_port(&self) -> bool {
        self.insecure_peers || self.authenticates_peers()
    }

    fn authenticates_peers(&self) -> bool {
        let options = &self.node.credentials;
        !(options.peer_secret_file.is_empty()
            && options.peer_secret.expose().is_empty()
            && options.peer.certificate.is_empty())
    }

    /// Checks them, and adds warnings.
    ///
    /// # Errors
    /// What does not fit, and which setting to change.
    pub(crate) fn check_security(&mut self) -> Result<(), String> {
        if !self.peer_listen.ip().is_loopback() && !self.authenticates_peers() {
            let open = format!("anyone who reaches the peer port {} can pass for a node", self.peer_listen);
            if !self.insecure_peers {
                return Err(format!(
                    "{open}: give all nodes one secret (peerSecretFile) or certificates (peerTlsCertPath), or set insecurePeers=true"
                ));
            }
            self.warnings.push(format!("insecurePeers=true: {open}"));
        }
        let options = &self.node.credentials;
        if !options.peer_secret_file.is_empty() && !options.peer_secret.expose().is_empty() {
            return Err("set peerSecret or peerSecretFile, not both".to_owned());
        }
        let (peer, http) = (&options.peer, &options.http);
        together(
            "peerTlsCertPath, peerTlsKeyPath and peerTlsTrustCertPath",
            &[&peer.certificate, &peer.key, &peer.trust],
        )?;
        together("httpTlsCertPath and httpTlsKeyPath", &[&http.certificate, &http.key])?;
        check_java(&options.java)?;
        self.warnings.extend(warnings(&options.java).map(str::to_owned));
        Ok(())
    }
}

fn together(keys: &str, paths: &[&str]) -> Result<(), String> {
    let given = paths.iter().filter(|path| !path.is_empty()).count();
    if given == 0 || given == paths.len() { Ok(()) } else { Err(format!("set {keys} together")) }
}

fn check_java(java: &JavaTls) -> Result<(), String> {
    let serves = java.mode != TlsMode::Disabled;
    let wrong = if java.test_mode {
        (serves && java.client_auth == ClientAuth::Require)
            .then_some("tls.server.need.client.auth=require needs tls.test.mode.enable=false")
    } else if serves && (java.server.certificate.is_empty() || java.server.key.is_empty()) {
        Some("tls.test.mode.enable=false needs tls.server.certPath and tls.server.keyPath")
    } else if serves
        && java.auth_client
        && java.client_auth != ClientAuth::None
        && java.server.trust.is_empty()
    {
        Some("tls.server.authClient=true needs tls.server.trustCertPath")
    } else if java.enable && java.auth_server && java.client.trust.is_empty() {
        Some("tls.client.authServer=true needs tls.client.trustCertPath")
    } else {
        return together(
            "tls.client.certPath and tls.client.keyPath",
            &[&java.client.certificate, &java.client.key],
        );
    };
    wrong.map_or(Ok(()), |wrong| Err(wrong.to_owned()))
}

/// Settings that mean what they mean in Java, and less than they seem to.
fn warnings(java: &JavaTls) -> impl Iterator<Item = &'static str> {
    let has_paths = [&java.server, &java.client].into_iter().any(|files| *files != TlsFiles::default());
    let asks = java.client_auth != ClientAuth::None;
    let all = [
        (java.test_mode && has_paths, "the paths of tls.* are ignored until tls.test.mode.enable=false"),
        (
            !java.protocols.is_empty() && java.versions().is_none(),
            "tls.protocols names neither TLSv1.2 nor TLSv1.3, and no others are supported, so both are enabled",
        ),
        (asks && !java.auth_client, "any client certificate passes until tls.server.authClient=true"),
        (
            !asks && java.auth_client,
            "no client is asked for a certificate until tls.server.need.client.auth is set",
        ),
        (
            java.client_auth == ClientAuth::Require && java.mode != TlsMode::Enforcing,
            "a client without TLS needs no certificate until tls.server.mode=enforcing",
        ),
    ];
    all.into_iter().filter_map(|(holds, text)| holds.then_some(text))
}
