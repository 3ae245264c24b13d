//! The marker file records which node owns a data directory and what the directory must contain.
//!
//! ```text
//! magic [u8; 8] · format u16 · cluster version u16 · body (bincode) · checksum u64 (of all the above)
//! ```
//!
//! The first cluster version is stored as 0. Builds that predate cluster versions read both fields as one
//! 32-bit format number, and so reject any later version as an unknown format.
//!
//! The file is replaced atomically: write a temporary file, sync it, rename it, and sync the directory.

use crate::files::{Files, Lock, is_gone, read_exact_at};
use crate::log_place::{LogPlace, TruncatedTail};
use crate::{ClusterVersion, LogId};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use twox_hash::XxHash3_64;

/// File name of the marker.
pub const MARKER_FILE: &str = "marker";
/// Format version of the data directory.
pub const DIRECTORY_FORMAT: u16 = 2;
/// The format without boot counts. Still readable, and upgraded at the next startup.
const FORMAT_WITHOUT_STARTS: u16 = 1;

/// With the cluster id, the name of an empty file which says that this cluster must never start. A later `recover` gives
/// the directory another id.
pub const REFUSED_PREFIX: &str = "refused-";

const TEMPORARY_FILE: &str = "marker.new";
const MAGIC: [u8; 8] = *b"rnsmark\n";
/// Upper bound on the size of a valid marker.
const MARKER_BYTES_MAX: u64 = 64 << 10;
/// Maximum number of peers whose last boot is remembered.
const SEEN_STARTS_MAX: usize = 64;

/// The contents of the marker file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// The node that owns the directory.
    pub node_id: u64,
    /// Random id of this directory.
    pub directory_id: u128,
    /// The cluster that the directory belongs to, once initialized.
    pub cluster_id: Option<u128>,
    /// The oldest log segment that may exist.
    pub first_segment: u64,
    /// The newest log segment, which must exist. 0 until the first one is created.
    pub last_segment: u64,
    /// The log is durable at least up to this position.
    pub synced: LogPlace,
    /// Last entry of the newest durable snapshot.
    pub snapshot: Option<LogId>,
    /// The most recently truncated torn tail, until cleared by [`MarkerFile::forget_truncated_tail`].
    pub truncated_tail: Option<TruncatedTail>,
    /// The boot count: how many times the directory has been opened.
    pub starts: u64,
    /// The most recent boot seen from each peer.
    pub seen_starts: Vec<SeenStart>,
    /// Set once the directory is fenced and may no longer take part in Raft.
    pub outdated: Option<OutdatedStart>,
    /// The highest cluster version that any data in the directory requires. Recorded before such data is
    /// written, and stored in the header instead of the body.
    #[serde(skip)]
    pub cluster_version: ClusterVersion,
}

/// Why a data directory is fenced from Raft. New variants must go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outdated {
    /// The directory is an old copy: peers have seen a later state of it.
    OlderCopy,
    /// The directory is a copy, and another process was running as this node at the same time.
    RunsTwice,
}

/// The boot during which a directory was fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutdatedStart {
    /// The reason for fencing.
    pub why: Outdated,
    /// Random id of the process, so that a peer that accepted it as the member can forget it.
    pub process: u64,
}

/// One boot of a peer: a single run of its process on its data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenStart {
    /// The peer's node id.
    pub node_id: u64,
    /// The id of the peer's data directory.
    pub directory_id: u128,
    /// The boot count of the peer's data directory, including this boot.
    pub number: u64,
    /// Random id of the process.
    pub process: u64,
}

/// The marker in format 1.
#[derive(Debug, Serialize, Deserialize)]
struct MarkerWithoutStarts {
    node_id: u64,
    directory_id: u128,
    cluster_id: Option<u128>,
    first_segment: u64,
    last_segment: u64,
    synced: LogPlace,
    snapshot: Option<LogId>,
    truncated_tail: Option<TruncatedTail>,
}

impl From<MarkerWithoutStarts> for Marker {
    fn from(old: MarkerWithoutStarts) -> Self {
        Self {
            node_id: old.node_id,
            directory_id: old.directory_id,
            cluster_id: old.cluster_id,
            first_segment: old.first_segment,
            last_segment: old.last_segment,
            synced: old.synced,
            snapshot: old.snapshot,
            truncated_tail: old.truncated_tail,
            starts: 0,
            seen_starts: Vec::new(),
            outdated: None,
            cluster_version: ClusterVersion::FIRST,
        }
    }
}

/// An error decoding a marker.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MarkerError {
    /// The file is empty, truncated or corrupt.
    #[error("its marker file is empty or damaged")]
    Damaged,
    /// The file was written by a newer version.
    #[error("it has format {0}, but this version reads {DIRECTORY_FORMAT}")]
    Format(u16),
}

impl Marker {
    /// Returns the name of the file that [`MarkerFile::set_refused`] creates.
    #[must_use]
    pub fn refused_file(&self) -> String {
        format!("{REFUSED_PREFIX}{:032x}", self.cluster_id.unwrap_or_default())
    }

    /// Encodes the marker as file contents.
    ///
    /// # Errors
    /// Fails if serialization fails.
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        let body = crate::format::encode("marker", self).map_err(io::Error::other)?;
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&DIRECTORY_FORMAT.to_le_bytes());
        let version = Some(self.cluster_version).filter(|version| *version > ClusterVersion::FIRST);
        bytes.extend_from_slice(&version.map_or(0, |version| u16::from(version.0)).to_le_bytes());
        bytes.extend_from_slice(&body);
        let checksum = XxHash3_64::oneshot(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        Ok(bytes)
    }

    /// Decodes the contents of a marker file.
    ///
    /// # Errors
    /// See [`MarkerError`].
    pub fn decode(bytes: &[u8]) -> Result<Self, MarkerError> {
        let (content, checksum) = bytes.split_last_chunk::<8>().ok_or(MarkerError::Damaged)?;
        let rest = content.strip_prefix(&MAGIC).ok_or(MarkerError::Damaged)?;
        if XxHash3_64::oneshot(content) != u64::from_le_bytes(*checksum) {
            return Err(MarkerError::Damaged);
        }
        let (&[a, b, c, d], body) = rest.split_first_chunk::<4>().ok_or(MarkerError::Damaged)?;
        let format = u16::from_le_bytes([a, b]);
        let version = u16::from_le_bytes([c, d]);
        let decoded = match format {
            DIRECTORY_FORMAT => crate::format::decode("marker", body),
            FORMAT_WITHOUT_STARTS => {
                crate::format::decode::<MarkerWithoutStarts>("marker", body).map(Self::from)
            }
            other => return Err(MarkerError::Format(other)),
        };
        let body: Self = decoded.map_err(|_| MarkerError::Damaged)?;
        let version = ClusterVersion(u8::try_from(version).unwrap_or(u8::MAX));
        Ok(Self { cluster_version: version.max(ClusterVersion::FIRST), ..body })
    }
}

/// The marker file of an open data directory.
#[derive(Debug)]
pub struct MarkerFile {
    files: Arc<dyn Files>,
    dir: PathBuf,
    marker: Mutex<Marker>,
    /// Serializes updates. Separate from `marker` so that [`MarkerFile::get`] never waits for the disk.
    replacing: Mutex<()>,
    /// The directory lock, held for as long as this node may write.
    _lock: Lock,
}

impl MarkerFile {
    /// Reads the raw marker file in `dir`. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn read(files: &dyn Files, dir: &Path) -> io::Result<Option<Vec<u8>>> {
        let file = match files.open(&dir.join(MARKER_FILE)) {
            Ok(file) => file,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e),
        };
        let length = file.length()?.min(MARKER_BYTES_MAX);
        read_exact_at(&*file, 0, usize::try_from(length).unwrap_or(0)).map(Some)
    }

    /// Wraps a marker that is already on disk.
    #[must_use]
    pub fn existing(files: Arc<dyn Files>, dir: PathBuf, lock: Lock, marker: Marker) -> Self {
        Self { files, dir, marker: Mutex::new(marker), replacing: Mutex::new(()), _lock: lock }
    }

    /// Writes the marker of a new directory.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn create(files: Arc<dyn Files>, dir: PathBuf, lock: Lock, marker: Marker) -> io::Result<Self> {
        replace(&*files, &dir, &marker)?;
        Ok(Self::existing(files, dir, lock, marker))
    }

    /// Returns a copy of the current marker.
    #[must_use]
    pub fn get(&self) -> Marker {
        self.marker.lock().clone()
    }

    /// Returns the marker's path if the file was deleted, damaged, or replaced with another or an older one.
    #[must_use]
    pub fn find_lost(&self) -> Option<PathBuf> {
        // Read first: the file may be ahead of it during an update, but is never behind.
        let own = self.get();
        let is_current = |found: Marker| {
            (found.directory_id, found.starts) == (own.directory_id, own.starts)
                && found.cluster_id >= own.cluster_id
                && found.last_segment >= own.last_segment
        };
        let is_lost = match Self::read(&*self.files, &self.dir) {
            Ok(bytes) => !bytes.is_some_and(|bytes| Marker::decode(&bytes).is_ok_and(is_current)),
            Err(error) => is_gone(&error),
        };
        is_lost.then(|| self.dir.join(MARKER_FILE))
    }

    /// Updates the marker durably. Blocks for two syncs, unless nothing changed.
    ///
    /// # Errors
    /// After `StorageFull`, the old marker is still in place. After any other error, either the old or the
    /// new marker may be on disk.
    pub fn update(&self, change: impl FnOnce(&mut Marker)) -> io::Result<()> {
        let _replacing = self.replacing.lock();
        let old = self.get();
        let mut new = old.clone();
        change(&mut new);
        if new != old {
            replace(&*self.files, &self.dir, &new)?;
            *self.marker.lock() = new;
        }
        Ok(())
    }

    /// Records the cluster that the directory belongs to.
    ///
    /// # Errors
    /// Fails if the directory already belongs to another cluster, or on an I/O error.
    pub fn set_cluster_id(&self, cluster_id: u128) -> io::Result<()> {
        if let Some(known) = self.get().cluster_id.filter(|&known| known != cluster_id) {
            let what =
                format!("the data directory belongs to cluster {known:032x}, not to {cluster_id:032x}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
        }
        self.update(|marker| marker.cluster_id = Some(cluster_id))
    }

    /// Records the newest durable snapshot.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn set_snapshot(&self, last: LogId) -> io::Result<()> {
        self.update(|marker| marker.snapshot = Some(last))
    }

    /// Increments the boot count. The new count must be durable before the node contacts any peer.
    pub(crate) fn count_start(&self) -> io::Result<()> {
        self.update(|marker| marker.starts += 1)
    }

    /// Records a peer's boot.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn set_seen_start(&self, seen: SeenStart) -> io::Result<()> {
        self.update(|marker| {
            marker.seen_starts.retain(|other| other.node_id != seen.node_id);
            // Membership changes over time, so evict the oldest records.
            let too_many = (marker.seen_starts.len() + 1).saturating_sub(SEEN_STARTS_MAX);
            marker.seen_starts.drain(..too_many);
            marker.seen_starts.push(seen);
        })
    }

    /// Forgets a peer's recorded boot.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn forget_seen_start(&self, node_id: u64) -> io::Result<()> {
        self.update(|marker| marker.seen_starts.retain(|other| other.node_id != node_id))
    }

    /// Marks the directory as fenced. If it already is, the original reason and boot are kept.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn set_outdated(&self, at: OutdatedStart) -> io::Result<()> {
        self.update(|marker| marker.outdated = marker.outdated.or(Some(at)))
    }

    /// Returns whether [`MarkerFile::set_refused`] was called for the directory's present cluster.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn is_refused(&self) -> io::Result<bool> {
        Ok(self.files.list(&self.dir)?.contains(&self.refused_file()))
    }

    /// Records durably that the directory's cluster must never start.
    ///
    /// # Errors
    /// Fails on an I/O error, or if that is recorded already.
    pub fn set_refused(&self) -> io::Result<()> {
        self.files.create(&self.dir.join(self.refused_file()))?.sync()?;
        self.files.sync_dir(&self.dir)
    }

    fn refused_file(&self) -> String {
        self.get().refused_file()
    }

    /// Raises the directory's required cluster version. Call this before writing data that needs `version`.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn note_cluster_version(&self, version: ClusterVersion) -> io::Result<()> {
        self.update(|marker| marker.cluster_version = marker.cluster_version.max(version))
    }

    /// Clears the truncated tail once the node has caught up, so that it is no longer reported to peers.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn forget_truncated_tail(&self) -> io::Result<()> {
        self.update(|marker| marker.truncated_tail = None)
    }
}

fn replace(files: &dyn Files, dir: &Path, marker: &Marker) -> io::Result<()> {
    let temporary = dir.join(TEMPORARY_FILE);
    let path = dir.join(MARKER_FILE);
    match files.remove(&temporary) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let file = files.create(&temporary)?;
    file.write_at(&marker.encode()?, 0)?;
    file.sync()?;
    // From here on, a crash may leave either marker, so a full disk must not be reported as `StorageFull`.
    let replaced = files.rename(&temporary, &path).and_then(|()| files.sync_dir(dir));
    replaced.map_err(|e| io::Error::other(format!("the marker may not have been replaced: {e}")))
}

/// Returns whether `name` is the temporary file of an interrupted marker write.
pub(crate) fn is_marker_leftover(name: &str) -> bool {
    name == TEMPORARY_FILE
}
