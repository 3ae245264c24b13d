//! A lock-free latency histogram.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Upper bounds of the buckets in microseconds, ranging from a lookup to a snapshot over a slow link.
const BOUNDS_US: [u64; 20] = [
    10,
    25,
    100,
    250,
    500,
    1_000,
    2_500,
    5_000,
    10_000,
    25_000,
    50_000,
    100_000,
    250_000,
    500_000,
    1_000_000,
    2_500_000,
    5_000_000,
    10_000_000,
    30_000_000,
    120_000_000,
];

/// A histogram of durations. Recording is thread-safe, lock-free and does not allocate.
#[derive(Debug, Default)]
pub struct Histogram {
    counts: [AtomicU64; BOUNDS_US.len() + 1],
    /// Nanoseconds would overflow within a year with a thousand requests in flight.
    sum_us: AtomicU64,
}

impl Histogram {
    /// Records a duration.
    pub fn record(&self, took: Duration) {
        self.record_many(took, 1);
    }

    /// Records the same duration `times` times.
    pub fn record_many(&self, took: Duration, times: u64) {
        let us = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX).saturating_add(500) / 1_000;
        let bucket = BOUNDS_US.iter().take_while(|bound| **bound < us).count();
        if let Some(count) = self.counts.get(bucket) {
            count.fetch_add(times, Relaxed);
        }
        self.sum_us.fetch_add(us.saturating_mul(times), Relaxed);
    }

    /// Returns each bucket's upper bound in seconds and its count, which is not cumulative.
    pub fn buckets(&self) -> impl Iterator<Item = (f64, u64)> {
        let bounds = BOUNDS_US.iter().map(|us| *us as f64 / 1e6).chain([f64::INFINITY]);
        bounds.zip(self.counts.iter().map(|count| count.load(Relaxed)))
    }

    /// Returns the number of recorded durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets().map(|(_, count)| count).sum()
    }

    /// Returns the sum of all recorded durations.
    #[must_use]
    pub fn sum(&self) -> Duration {
        Duration::from_micros(self.sum_us.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_upper_bounds_are_inclusive() {
        let histogram = Histogram::default();
        histogram.record_many(Duration::from_nanos(900), 3);
        for us in [1_000, 1_001, 3_600_000_000] {
            histogram.record(Duration::from_micros(us));
        }
        let used: Vec<_> = histogram.buckets().filter(|(_, count)| *count > 0).collect();
        assert_eq!(used, [(0.000_01, 3), (0.001, 1), (0.0025, 1), (f64::INFINITY, 1)]);
        assert_eq!((histogram.count(), histogram.sum()), (6, Duration::from_micros(3_600_002_004)));
    }
}
