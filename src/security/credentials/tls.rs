//! Builds rustls configurations and opens client connections.

use super::certificates::Trust;
use super::provider::provider;
use super::verifier::Verifier;
use crate::util::dns;
use raft::BoxedStream;
use rustls::client::Resumption;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use std::io;
use std::sync::Arc;
use tokio::io::BufReader;
use tokio_rustls::TlsConnector;

/// Size of a client's read buffer.
const READ_BYTES: usize = 32 << 10;

/// How a server verifies client certificates.
pub(crate) enum ClientCheck {
    None,
    /// Without a trust file, any certificate is accepted.
    Certificate {
        trust: Option<Arc<Trust>>,
        required: bool,
    },
}

/// How a client verifies the server's certificate.
pub(crate) enum ServerCheck {
    None,
    /// Verifies the chain but not the hostname, like Java's clients.
    SignedBy(Arc<Trust>),
    /// Verifies both the chain and the hostname.
    NamedBy(Arc<Trust>),
}

pub(super) fn signing_key(key: PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, String> {
    any_supported_type(&key)
        .map_err(|_| "it is not RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519".to_owned())
}

/// Generates a key and a self-signed certificate for `localhost`.
pub(crate) fn self_signed() -> Result<CertifiedKey, String> {
    let make = || {
        let mut parameters = rcgen::CertificateParams::new(["localhost".to_owned()])?;
        parameters.distinguished_name.push(rcgen::DnType::CommonName, "localhost");
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok((parameters.self_signed(&key)?, key))
    };
    let (certificate, key) =
        make().map_err(|error: rcgen::Error| format!("cannot generate a certificate: {error}"))?;
    Ok(CertifiedKey::new(vec![certificate.into()], signing_key(key.into())?))
}

/// Builds a server configuration for TLS 1.2 and 1.3. Session resumption is disabled: connections are
/// long-lived, and each one must present its certificate.
pub(crate) fn server(identity: CertifiedKey, check: ClientCheck) -> Result<ServerConfig, String> {
    server_of_versions(rustls::DEFAULT_VERSIONS, identity, check)
}

pub(super) fn server_of_versions(
    versions: &[&'static SupportedProtocolVersion],
    identity: CertifiedKey,
    check: ClientCheck,
) -> Result<ServerConfig, String> {
    let verifier: Arc<dyn ClientCertVerifier> = match check {
        ClientCheck::None => WebPkiClientVerifier::no_client_auth(),
        ClientCheck::Certificate { trust, required } => Arc::new(Verifier::for_clients(trust, required)),
    };
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)
        .map_err(|error| error.to_string())?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Builds a client configuration for TLS 1.2 and 1.3, without session resumption.
pub(crate) fn client(identity: Option<CertifiedKey>, check: ServerCheck) -> Result<ClientConfig, String> {
    client_of_versions(rustls::DEFAULT_VERSIONS, identity, check)
}

pub(super) fn client_of_versions(
    versions: &[&'static SupportedProtocolVersion],
    identity: Option<CertifiedKey>,
    check: ServerCheck,
) -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)
        .map_err(|error| error.to_string())?;
    let verifier = match check {
        ServerCheck::None => Verifier::for_servers(None, false),
        ServerCheck::SignedBy(trust) => Verifier::for_servers(Some(trust), false),
        ServerCheck::NamedBy(trust) => Verifier::for_servers(Some(trust), true),
    };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Builds both configurations for a session that is authenticated afterward with a shared secret. Requires
/// TLS 1.3, the only version whose channel binding is inherently unique.
pub(super) fn for_channel_binding() -> Result<(ClientConfig, ServerConfig), String> {
    let client = client_of_versions(&[&TLS13], None, ServerCheck::None)?;
    Ok((client, server(self_signed()?, ClientCheck::None)?))
}

/// Connects to `host:port`, over TLS if `tls` is set. The caller must flush its writes.
pub(crate) async fn connect(address: &str, tls: Option<Arc<ClientConfig>>) -> io::Result<BoxedStream> {
    let stream = dns::connect(address).await.map_err(|error| match error.kind() {
        // Strip the "(os error 111)" suffix.
        io::ErrorKind::ConnectionRefused => error.kind().into(),
        _ => error,
    })?;
    // Otherwise Nagle's algorithm delays a small request until the previous one is acknowledged.
    stream.set_nodelay(true)?;
    secure(Box::new(stream), address, tls).await
}

/// Starts TLS on a connection to `address`, if `tls` is set.
pub(crate) async fn secure(
    stream: BoxedStream,
    address: &str,
    tls: Option<Arc<ClientConfig>>,
) -> io::Result<BoxedStream> {
    let Some(config) = tls else { return Ok(stream) };
    // rustls reads 4 KiB at a time.
    let stream = BufReader::with_capacity(READ_BYTES, stream);
    let connected = Box::pin(TlsConnector::from(config).connect(raft::server_name(address)?, stream)).await;
    Ok(Box::new(connected.map_err(|error| io::Error::new(error.kind(), format!("TLS failed: {error}")))?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// Notices and questions connect this way. The IPv6 form of 127.0.0.1 needs no IPv6 address on this host.
    #[tokio::test]
    async fn broker_is_reached_although_its_address_has_the_zone_of_its_own_host() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("[0:0:0:0:0:ffff:7f00:1%eth7]:{}", listener.local_addr().unwrap().port());
        let (client, server) = for_channel_binding().unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(server));
        let accepted = async { acceptor.accept(listener.accept().await?.0).await };
        tokio::try_join!(connect(&address, Some(Arc::new(client))), accepted).unwrap();
    }
}
