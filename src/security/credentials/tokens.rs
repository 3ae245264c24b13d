//! Tokens for the HTTP port. Each line of the token file holds a token's SHA-256 in hex, followed by a name.
//!
//! Tokens are long and random, so a fast hash protects them as well as a slow one would.

use super::files;
use crate::util::text;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// Shorter tokens are never accepted, so that accidentally hashing an empty variable does not open the port.
const TOKEN_BYTES_MIN: usize = 16;
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// Hashes a token into the form stored in the file.
pub(crate) fn hash(token: &str) -> String {
    Sha256::digest(token).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The `(hash, name)` pairs from a token file.
pub(crate) struct Tokens(Vec<(String, String)>);

impl Tokens {
    /// Reads a token file, using blocking I/O.
    pub(crate) fn read(path: &str) -> Result<Self, String> {
        let (text, mode) = files::read(path)?;
        if mode & WRITABLE_BY_OTHERS != 0 {
            return Err(format!("{path} has mode {mode:04o}, so other users can add tokens; run chmod go-w"));
        }
        let lines = text::lines(path, text.expose())?;
        let lines = lines.iter().filter(|line| !line.trimmed().is_empty() && !line.is_comment());
        let parsed = lines.map(|line| match line.trimmed().split_once(char::is_whitespace) {
            Some((hash, name)) if hash.len() == 64 && hash.bytes().all(|digit| digit.is_ascii_hexdigit()) => {
                line.check(text::undecorated(name))?;
                Ok((hash.to_ascii_lowercase(), name.trim().to_owned()))
            }
            _ => Err(format!(
                "{path}:{}: expected a SHA-256 and a name; `raft-namesrv token` writes such lines",
                line.number
            )),
        });
        parsed.collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn into_names(self) -> Vec<String> {
        self.0.into_iter().map(|(_, name)| name).collect()
    }

    /// Returns the name of `token` if it is valid.
    pub(crate) fn name_of(&self, token: &str) -> Option<&str> {
        let presented = hash(token);
        let found = self.0.iter().find(|(known, _)| known.as_bytes().ct_eq(presented.as_bytes()).into());
        found.filter(|_| token.len() >= TOKEN_BYTES_MIN).map(|(_, name)| name.as_str())
    }
}
