//! Fails a node when one of its long-lived tasks ends unexpectedly. Tokio only drops such a task, and the node would
//! run on without that part.

use futures_util::FutureExt;
use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// Holds the reason why a node must exit. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Supervisor {
    failure: watch::Sender<Option<String>>,
    expects_ends: Arc<AtomicBool>,
}

impl Supervisor {
    /// Wraps a task that runs until the node stops. A panic or an earlier return fails the node.
    pub fn lasting<F: Future>(&self, name: &'static str, task: F) -> impl Future<Output = ()> + use<F> {
        let supervisor = self.clone();
        self.finite(name, task).map(move |()| supervisor.ended(name))
    }

    /// Wraps a task that may finish its work. Only a panic fails the node.
    pub fn finite<F: Future>(&self, name: &'static str, task: F) -> impl Future<Output = ()> + use<F> {
        let supervisor = self.clone();
        AssertUnwindSafe(task).catch_unwind().map(move |result| {
            if let Err(panic) = result {
                supervisor.panicked(name, &*panic);
            }
        })
    }

    pub(crate) fn panicked(&self, name: &str, panic: &(dyn Any + Send)) {
        let text = panic.downcast_ref::<&str>().copied();
        let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        self.fail(format!("the task '{name}' panicked: {}", text.unwrap_or("no message")));
    }

    fn ended(&self, name: &str) {
        if !self.expects_ends.load(Ordering::Acquire) {
            self.fail(format!("the task '{name}' ended unexpectedly"));
        }
    }

    /// Lets all tasks return, because the node is stopping.
    pub fn expect_ends(&self) {
        self.expects_ends.store(true, Ordering::Release);
    }

    /// Reports a fatal error. Only the first one is kept.
    pub(crate) fn fail(&self, why: String) {
        self.expect_ends();
        tracing::error!("stopping: {why}");
        self.failure.send_if_modified(|failure| {
            let is_first = failure.is_none();
            failure.get_or_insert(why);
            is_first
        });
    }

    /// Waits for a fatal error and returns it.
    pub(crate) async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        // `self` holds the sender, so the channel is open.
        failure.wait_for(Option::is_some).await.ok().and_then(|why| why.clone()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_unexpected_ends_fail_the_node() {
        let failure = |supervisor: &Supervisor| supervisor.failed().now_or_never();
        let supervisor = Supervisor::default();
        supervisor.finite("done", async {}).await;
        assert_eq!(failure(&supervisor), None);
        supervisor.lasting("loop", async {}).await;
        assert_eq!(failure(&supervisor).unwrap(), "the task 'loop' ended unexpectedly");

        let supervisor = Supervisor::default();
        supervisor.expect_ends();
        supervisor.lasting("loop", async {}).await;
        assert_eq!(failure(&supervisor), None);
        supervisor.finite("job", async { panic!("index {}", 7) }).await;
        assert_eq!(failure(&supervisor).unwrap(), "the task 'job' panicked: index 7");
    }
}
