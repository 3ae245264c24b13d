//! Rate limiting for warnings that a lasting fault repeats, or that a peer can trigger at will: one line of each kind per 10 s.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;
use storage::command::Name;
use tokio::time::Instant;

/// Minimum interval between lines of one kind.
const INTERVAL: Duration = Duration::from_secs(10);
/// How many names get their own limit. Any further names share one.
const NAMES_MAX: usize = 1024;

/// Allows one line per 10 s and counts the suppressed ones.
#[derive(Debug, Default)]
pub struct WarnLimit(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// When the last line was allowed.
    last: Option<Instant>,
    /// Lines suppressed since then.
    held_back: u64,
}

impl WarnLimit {
    /// Creates a limit that allows the first line immediately.
    #[must_use]
    pub const fn new() -> Self {
        Self(Mutex::new(State { last: None, held_back: 0 }))
    }

    /// If a line may be logged, returns the number of lines suppressed since the last one.
    pub fn allow(&self) -> Option<u64> {
        self.0.lock().allow(Instant::now())
    }
}

impl State {
    fn is_recent(&self, now: Instant) -> bool {
        self.last.is_some_and(|last| now.duration_since(last) < INTERVAL)
    }

    fn allow(&mut self, now: Instant) -> Option<u64> {
        if self.is_recent(now) {
            self.held_back += 1;
            return None;
        }
        self.last = Some(now);
        Some(std::mem::take(&mut self.held_back))
    }
}

/// A [`WarnLimit`] per name, so that one noisy name does not suppress warnings about the others.
#[derive(Debug, Default)]
pub struct WarnLimits {
    names: Mutex<HashMap<Name, State>>,
    others: WarnLimit,
}

impl WarnLimits {
    /// Like [`WarnLimit::allow`], for `name`.
    pub fn allow(&self, name: &Name) -> Option<u64> {
        let now = Instant::now();
        let mut names = self.names.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(name) {
            names.retain(|_, state| state.is_recent(now));
            if names.len() >= NAMES_MAX {
                return self.others.allow();
            }
        }
        names.entry(Name::clone(name)).or_default().allow(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn allows_one_line_per_interval_and_counts_the_rest() {
        let limit = WarnLimit::default();
        assert_eq!(limit.allow(), Some(0));
        assert_eq!(limit.allow(), None);
        assert_eq!(limit.allow(), None);
        tokio::time::advance(INTERVAL).await;
        assert_eq!(limit.allow(), Some(2));
        assert_eq!(limit.allow(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn limits_are_per_name_and_bounded_in_number() {
        let limits = WarnLimits::default();
        let name = |n: usize| Name::from(n.to_string());
        assert_eq!((limits.allow(&name(0)), limits.allow(&name(0))), (Some(0), None));
        for n in 1..NAMES_MAX {
            assert_eq!(limits.allow(&name(n)), Some(0));
        }
        assert_eq!(
            (limits.allow(&name(5_000)), limits.allow(&name(5_001))),
            (Some(0), None),
            "names over the cap share one limit"
        );
        assert_eq!(limits.names.lock().len(), NAMES_MAX);
        tokio::time::advance(INTERVAL).await;
        assert_eq!((limits.allow(&name(5_001)), limits.allow(&name(5_002))), (Some(0), Some(0)));
        assert_eq!(limits.names.lock().len(), 2, "old names are forgotten");
    }
}
