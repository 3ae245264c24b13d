//! Appends to the log file, and rotates it by size.
//!
//! The crates for this keep the file open and count their own bytes. Here other nodes, a redirected stream or
//! logrotate may write or move the same file, so each batch opens it anew and asks for its size.

use super::Stream;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// How many rotated files are kept, as `NAME.1` and up.
const OLDER_FILES: u32 = 4;
/// Linux follows no more than this.
const SYMLINKS_MAX: usize = 40;

pub(super) struct RotatingFile {
    pub(super) path: PathBuf,
    pub(super) bytes_max: u64,
    /// The user's umask. The node's own would keep log collectors out.
    pub(super) umask: u32,
    /// Duplicates of the process's streams.
    pub(super) streams: Vec<(Stream, File)>,
}

impl RotatingFile {
    /// Appends the lines, except those whose stream is redirected to this file.
    pub(super) fn append(&self, lines: &[(Option<Stream>, String)]) -> io::Result<()> {
        if let Ok(found) = fs::metadata(&self.path)
            && found.is_file()
            && found.len() >= self.bytes_max
            // stderr would go on writing to the rotated file.
            && self.streams_to(&found).all(|(stream, _)| *stream != Stream::Stderr)
            && !names_a_stream(&self.path)
        {
            self.rotate()?;
        }
        let found = fs::metadata(&self.path);
        let redirected: Vec<_> = found.iter().flat_map(|found| self.streams_to(found)).collect();
        let is_there = |from: Option<Stream>| redirected.iter().any(|(stream, _)| Some(*stream) == from);
        let text: String =
            lines.iter().filter(|(from, _)| !is_there(*from)).map(|(_, line)| line.as_str()).collect();
        match redirected.first() {
            // After `>`, the stream writes at its own offset, and would overwrite what is appended beside it.
            Some((_, file)) => (&*file).write_all(text.as_bytes()),
            None => self.open()?.write_all(text.as_bytes()),
        }
    }

    fn streams_to(&self, file: &Metadata) -> impl Iterator<Item = &(Stream, File)> {
        let identity = |metadata: &Metadata| (metadata.dev(), metadata.ino());
        let file = identity(file);
        self.streams
            .iter()
            .filter(move |(_, stream)| stream.metadata().is_ok_and(|its| identity(&its) == file))
    }

    fn open(&self) -> io::Result<File> {
        let mut options = File::options();
        match options.append(true).open(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            opened => return opened,
        }
        let is_missing = |parent: &&Path| matches!(parent.try_exists(), Ok(false));
        let missing: Vec<_> = self.path.ancestors().skip(1).take_while(is_missing).collect();
        for directory in missing.iter().rev().filter(|directory| !directory.as_os_str().is_empty()) {
            fs::create_dir_all(directory)?;
            self.allow(directory, 0o777);
        }
        let file = options.create(true).open(&self.path)?;
        self.allow(&self.path, 0o666);
        Ok(file)
    }

    fn allow(&self, path: &Path, mode: u32) {
        // Some file systems have no modes.
        let _best_effort = fs::set_permissions(path, Permissions::from_mode(mode & !self.umask));
    }

    fn rotate(&self) -> io::Result<()> {
        // A symlink stays, and its target is rotated.
        let path = self.path.canonicalize()?;
        let older = |number: u32| path.with_added_extension(number.to_string());
        for number in (1..OLDER_FILES).rev() {
            let _may_be_missing = fs::rename(older(number), older(number + 1));
        }
        match fs::rename(&path, older(1)) {
            // It is a mount point, or its directory is read-only. The bound matters more than the old lines.
            Err(error) if error.kind() != ErrorKind::NotFound => File::create(&path).map(drop),
            _ => Ok(()),
        }
    }
}

/// Returns whether a path such as `/dev/stdout` leads through a file descriptor. The file behind it belongs to whoever
/// redirected the stream.
fn names_a_stream(path: &Path) -> bool {
    let hops = std::iter::successors(Some(path.to_owned()), |link| {
        Some(link.parent()?.join(fs::read_link(link).ok()?))
    });
    let mut directories = hops.take(SYMLINKS_MAX).filter_map(|hop| hop.parent()?.canonicalize().ok());
    directories.any(|directory| {
        directory == Path::new("/dev/fd") || (directory.starts_with("/proc") && directory.ends_with("fd"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: PathBuf) -> RotatingFile {
        RotatingFile { path, bytes_max: 4, umask: 0o22, streams: Vec::new() }
    }

    fn write(file: &RotatingFile, line: impl std::fmt::Display) {
        file.append(&[(Some(Stream::Stderr), format!("{line}\n"))]).unwrap();
    }

    /// Returns `NAME=CONTENT` for each file, without line breaks.
    fn contents(directory: &Path) -> Vec<String> {
        let describe = |entry: fs::DirEntry| {
            let text = fs::read_to_string(entry.path()).unwrap_or_default();
            format!("{}={}", entry.file_name().display(), text.replace('\n', ""))
        };
        let mut all: Vec<_> = fs::read_dir(directory).unwrap().flatten().map(describe).collect();
        all.sort();
        all
    }

    #[test]
    fn two_writers_keep_the_newest_lines_in_order_within_the_bound() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("n.5"), "other").unwrap();
        let writers = [0, 1].map(|_| file(dir.path().join("n")));
        for (letter, writer) in ('a'..='m').zip(writers.iter().cycle()) {
            write(writer, letter);
        }
        assert_eq!(contents(dir.path()), ["n.1=kl", "n.2=ij", "n.3=gh", "n.4=ef", "n.5=other", "n=m"]);
    }

    #[test]
    fn deleted_file_is_created_again() {
        let dir = tempfile::tempdir().unwrap();
        let logs = dir.path().join("logs");
        let file = file(logs.join("n"));
        write(&file, 'a');
        fs::remove_dir_all(&logs).unwrap();
        write(&file, 'b');
        assert_eq!(contents(&logs), ["n=b"]);
    }

    #[test]
    fn symlink_stays_and_its_target_is_rotated() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("n", dir.path().join("link")).unwrap();
        let file = file(dir.path().join("link"));
        ('a'..='c').for_each(|letter| write(&file, letter));
        assert_eq!(contents(dir.path()), ["link=c", "n.1=ab", "n=c"]);
    }

    #[test]
    fn file_behind_a_stream_is_not_rotated() {
        use std::os::fd::AsRawFd;
        for is_linked in [false, true] {
            let (dir, links) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
            let stream = File::create(dir.path().join("n")).unwrap();
            let (name, link) = (format!("/dev/fd/{}", stream.as_raw_fd()), links.path().join("stdout"));
            std::os::unix::fs::symlink(&name, &link).unwrap();
            let mut file = file(if is_linked { link } else { name.into() });
            file.streams.push((Stream::Stdout, stream));
            ('a'..='d').for_each(|letter| write(&file, letter));
            assert_eq!(contents(dir.path()), ["n=abcd"]);
        }
    }

    #[test]
    fn file_that_cannot_be_renamed_starts_over() {
        let dir = tempfile::tempdir().unwrap();
        for number in 1..=OLDER_FILES {
            fs::create_dir_all(dir.path().join(format!("n.{number}/taken"))).unwrap();
        }
        let file = file(dir.path().join("n"));
        ('a'..='c').for_each(|letter| write(&file, letter));
        assert_eq!(fs::read(&file.path).unwrap(), b"c\n");
    }

    #[test]
    fn file_that_is_stderr_is_neither_written_nor_rotated() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = file(dir.path().join("n"));
        fs::write(&file.path, "from stderr").unwrap();
        file.streams.push((Stream::Stderr, File::options().append(true).open(&file.path).unwrap()));
        write(&file, 'a');
        assert_eq!(contents(dir.path()), ["n=from stderr"]);
    }
}
