//! Settings of the RocketMQ port.

use super::limits::{DeadPeer, Limits};
use crate::remoting::wire::Serialization;
use crate::security::access::AccessRules;
use crate::security::credentials::Current;

/// Settings of a server.
#[derive(Debug, Clone, Default)]
pub struct ServerOptions {
    /// Limits for its peers.
    pub limits: Limits,
    /// How the server detects that a broker's host has vanished.
    pub dead_peer: DeadPeer,
    /// How it writes responses and notices, whatever the serialization of the request.
    pub serialization: Serialization,
    /// Who may send which request.
    pub access: AccessRules,
    /// `None`: it closes connections that begin with TLS.
    pub tls: Option<Current<rustls::ServerConfig>>,
    /// Whether it closes all others.
    pub tls_only: bool,
}
