//! Certificate validation: trust, key usage and expiry.

use super::provider::provider;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, RootCertStore};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5280::{ANY_EXTENDED_KEY_USAGE, ID_KP_CLIENT_AUTH, ID_KP_SERVER_AUTH};
use x509_cert::ext::pkix::{ExtendedKeyUsage, SubjectAltName};

/// The expiry alert covers the last tenth of a certificate's lifetime, up to this limit.
const EXPIRY_NOTICE_MAX: Duration = Duration::from_secs(14 * 86_400);

/// A certificate loaded from a file. Times are durations since the Unix epoch.
#[derive(Debug, Clone)]
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    /// The file and line, for messages.
    pub(super) source: String,
    /// Parsed with `x509_cert`, because rustls cannot parse X.509 v1 certificates, which older OpenSSL
    /// releases generate by default.
    pub(super) parsed: Option<x509_cert::Certificate>,
}

impl Certificate {
    pub(super) fn new(der: Vec<u8>, source: String) -> Self {
        Self { parsed: x509_cert::Certificate::from_der(&der).ok(), der: der.into(), source }
    }

    fn fields(&self) -> Option<&x509_cert::TbsCertificate> {
        self.parsed.as_ref().map(x509_cert::Certificate::tbs_certificate)
    }

    fn validity(&self) -> Range<Duration> {
        let validity = self.fields().map(x509_cert::TbsCertificate::validity);
        validity.map_or(Duration::ZERO..Duration::MAX, |validity| {
            validity.not_before.to_unix_duration()..validity.not_after.to_unix_duration()
        })
    }

    fn has_host_names(&self) -> bool {
        self.fields().is_none_or(|fields| !matches!(fields.get_extension::<SubjectAltName>(), Ok(None)))
    }

    fn check_validity(&self, now: Duration) -> Result<(), String> {
        let Range { start, end } = self.validity();
        let source = &self.source;
        if now < start {
            Err(format!("the certificate at {source} is not valid until {}", time(start)))
        } else if now > end {
            Err(format!("the certificate at {source} expired at {}", time(end)))
        } else {
            Ok(())
        }
    }

    fn check_usage(&self, role: Role) -> Result<(), String> {
        let usages = self.fields().and_then(|fields| fields.get_extension::<ExtendedKeyUsage>().ok()?);
        let Some((_, ExtendedKeyUsage(usages))) = usages else { return Ok(()) };
        let needed = [
            (role != Role::Client, ID_KP_SERVER_AUTH, "serverAuth"),
            (role != Role::Server, ID_KP_CLIENT_AUTH, "clientAuth"),
        ];
        let is_allowed = |usage| usages.contains(usage) || usages.contains(&ANY_EXTENDED_KEY_USAGE);
        match needed.iter().find(|(is_needed, usage, _)| *is_needed && !is_allowed(usage)) {
            Some((.., name)) => {
                Err(format!("the certificate at {} lacks the extended key usage {name}", self.source))
            }
            None => Ok(()),
        }
    }
}

/// The certificates in a trust file. As in Java and curl, each acts as a CA and is also trusted directly.
#[derive(Debug)]
pub(crate) struct Trust {
    roots: Arc<RootCertStore>,
    clients: Arc<dyn ClientCertVerifier>,
    certificates: Vec<Certificate>,
}

impl Trust {
    pub(super) fn new(certificates: Vec<Certificate>) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        for Certificate { der, source, .. } in &certificates {
            roots
                .add(der.clone())
                .map_err(|error| format!("{source}: not usable as a CA certificate: {error}"))?;
        }
        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build();
        let clients = clients.map_err(|error| format!("cannot verify certificates: {error}"))?;
        Ok(Self { roots, clients, certificates })
    }

    /// Returns the subjects that a server sends to help a client choose its certificate.
    pub(super) fn subjects(&self) -> &[rustls::DistinguishedName] {
        self.clients.root_hint_subjects()
    }

    pub(super) fn verify_client(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        match self.listed(leaf, now)? {
            Some(_) => Ok(()),
            None => self
                .clients
                .verify_client_cert(leaf, chain, now)
                .map(drop)
                .map_err(|error| explain(leaf, error)),
        }
    }

    /// Verifies a server certificate, and that it matches `host` if given. A directly trusted certificate
    /// need not have any host names.
    pub(super) fn verify_server(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        host: Option<&ServerName<'_>>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let listed = self.listed(leaf, now)?;
        let parsed = ParsedCertificate::try_from(leaf)?;
        if listed.is_none() {
            let algorithms = provider().signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, chain, now, algorithms)
                .map_err(|error| explain(leaf, error))?;
        }
        let host = host.filter(|_| listed.is_none_or(Certificate::has_host_names));
        host.map_or(Ok(()), |host| verify_server_name(&parsed, host))
    }

    /// Looks up `leaf` among the directly trusted certificates. Fails if it is listed but not valid at `now`.
    fn listed(&self, leaf: &CertificateDer<'_>, now: UnixTime) -> Result<Option<&Certificate>, Error> {
        let now = Duration::from_secs(now.as_secs());
        match self.certificates.iter().find(|listed| listed.der == *leaf) {
            Some(listed) if now < listed.validity().start => Err(CertificateError::NotValidYet.into()),
            Some(listed) if now > listed.validity().end => Err(CertificateError::Expired.into()),
            listed => Ok(listed),
        }
    }
}

/// Improves a misleading error: rustls rejects a self-signed certificate for being a CA, when the real cause
/// is that it is missing from the trust file.
fn explain(certificate: &CertificateDer<'_>, error: Error) -> Error {
    let parsed = x509_cert::Certificate::from_der(certificate);
    let is_self_issued =
        parsed.is_ok_and(|parsed| parsed.tbs_certificate().subject() == parsed.tbs_certificate().issuer());
    match error {
        Error::InvalidCertificate(CertificateError::Other(_)) if is_self_issued => {
            CertificateError::UnknownIssuer.into()
        }
        other => other,
    }
}

/// Which end of a connection presents a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Server,
    Client,
    /// Both ends. The other nodes verify the certificate with the same trust file.
    Peer,
}

/// All certificates that the handshakes on one port depend on.
#[derive(Debug, Clone, Default)]
pub(super) struct Certificates {
    /// This node's certificate, followed by its intermediates.
    pub(super) chain: Vec<Certificate>,
    pub(super) trust: Option<Arc<Trust>>,
}

impl Certificates {
    /// Verifies this node's certificate the way the remote end will, as far as possible. `peer_address` is
    /// this node's own peer address.
    pub(super) fn check(&self, role: Role, peer_address: Option<&str>, now: Duration) -> Result<(), String> {
        let Some((own, intermediates)) = self.chain.split_first() else { return Ok(()) };
        own.check_validity(now)?;
        own.check_usage(role)?;
        let Some(trust) = self.trust.as_ref().filter(|_| role == Role::Peer) else { return Ok(()) };
        let chain: Vec<_> = intermediates.iter().map(|certificate| certificate.der.clone()).collect();
        let at = UnixTime::since_unix_epoch(now);
        if trust
            .verify_server(&own.der, &chain, None, at)
            .and(trust.verify_client(&own.der, &chain, at))
            .is_err()
        {
            intermediates.iter().try_for_each(|certificate| certificate.check_validity(now))?;
            return Err(format!("the certificate at {} is not trusted by peerTlsTrustCertPath", own.source));
        }
        let Some(host) = peer_address.and_then(|address| raft::server_name(address).ok()) else {
            return Ok(());
        };
        ParsedCertificate::try_from(&own.der).and_then(|parsed| verify_server_name(&parsed, &host)).map_err(
            |_| {
                format!(
                    "the certificate at {} is not valid for this node's host, {}",
                    own.source,
                    host.to_str()
                )
            },
        )
    }

    /// Returns the earliest expiry among the certificates in use.
    pub(super) fn expires_at(&self, now: Duration) -> Option<Duration> {
        self.in_use(now).map(|certificate| certificate.validity().end).min()
    }

    /// Describes the first certificate that is not valid at `now` or expires soon.
    pub(super) fn expiry_warning(&self, now: Duration) -> Option<String> {
        self.in_use(now).find_map(|certificate| {
            let Range { start, end } = certificate.validity();
            let notice = EXPIRY_NOTICE_MAX.min(end.saturating_sub(start) / 10);
            let soon = || format!("the certificate at {} expires at {}", certificate.source, time(end));
            certificate.check_validity(now).err().or_else(|| (now + notice >= end).then(soon))
        })
    }

    /// Returns the certificates in use. Excludes CAs that were renewed under the same name, and invalid ones
    /// that merely linger in a bundle.
    fn in_use(&self, now: Duration) -> impl Iterator<Item = &Certificate> {
        let trusted = self.trust.as_ref().map_or(&[][..], |trust| &trust.certificates);
        let is_valid = move |certificate: &Certificate| certificate.check_validity(now).is_ok();
        let issuer = self.chain.last().and_then(Certificate::fields).map(x509_cert::TbsCertificate::issuer);
        let matters = move |authority: &&Certificate| {
            let subject = authority.fields().map(x509_cert::TbsCertificate::subject);
            let is_renewed = trusted.iter().filter(|other| is_valid(other)).any(|other| {
                other.fields().map(x509_cert::TbsCertificate::subject) == subject
                    && other.validity().end > authority.validity().end
            });
            let is_needed = subject == issuer || !trusted.iter().any(is_valid);
            !is_renewed && (is_valid(authority) || is_needed)
        };
        self.chain.iter().chain(trusted.iter().filter(matters))
    }
}

fn time(since_epoch: Duration) -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + since_epoch)
}
