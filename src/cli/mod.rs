//! The operator's commands, with one module per subcommand, and what they share. The `data` commands work on files, and
//! the rest are clients of running nodes. [`program`](crate::program) lists them.

pub(crate) mod alerts;
pub(crate) mod arguments;
pub(crate) mod brokers;
pub(crate) mod cause;
mod changes;
pub(crate) mod client;
pub(crate) mod clients;
pub(crate) mod cluster_status;
pub(crate) mod compare;
pub(crate) mod controller;
pub(crate) mod data;
pub(crate) mod debug;
pub(crate) mod discovery;
pub(crate) mod docs;
pub(crate) mod drain;
pub(crate) mod export;
pub(crate) mod failure;
pub(crate) mod http;
pub(crate) mod identity;
pub(crate) mod kv;
pub(crate) mod lockouts;
pub(crate) mod members;
pub(crate) mod one_cluster;
pub(crate) mod operate;
pub(crate) mod output;
pub(crate) mod route;
pub(crate) mod settings;
pub(crate) mod status;
pub(crate) mod target;
pub(crate) mod token;
pub(crate) mod topics;
pub(crate) mod transfer;
pub(crate) mod users;
pub(crate) mod views;
pub(crate) mod watch;
pub(crate) mod why;

pub(crate) use failure::Failure;

/// Resolves on Ctrl-C or SIGTERM.
pub(crate) async fn stop_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        drop(tokio::signal::ctrl_c().await);
        return;
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => tracing::info!("stopping: SIGINT (Ctrl-C)"),
        _ = terminate.recv() => tracing::info!("stopping: SIGTERM"),
    }
}
