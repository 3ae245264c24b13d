//! The life cycle of segment files: preallocated, activated, and unlinked once all their entries are purged.

use super::recovery::Scan;
use super::segment::{Identity, Segment, name};
use crate::ClusterVersion;
use crate::files::{Files, is_gone};
use crate::log_place::LogPlace;
use crate::marker::MarkerFile;
use crate::runtime::Runtime;
use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// The size of a log's first segment. Each next one is four times as large, up to the nominal size, so that a
/// short-lived node needs little disk space.
const FIRST_SEGMENT_BYTES: u64 = 1 << 20;

/// The log's dependencies.
#[derive(Clone)]
pub(crate) struct LogEnvironment {
    pub(crate) files: Arc<dyn Files>,
    /// The log's directory.
    pub(crate) dir: PathBuf,
    pub(crate) marker: Arc<MarkerFile>,
    pub(crate) runtime: Arc<dyn Runtime>,
    /// Nominal segment size.
    pub(crate) segment_bytes: u64,
}

/// The segments of an open log.
pub(crate) struct SegmentFiles {
    environment: LogEnvironment,
    directory_id: u128,
    /// Segments with records, oldest first. The last is the active segment.
    used: VecDeque<Segment>,
    /// Preallocated, unused segments.
    spares: VecDeque<Segment>,
    /// Set when preallocation fails. Preallocation is not retried until the segment is needed.
    spare_failed: bool,
    /// Segments activated since the last [`SegmentFiles::take_opened`].
    opened: Vec<Segment>,
}

/// A copy of the list of segments, so that checking them does not hold up the writer.
pub(crate) struct NeededSegments {
    files: Arc<dyn Files>,
    directory_id: u128,
    segments: Vec<Segment>,
    synced: LogPlace,
}

impl NeededSegments {
    /// Returns the first segment that was deleted, emptied or replaced.
    pub(crate) fn find_lost(self) -> Option<PathBuf> {
        let is_lost = |segment: &Segment| {
            let end =
                if segment.number == self.synced.segment { self.synced.offset } else { segment.length_min };
            segment
                .is_in_place(&*self.files, self.directory_id, end)
                .map_or_else(|error| is_gone(&error), |is| !is)
        };
        self.segments.iter().find(|segment| is_lost(segment)).map(|segment| segment.path.clone())
    }
}

impl SegmentFiles {
    /// Takes over the segments that recovery found.
    pub(crate) fn new(environment: LogEnvironment, scan: &Scan) -> Self {
        Self {
            directory_id: environment.marker.get().directory_id,
            environment,
            used: scan.segments.clone(),
            spares: scan.spares.clone(),
            spare_failed: false,
            opened: scan.segments.iter().cloned().collect(),
        }
    }

    /// Returns the active segment, or `None` if none has been created yet.
    pub(crate) fn current(&self) -> Option<&Segment> {
        self.used.back()
    }

    /// Returns the files that the next start needs, given that the log is durable up to `synced`.
    pub(crate) fn needed(&self, synced: LogPlace) -> NeededSegments {
        NeededSegments {
            files: Arc::clone(&self.environment.files),
            directory_id: self.directory_id,
            segments: self.used.iter().chain(&self.spares).cloned().collect(),
            synced,
        }
    }

    pub(crate) fn current_mut(&mut self) -> Option<&mut Segment> {
        self.used.back_mut()
    }

    /// Returns the segments activated since the last call.
    pub(crate) fn take_opened(&mut self) -> Vec<Segment> {
        std::mem::take(&mut self.opened)
    }

    /// Activates the next segment.
    pub(crate) fn start_next(&mut self, synced: LogPlace) -> io::Result<Option<&Segment>> {
        self.ensure_spare(synced)?;
        debug_assert!(!self.spares.is_empty(), "the active segment would be overwritten");
        if let Some(segment) = self.spares.pop_front() {
            self.opened.push(segment.clone());
            self.used.push_back(segment);
        }
        self.spare_failed = false;
        Ok(self.used.back())
    }

    /// Creates a spare segment if there is none.
    pub(crate) fn ensure_spare(&mut self, synced: LogPlace) -> io::Result<()> {
        if self.spares.is_empty() { self.create_spare(synced) } else { Ok(()) }
    }

    /// Like [`Self::ensure_spare`], but tolerates a full disk, since the log does not need the space yet.
    pub(crate) fn preallocate(&mut self, synced: LogPlace) -> io::Result<()> {
        if self.spare_failed {
            return Ok(());
        }
        match self.ensure_spare(synced) {
            Err(e) if matches!(e.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => {
                tracing::warn!("failed to preallocate a log segment: {e}");
                self.spare_failed = true;
                Ok(())
            }
            result => result,
        }
    }

    /// Creates the next segment. The order matters: sync the full-size file, then its directory, then the
    /// marker.
    fn create_spare(&mut self, synced: LogPlace) -> io::Result<()> {
        let LogEnvironment { files, dir, marker, runtime, segment_bytes } = &self.environment;
        let number = marker.get().last_segment + 1;
        let identity = Identity { number, salt: runtime.random_u64(), directory_id: self.directory_id };
        let path = dir.join(name(number));
        // A failed attempt may have left a file behind. The marker never referenced it.
        match files.remove(&path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
            _ => {}
        }
        let growth = 4u64.saturating_pow(u32::try_from(number - 1).unwrap_or(u32::MAX));
        let size = FIRST_SEGMENT_BYTES.saturating_mul(growth).min(*segment_bytes);
        let segment = match Segment::create(&**files, dir, identity, size) {
            Err(e) => {
                // Free the space. If this fails, the next attempt removes the file.
                let _ = files.remove(&path);
                return Err(e);
            }
            segment => segment?,
        };
        files.sync_dir(dir)?;
        marker.update(|marker| {
            marker.last_segment = number;
            marker.synced = marker.synced.max(synced);
        })?;
        self.spares.push_back(segment);
        Ok(())
    }

    /// Unlinks the leading segments whose entries are all purged, and returns their numbers. The purge and
    /// the active segment's checkpoint must already be durable.
    pub(crate) fn drop_purged(&mut self, purged: Option<u64>, synced: LogPlace) -> io::Result<Vec<u64>> {
        let mut dropped = Vec::new();
        while self.used.len() > 1
            && let Some(segment) = self.used.front()
            && segment.index_max <= purged
        {
            self.environment.files.remove(&segment.path)?;
            dropped.push(segment.number);
            self.used.pop_front();
        }
        if let (false, Some(first)) = (dropped.is_empty(), self.used.front()) {
            self.environment.files.sync_dir(&self.environment.dir)?;
            let first = first.number;
            self.environment.marker.update(|marker| {
                marker.first_segment = first;
                marker.synced = marker.synced.max(synced);
            })?;
        }
        Ok(dropped)
    }

    /// Updates the marker with the cluster version required by the entries about to be written.
    pub(crate) fn note_cluster_version(&self, version: ClusterVersion) -> io::Result<()> {
        self.environment.marker.note_cluster_version(version)
    }

    /// Records the synced watermark in the marker.
    pub(crate) fn save_watermark(&self, synced: LogPlace) -> io::Result<()> {
        self.environment.marker.update(|marker| marker.synced = synced)
    }
}
