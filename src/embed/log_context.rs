//! Puts a node's id on its log lines. The node's threads stay inside one span, which also covers the tasks that
//! openraft spawns.

use std::cell::RefCell;
use tracing::Span;
use tracing::dispatcher::{self, DefaultGuard};
use tracing::span::EnteredSpan;

thread_local! {
    static ENTERED: RefCell<Option<(EnteredSpan, DefaultGuard)>> = const { RefCell::new(None) };
}

/// Returns a function that puts its thread inside the node's span, under the caller's subscriber.
pub(super) fn entry(id: u64) -> impl Fn() + Clone + Send + Sync + 'static {
    // The highest level, so that the id stays when only errors are logged.
    let span: Span = tracing::error_span!(parent: None, "node", id);
    move || {
        let subscriber = span.with_subscriber(|(_, subscriber)| dispatcher::set_default(subscriber));
        ENTERED.set(subscriber.map(|subscriber| (span.clone().entered(), subscriber)));
    }
}

/// Call this before a thread ends, while the subscriber's own thread-locals still exist.
pub(super) fn leave() {
    ENTERED.take();
}
