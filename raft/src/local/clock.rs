//! The wall clock that the members agree on.
//!
//! One node stamps an election or an acknowledgment, and others later judge its age. If each used its own clock,
//! one wrong clock would make them disagree. So all use the median of the members' clocks.

use crate::api::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use storage::runtime::Runtime;

/// Smaller differences change no verdict much, and are left alone.
const TOLERANCE_MS: u64 = 5_000;

/// A [`Runtime`] whose clock is corrected to the median.
pub(crate) struct AgreedClock {
    own: Arc<dyn Runtime>,
    correction_ms: AtomicI64,
}

impl AgreedClock {
    pub(crate) fn new(own: Arc<dyn Runtime>) -> Self {
        Self { own, correction_ms: AtomicI64::new(0) }
    }

    /// This machine's clock, without the correction.
    pub(crate) fn own_unix_ms(&self) -> u64 {
        self.own.unix_ms()
    }

    /// Takes how far each member's clock is ahead of this one. Returns an alert if most of them differ.
    pub(crate) fn update(&self, offsets_ms: &BTreeMap<NodeId, i64>) -> Option<String> {
        let mut all: Vec<i64> = offsets_ms.values().copied().chain([0]).collect();
        all.sort_unstable();
        // Of two medians, take the nearer one: a tie is no evidence against this clock.
        let medians = all.get((all.len() - 1) / 2..=all.len() / 2).unwrap_or_default();
        let median = medians.iter().copied().min_by_key(|ms| ms.unsigned_abs()).filter(|ms| differs(*ms));
        self.correction_ms.store(median.unwrap_or(0), Ordering::Relaxed);

        let describe = |(id, ms): (&NodeId, &i64)| {
            format!(
                "{} s {} node {id}",
                ms.unsigned_abs() / 1_000,
                if *ms > 0 { "behind" } else { "ahead of" }
            )
        };
        let differing: Vec<_> = offsets_ms.iter().filter(|(_, ms)| differs(**ms)).map(describe).collect();
        (2 * differing.len() > offsets_ms.len()).then(|| {
            format!("this node's clock is {}. Check the time synchronization", differing.join(" and "))
        })
    }
}

fn differs(offset_ms: i64) -> bool {
    offset_ms.unsigned_abs() > TOLERANCE_MS
}

impl Runtime for AgreedClock {
    fn unix_ms(&self) -> u64 {
        self.own.unix_ms().saturating_add_signed(self.correction_ms.load(Ordering::Relaxed))
    }

    fn random_u64(&self) -> u64 {
        self.own.random_u64()
    }

    fn random_id(&self) -> u128 {
        self.own.random_id()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::runtime::SystemRuntime;

    #[test]
    fn majority_corrects_a_clock_and_a_tie_does_not() {
        let clock = AgreedClock::new(Arc::new(SystemRuntime));
        let after = |seconds: &[i64]| {
            let alert = clock.update(&(2..).zip(seconds.iter().map(|s| s * 1_000)).collect());
            (clock.correction_ms.load(Ordering::Relaxed) / 1_000, alert.is_some())
        };
        assert_eq!(after(&[60, 61]), (60, true));
        assert_eq!(after(&[]), (0, false));
        assert_eq!(after(&[4, 5]), (0, false));
        assert_eq!(after(&[0, -60]), (0, false), "the other node reports it");
        assert_eq!(after(&[-60]), (0, true));
        assert_eq!(after(&[-60, 60]), (0, true));
        assert_eq!(after(&[0, 0, 60, 60]), (0, false));
        assert_eq!(after(&[0, -60, -60, -60]), (-60, true));
    }
}
