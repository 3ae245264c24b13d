//! Query and admin commands: their addresses, output and exit codes.

mod addresses;
mod cluster_status;
mod commands;
mod incidents;
mod lost_replies;
mod repeated_changes;
mod reports;
mod truthful_commands;
pub(crate) mod watch;
