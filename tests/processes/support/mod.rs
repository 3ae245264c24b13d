//! Helpers that the tests of all subjects share.

pub(crate) mod binary;
pub(crate) mod client;
pub(crate) mod leases;
pub(crate) mod operator;
mod ports;
pub(crate) mod process;
pub(crate) mod runbook_commands;
pub(crate) mod tcp_proxy;
