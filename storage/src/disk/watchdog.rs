//! Detects a stalled disk. A thread outside the async runtime monitors the age of the oldest pending write.

use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The health of disk writes, from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum WriteLevel {
    /// Writes complete in time.
    #[default]
    Ok,
    /// A write has been pending for several election timeouts.
    Slow,
    /// A write has been pending for so long that the disk has probably failed.
    Dead,
}

/// Thresholds for the age of the oldest pending write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteLimits {
    /// Above this, the level is [`WriteLevel::Slow`]. Normally three election timeouts.
    pub slow: Duration,
    /// Above this, the level is [`WriteLevel::Dead`].
    pub dead: Duration,
}

impl WriteLimits {
    /// Derives the limits from the upper bound of the randomized election timeout.
    #[must_use]
    pub fn for_election_timeout(election_timeout: Duration) -> Self {
        let slow = election_timeout * 3;
        Self { slow, dead: slow.max(Duration::from_secs(30)) }
    }
}

/// If a tick is late by more than this, the process is assumed to have been paused.
const LATE_TICK: Duration = Duration::from_millis(200);

/// Number of pauses to remember. Forgetting one only makes a wait look longer, which is the safe direction.
const PAUSES_MAX: usize = 64;

/// Maps write latency to a [`WriteLevel`]. The caller supplies the time; the gauge never reads a clock.
///
/// Time during which the whole process was paused (stopped, suspended, or in a frozen container) is not the
/// disk's fault and is subtracted from the wait. The level recovers only after waits have stayed short for as
/// long as the `slow` threshold.
#[derive(Debug)]
pub struct WriteGauge {
    limits: WriteLimits,
    interval: Duration,
    level: WriteLevel,
    last_tick: Option<Duration>,
    /// End time and duration of each pause, oldest first.
    pauses: VecDeque<(Duration, Duration)>,
    short_since: Option<Duration>,
}

impl WriteGauge {
    /// Creates a gauge that the caller ticks every `interval`.
    #[must_use]
    pub fn new(limits: WriteLimits, interval: Duration) -> Self {
        Self {
            limits,
            interval,
            level: WriteLevel::Ok,
            last_tick: None,
            pauses: VecDeque::new(),
            short_since: None,
        }
    }

    /// Updates and returns the level, given how long the oldest write has been pending. `now` must come from
    /// a monotonic clock that keeps running while the process is stopped.
    pub fn tick(&mut self, now: Duration, oldest_wait: Option<Duration>) -> WriteLevel {
        self.note_pause(now);
        let wait = self.without_pauses(now, oldest_wait.unwrap_or_default());
        if wait > self.limits.dead {
            self.level = WriteLevel::Dead;
        } else if wait > self.limits.slow || self.level == WriteLevel::Dead {
            self.level = WriteLevel::Slow;
            self.short_since = None;
        } else if self.level == WriteLevel::Slow {
            self.recover(now, wait);
        }
        self.level
    }

    fn recover(&mut self, now: Duration, wait: Duration) {
        if wait > self.limits.slow / 2 {
            self.short_since = None;
            return;
        }
        let since = *self.short_since.get_or_insert(now);
        if now.saturating_sub(since) >= self.limits.slow {
            self.level = WriteLevel::Ok;
            self.short_since = None;
        }
    }

    fn note_pause(&mut self, now: Duration) {
        let Some(last) = self.last_tick.replace(now) else { return };
        let late = now.saturating_sub(last).saturating_sub(self.interval);
        if late > LATE_TICK {
            self.pauses.push_back((now, late));
        }
        while self.pauses.len() > PAUSES_MAX {
            self.pauses.pop_front();
        }
    }

    /// Returns the part of a wait during which the process was running.
    fn without_pauses(&self, now: Duration, wait: Duration) -> Duration {
        let began = now.saturating_sub(wait);
        let paused: Duration =
            self.pauses.iter().filter(|(end, _)| *end > began).map(|(_, length)| *length).sum();
        wait.saturating_sub(paused)
    }
}

/// A handle to the watchdog thread. Dropping it stops the thread.
#[derive(Debug)]
pub struct Watchdog {
    levels: watch::Receiver<WriteLevel>,
    /// Dropped to stop the thread.
    stop: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Watchdog {
    /// The default polling interval.
    pub const INTERVAL: Duration = Duration::from_millis(250);

    /// Starts the thread. `oldest_wait` is [`Log::oldest_wait`](crate::log::Log::oldest_wait) and must not
    /// block.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub fn start(
        limits: WriteLimits,
        oldest_wait: impl Fn() -> Option<Duration> + Send + 'static,
    ) -> io::Result<Self> {
        let begin = Instant::now();
        Self::start_with(limits, Self::INTERVAL, move || begin.elapsed(), oldest_wait)
    }

    /// Like [`Self::start`], with a custom interval and clock.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub fn start_with(
        limits: WriteLimits,
        interval: Duration,
        clock: impl Fn() -> Duration + Send + 'static,
        oldest_wait: impl Fn() -> Option<Duration> + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, levels) = watch::channel(WriteLevel::Ok);
        let (stop, stopped) = mpsc::channel();
        let mut gauge = WriteGauge::new(limits, interval);
        let thread = std::thread::Builder::new().name("disk-watchdog".to_owned()).spawn(move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                let level = gauge.tick(clock(), oldest_wait());
                sender.send_if_modified(|last| std::mem::replace(last, level) != level);
            }
        })?;
        Ok(Self { levels, stop: Some(stop), thread: Some(thread) })
    }

    /// Subscribes to level changes.
    #[must_use]
    pub fn levels(&self) -> watch::Receiver<WriteLevel> {
        self.levels.clone()
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the disk watchdog panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    const INTERVAL_MS: u64 = 100;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn limits() -> WriteLimits {
        WriteLimits::for_election_timeout(ms(500))
    }

    /// Ticks from `from_ms` to `to_ms` with one write pending since `since_ms`.
    fn hang(gauge: &mut WriteGauge, from_ms: u64, to_ms: u64, since_ms: u64) -> WriteLevel {
        let mut level = WriteLevel::Ok;
        for now in (from_ms..=to_ms).step_by(INTERVAL_MS as usize) {
            level = gauge.tick(ms(now), Some(ms(now - since_ms)));
        }
        level
    }

    fn idle(gauge: &mut WriteGauge, from_ms: u64, to_ms: u64) -> WriteLevel {
        let mut level = WriteLevel::Ok;
        for now in (from_ms..=to_ms).step_by(INTERVAL_MS as usize) {
            level = gauge.tick(ms(now), None);
        }
        level
    }

    #[test]
    fn limits_follow_the_election_timeout() {
        assert_eq!(limits(), WriteLimits { slow: ms(1_500), dead: ms(30_000) });
        assert_eq!(WriteLimits::for_election_timeout(ms(20_000)).dead, ms(60_000));
    }

    #[test]
    fn hung_write_becomes_slow_then_dead_until_it_ends() {
        let mut gauge = WriteGauge::new(limits(), ms(INTERVAL_MS));
        assert_eq!(hang(&mut gauge, 0, 1_500, 0), WriteLevel::Ok);
        assert_eq!(hang(&mut gauge, 1_600, 30_000, 0), WriteLevel::Slow);
        assert_eq!(hang(&mut gauge, 30_100, 30_100, 0), WriteLevel::Dead);
        assert_eq!(idle(&mut gauge, 30_200, 30_200), WriteLevel::Slow);
        assert_eq!(idle(&mut gauge, 30_300, 32_000), WriteLevel::Ok);
    }

    #[test]
    fn level_recovers_after_a_sustained_period_of_short_waits() {
        let mut gauge = WriteGauge::new(limits(), ms(INTERVAL_MS));
        assert_eq!(hang(&mut gauge, 0, 2_000, 0), WriteLevel::Slow);
        assert_eq!(idle(&mut gauge, 2_100, 2_500), WriteLevel::Slow);
        // Another write that takes 1 s restarts the recovery period.
        assert_eq!(hang(&mut gauge, 2_600, 3_600, 2_600), WriteLevel::Slow);
        assert_eq!(idle(&mut gauge, 3_700, 5_100), WriteLevel::Slow);
        assert_eq!(idle(&mut gauge, 5_200, 5_200), WriteLevel::Ok);
    }

    #[test]
    fn many_quick_writes_are_fine() {
        let mut gauge = WriteGauge::new(limits(), ms(INTERVAL_MS));
        for now in (0..100_000).step_by(100) {
            assert_eq!(gauge.tick(ms(now), Some(ms(now % 700))), WriteLevel::Ok);
        }
    }

    #[test]
    fn a_pause_of_the_process_is_not_a_hung_disk() {
        let mut gauge = WriteGauge::new(limits(), ms(INTERVAL_MS));
        hang(&mut gauge, 0, 500, 0);
        // The process is stopped for a minute with a write in flight.
        assert_eq!(gauge.tick(ms(60_600), Some(ms(60_600))), WriteLevel::Ok);
        // The next write was also queued before the pause.
        assert_eq!(gauge.tick(ms(60_700), Some(ms(60_300))), WriteLevel::Ok);
        // Nothing is subtracted for a write queued after the pause.
        assert_eq!(hang(&mut gauge, 60_800, 62_600, 60_700), WriteLevel::Slow);
    }

    #[tokio::test]
    async fn thread_reports_levels_and_exits_on_drop() {
        let wait_ms = Arc::new(AtomicU64::new(0));
        let now_ms = Arc::new(AtomicU64::new(0));
        let clock = now_ms.clone();
        let source = wait_ms.clone();
        let watchdog = Watchdog::start_with(
            limits(),
            ms(1),
            move || ms(clock.fetch_add(1, Ordering::Relaxed)),
            move || Some(ms(source.load(Ordering::Relaxed))),
        )
        .unwrap();
        let mut levels = watchdog.levels();
        assert_eq!(*levels.borrow_and_update(), WriteLevel::Ok);
        wait_ms.store(2_000, Ordering::Relaxed);
        levels.changed().await.unwrap();
        assert_eq!(*levels.borrow_and_update(), WriteLevel::Slow);
        wait_ms.store(31_000, Ordering::Relaxed);
        levels.changed().await.unwrap();
        assert_eq!(*levels.borrow_and_update(), WriteLevel::Dead);
        drop(watchdog);
        assert!(levels.changed().await.is_err(), "the thread should have exited");
    }
}
