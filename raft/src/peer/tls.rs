//! TLS between nodes: either mutual TLS from the first byte, or TLS after the shared-secret handshake.
//!
//! In the second mode the certificate is not trusted. Instead, each end authenticates a channel binding (RFC
//! 9266) with the handshake's session key. A man in the middle has two TLS sessions with different bindings,
//! and can authenticate neither.

use super::frame;
use super::handshake::{HandshakeError, Session};
use super::node_info::{ENCRYPTS, NodeInfo};
use super::stream::BoxedStream;
use crate::api::{NodeId, PeerCredentials, PeerTls};
use crate::limits::HANDSHAKE_BYTES_MAX;
use crate::local::LocalNode;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use std::io;
use std::sync::Arc;
use storage::HostPort;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

const BINDING_LABEL: &[u8] = b"EXPORTER-Channel-Binding";
const CLIENT_BINDING: &str = "binding of the client";
const SERVER_BINDING: &str = "binding of the server";

/// A caller's certificate, signed by the cluster's CA.
pub(crate) struct CallerCertificate(CertificateDer<'static>);

impl CallerCertificate {
    /// Whether the certificate is valid for the host of node `id`. If this node is behind and does not know
    /// that ID yet, the host of any known node that has not been removed is accepted.
    pub(crate) fn names(&self, local: &LocalNode, id: NodeId) -> bool {
        let mut addresses = local.addresses(id);
        if addresses.is_empty() {
            let others = local.other_nodes().into_iter().filter(|member| !local.members.is_former(member.id));
            addresses.extend(others.map(|member| member.address));
        }
        let Ok(parsed) = ParsedCertificate::try_from(&self.0) else { return false };
        addresses.iter().flat_map(|at| server_name(at)).any(|name| verify_server_name(&parsed, &name).is_ok())
    }
}

/// Returns the host of `host:port` as a TLS server name.
///
/// # Errors
/// The host is neither a DNS name nor an IP address.
pub fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    let parts = HostPort::or_host(address);
    let host = parts.bare_host();
    parts
        .ip()
        .map_or_else(|| ServerName::try_from(host.to_owned()), |ip| Ok(ip.into()))
        .map_err(|_| io::Error::other(format!("{host} is not a valid TLS server name")))
}

/// If mutual TLS is enabled, starts it and verifies the server's certificate against the host of `name`.
pub(super) async fn connect_mutual(
    credentials: &PeerCredentials,
    stream: BoxedStream,
    name: &str,
) -> Result<BoxedStream, HandshakeError> {
    let Some(tls) = credentials.mutual_tls() else { return Ok(stream) };
    Ok(connect(tls, stream, name).await?)
}

/// If mutual TLS is enabled, accepts it and returns the caller's certificate.
pub(super) async fn accept_mutual(
    credentials: &PeerCredentials,
    stream: BoxedStream,
) -> Result<(BoxedStream, Option<CallerCertificate>), HandshakeError> {
    let Some(tls) = credentials.mutual_tls() else { return Ok((stream, None)) };
    let stream = accept(tls, stream).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
    let certificate = certificate.ok_or(HandshakeError::Tls(rustls::Error::NoCertificatesPresented))?;
    Ok((stream, Some(CallerCertificate(certificate))))
}

/// Returns the configuration for TLS after the handshake, if this node uses that.
///
/// # Errors
/// The peer would go on in plain text.
pub(super) fn after_proof<'a>(
    credentials: &'a PeerCredentials,
    peer: &NodeInfo,
) -> io::Result<Option<&'a PeerTls>> {
    match credentials.tls_after_proof() {
        Some(_) if peer.capabilities & ENCRYPTS == 0 => {
            Err(io::Error::other("the peer does not encrypt its connections"))
        }
        tls => Ok(tls),
    }
}

/// Runs the client side of TLS after the handshake.
pub(super) async fn connect_bound(
    tls: &PeerTls,
    stream: BoxedStream,
    session: &Session,
) -> Result<BoxedStream, HandshakeError> {
    let stream = connect(tls, stream, "localhost").await?;
    let binding = stream.get_ref().1.export_keying_material([0; 32], BINDING_LABEL, None)?;
    bind(stream, session, &binding, [CLIENT_BINDING, SERVER_BINDING]).await
}

/// Runs the server side of TLS after the handshake.
pub(super) async fn accept_bound(
    tls: &PeerTls,
    stream: BoxedStream,
    session: &Session,
) -> Result<BoxedStream, HandshakeError> {
    let stream = accept(tls, stream).await?;
    let binding = stream.get_ref().1.export_keying_material([0; 32], BINDING_LABEL, None)?;
    bind(stream, session, &binding, [SERVER_BINDING, CLIENT_BINDING]).await
}

async fn bind(
    mut stream: BoxedStream,
    session: &Session,
    binding: &[u8],
    [own, other]: [&str; 2],
) -> Result<BoxedStream, HandshakeError> {
    frame::write_sized(&mut stream, &[binding, &session.prove(own, binding)].concat()).await?;
    let received = frame::read(&mut stream, HANDSHAKE_BYTES_MAX, || ()).await?;
    if session.verify(other, &received)? == binding { Ok(stream) } else { Err(HandshakeError::Intercepted) }
}

// TLS state is several kilobytes. Boxing it keeps the future of every peer call small.
async fn connect(
    tls: &PeerTls,
    stream: BoxedStream,
    name: &str,
) -> io::Result<Box<client::TlsStream<BoxedStream>>> {
    Box::pin(TlsConnector::from(Arc::clone(&tls.client)).connect(server_name(name)?, stream))
        .await
        .map(Box::new)
}

async fn accept(tls: &PeerTls, stream: BoxedStream) -> io::Result<Box<server::TlsStream<BoxedStream>>> {
    Box::pin(TlsAcceptor::from(Arc::clone(&tls.server)).accept(stream)).await.map(Box::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn mismatched_and_reflected_bindings_are_rejected() {
        let session = Session::of([7; 32]);
        let accepts = async |binding: &[u8], names| {
            let (near, far) = tokio::io::duplex(4096);
            let client = bind(Box::new(near), &session, b"one", [CLIENT_BINDING, SERVER_BINDING]);
            tokio::join!(client, bind(Box::new(far), &session, binding, names)).0.is_ok()
        };
        assert!(accepts(b"one", [SERVER_BINDING, CLIENT_BINDING]).await);
        assert!(!accepts(b"another", [SERVER_BINDING, CLIENT_BINDING]).await);
        assert!(!accepts(b"one", [CLIENT_BINDING, CLIENT_BINDING]).await);
    }
}
