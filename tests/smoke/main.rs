//! The tests with real processes that a plain `cargo test` runs: Java's recordings, and what a new user tries first. All
//! others are in `tests/processes`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "process timeouts use real time")]

mod backup;
mod chaos_script;
mod recordings;
mod restart;
#[path = "../processes/support/mod.rs"]
#[expect(dead_code, reason = "`tests/processes` uses the rest")]
mod support;
mod tour;

use support::{binary, client, examples, process, repository, runbook_commands, sample_data, transcript};
