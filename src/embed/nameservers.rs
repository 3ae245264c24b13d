//! What the client and the simulated broker connect to, and how long they try.

use super::Error;
use crate::client::{ClientCredentials, Identity};
use crate::config::parse_nameservers;
use crate::remoting::wire::{FRAME_MAX_BYTES, RemotingCommand, Serialization, encode_head};
use bytes::BytesMut;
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

/// A node closes the connection at a frame over the limit, which would look like a failure of that node.
pub(super) fn check_size(command: &RemotingCommand) -> Result<(), Error> {
    let mut head = BytesMut::new();
    encode_head(&command.head(), command.body.len(), Serialization::Json, &mut head);
    match head.len() + command.body.len() {
        ..=FRAME_MAX_BYTES => Ok(()),
        bytes => {
            Err(Error::Invalid(format!("the request has {bytes} bytes; the limit is {FRAME_MAX_BYTES}")))
        }
    }
}
