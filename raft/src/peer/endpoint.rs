//! Where a node is dialed.

use std::fmt;

/// A configured `host:port`, and one of the addresses that it resolves to. It is displayed with both, so a command
/// needs the `name` alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) name: String,
    pub(super) address: String,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, address } = self;
        if name == address { f.write_str(name) } else { write!(f, "{name} ({address})") }
    }
}
