//! The data directory, the log and the snapshots under crashes, power cuts and damage.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod directory;
mod kill;
mod log;
mod log_damage;
mod log_power;
