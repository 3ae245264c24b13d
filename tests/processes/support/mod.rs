//! Helpers that the tests of all subjects share. `tests/smoke` uses them too.

pub(crate) mod binary;
pub(crate) mod client;
pub(crate) mod examples;
mod http;
pub(crate) mod leases;
pub(crate) mod operator;
mod ports;
pub(crate) mod process;
pub(crate) mod repository;
pub(crate) mod runbook_commands;
pub(crate) mod sample_data;
pub(crate) mod tcp_proxy;
pub(crate) mod transcript;
