//! One to five nodes in this process: what they answer, and what they do when nodes stop, die or join. A test
//! that depends on a timeout or an election runs on paused time, with `nodes::simulated`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

mod body_digests;
mod broker_reactions;
mod client;
mod connections;
mod embedding;
mod lagging_node;
mod late_requests;
mod limits;
mod liveness;
mod nodes;
mod public_paths;
mod readiness;
mod reads;
mod registration;
mod requests;
mod snapshots;
mod versions;
