//! Snapshot round trips.

use crate::RouteInfo;
use crate::route_info::Loader;

/// Returns the tables that a node gets by loading a snapshot of `table`.
///
/// # Panics
/// If the snapshot cannot be written or loaded.
#[must_use]
#[allow(clippy::unwrap_used, reason = "a test helper")]
pub fn reloaded(table: &RouteInfo) -> RouteInfo {
    let mut loader = Loader::new();
    table.chunks().for_each(|chunk| loader.chunk(&chunk.unwrap()).unwrap());
    loader.finish().unwrap()
}
