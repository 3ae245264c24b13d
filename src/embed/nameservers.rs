//! What the client and the simulated broker connect to, and how long they try.

use super::Error;
use crate::node::client::{ClientCredentials, Identity};
use crate::node::config::parse_nameservers;
use std::fmt::Display;
use std::time::Duration;

/// For connecting, and for one request, as in Java's clients.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// For all attempts together. It covers an election after a node that does not answer.
pub(super) const TOTAL_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) fn parse(namesrv_addr: impl Display) -> Result<Vec<String>, Error> {
    let addresses = parse_nameservers(&namesrv_addr.to_string()).map_err(Error::Invalid)?;
    if addresses.is_empty() {
        return Err(Error::Invalid("no nameserver given; expected host:port[;host:port]".to_owned()));
    }
    Ok(addresses)
}

pub(super) fn identity(credentials: &ClientCredentials) -> Result<Identity, Error> {
    credentials.load(|warning| tracing::warn!("{warning}")).map_err(Error::Invalid)
}
