//! Deliberate bugs that prove the simulation catches what it claims to (`docs/design/build.md`).
//!
//! They can be enabled only with the `test-kit` feature, which only dev-dependencies turn on. Without it,
//! [`Bug::is_on`] is the constant `false`. Enabling a bug takes a function call, so no flag, environment
//! variable or request can do it in any build.

/// A bug that a test can switch on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// The leader acknowledges KV writes as soon as it has proposed them.
    AcknowledgeBeforeQuorum,
    /// The leader reports a write as a no-op without confirming leadership.
    NoOpOnLease,
    /// The route cache ignores broker and topic changes.
    StaleRouteCache,
    /// Late registrations are not detected.
    LateRegistration,
    /// A removal ignores the incarnation and removes whichever process holds the broker's address.
    RemovalWithoutIncarnation,
    /// Liveness is not notified of closed connections.
    LostDisconnect,
    /// The log acknowledges votes without a sync.
    SkippedVoteSync,
    /// The log ignores a sync that fails.
    IgnoredSyncError,
    /// The controller elects replicas from outside the SyncStateSet.
    ElectionOutsideSet,
    /// The controller judges a master only by the heartbeats that the deciding node receives.
    OwnHeartbeatsOnly,
    /// A registration may claim id 0 against the controller's decision.
    RegistrationUndoesElection,
    /// A broker's registration ends the drain of its name.
    RegistrationEndsDrain,
    /// A stopping node shuts Raft down before it hands over.
    RaftStopsFirst,
    /// The leader raises the cluster version without the members that are down.
    RaiseWithoutAbsent,
    /// A restored cluster takes the controller's state in the backup for current.
    RestoreTrustsBackup,
    /// A topic change that no node received is never repaired.
    LostChangeStaysLost,
    /// The controller takes a member that has restarted for in sync.
    RestartIsTrusted,
    /// A registration is not repeated after an unknown outcome.
    UnknownOutcomeIsFinal,
    /// A connection stays settled although it sends another table under the same version.
    SecondTableIsIgnored,
    /// Only a connection's first registration opens a tally.
    TallyNeedsReconnect,
    /// A switchover takes the master's offset before the master is fenced.
    FenceEndsEarly,
    /// The set epoch does not rise for a newcomer that has died.
    DeadNewcomerIsAwaited,
    /// A broker counts as frozen although the probe could not connect to it.
    UnreachableIsFrozen,
    /// A suspension lasts although no node finds the master frozen.
    SuspensionNeedsNoWitness,
}

#[cfg(feature = "test-kit")]
thread_local! {
    static ON: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(feature = "test-kit")]
impl Bug {
    /// Enables the bug on the current thread. A simulation runs all its nodes on one thread.
    pub fn switch_on(self) {
        ON.set(Some(self));
    }

    /// Returns whether the bug is enabled on the current thread.
    #[must_use]
    pub fn is_on(self) -> bool {
        ON.get() == Some(self)
    }
}

#[cfg(not(feature = "test-kit"))]
impl Bug {
    /// Always `false` without the `test-kit` feature.
    #[must_use]
    pub const fn is_on(self) -> bool {
        false
    }
}
