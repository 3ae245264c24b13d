//! Memory budgets shared by all client connections, so that together they cannot exhaust memory.
//!
//! Memory is charged before it is allocated, and the resulting [`Charge`] releases the bytes when dropped.
//! When a budget is full, the caller decides whether to queue, to refuse the request, or to stop reading the
//! connection.
//!
//! Growing charges must not deadlock by waiting for each other. So one charge at a time, in FIFO order, may
//! exceed the budget (the *overdraft*), which lets it finish and release its bytes. A budget is therefore
//! exceeded by at most one frame, body or reply, and none of these is ever too large to be admitted.

use crate::util::counter::Counter;
use bytes::Bytes;
use raft::WarnLimit;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// The granularity of accounting.
const UNIT_BYTES: usize = 1 << 10;
/// Frames and replies up to this size have separate budgets, so that large ones cannot starve them.
pub(crate) const SMALL_BYTES: usize = 64 << 10;
/// Bytes that a connection may buffer in each direction without a charge, so that lookups, heartbeats and
/// their replies never wait for a budget.
pub(crate) const FREE_BYTES: usize = 32 << 10;

/// Returns whether a reply body carries its own charge. The service charges such bodies, and the connection
/// charges everything else.
pub(crate) fn has_own_charge(body: &[u8]) -> bool {
    body.len() > SMALL_BYTES
}

/// Limits on the bytes that all client connections may hold together, by purpose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BudgetLimits {
    /// Partially received frames. Above this limit, connections with such frames are not read.
    pub incomplete_frames: usize,
    /// Registrations being parsed, compared or proposed, by decompressed size. Above this limit, they wait
    /// until their deadlines. With much more concurrency, each would be so slow that none finished in time.
    pub parsed_registrations: usize,
    /// Replies that peers have not read yet. Above this limit, connections with such replies are not read,
    /// and large replies are not encoded.
    pub unsent_replies: usize,
}

impl Default for BudgetLimits {
    fn default() -> Self {
        Self { incomplete_frames: 256 << 20, parsed_registrations: 16 << 20, unsent_replies: 512 << 20 }
    }
}

/// All budgets of a node.
#[derive(Debug)]
pub struct Budgets {
    /// Partially received frames.
    pub frames: Arc<Budget>,
    /// Partially received frames of up to 64 KiB.
    pub small_frames: Arc<Budget>,
    /// Replaces both frame budgets for peers that have not proven write permission, so that they cannot delay
    /// brokers' frames.
    pub unproven_frames: Arc<Budget>,
    /// Large frames from writers, charged by their declared length from before they are read until they are
    /// answered. This only throttles: a frame that has waited too long is read without a charge.
    pub bodies: Arc<Budget>,
    /// Registrations being parsed, compared or proposed, charged by their decompressed size.
    pub registrations: Arc<Budget>,
    /// Reply bodies over 64 KiB, from before they are encoded until they are sent.
    pub replies: Arc<Budget>,
    /// Other unsent replies.
    pub small_replies: Arc<Budget>,
}

impl Budgets {
    /// Creates empty budgets. One eighth of the frame and reply limits is reserved for small frames and
    /// replies.
    #[must_use]
    pub fn new(limits: &BudgetLimits) -> Self {
        let frames = limits.incomplete_frames;
        let replies = limits.unsent_replies;
        Self {
            frames: Budget::new("frames", frames - frames / 8),
            small_frames: Budget::new("small_frames", frames / 8),
            unproven_frames: Budget::new("unproven_frames", frames / 4),
            bodies: Budget::new("bodies", limits.parsed_registrations),
            registrations: Budget::new("registrations", limits.parsed_registrations),
            replies: Budget::new("replies", replies - replies / 8),
            small_replies: Budget::new("small_replies", replies / 8),
        }
    }

    /// Returns all budgets, for metrics.
    #[must_use]
    pub fn all(&self) -> [&Budget; 7] {
        [
            &self.frames,
            &self.small_frames,
            &self.unproven_frames,
            &self.bodies,
            &self.registrations,
            &self.replies,
            &self.small_replies,
        ]
    }
}

/// A shared allowance of bytes.
#[derive(Debug)]
pub struct Budget {
    /// The budget's name in logs and metrics.
    pub kind: &'static str,
    units_max: usize,
    units_left: Arc<Semaphore>,
    /// A single permit that allows its holder to exceed the budget.
    overdraft: Arc<Semaphore>,
    overdraft_units: Counter,
    /// Charges that had to wait.
    pub waited: Counter,
    /// Charges that were refused.
    pub refused: Counter,
    warnings: WarnLimit,
}

impl Budget {
    fn new(kind: &'static str, bytes_max: usize) -> Arc<Self> {
        let units_max = bytes_max.div_ceil(UNIT_BYTES).min(u32::MAX as usize);
        Arc::new(Self {
            kind,
            units_max,
            units_left: Arc::new(Semaphore::new(units_max)),
            overdraft: Arc::new(Semaphore::new(1)),
            overdraft_units: Counter::default(),
            waited: Counter::default(),
            refused: Counter::default(),
            warnings: WarnLimit::new(),
        })
    }

    /// Returns the bytes currently charged.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let used = self.units_max - self.units_left.available_permits().min(self.units_max);
        (used as u64 + self.overdraft_units.get()) * UNIT_BYTES as u64
    }

    /// Returns the limit in bytes.
    #[must_use]
    pub fn bytes_max(&self) -> u64 {
        (self.units_max * UNIT_BYTES) as u64
    }

    /// Charges bytes if they fit.
    pub(crate) fn try_charge(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let mut charge = Charge::none(self);
        charge.try_grow_to(bytes).then_some(charge)
    }

    /// Like [`Budget::try_charge`], but counts a refusal on failure.
    pub(crate) fn charge_or_refuse(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let charge = self.try_charge(bytes);
        if charge.is_none() {
            self.refuse();
        }
        charge
    }

    /// Counts and logs a wait for capacity.
    pub(crate) fn wait(&self) {
        self.waited.add_one();
        self.warn();
    }

    /// Counts and logs a request that is refused with SYSTEM_BUSY for lack of capacity.
    pub(crate) fn refuse(&self) {
        self.refused.add_one();
        self.warn();
    }

    fn warn(&self) {
        if let Some(held_back) = self.warnings.allow() {
            let (kind, limit) = (self.kind, self.bytes_max());
            tracing::warn!(kind, limit, held_back, "a budget is full: requests wait, or get SYSTEM_BUSY");
        }
    }

    /// Charges bytes, waiting in FIFO order until they fit or the overdraft becomes available.
    pub(crate) async fn charge(self: Arc<Self>, bytes: usize) -> Charge {
        if let Some(charge) = self.try_charge(bytes) {
            return charge;
        }
        self.wait();
        let mut charge = Charge::none(&self);
        let units = bytes.div_ceil(UNIT_BYTES);
        let fits = u32::try_from(units).ok().filter(|_| units <= self.units_max);
        let overdraft = Arc::clone(&self.overdraft).acquire_owned();
        if let Some(units) = fits {
            let left = Arc::clone(&self.units_left).acquire_many_owned(units);
            tokio::select! {
                biased;
                units = left => charge.units = units.ok(),
                overdraft = overdraft => charge.overdraft = overdraft.ok().map(|permit| (permit, 0)),
            }
        } else {
            charge.overdraft = overdraft.await.ok().map(|permit| (permit, 0));
        }
        charge.try_grow_to(bytes);
        charge
    }

    /// Like [`Budget::charge`], but counts a refusal and returns `None` if the deadline passes first.
    pub(crate) async fn charge_by(self: &Arc<Self>, deadline: Instant, bytes: usize) -> Option<Charge> {
        let charged = timeout_at(deadline, Arc::clone(self).charge(bytes)).await.ok();
        if charged.is_none() {
            self.refuse();
        }
        charged
    }
}

/// Bytes reserved from a budget, released on drop.
#[derive(Debug)]
pub(crate) struct Charge {
    budget: Arc<Budget>,
    units: Option<OwnedSemaphorePermit>,
    /// The overdraft permit, and the number of units charged beyond the budget.
    overdraft: Option<(OwnedSemaphorePermit, usize)>,
}

impl Charge {
    fn none(budget: &Arc<Budget>) -> Self {
        Self { budget: Arc::clone(budget), units: None, overdraft: None }
    }

    fn units(&self) -> usize {
        let within = self.units.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        within + self.overdraft.as_ref().map_or(0, |(_, units)| *units)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.units() * UNIT_BYTES
    }

    /// Grows the charge to a total of `bytes`, and returns whether that fit. Never shrinks the charge.
    pub(crate) fn try_grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.div_ceil(UNIT_BYTES).saturating_sub(self.units());
        if more == 0 {
            return true;
        }
        if let Some((_, units)) = &mut self.overdraft {
            *units += more;
            self.budget.overdraft_units.add(more as u64);
            return true;
        }
        let Ok(wanted) = u32::try_from(more) else { return false };
        let Ok(permit) = Arc::clone(&self.budget.units_left).try_acquire_many_owned(wanted) else {
            return false;
        };
        self.add(permit);
        true
    }

    /// Absorbs another charge against the same budget.
    pub(crate) fn merge(&mut self, mut other: Self) {
        if let Some(permit) = other.units.take() {
            self.add(permit);
        }
        if self.overdraft.is_none() {
            self.overdraft = other.overdraft.take();
        }
    }

    fn add(&mut self, permit: OwnedSemaphorePermit) {
        match &mut self.units {
            Some(units) => units.merge(permit),
            none => *none = Some(permit),
        }
    }

    /// Releases anything charged in excess of `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let mut less = self.units().saturating_sub(bytes.div_ceil(UNIT_BYTES));
        if let Some((_, units)) = &mut self.overdraft {
            let beyond = less.min(*units);
            *units -= beyond;
            less -= beyond;
            self.budget.overdraft_units.sub(beyond as u64);
        }
        if let Some(units) = &mut self.units {
            drop(units.split(less.min(units.num_permits())));
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let Some((_, units)) = &self.overdraft {
            self.budget.overdraft_units.sub(*units as u64);
        }
    }
}

/// Wraps `bytes` so that `guard` is dropped together with their last clone.
pub(crate) fn hold(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    struct Guarded<G>(Bytes, #[allow(dead_code, reason = "held only to be dropped")] G);
    impl<G> AsRef<[u8]> for Guarded<G> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    Bytes::from_owner(Guarded(bytes, guard))
}

#[cfg(test)]
mod tests;
