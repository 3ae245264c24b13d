//! Paces the changes that a run makes to a user's cluster, so that they do not push its real events out of the history.

use crate::tools::chaos::history::{Micros, SECOND};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Half of an allowance is available by this time. The rest is spread over a run of any length.
const HALF_AFTER: Micros = 60 * SECOND;

/// A number of changes.
pub(super) struct Allowance {
    /// `None` is unlimited.
    total: Option<u64>,
    spent: AtomicU64,
}

impl Allowance {
    pub(super) fn new(total: Option<u64>) -> Self {
        Self { total, spent: AtomicU64::new(0) }
    }

    /// Returns whether one more change may be made at `now`, and counts it.
    pub(super) fn take(&self, now: Micros) -> bool {
        let available = self.total.map_or(u64::MAX, |total| 1 + total * now / (now + HALF_AFTER));
        self.spent.try_update(Relaxed, Relaxed, |spent| (spent < available).then_some(spent + 1)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowance_lasts_for_a_run_of_any_length() {
        let allowance = Allowance::new(Some(100));
        let taken = |now| (0..1000).filter(|_| allowance.take(now)).count();
        assert_eq!([0, HALF_AFTER, HALF_AFTER, 1000 * HALF_AFTER].map(taken), [1, 50, 0, 49]);
        assert!((0..1000).all(|_| Allowance::new(None).take(0)));
    }
}
