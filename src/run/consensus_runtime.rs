//! A dedicated runtime for Raft, so that elections and heartbeats never wait behind client requests.

use crate::node::RunError;
use raft::{niceness, set_niceness};
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

/// Niceness of the consensus thread. Lowering it requires `CAP_SYS_NICE`.
const NICENESS: i32 = -10;

/// The runtime that Raft runs on.
pub(crate) struct ConsensusRuntime {
    /// `None` if the caller's runtime is single-threaded. Raft then shares that runtime.
    handle: Option<Handle>,
    /// Shut down on drop.
    runtime: Option<Runtime>,
}

/// Builds a runtime with one worker thread of high priority. Each of its threads first calls `on_start`.
pub(crate) fn build(
    builder: &mut Builder,
    on_start: impl Fn() + Send + Sync + 'static,
) -> Result<Runtime, RunError> {
    // The worker starts first. Blocking threads start later, and would inherit its priority.
    let own = niceness();
    let is_first = AtomicBool::new(true);
    builder
        .worker_threads(1)
        .thread_name("consensus")
        .on_thread_start(move || {
            on_start();
            let is_worker = is_first.swap(false, Ordering::Relaxed);
            set_niceness(if is_worker { NICENESS.min(own) } else { own });
        })
        .enable_all()
        .build()
        .map_err(|e| RunError::Failed(format!("failed to start the consensus thread: {e}")))
}

impl ConsensusRuntime {
    /// Starts a runtime, unless the caller provides one.
    pub(crate) fn start(provided: Option<Handle>) -> Result<Self, RunError> {
        if provided.is_some() || Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
            return Ok(Self { handle: provided, runtime: None });
        }
        let runtime = build(&mut Builder::new_multi_thread(), || ())?;
        Ok(Self { handle: Some(runtime.handle().clone()), runtime: Some(runtime) })
    }

    /// Runs a task to completion on this runtime.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, RunError> {
        let Some(runtime) = &self.handle else { return Ok(task.await) };
        runtime.spawn(task).await.map_err(|e| RunError::Failed(e.to_string()))
    }
}

impl Drop for ConsensusRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Work that blocks on a hung disk must not keep the process alive.
            runtime.shutdown_background();
        }
    }
}

/// Moves a listener to the current runtime.
pub(super) fn adopt(listener: TcpListener) -> Result<TcpListener, RunError> {
    let adopted = listener.into_std().and_then(TcpListener::from_std);
    adopted.map_err(|error| RunError::Listen(error.to_string()))
}
