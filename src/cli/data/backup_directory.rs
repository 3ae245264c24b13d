//! The directory of `backup --dir`: file names and retention.
//!
//! A backup is named `namesrv-TIME-CLUSTER-REVISION.backup`. Retention applies per cluster, so that the backups
//! of a cluster that was bootstrapped empty by mistake do not displace those of the lost one.

use crate::cli::{Failure, output, why};
use crate::util::paths::absolute;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use storage::backup::BackupHead;
use storage::files::{Files, SystemFiles};

/// The shape of a time in a file name, with `0` for any digit.
const TIME_PATTERN: &str = "00000000T000000.000Z";
/// A download is named `namesrv-download.RANDOM.part` until it is complete.
const DOWNLOAD_STEM: &str = "namesrv-download";

/// A directory of backups, locked because two concurrent runs could delete each other's files.
pub(super) struct BackupDirectory {
    path: PathBuf,
    _lock: File,
}

impl BackupDirectory {
    /// Locks the directory, creating it if necessary. A missing parent is an error: it may be an unmounted volume.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        let unusable =
            |why: String| Failure::refused(format!("cannot write to {}: {why}", absolute(path).display()));
        let lock =
            create(path).and_then(|()| File::open(path)).map_err(|error| unusable(error.to_string()))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.to_owned(), _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(unusable("another backup is running there".to_owned())),
            Err(TryLockError::Error(error)) => Err(unusable(format!("cannot lock it: {error}"))),
        }
    }

    /// Returns the path that a download's temporary name is derived from.
    pub(super) fn download_stem(&self) -> PathBuf {
        absolute(&self.path).join(DOWNLOAD_STEM)
    }

    pub(super) fn file_for(&self, head: &BackupHead) -> PathBuf {
        self.path.join(BackupName::of(head).file_name())
    }

    /// Deletes all but `keep` backups of the cluster that `stored` is from, and the downloads of killed runs.
    /// Returns the deleted names. Errors are only warnings, since the backup itself has succeeded.
    pub(super) fn prune(&self, stored: &BackupHead, keep: NonZeroUsize) -> Vec<String> {
        let names = self.regular_files().unwrap_or_else(|error| {
            output::warning(&format!("warning: cannot list {}: {error}", absolute(&self.path).display()));
            Vec::new()
        });
        let mut deleted = Vec::new();
        for name in expired(&names, &BackupName::of(stored), keep) {
            let file = absolute(&self.path).join(&name);
            match fs::remove_file(&file) {
                Ok(()) => deleted.push(name),
                Err(error) => output::warning(&format!("warning: cannot delete {}: {error}", file.display())),
            }
        }
        deleted
    }

    fn regular_files(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.extend(entry.file_name().into_string());
            }
        }
        Ok(names)
    }
}

fn create(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(path) {
        Ok(()) => path.parent().map_or(Ok(()), |parent| SystemFiles.sync_dir(parent)),
        Err(_) if path.metadata().is_ok_and(|found| found.is_dir()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            Err(io::ErrorKind::NotADirectory.into())
        }
        Err(error) => Err(error),
    }
}

/// Selects the files to delete. `stored` is never among them.
fn expired(names: &[String], stored: &BackupName, keep: NonZeroUsize) -> Vec<String> {
    let mut others: Vec<_> = names.iter().filter_map(|name| BackupName::parse(name)).collect();
    others.retain(|other| other.cluster == stored.cluster && other != stored);
    others.sort();
    others.truncate(others.len().saturating_sub(keep.get() - 1));
    let downloads = names.iter().filter(|name| is_download(name)).cloned();
    others.iter().map(BackupName::file_name).chain(downloads).collect()
}

fn is_download(name: &str) -> bool {
    let random =
        name.strip_prefix(DOWNLOAD_STEM).and_then(|rest| rest.strip_prefix('.')?.strip_suffix(".part"));
    random.is_some_and(|random| u64::from_str_radix(random, 16).is_ok())
}

/// The parts of a backup's file name. Ordered by revision first, because clocks can go back.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BackupName {
    revision: u64,
    time: String,
    /// The first eight hex digits of the cluster ID.
    cluster: u32,
}

impl BackupName {
    fn of(head: &BackupHead) -> Self {
        Self {
            revision: head.revision.index,
            // Some file systems, and scp, reject colons.
            time: why::time(head.unix_ms).replace(['-', ':'], ""),
            cluster: (head.cluster_id >> 96) as u32,
        }
    }

    fn file_name(&self) -> String {
        format!("namesrv-{}-{:08x}-{}.backup", self.time, self.cluster, self.revision)
    }

    /// Accepts only what [`Self::file_name`] produces.
    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix("namesrv-")?.strip_suffix(".backup")?.split('-');
        let parsed = Self {
            time: parts.next()?.to_owned(),
            cluster: u32::from_str_radix(parts.next()?, 16).ok()?,
            revision: parts.next()?.parse().ok()?,
        };
        let is_time = parsed.time.replace(|c: char| c.is_ascii_digit(), "0") == TIME_PATTERN;
        (is_time && parsed.file_name() == name).then_some(parsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(year: u32, revision: u64) -> String {
        format!("namesrv-{year}0101T000000.000Z-0000abcd-{revision}.backup")
    }

    /// The last name is the backup that was just stored.
    fn expired_among(names: &[String], keep: usize) -> Vec<String> {
        let stored = BackupName::parse(names.last().unwrap()).unwrap();
        expired(names, &stored, NonZeroUsize::new(keep).unwrap())
    }

    #[test]
    fn oldest_backups_expire() {
        let names = [name(2022, 10), name(2021, 10), name(2020, 9), name(2023, 11)];
        assert_eq!(expired_among(&names, 2), [name(2020, 9), name(2021, 10)]);
        assert_eq!(expired_among(&names, 3), [name(2020, 9)]);
        assert!(expired_among(&names, 4).is_empty() && expired_among(&names, usize::MAX).is_empty());
    }

    #[test]
    fn backup_from_a_clock_that_was_ahead_expires_first() {
        assert_eq!(expired_among(&[name(2099, 1), name(2020, 2), name(2021, 3)], 2), [name(2099, 1)]);
    }

    #[test]
    fn stored_backup_is_kept_even_if_it_looks_oldest() {
        assert_eq!(expired_among(&[name(2030, 9), name(2020, 1)], 1), [name(2030, 9)]);
    }

    #[test]
    fn similar_names_never_expire() {
        let names = [
            "namesrv.backup",
            "namesrv-before_upgrade-0000abcd-1.backup",
            "namesrv-20200101T000000.000Z-0000abce-1.backup",
            "namesrv-20200101T000000.000Z-0000ABCD-1.backup",
            "namesrv-20200101T000000.000Z-abcd-1.backup",
            "namesrv-20200101T000000.000Z-0000abcd-01.backup",
            "namesrv-20200101T000000.000Z-0000abcd-1-keep.backup",
            "namesrv-20200101T000000.000Z-0000abcd-1.backup.gpg",
            "namesrv-download.mine.part",
            "namesrv.backup.1f.part",
            &name(2021, 2),
        ];
        assert_eq!(expired_among(&names.map(str::to_owned), 1), [""; 0]);
    }
}
