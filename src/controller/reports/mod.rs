//! What operators see: each group's `status`, and the `alerts`.

pub(super) mod alerts;
pub(super) mod hidden;
pub(super) mod status;
pub(super) mod uncopied;

/// Goes with any advice to start a master. Its slaves reconnect to it before it contacts the controller.
const SAFE_RETURN: &str = "If the last master's disk or power has failed, stop its slaves before you start it, and start \
    them right after it, or they cut their logs to match what it has left";
