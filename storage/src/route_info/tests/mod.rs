//! Tests of the state machine.

mod body_digests;
mod chunks;
mod difference;
mod effort;
mod faults;
pub(super) mod golden;
mod growth;
mod history;
mod hostile;
mod java;
mod properties;
mod sharing;
mod topic_changes;
mod world;
