//! Status reporting and health checks.
//!
//! - [`status`]: this node's status and alerts.
//! - [`commit_watch`]: makes a leader that cannot commit give way.
//! - [`disk_watch`]: reacts to a hung or full disk.
//! - [`member_watch`]: tracks members that the leader cannot reach.
//! - [`state_check`]: verifies that identical logs produce identical tables.
//! - [`truncated_tail`]: reports a torn write at the end of the log.

pub(crate) mod commit_watch;
pub(crate) mod disk_watch;
pub(crate) mod member_watch;
pub(crate) mod state_check;
pub(crate) mod status;
pub(crate) mod truncated_tail;
