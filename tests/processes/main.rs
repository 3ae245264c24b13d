//! Black-box tests of the real binary: its output, responses and exit codes, and how a cluster behaves when
//! processes are killed, paused or partitioned.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "process timeouts use real time")]
#![allow(clippy::print_stdout, reason = "ignored tests print what they measured")]

mod acting_master;
mod addresses;
mod adoption;
mod backup;
mod bench;
mod binary;
mod budgets;
mod chaos;
mod client;
mod client_port;
mod cluster_status;
mod commands;
mod compatibility;
mod conflicts;
mod controller;
mod debug_bundle;
mod deleted_files;
mod dev;
mod dns;
mod docs;
mod drop_in;
mod fixture;
mod footprint;
mod full_disk;
mod graceful_stop;
mod identity;
mod joining_nodes;
mod leader_changes;
mod leases;
mod log_lines;
mod logging;
mod lost_broker_connections;
mod maintenance;
mod mass_eviction_guard;
mod member_addresses;
mod metrics;
mod open_files;
mod openapi;
mod operations;
mod operator;
mod ordinary_hosts;
mod partitions;
mod paused_nodes;
mod play;
mod pods;
mod process;
mod recordings;
mod recover;
mod registration_load;
mod replacement;
mod runbook_commands;
mod scheduled_backups;
mod scripts;
mod security;
mod serving;
mod settings;
mod shortages;
mod stale_nodes;
mod starting;
mod tcp_proxy;
mod ten_thousand_clients;
mod truthful_commands;
mod watch;
