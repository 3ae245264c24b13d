//! The age of the oldest committed entry that this node has not applied.

use std::collections::VecDeque;
use std::time::Duration;

/// Resolution of the age.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Enough samples for nine hours. They occupy 1.5 MiB.
const SAMPLES_MAX: usize = 65_536;

#[derive(Default)]
pub(super) struct Backlog {
    now: Duration,
    /// Unapplied commit indexes in order, each with the time at which it was seen.
    samples: VecDeque<(Duration, u64)>,
}

impl Backlog {
    /// Advances by `elapsed`, and returns the time since this node learned that the oldest unapplied entry
    /// was committed.
    pub(super) fn age(&mut self, elapsed: Duration, committed: u64, applied: u64) -> Duration {
        self.now += elapsed;
        while self.samples.front().is_some_and(|(_, index)| *index <= applied) {
            self.samples.pop_front();
        }
        let is_full = self.samples.len() == SAMPLES_MAX;
        match self.samples.back_mut() {
            // The last sample then covers all later entries too.
            Some((_, index)) if is_full => *index = committed,
            Some((at, _)) if self.now < *at + SAMPLE_INTERVAL => {}
            _ if committed > applied => self.samples.push_back((self.now, committed)),
            _ => {}
        }
        self.samples.front().map_or(Duration::ZERO, |(at, _)| self.now - *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(250);

    #[test]
    fn a_high_commit_rate_is_not_a_backlog() {
        let mut backlog = Backlog::default();
        for index in 1..200 {
            assert!(backlog.age(STEP, 1000 * index, 1000 * index - 1) < 2 * STEP);
        }
    }

    #[test]
    fn the_age_is_that_of_the_oldest_unapplied_entry() {
        let mut backlog = Backlog::default();
        for steps in 0..10_000 {
            let age = backlog.age(STEP, 100 + steps, 99);
            assert_eq!(age, STEP * u32::try_from(steps).unwrap());
        }
        // Apply everything that was committed up to a minute ago.
        let left = backlog.age(STEP, 10_100, 10_099 - 60_000 / STEP.as_millis() as u64);
        assert!(left > Duration::from_secs(59) && left < Duration::from_secs(61), "{left:?}");
        let left = backlog.age(STEP, 10_101, 10_099);
        assert!(left < 2 * SAMPLE_INTERVAL, "{left:?}");
        assert_eq!(backlog.age(STEP, 10_101, 10_101), Duration::ZERO);
    }

    #[test]
    fn memory_is_bounded_and_a_full_backlog_drains() {
        let mut backlog = Backlog::default();
        let mut committed = 0;
        for _ in 0..SAMPLES_MAX + 10 {
            committed += 1;
            backlog.age(SAMPLE_INTERVAL, committed, 0);
        }
        assert_eq!(backlog.samples.len(), SAMPLES_MAX);
        let age = backlog.age(SAMPLE_INTERVAL, committed, committed - 1);
        assert!(age > 10 * SAMPLE_INTERVAL, "the age must not be underestimated");
        assert_eq!(backlog.age(SAMPLE_INTERVAL, committed, committed), Duration::ZERO);
    }
}
