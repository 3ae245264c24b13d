//! Tests the data directory, the log and the snapshots against crashes, power cuts and corruption.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod directory;
mod kill;
mod log;
mod log_damage;
mod log_power;
