//! Whether this node still waits for the brokers of the nameservers that it replaces (`adoptFrom`).

use crate::remoting::protocol::Request;
use arc_swap::ArcSwapOption;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// While a node waits, it takes registrations and other writes, and shows none of its routes: they lack brokers.
#[derive(Debug)]
pub struct Adoption {
    waiting: AtomicBool,
    alert: ArcSwapOption<String>,
}

impl Adoption {
    pub(super) fn new(waiting: bool) -> Self {
        Self { waiting: AtomicBool::new(waiting), alert: ArcSwapOption::empty() }
    }

    /// Whether this node waits. Takes no lock.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.waiting.load(Ordering::Acquire)
    }

    /// What is missing, for an operator; also after the wait has run out.
    #[must_use]
    pub fn alert(&self) -> Option<String> {
        self.alert.load().as_deref().cloned()
    }

    pub(crate) fn set_alert(&self, text: Option<String>) {
        self.alert.store(text.map(Arc::new));
    }

    pub(crate) fn end_wait(&self) {
        self.waiting.store(false, Ordering::Release);
    }

    /// Brokers ask for their version before they register, and operators bring settings and KV entries meanwhile.
    pub(super) fn refuses(&self, read: &Request<'_>) -> bool {
        self.is_waiting()
            && !matches!(
                read,
                Request::QueryDataVersion(_) | Request::GetConfig | Request::GetKv(_) | Request::ListKv(_)
            )
    }
}
