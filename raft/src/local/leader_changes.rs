//! Notices that the leader keeps changing. Between two elections, nothing else shows that.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The alert begins with this many changes within [`WINDOW`].
const CHANGES_MIN: usize = 5;
const WINDOW: Duration = Duration::from_secs(300);
/// The alert ends, and the count starts again, once a leader has lasted this long.
const SETTLED_AFTER: Duration = Duration::from_secs(120);

/// The elections that followed a leader's silence.
#[derive(Default)]
pub(crate) struct LeaderChanges(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    /// The last term that had a leader.
    led_term: Option<u64>,
    /// The last term whose leader handed over, or whose process ended.
    ended_term: Option<u64>,
    /// The latest changes, up to [`CHANGES_MIN`].
    changes: Vec<Instant>,
    is_frequent: bool,
}

impl Seen {
    fn forget_if_settled(&mut self) {
        if self.changes.last().is_some_and(|last| last.elapsed() >= SETTLED_AFTER) {
            self.changes.clear();
            self.is_frequent = false;
        }
    }
}

impl LeaderChanges {
    /// Records that the leader of `term` hands over or has ended, so the next change does not count.
    pub(crate) fn expect_end_of(&self, term: u64) {
        let mut seen = self.0.lock();
        seen.ended_term = seen.ended_term.max(Some(term));
    }

    /// Records that `term` has a leader.
    pub(crate) fn note_leader(&self, term: u64) {
        let mut seen = self.0.lock();
        let before = seen.led_term;
        seen.led_term = before.max(Some(term));
        if before.is_none_or(|before| before >= term) || seen.ended_term >= before {
            return;
        }
        seen.forget_if_settled();
        if seen.changes.len() == CHANGES_MIN {
            seen.changes.remove(0);
        }
        seen.changes.push(Instant::now());
        seen.is_frequent |= seen.changes.iter().filter(|at| at.elapsed() <= WINDOW).count() == CHANGES_MIN;
    }

    /// Returns the text of the alert while it applies.
    pub(crate) fn alert(&self) -> Option<String> {
        let mut seen = self.0.lock();
        seen.forget_if_settled();
        let last = seen.changes.last().filter(|_| seen.is_frequent)?;
        Some(format!(
            "the leader keeps changing: at least {CHANGES_MIN} elections followed lost or late heartbeats, the last \
             {} s ago. Check the links between the voters and the load on their hosts, or raise \
             electionTimeoutMinMillis and electionTimeoutMaxMillis",
            last.elapsed().as_secs()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    /// Changes the leader after each pause, and returns whether the alert is raised then.
    async fn alerts_after(pauses: &[u64]) -> String {
        let (changes, mut marks) = (LeaderChanges::default(), String::new());
        changes.note_leader(1);
        for (term, seconds) in (2..).zip(pauses) {
            advance(Duration::from_secs(*seconds)).await;
            changes.note_leader(term);
            changes.note_leader(term);
            marks.push(if changes.alert().is_some() { '!' } else { '.' });
        }
        marks
    }

    #[tokio::test(start_paused = true)]
    async fn alert_lasts_until_a_leader_does() {
        assert_eq!(alerts_after(&[2, 2, 2, 2, 2, 119, 119, 119, 120, 2]).await, "....!!!!..");
        assert_eq!(alerts_after(&[70; 6]).await, "....!!");
        assert_eq!(alerts_after(&[100; 8]).await, "........");
    }
}
