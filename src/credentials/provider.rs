//! The cryptography behind rustls, chosen in this one place.

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, kx_group};
use std::sync::Arc;

/// No key exchange by P-384: rustls would prefer it, and it takes over a millisecond, between nodes on the thread of consensus.
#[must_use]
#[expect(deprecated, reason = "ring lacks post-quantum key exchange; see docs/design/security.md")]
pub fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}
