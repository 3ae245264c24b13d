//! Whether this command has changed anything. The nodes say so for each request, and every command reports it alike.

use parking_lot::Mutex;

/// `None` until a node has answered a change. Java's nameserver and nodes of 0.3.0 do not say.
static CHANGED: Mutex<Option<bool>> = Mutex::new(None);

/// Takes the result of one request.
pub(super) fn note(changed: bool) {
    *CHANGED.lock().get_or_insert_default() |= changed;
}

/// Returns whether any request has changed something.
pub(super) fn so_far() -> Option<bool> {
    *CHANGED.lock()
}
