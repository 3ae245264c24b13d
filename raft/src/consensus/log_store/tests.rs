//! Runs openraft's storage test suite against the adapters, in memory and on disk.

use super::*;
use crate::consensus::state_machine::StateMachine;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use storage::directory::Directory;
use storage::files::SystemFiles;
use storage::log::LogOptions;
use storage::runtime::SystemRuntime;
use storage::snapshots::{MemorySnapshots, SledSnapshots, Snapshots};
use storage::testing::memory_log::MemoryLog;
use tempfile::TempDir;

/// Clamps reads to the first appended entry. The suite starts some logs at index 1, which no real cluster
/// does.
#[derive(Clone)]
struct ClampedStore {
    store: LogStore,
    first: Arc<AtomicU64>,
}

impl ClampedStore {
    fn clamp(&self, range: &impl RangeBounds<u64>) -> Range<u64> {
        let available = self.store.available(range);
        available.start.max(self.first.load(Ordering::Relaxed))..available.end
    }
}

impl RaftLogReader<Types> for ClampedStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<RaftEntry>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = self.clamp(&range);
        self.store.try_get_log_entries(range).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        self.store.limited_get_log_entries(start, end).await
    }

    async fn entries_stream<R>(&mut self, range: R) -> impl Stream<Item = io::Result<RaftEntry>> + Send
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = self.clamp(&range);
        self.store.entries_stream(range).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<RaftVote>> {
        self.store.read_vote().await
    }
}

impl RaftLogStorage<Types> for ClampedStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        self.store.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, new: &RaftVote) -> io::Result<()> {
        self.store.save_vote(new).await
    }

    async fn save_committed(&mut self, committed: Option<RaftLogId>) -> io::Result<()> {
        self.store.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<RaftLogId>> {
        self.store.read_committed().await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + Send,
        I::IntoIter: Send,
    {
        let entries: Vec<RaftEntry> = entries.into_iter().collect();
        if let Some(entry) = entries.first() {
            self.first.fetch_min(entry.log_id.index(), Ordering::Relaxed);
        }
        self.store.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last: Option<RaftLogId>) -> io::Result<()> {
        self.store.truncate_after(last).await
    }

    async fn purge(&mut self, upto: RaftLogId) -> io::Result<()> {
        self.store.purge(upto).await
    }
}

/// Builds in-memory stores.
struct InMemory;

impl StoreBuilder<Types, ClampedStore, StateMachine> for InMemory {
    async fn build(&self) -> Result<((), ClampedStore, StateMachine), StorageError<Types>> {
        let (log, machine) = adapted(Arc::new(MemoryLog::default()), Arc::new(MemorySnapshots::default()));
        Ok(((), log, machine))
    }
}

/// Builds stores in a temporary directory.
struct OnDisk;

impl StoreBuilder<Types, ClampedStore, StateMachine, TempDir> for OnDisk {
    async fn build(&self) -> Result<(TempDir, ClampedStore, StateMachine), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let files = Arc::new(SystemFiles);
        let opened =
            Directory::open(dir.path(), 1, files, Arc::new(SystemRuntime), LogOptions::default()).unwrap();
        let snapshots = SledSnapshots::open(&opened.directory.snapshots()).unwrap();
        let (log, machine) = adapted(opened.log, Arc::new(snapshots));
        Ok((dir, log, machine))
    }
}

fn adapted(log: Arc<dyn Log>, snapshots: Arc<dyn Snapshots>) -> (ClampedStore, StateMachine) {
    let log = ClampedStore {
        store: LogStore::new(log, Arc::default(), Arc::default()),
        first: Arc::new(AtomicU64::new(u64::MAX)),
    };
    (
        log.clone(),
        StateMachine::new(
            log.store,
            Arc::default(),
            snapshots,
            Arc::new(SystemRuntime),
            storage::ClusterVersion::KNOWN,
            Arc::default(),
            Default::default(),
        ),
    )
}

#[tokio::test]
async fn openraft_suite_passes_in_memory() {
    Suite::test_all(InMemory).await.unwrap();
}

#[tokio::test]
async fn openraft_suite_passes_on_disk() {
    Suite::test_all(OnDisk).await.unwrap();
}

#[tokio::test]
async fn failed_read_is_an_error_not_the_end_of_the_log() {
    let log = Arc::new(MemoryLog::default());
    let mut store = LogStore::new(Arc::clone(&log) as Arc<dyn Log>, Arc::default(), Arc::default());
    let entries = (0..3).map(|index| RaftEntry {
        log_id: raft_log_id(storage::LogId { term: 1, index }),
        payload: EntryPayload::Blank,
    });
    store.append(entries, IOFlushed::noop()).await.unwrap();
    assert_eq!(store.try_get_log_entries(1..9).await.unwrap().len(), 2);
    log.fail_reads();
    assert!(store.try_get_log_entries(0..3).await.is_err());
    assert!(store.limited_get_log_entries(0, 3).await.is_err());
}

#[tokio::test]
async fn replication_reads_no_entries_from_a_purged_range() {
    async fn check(mut store: LogStore) {
        let id = |index| raft_log_id(storage::LogId { term: 1, index });
        let entries = (0..5).map(|index| RaftEntry { log_id: id(index), payload: EntryPayload::Blank });
        store.append(entries, IOFlushed::noop()).await.unwrap();
        store.purge(id(2)).await.unwrap();
        for (start, end, count) in [(0, 2, None), (2, 5, None), (3, 5, Some(2))] {
            assert_eq!(store.limited_get_log_entries(start, end).await.ok().map(|read| read.len()), count);
        }
    }
    check(InMemory.build().await.unwrap().1.store).await;
    let (_directory, on_disk, _) = OnDisk.build().await.unwrap();
    check(on_disk.store).await;
}

#[tokio::test]
async fn applying_entries_that_the_log_lacks_is_an_error() {
    async fn check(mut store: LogStore) {
        let id = |index| raft_log_id(storage::LogId { term: 1, index });
        let entries = (0..5).map(|index| RaftEntry { log_id: id(index), payload: EntryPayload::Blank });
        store.append(entries, IOFlushed::noop()).await.unwrap();
        store.purge(id(1)).await.unwrap();
        for (range, is_whole) in [(2..5, true), (2..6, false), (5..6, false), (1..5, false)] {
            let stream = store.entries_stream(range.clone()).await;
            let read: io::Result<Vec<_>> = futures_util::TryStreamExt::try_collect(stream).await;
            assert_eq!(read.is_ok(), is_whole, "{range:?}");
        }
    }
    check(InMemory.build().await.unwrap().1.store).await;
    let (_directory, on_disk, _) = OnDisk.build().await.unwrap();
    check(on_disk.store).await;
}
