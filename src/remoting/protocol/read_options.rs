//! Read consistency options. These header fields are our own extension; Java does not have them.

use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request;

/// The `__READ_MODE` and `__MIN_REVISION` header fields of a read request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// The requested consistency; `None` uses the node's setting.
    pub mode: Option<ReadMode>,
    /// Whether the response carries `__REVISION`.
    pub wants_revision: bool,
}

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// Reads this node's tables as they are.
    Local,
    /// Waits until this node has applied at least the given revision.
    MinRevision(u64),
    /// Waits for a read barrier, so the read sees every write acknowledged before it started.
    Linearizable,
}

impl ReadOptions {
    /// Parses the options of a command. An invalid value is ignored, but still sets `wants_revision`.
    #[must_use]
    pub fn of(command: &RemotingCommand) -> Self {
        let mode = command.field("__READ_MODE");
        let revision = command.field("__MIN_REVISION");
        let by_name = match mode {
            Some(mode) if mode.eq_ignore_ascii_case("linearizable") => Some(ReadMode::Linearizable),
            Some(mode) if mode.eq_ignore_ascii_case("local") => Some(ReadMode::Local),
            _ => None,
        };
        let by_revision = || revision.and_then(|text| text.parse().ok()).map(ReadMode::MinRevision);
        let effective =
            if by_name == Some(ReadMode::Linearizable) { by_name } else { by_revision().or(by_name) };
        Self { mode: effective, wants_revision: mode.is_some() || revision.is_some() }
    }
}

/// The header field that asks for the addresses which a client at this IP address would receive.
pub(crate) const AS_CLIENT: &str = "__AS_CLIENT";
/// The field that names the address view applied to a response. Sent only with `__REVISION`.
pub(crate) const VIEW: &str = "__VIEW";
/// The field that marks the response of a node that has no leader or lags. Sent only with `__REVISION`.
pub(crate) const STALE: &str = "__STALE";

/// The field that says whether a write has changed anything. Sent only with `__REVISION`.
pub(crate) const CHANGED: &str = "__CHANGED";

/// The header field that limits a KV listing to the entry with this key, or else to one whose key looks like it.
pub(crate) const LIKE_KEY: &str = "__LIKE_KEY";

/// The header field that limits code 319 to the node's addresses. The CLI uses it to discover the HTTP port.
pub(crate) const ADDRESSES_ONLY: &str = "__ADDRESSES_ONLY";

pub(crate) fn asks_only_for_addresses(command: &RemotingCommand) -> bool {
    command.code == request::GET_NAMESRV_CONFIG && command.field(ADDRESSES_ONLY).is_some()
}
