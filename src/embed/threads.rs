//! The threads of an embedded node. With runtimes of its own, it stops cleanly even if the program's runtime is
//! gone, and it can be killed with all its tasks.

use super::access::Access;
use super::{Error, log_context};
use crate::node::{Listeners, RunningNode};
use crate::rocketmq_port::{IO_EVENTS_MAX, Port};
use crate::run::{Launch, consensus_runtime};
use crate::util::advice;
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tempfile::TempDir;
use tokio::runtime::Builder;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// How long a stopped node waits for its blocking work, which may hang on a disk or a resolver.
const BLOCKING_WAIT: Duration = Duration::from_secs(10);

/// What a node runs with, besides its settings.
#[derive(Default)]
pub(super) struct Resources {
    /// The number of threads that serve requests.
    pub(super) workers: usize,
    /// The RocketMQ, peer and HTTP ports, if they are already bound.
    pub(super) reserved: Option<[Port; 3]>,
    /// Kept until the node has stopped.
    pub(super) directory: Option<Arc<TempDir>>,
}

#[derive(Clone, Default)]
struct Signals {
    stop: CancellationToken,
    kill: CancellationToken,
}

/// Stops the node in the background when dropped.
pub(super) struct Threads {
    signals: Signals,
    main: Mutex<Option<JoinHandle<()>>>,
}

impl Threads {
    /// Calls `started` once the node runs, or drops it if the start fails.
    pub(super) fn spawn(
        launch: Launch,
        resources: Resources,
        started: impl FnOnce(&RunningNode) + Send + 'static,
    ) -> Result<(Self, Access), Error> {
        let (end, ending) = watch::channel(None);
        let (access, signals) = (Access::new(ending), Signals::default());
        let id = launch.config.node.node_id;
        let enter = log_context::entry(id);
        let main = thread::Builder::new().name(format!("namesrv-{id}")).spawn({
            let (access, signals) = (access.clone(), signals.clone());
            move || {
                enter();
                let result = run(launch, resources, &access, &signals, enter, started);
                log_context::leave();
                end.send_replace(Some(result));
            }
        });
        Ok((Self { signals, main: Mutex::new(Some(main.map_err(no_thread)?)) }, access))
    }

    /// Begins a graceful stop.
    pub(super) fn stop(&self) {
        self.signals.stop.cancel();
    }

    /// Drops all tasks of the node, and blocks until its ports and files are closed.
    pub(super) fn kill(&self) {
        self.signals.kill.cancel();
        if let Some(main) = self.main.lock().take() {
            // `Access` reports a panic.
            drop(main.join());
        }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.stop();
    }
}

fn run(
    mut launch: Launch,
    resources: Resources,
    access: &Access,
    signals: &Signals,
    enter: impl Fn() + Clone + Send + Sync + 'static,
    started: impl FnOnce(&RunningNode),
) -> Result<(), Error> {
    let Resources { workers, reserved, directory } = resources;
    let mut builder = Builder::new_multi_thread();
    builder.thread_name(thread::current().name().unwrap_or_default()).on_thread_stop(log_context::leave);
    builder.max_io_events_per_tick(IO_EVENTS_MAX);
    let runtime = builder.worker_threads(workers).on_thread_start(enter.clone()).enable_all().build();
    let runtime = runtime.map_err(no_thread)?;
    let consensus = consensus_runtime::build(&mut builder, enter)?;
    launch.host.consensus = Some(consensus.handle().clone());
    launch.log_warnings();
    let result = runtime.block_on(async {
        let listeners = reserved.map_or_else(|| launch.bind(), Listeners::on)?;
        // The host program controls the limit, so do not raise it.
        let open_files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let running = launch.run(listeners, open_files, signals.stop.cancelled(), |running| {
            access.open(running);
            started(running);
        });
        let result = signals.kill.run_until_cancelled(Box::pin(running)).await;
        access.close().await;
        result.unwrap_or(Ok(()))
    });
    // Raft first, so that a killed node tells no other that its brokers have disconnected.
    consensus.shutdown_timeout(BLOCKING_WAIT);
    runtime.shutdown_timeout(BLOCKING_WAIT);
    drop(directory);
    Ok(result?)
}

fn no_thread(error: io::Error) -> Error {
    Error::Failed(advice::no_thread(&error))
}
