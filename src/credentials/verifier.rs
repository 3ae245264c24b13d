//! Verifies the other end's certificate as Java's switches ask: not at all, without its name, or fully.

use super::certificates::Trust;
use super::provider::provider;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::Arc;

type Signed = Result<HandshakeSignatureValid, Error>;

/// Without a trust file it accepts any certificate, and checks no signature either: anyone could make a certificate, and
/// Java's test mode makes some that rustls does not parse.
#[derive(Debug)]
pub(super) struct Verifier {
    trust: Option<Arc<Trust>>,
    /// Whether a client needs a certificate.
    required: bool,
    /// Whether a server's certificate must name its host.
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(super) fn of_clients(trust: Option<Arc<Trust>>, required: bool) -> Self {
        Self { trust, required, checks_name: false, algorithms: provider().signature_verification_algorithms }
    }

    pub(super) fn of_servers(trust: Option<Arc<Trust>>, checks_name: bool) -> Self {
        Self { checks_name, ..Self::of_clients(trust, true) }
    }

    fn signed(&self, check: impl FnOnce() -> Signed) -> Signed {
        if self.trust.is_some() { check() } else { Ok(HandshakeSignatureValid::assertion()) }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(trust) = &self.trust {
            trust.verify_server(own, chain, self.checks_name.then_some(host), now)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        text: &[u8],
        by: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Signed {
        self.signed(|| verify_tls12_signature(text, by, signature, &self.algorithms))
    }

    fn verify_tls13_signature(
        &self,
        text: &[u8],
        by: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Signed {
        self.signed(|| verify_tls13_signature(text, by, signature, &self.algorithms))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trust.as_ref().map_or(&[], |trust| trust.subjects())
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if let Some(trust) = &self.trust {
            trust.verify_client(own, chain, now)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        text: &[u8],
        by: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Signed {
        ServerCertVerifier::verify_tls12_signature(self, text, by, signature)
    }

    fn verify_tls13_signature(
        &self,
        text: &[u8],
        by: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Signed {
        ServerCertVerifier::verify_tls13_signature(self, text, by, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
