//! Black-box tests of the real binary: its output, responses and exit codes, and how a cluster behaves when
//! processes are killed, paused or partitioned.
//!
//! They take long, so they run only when named: `cargo test --workspace --test processes`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "process timeouts use real time")]
#![allow(clippy::print_stdout, reason = "ignored tests print what they measured")]

mod brokers;
mod cli;
mod cluster;
mod compatibility;
mod controller;
mod docs;
mod limits;
mod monitoring;
mod node;
mod openapi;
mod operations;
mod recovery;
mod security;
mod support;
mod tools;

use support::{
    binary, client, examples, leases, operator, process, repository, runbook_commands, sample_data,
    tcp_proxy, transcript,
};
