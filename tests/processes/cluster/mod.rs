//! Nodes as members: how they join, move, are upgraded or replaced, and act when cut off.

mod adoption;
mod client_port;
mod embedded;
mod former_commands;
mod identity;
mod lost_data;
mod maintenance;
mod member_addresses;
mod old_builds;
pub(crate) mod partitions;
mod pods;
mod replacement;
mod stale_nodes;
