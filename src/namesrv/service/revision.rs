//! The revision in a response.

use crate::remoting::protocol::{ReadOptions, Reply};
use storage::RouteInfo;

/// Adds the revision that the reply was made at, if the request asked for it.
pub(super) fn with_revision(reply: Reply, options: ReadOptions, revision: Option<u64>) -> Reply {
    if options.wants_revision {
        return reply.with("__REVISION", &revision.unwrap_or(0).to_string());
    }
    reply
}

/// The revision of a table; 0 before its first entry.
pub(super) fn revision_of(table: &RouteInfo) -> u64 {
    table.revision().map_or(0, |id| id.index)
}
