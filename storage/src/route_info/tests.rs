//! Tests of the state machine.

mod body_digests;
mod chunks;
mod controller;
mod difference;
mod effort;
mod faults;
mod given_settings;
pub(super) mod golden;
mod growth;
mod history;
mod hostile;
mod java;
mod layout;
mod overrides;
mod properties;
mod sections;
mod suspensions;
mod topic_changes;
mod version_7;
mod version_8;
mod world;
