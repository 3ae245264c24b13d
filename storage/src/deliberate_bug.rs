//! Deliberate bugs, which prove that the simulation catches what it claims to (`docs/design/deliberate-bugs.md`).
//!
//! Only the feature `test-kit` has the switch, and only dev-dependencies enable that. Otherwise [`Bug::is_on`] is the
//! constant `false`. The switch is a function call, so no flag, variable or request can reach it in any build.

/// A bug that a test can switch on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// The leader acknowledges KV writes as soon as it has proposed them.
    AcknowledgeBeforeQuorum,
    /// The leader answers that a write changes nothing without confirming that it still leads.
    NoOpOnLease,
    /// The route cache ignores changes of brokers and topics.
    StaleRouteCache,
    /// No registration counts as late.
    LateRegistration,
    /// A removal applies to whichever process has the broker's address now.
    RemovalWithoutIncarnation,
    /// Liveness is not told of closed connections.
    LostDisconnect,
    /// The log acknowledges votes without a sync.
    SkippedVoteSync,
}

#[cfg(feature = "test-kit")]
thread_local! {
    static ON: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(feature = "test-kit")]
impl Bug {
    /// Switches it on for the current thread, on which a simulation runs all its nodes.
    pub fn switch_on(self) {
        ON.set(Some(self));
    }

    /// Whether the current thread has switched it on.
    #[must_use]
    pub fn is_on(self) -> bool {
        ON.get() == Some(self)
    }
}

#[cfg(not(feature = "test-kit"))]
impl Bug {
    /// Never, in this build.
    #[must_use]
    pub const fn is_on(self) -> bool {
        false
    }
}
