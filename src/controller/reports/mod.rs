//! What operators see: each group's `status`, and the `alerts`.

pub(super) mod alerts;
pub(super) mod hidden;
mod problem;
pub(super) mod status;
pub(super) mod uncopied;

/// How many of a group's topics a report names, unless it is asked for all.
const NAMED_MAX: usize = 10;

/// Goes with any advice to start a master. Its slaves dial it until their first registration after it has lost its role.
const SAFE_RETURN: &str = "If the last master's disk or power has failed, wait until it has been without its role for a minute, \
    or stop its slaves before you start it, and start them right after it. Otherwise they cut their logs to match what it has left";
