//! Tests consensus through its public API with in-process nodes. All tests except `real_disk`, `shutdown` and one
//! in `supervision` run on paused time. The tests share one binary because openraft's generics dominate the build time.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod alerts;
mod backlog;
mod batching;
mod bootstrap;
mod clocks;
mod common;
mod deposed_leader;
mod disk_faults;
mod distance;
mod divergence;
mod dns;
mod handshake_alerts;
mod lasting_faults;
mod leader_changes;
mod leaderless;
mod limits;
mod links;
mod lost_messages;
mod member_addresses;
mod members;
#[path = "../../../tests/processes/support/ports.rs"]
mod ports;
mod real_disk;
mod shared_disks;
mod shutdown;
mod single;
mod slow_disks;
mod stalled_commits;
mod supervision;
mod three;
mod unauthenticated_peers;
mod versions;
mod wiped_founder;
