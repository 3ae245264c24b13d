//! Logs a latency breakdown of an operation: as a warning if it was slow, otherwise at debug level.

use super::warn_limit::WarnLimit;
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

/// The threshold for a warning: the default maximum election timeout, and a sixth of the clients' timeout.
const SLOW_THRESHOLD: Duration = Duration::from_millis(500);

/// Logs the latency of one kind of operation. Slow operations tend to come in bursts, so the log warns at
/// most once per 10 s.
#[derive(Debug)]
pub struct SlowLog {
    kind: &'static str,
    limit: WarnLimit,
}

impl SlowLog {
    /// Creates a log for operations named `kind`.
    #[must_use]
    pub const fn new(kind: &'static str) -> Self {
        Self { kind, limit: WarnLimit::new() }
    }

    /// Logs an operation that just finished. `parts` lists the name and start time of each phase, in order.
    pub fn note(&self, about: fmt::Arguments<'_>, parts: &[(&str, Instant)]) {
        let kind = self.kind;
        let ended = Instant::now();
        let took = parts.first().map_or(Duration::ZERO, |(_, begun)| ended - *begun);
        let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        match (took >= SLOW_THRESHOLD).then(|| self.limit.allow()).flatten() {
            Some(held_back) => {
                tracing::warn!(took_ms, held_back, "slow {kind} ({about}): {}", describe(parts, ended))
            }
            None => tracing::debug!(took_ms, "{kind} ({about}): {}", describe(parts, ended)),
        }
    }
}

fn describe(parts: &[(&str, Instant)], ended: Instant) -> String {
    let ends = parts.iter().skip(1).map(|(_, begun)| *begun).chain([ended]);
    let texts = parts
        .iter()
        .zip(ends)
        .map(|((name, begun), end)| format!("{name} {} ms", (end - *begun).as_millis()));
    texts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_lasts_until_the_next_begins() {
        let begun = Instant::now();
        let at = |ms| begun + Duration::from_millis(ms);
        assert_eq!(
            describe(&[("a", at(0)), ("b", at(3)), ("c", at(703))], at(710)),
            "a 3 ms, b 700 ms, c 7 ms"
        );
    }
}
