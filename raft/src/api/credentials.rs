//! What a node proves itself with at the peer port.

use arc_swap::ArcSwap;
use rustls::{ClientConfig, ServerConfig};
use std::sync::Arc;
use storage::user::Secret;

/// What a node proves itself with. Each new connection takes those of its moment.
#[derive(Debug, Clone, Default)]
pub struct PeerCredentials {
    /// A node calls with the first, and accepts a caller that knows any. None counts as one empty secret.
    pub secrets: Vec<Secret>,
    /// `None`: nothing is encrypted.
    pub tls: Option<PeerTls>,
}

/// How connections between nodes are encrypted.
#[derive(Debug, Clone)]
pub struct PeerTls {
    /// For the node that calls.
    pub client: Arc<ClientConfig>,
    /// For the node that answers.
    pub server: Arc<ServerConfig>,
    /// `true`: certificates prove both ends, and TLS begins with the first byte. `false`: the secret proves them, and TLS
    /// follows that proof.
    pub mutual: bool,
}

impl PeerCredentials {
    /// A secret that stays, without encryption: TLS draws random numbers, which a simulation could not repeat.
    #[must_use]
    pub fn unencrypted(secret: &[u8]) -> Arc<ArcSwap<Self>> {
        Arc::new(ArcSwap::from_pointee(Self { secrets: vec![Secret::new(secret)], tls: None }))
    }

    pub(crate) fn own_secret(&self) -> &[u8] {
        self.secrets.first().map_or(&[], Secret::expose)
    }

    pub(crate) fn accepted_secrets(&self) -> Vec<&[u8]> {
        std::iter::once(self.own_secret()).chain(self.secrets.iter().skip(1).map(Secret::expose)).collect()
    }

    pub(crate) fn mutual_tls(&self) -> Option<&PeerTls> {
        self.tls.as_ref().filter(|tls| tls.mutual)
    }

    pub(crate) fn tls_after_proof(&self) -> Option<&PeerTls> {
        self.tls.as_ref().filter(|tls| !tls.mutual)
    }
}
