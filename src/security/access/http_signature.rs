//! A user's signature on an HTTP read: `ACCESS_KEY:` and the Base64 of an HMAC-SHA256 over the path with its query.
//!
//! Like RocketMQ's signature, it has no timestamp, so an eavesdropper can repeat that read. Its hash differs from
//! RocketMQ's, so neither is valid on the other port.

use super::Proof;
use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use storage::RouteInfo;
use storage::user::Secret;

pub(crate) const HEADER: &str = "x-signature";

/// Returns the value of [`HEADER`].
pub(crate) fn sign(path: &str, access_key: &str, secret: &Secret) -> String {
    let signature = mac(path, secret).map(|mac| BASE64_STANDARD.encode(mac.finalize().into_bytes()));
    format!("{access_key}:{}", signature.unwrap_or_default())
}

/// Returns the user of `table` who has signed `path`. Compares in constant time.
pub(crate) fn verify<'t>(path: &str, header: &[u8], table: &'t RouteInfo) -> Option<Proof<'t>> {
    let (name, sent) = str::from_utf8(header).ok()?.rsplit_once(':')?;
    let sent = BASE64_STANDARD.decode(sent).ok()?;
    Proof::find(table, name, |secret| mac(path, secret).is_some_and(|mac| mac.verify_slice(&sent).is_ok()))
        .ok()
}

fn mac(path: &str, secret: &Secret) -> Option<Hmac<Sha256>> {
    Hmac::new_from_slice(secret.expose()).ok().map(|mac: Hmac<Sha256>| mac.chain_update(path))
}
