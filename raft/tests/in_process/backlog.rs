//! A node whose log is far ahead of its tables.

use crate::common::{Cluster, in_secs, put};
use bytes::Bytes;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use storage::limits::APPEND_BYTES_MAX;
use storage::log::{Done, Entry, Log, LogState, Payload};
use storage::testing::memory_log::MemoryLog;
use storage::{LogId, Vote};

/// Counts the bytes that were read from a log and are still in use.
#[derive(Default)]
struct Usage {
    now: AtomicUsize,
    peak: AtomicUsize,
}

struct Counted(Bytes, Arc<Usage>);

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.1.now.fetch_sub(self.0.len(), Ordering::Relaxed);
    }
}

struct CountingLog(Arc<MemoryLog>, Arc<Usage>);

impl Log for CountingLog {
    fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let mut entries = self.0.read(range, max_bytes)?;
        for entry in &mut entries {
            if let Payload::Commands(bytes) = &mut entry.payload {
                let before = self.1.now.fetch_add(bytes.len(), Ordering::Relaxed);
                self.1.peak.fetch_max(before + bytes.len(), Ordering::Relaxed);
                *bytes = Bytes::from_owner(Counted(bytes.clone(), self.1.clone()));
            }
        }
        Ok(entries)
    }

    fn state(&self) -> LogState {
        self.0.state()
    }

    fn append(&self, entries: Vec<Entry>, done: Done) {
        self.0.append(entries, done);
    }

    fn save_vote(&self, vote: Vote, done: Done) {
        self.0.save_vote(vote, done);
    }

    fn save_committed(&self, committed: Option<LogId>) {
        self.0.save_committed(committed);
    }

    fn truncate_after(&self, last: Option<LogId>, done: Done) {
        self.0.truncate_after(last, done);
    }

    fn purge(&self, upto: LogId, done: Done) {
        self.0.purge(upto, done);
    }

    fn oldest_wait(&self) -> Option<Duration> {
        self.0.oldest_wait()
    }

    fn close(&self) {
        self.0.close();
    }
}

#[tokio::test(start_paused = true)]
async fn backlog_is_applied_without_loading_all_of_it() {
    const ENTRIES: u64 = 1_000;
    let mut cluster = Cluster::started(1, |_| ()).await;
    cluster.node(1).read_barrier(in_secs(5)).await.unwrap();
    cluster.kill_all().await;
    // The next election commits these 32 MiB at once.
    let log = cluster.disks[0].log.clone();
    let last = log.state().last.unwrap();
    let value = |number: u64| format!("{number:08}").repeat(4 << 10);
    let entries = (1..=ENTRIES).map(|number| {
        let commands = storage::entry::encode(&[put(&format!("k{}", number % 10), &value(number))]).unwrap();
        Entry {
            id: LogId { index: last.index + number, ..last },
            payload: Payload::Commands(commands.into()),
        }
    });
    log.append(entries.collect(), Box::new(Result::unwrap));

    let usage = Arc::new(Usage::default());
    cluster.start_with(1, |parts| parts.log = Arc::new(CountingLog(log, usage.clone()))).await;
    cluster.node(1).wait_applied(last.index + ENTRIES, in_secs(30)).await.unwrap();
    let table = cluster.node(1).table();
    for number in ENTRIES - 9..=ENTRIES {
        assert!(table.kv("test", &format!("k{}", number % 10)).is_some_and(|found| **found == value(number)));
    }
    let peak = usage.peak.load(Ordering::Relaxed);
    assert!((1..3 * APPEND_BYTES_MAX).contains(&peak), "{peak} bytes of the log were in memory at once");
    cluster.stop().await;
}
