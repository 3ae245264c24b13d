//! A master with `transientStorePoolEnable=true` acknowledges messages from a buffer. Its offset and its slaves get them
//! only with the next commit.

use super::State;
use crate::host::Moment;
use std::time::Duration;

/// `commitCommitLogThoroughInterval`, which is 200 ms by default.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Buffer {
    /// How many messages at the end of the log are not committed.
    pub(super) messages: usize,
    next_commit: Moment,
    /// Its change to a slave ends with the next commit.
    pub(super) delays_registration: bool,
}

impl State {
    /// Returns the end of the log, as the broker reports it.
    pub(super) fn max_offset(&self) -> usize {
        self.store.log.len() - self.process.buffer.messages
    }

    pub(super) fn commit_if_due(&mut self, now: Moment) {
        if now >= self.process.buffer.next_commit {
            self.commit(now);
        }
    }

    pub(super) fn commit(&mut self, now: Moment) {
        let next = Buffer { next_commit: now + COMMIT_INTERVAL, ..Buffer::default() };
        if std::mem::replace(&mut self.process.buffer, next).delays_registration {
            self.advance_version(now);
        }
    }

    pub(super) fn lose_buffer(&mut self) {
        if self.process.buffer.messages > 0 {
            self.store.lose_tail(self.process.buffer.messages);
        }
    }
}
