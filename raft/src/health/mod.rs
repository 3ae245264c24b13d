//! Status reporting and health checks.
//!
//! - [`status`]: this node's status and alerts.
//! - [`disk_watch`]: reacts to a hung or full disk.
//! - [`leader_watch`]: makes a leader give way if it cannot commit, or if the others cannot use it.
//! - [`link_watch`]: probes this node's links to the other members.
//! - [`member_watch`]: tracks members that the leader cannot reach.
//! - [`reports`]: what the voters say about their own links and disks.
//! - [`state_check`]: verifies that identical logs produce identical tables.
//! - [`truncated_tail`]: reports a torn write at the end of the log.

pub(crate) mod disk_watch;
pub(crate) mod leader_watch;
pub(crate) mod link_watch;
pub(crate) mod member_watch;
pub(crate) mod reports;
pub(crate) mod state_check;
pub(crate) mod status;
pub(crate) mod truncated_tail;
