//! The real node on simulated storage and networks, for this project's tests. Not API.

pub use crate::node::data_directory::{SharedLevel, directory_with_space};
pub use crate::run::assembly::{Assembled, Parts};
pub use crate::run::background::Outbox;
pub use crate::server::port::{ClientListener, ClientPort};

use crate::node::{NodeConfig, RunError, RunningNode};
use crate::run::assembly::{self, Machine};
use crate::run::consensus_runtime::ConsensusRuntime;
use crate::security::credentials::Credentials;
use std::sync::Arc;
use tokio::sync::watch;

/// Starts a node without an HTTP port or TLS, on the caller's single-threaded runtime.
///
/// # Errors
/// Raft cannot open the storage.
pub async fn assemble(config: &NodeConfig, parts: Parts<impl ClientPort>) -> Result<Assembled, RunError> {
    let machine = Machine {
        credentials: Arc::new(Credentials::unencrypted()),
        http_address: None,
        disk_free_bytes: watch::channel(None).1,
        consensus: &ConsensusRuntime::start(None)?,
    };
    assembly::assemble(config, parts, machine).await
}

/// Drains a node, as `POST /api/v1/drain` does.
///
/// # Errors
/// No other node is ready, or the node still leads.
pub async fn drain(running: &RunningNode, force: bool) -> Result<(), String> {
    running.drain(force, "test".into()).await
}

/// Undoes [`drain`].
pub async fn undrain(running: &RunningNode) {
    running.undrain("test".into()).await;
}
