//! Monitors free disk space, and releases the reserve file when the disk is full.

use super::{ReserveFile, Space, SpaceSource};
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// How much free space the disk has, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpaceLevel {
    /// There is enough free space.
    Ok,
    /// The leader rejects commands and transfers leadership.
    Low,
    /// The node accepts no more entries.
    Min,
}

impl fmt::Display for SpaceLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ok => "ok",
            Self::Low => "low",
            Self::Min => "min",
        })
    }
}

/// Free space thresholds, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpaceLimits {
    /// Below this, the level is [`SpaceLevel::Low`].
    pub low_bytes: u64,
    /// Below this, the level is [`SpaceLevel::Min`].
    pub min_bytes: u64,
    /// Below this, the reserve is released, because two more log segments would not fit.
    pub full_bytes: u64,
    /// Size of the reserve file.
    pub reserve_bytes: u64,
}

impl Default for SpaceLimits {
    fn default() -> Self {
        Self {
            low_bytes: 256 << 20,
            min_bytes: 96 << 20,
            full_bytes: 32 << 20,
            reserve_bytes: ReserveFile::BYTES,
        }
    }
}

impl SpaceLimits {
    /// Caps each limit to a small fraction of the disk size, so that a small disk (in a test, or a container
    /// with a quota) remains usable.
    #[must_use]
    pub fn capped_to(self, total_bytes: u64) -> Self {
        Self {
            low_bytes: self.low_bytes.min(total_bytes / 8),
            min_bytes: self.min_bytes.min(total_bytes / 16),
            full_bytes: self.full_bytes.min(total_bytes / 32),
            reserve_bytes: self.reserve_bytes.min(total_bytes / 16),
        }
    }

    fn level(&self, usable_bytes: u64) -> SpaceLevel {
        match usable_bytes {
            bytes if bytes < self.min_bytes => SpaceLevel::Min,
            bytes if bytes < self.low_bytes => SpaceLevel::Low,
            _ => SpaceLevel::Ok,
        }
    }
}

/// One sample of the free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpaceStatus {
    /// The space level, after hysteresis.
    pub level: SpaceLevel,
    /// Free space in bytes.
    pub free_bytes: u64,
    /// Size of the file system in bytes.
    pub total_bytes: u64,
    /// Whether the reserve file is fully allocated.
    pub reserve_held: bool,
}

/// Monitors the free space on a node's disk. Call [`DiskGuard::sample`] about once a second; it may block.
pub struct DiskGuard {
    limits: SpaceLimits,
    source: Arc<dyn SpaceSource>,
    reserve: ReserveFile,
    level: SpaceLevel,
    /// Whether the last attempt to restore the reserve failed. Only the first failure in a row is logged.
    restore_failed: bool,
}

impl DiskGuard {
    /// Name of the reserve file in the data directory.
    pub const RESERVE_FILE: &str = "reserve";

    /// Starts monitoring a data directory, creating it if necessary. Limits are
    /// [capped](SpaceLimits::capped_to) to the size of the disk.
    ///
    /// Call this before opening the log and the snapshots: on a full disk, it releases the reserve so that
    /// they can be opened.
    ///
    /// # Errors
    /// Fails if the directory cannot be created, or if the free space or the reserve file cannot be queried.
    pub fn open(directory: &Path, limits: SpaceLimits, source: Arc<dyn SpaceSource>) -> io::Result<Self> {
        std::fs::create_dir_all(directory)?;
        let limits = limits.capped_to(source.space()?.total_bytes);
        let reserve = ReserveFile::open(directory.join(Self::RESERVE_FILE), limits.reserve_bytes)?;
        let mut guard = Self { limits, source, reserve, level: SpaceLevel::Ok, restore_failed: false };
        guard.sample()?;
        Ok(guard)
    }

    /// Measures the free space. Releases the reserve if the disk is full, and restores it once there is
    /// enough space.
    ///
    /// # Errors
    /// Fails if the free space cannot be queried or the reserve cannot be released. Failing to restore the
    /// reserve is not an error: the next sample retries.
    pub fn sample(&mut self) -> io::Result<SpaceStatus> {
        let mut space = self.source.space()?;
        if self.usable_bytes(space) < self.limits.full_bytes
            && self.reserve.missing_bytes() < self.limits.reserve_bytes
        {
            self.reserve.release()?;
            space = self.source.space()?;
            tracing::warn!(free_bytes = space.free_bytes, "the disk is full; released the reserve file");
        }
        self.level = self.next_level(self.usable_bytes(space));
        if self.level == SpaceLevel::Ok && self.reserve.missing_bytes() > 0 {
            let restored = self.reserve.restore();
            let is_known = std::mem::replace(&mut self.restore_failed, restored.is_err());
            match restored {
                Ok(()) => space = self.source.space()?,
                Err(_) if is_known => {}
                Err(error) => tracing::warn!("{error}"),
            }
        }
        Ok(SpaceStatus {
            level: self.level,
            free_bytes: space.free_bytes,
            total_bytes: space.total_bytes,
            reserve_held: self.reserve.missing_bytes() == 0,
        })
    }

    /// Returns the level as of the last sample.
    #[must_use]
    pub fn level(&self) -> SpaceLevel {
        self.level
    }

    /// Returns the limits, capped to this disk's size.
    #[must_use]
    pub fn limits(&self) -> SpaceLimits {
        self.limits
    }

    /// Free space minus the bytes needed to restore the reserve, so that releasing the reserve does not
    /// improve the level.
    fn usable_bytes(&self, space: Space) -> u64 {
        space.free_bytes.saturating_sub(self.reserve.missing_bytes())
    }

    /// Applies hysteresis to prevent flapping: the level worsens immediately, but improves only at 25% above
    /// the threshold.
    fn next_level(&self, usable_bytes: u64) -> SpaceLevel {
        let now = self.limits.level(usable_bytes);
        if now >= self.level {
            return now;
        }
        let with_margin = self.limits.level(usable_bytes - usable_bytes / 5);
        with_margin.min(self.level)
    }
}

impl fmt::Debug for DiskGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskGuard")
            .field("limits", &self.limits)
            .field("reserve", &self.reserve)
            .field("level", &self.level)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::path::PathBuf;
    use std::sync::Mutex;
    use tempfile::TempDir;

    const MIB: u64 = 1 << 20;

    /// A 1 GiB disk filled by other processes. The reserve file counts as used space.
    struct FakeDisk {
        others_bytes: Mutex<u64>,
        reserve: PathBuf,
    }

    impl SpaceSource for FakeDisk {
        fn space(&self) -> io::Result<Space> {
            let total_bytes = 1024 * MIB;
            let reserve = fs::metadata(&self.reserve).map_or(0, |metadata| metadata.len());
            let free_bytes = total_bytes.saturating_sub(*self.others_bytes.lock().unwrap() + reserve);
            Ok(Space { free_bytes, total_bytes })
        }
    }

    fn limits() -> SpaceLimits {
        SpaceLimits {
            low_bytes: 100 * MIB,
            min_bytes: 50 * MIB,
            full_bytes: 10 * MIB,
            reserve_bytes: 4 * MIB,
        }
    }

    fn disk() -> (TempDir, Arc<FakeDisk>) {
        let directory = TempDir::new().unwrap();
        let reserve = directory.path().join(DiskGuard::RESERVE_FILE);
        (directory, Arc::new(FakeDisk { others_bytes: Mutex::new(0), reserve }))
    }

    /// Fills the disk so that `free_bytes` remain with the reserve allocated, then samples.
    fn sample(guard: &mut DiskGuard, fake: &FakeDisk, free_bytes: u64) -> SpaceStatus {
        *fake.others_bytes.lock().unwrap() = 1024 * MIB - 4 * MIB - free_bytes;
        guard.sample().unwrap()
    }

    #[test]
    fn levels_follow_the_free_space_and_do_not_flap() {
        let (directory, fake) = disk();
        let mut guard = DiskGuard::open(directory.path(), limits(), fake.clone()).unwrap();
        for (free_mib, level) in [
            (500, SpaceLevel::Ok),
            (100, SpaceLevel::Ok),
            (99, SpaceLevel::Low),
            (110, SpaceLevel::Low),
            (50, SpaceLevel::Low),
            (49, SpaceLevel::Min),
            (55, SpaceLevel::Min),
            (70, SpaceLevel::Low),
            (40, SpaceLevel::Min),
            (130, SpaceLevel::Ok),
        ] {
            let status = sample(&mut guard, &fake, free_mib * MIB);
            assert_eq!(status.level, level, "{free_mib} MiB free");
            assert_eq!(status.free_bytes, free_mib * MIB);
            assert!(status.reserve_held);
        }
    }

    #[test]
    fn reserve_is_released_when_full_and_restored_when_space_returns() {
        let (directory, fake) = disk();
        let mut guard = DiskGuard::open(directory.path(), limits(), fake.clone()).unwrap();
        assert!(sample(&mut guard, &fake, 10 * MIB).reserve_held);
        let full = sample(&mut guard, &fake, 9 * MIB);
        assert_eq!((full.level, full.free_bytes, full.reserve_held), (SpaceLevel::Min, 13 * MIB, false));
        // The released space does not count, so the level stays low and the reserve is not restored yet.
        for free_mib in [9, 20, 49, 51, 100, 124] {
            let status = sample(&mut guard, &fake, free_mib * MIB);
            assert!(
                !status.reserve_held && status.level != SpaceLevel::Ok,
                "{free_mib} MiB free: {status:?}"
            );
        }
        let status = sample(&mut guard, &fake, 126 * MIB);
        assert_eq!((status.level, status.reserve_held), (SpaceLevel::Ok, true));
    }

    #[test]
    fn opening_on_a_full_disk_releases_the_reserve() {
        let (directory, fake) = disk();
        drop(DiskGuard::open(directory.path(), limits(), fake.clone()).unwrap());
        assert!(fake.reserve.try_exists().unwrap());
        *fake.others_bytes.lock().unwrap() = 1020 * MIB;
        let guard = DiskGuard::open(directory.path(), limits(), fake.clone()).unwrap();
        assert!(!fake.reserve.try_exists().unwrap());
        assert_eq!(guard.level(), SpaceLevel::Min);
    }

    #[test]
    fn limits_fit_a_small_disk() {
        let capped = SpaceLimits::default().capped_to(64 * MIB);
        assert_eq!(capped.low_bytes, 8 * MIB);
        assert_eq!(capped.min_bytes, 4 * MIB);
        assert_eq!(capped.full_bytes, 2 * MIB);
        assert_eq!(capped.reserve_bytes, 4 * MIB);
        assert_eq!(SpaceLimits::default().capped_to(100 << 30), SpaceLimits::default());
    }

    #[test]
    fn open_fails_if_free_space_is_unavailable() {
        struct Failing;
        impl SpaceSource for Failing {
            fn space(&self) -> io::Result<Space> {
                Err(io::Error::other("gone"))
            }
        }
        let directory = TempDir::new().unwrap();
        assert!(DiskGuard::open(directory.path(), limits(), Arc::new(Failing)).is_err());
        assert!(!directory.path().join(DiskGuard::RESERVE_FILE).try_exists().unwrap());
    }
}
