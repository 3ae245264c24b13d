//! If a torn write was truncated from the log at startup, an alert stays raised until the node has caught up
//! with the leader. Other nodes learn of it through handshakes.

use crate::api::AlertKey;
use crate::local::LocalNode;
use crate::util::blocking;
use std::sync::Arc;

/// Raises the alert if the tail was truncated, on this boot or an earlier one, and the node has not caught up
/// since.
pub(crate) fn report(local: &LocalNode) {
    let Some(tail) = local.directory.truncated_tail() else { return };
    let last = tail.last.map_or_else(|| "the beginning".to_owned(), |last| format!("entry {last}"));
    local.alerts.raise(
        AlertKey::TruncatedTail,
        format!(
            "the log ended in an incomplete write: {} bytes after {last} were cut off (copy: {}); this \
             node catches up with the leader",
            tail.bytes, tail.copy
        ),
    );
}

/// Clears the alert, locally and for other nodes, once this node has caught up.
pub(crate) fn forget(local: &Arc<LocalNode>) {
    if local.directory.truncated_tail().is_none() {
        return;
    }
    let node = Arc::clone(local);
    local.lifecycle.tasks.spawn(async move {
        let directory = Arc::clone(&node.directory);
        match blocking(move || directory.forget_truncated_tail()).await {
            Ok(()) => tracing::info!("caught up after the tail of the log was truncated"),
            Err(e) => tracing::warn!(
                "caught up after the tail of the log was truncated; the next start will report it again, because \
             the marker file could not be written: {e}"
            ),
        }
        node.alerts.clear(&AlertKey::TruncatedTail);
    });
}
