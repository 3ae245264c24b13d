//! Selects the crypto provider for rustls.

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, kx_group};
use std::sync::Arc;

/// Returns the crypto provider. P-384 key exchange is disabled: rustls would prefer it, and it takes over a
/// millisecond, which for peer connections is spent on the consensus thread.
#[must_use]
#[expect(deprecated, reason = "ring lacks post-quantum key exchange; see docs/design/serving.md")]
pub fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}
