//! A reference to a node that holds none of its resources once it has stopped.

use super::Error;
use crate::api::StatusView;
use crate::node::RunningNode;
use futures_util::FutureExt;
use parking_lot::RwLock;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

/// The result of a node's run, once it has released everything.
pub(super) type Ending = Option<Result<(), Error>>;

/// Does not keep the node running.
#[derive(Clone)]
pub(super) struct Access {
    state: Arc<RwLock<State>>,
    ending: watch::Receiver<Ending>,
}

#[derive(Default)]
struct State {
    running: Option<(Arc<RunningNode>, Handle)>,
    last_status: StatusView,
}

impl Access {
    pub(super) fn new(ending: watch::Receiver<Ending>) -> Self {
        Self { state: Arc::default(), ending }
    }

    /// Call this on the node's runtime.
    pub(super) fn open(&self, running: &RunningNode) {
        self.state.write().running = Some((Arc::new(running.clone()), Handle::current()));
    }

    /// Lets go of the node. Call this before its runtime shuts down.
    pub(super) async fn close(&self) {
        let Some(running) = self.read(RunningNode::clone) else { return };
        let status = running.status(false).await;
        let not_ready_because = Error::Stopped.to_string();
        let last_status = StatusView { ready: false, leading: false, not_ready_because, ..status };
        *self.state.write() = State { running: None, last_status };
    }

    /// Returns `None` if the node has stopped.
    pub(super) fn read<T>(&self, read: impl FnOnce(&RunningNode) -> T) -> Option<T> {
        self.state.read().running.as_ref().map(|(running, _)| read(running))
    }

    /// The status with which the node stopped.
    pub(super) fn last_status(&self) -> StatusView {
        self.state.read().last_status.clone()
    }

    /// Runs `work` on the node's runtime, so that it ends with the node. Work that does not wait stays on this
    /// thread.
    pub(super) async fn call<F>(&self, work: impl FnOnce(Arc<RunningNode>) -> F) -> Result<F::Output, Error>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let task = match &self.state.read().running {
            Some((running, runtime)) => {
                let _entered = runtime.enter();
                let mut work = Box::pin(work(Arc::clone(running)));
                if let Some(output) = (&mut work).now_or_never() {
                    return Ok(output);
                }
                Some(AbortOnDropHandle::new(runtime.spawn(work)))
            }
            None => None,
        };
        let Some(task) = task else { return Err(self.error().await) };
        match task.await {
            Ok(output) => Ok(output),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(self.error().await),
        }
    }

    /// Waits until the node has stopped.
    pub(super) async fn ended(&self) -> Result<(), Error> {
        let result =
            self.ending.clone().wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
        result.unwrap_or_else(|| Err(Error::Failed("the node's thread panicked".to_owned())))
    }

    /// Waits until the node has stopped, and returns the error for a request to it.
    pub(super) async fn error(&self) -> Error {
        self.ended().await.err().unwrap_or(Error::Stopped)
    }
}

pub(super) fn is_removed(running: &RunningNode) -> bool {
    running.node.state().borrow().phase == raft::Phase::Removed
}
