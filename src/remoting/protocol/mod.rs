//! Converts between [`RemotingCommand`](crate::remoting::wire::RemotingCommand) and [`Request`] or [`Reply`], and
//! encodes JSON bodies exactly as Java does. This module is pure: no sockets, clocks or Raft.
//!
//! - [`Request::parse`] parses a command once, at the edge, or returns the [`Reply`] that rejects it.
//! - [`registration`] parses REGISTER_BROKER in stages: header, checksum, body digest, and only then the
//!   body.
//! - [`body`] encodes response bodies from the tables, sorted by name.
//! - [`notice`] builds the min-broker-id notice.
//! - [`properties`] reads and writes the properties format of codes 318 and 319.
//! - `name_limits` rejects names and values that are longer than any real deployment uses.
//! - [`remarks`] holds the messages that accompany result codes, worded as in Java.

pub mod body;
pub mod notice;
pub mod properties;
pub mod registration;
pub mod remarks;

mod json_style;
mod name_limits;
mod read_options;
mod reply;
mod request;

pub use json_style::JsonStyle;
pub(crate) use name_limits::check_kv;
pub(crate) use read_options::{
    ADDRESSES_ONLY, AS_CLIENT, CHANGED, LIKE_KEY, STALE, VIEW, asks_only_for_addresses,
};
pub use read_options::{ReadMode, ReadOptions};
pub use reply::Reply;
pub(crate) use request::is_designated_election;
pub use request::{
    BrokerHeartbeat, DeleteKv, DeleteTopic, GetKv, GetMemberGroup, GetRoute, PutKv, QueryDataVersion,
    RegisterTopic, Request, TopicFilter, UnregisterBroker,
};
