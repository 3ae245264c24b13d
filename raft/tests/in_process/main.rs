//! Consensus through its public API, with nodes in this process. All tests but `real_disk` run on paused
//! time. One binary, since most of its build time goes into openraft's generics.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod alerts;
mod batching;
mod bootstrap;
mod common;
mod counted_starts;
mod deposed_leader;
mod disk_faults;
mod divergence;
mod leaderless;
mod limits;
mod lost_messages;
mod member_addresses;
mod members;
mod real_disk;
mod single;
mod slow_disks;
mod three;
mod unauthenticated_peers;
mod versions;
