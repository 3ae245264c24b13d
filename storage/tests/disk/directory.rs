//! A data directory that is incomplete, belongs to another node, or mixes old and new files is rejected with
//! advice, and left unmodified.

use bytes::Bytes;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::directory::{Directory, OpenError, Opened};
use storage::files::{Files, MemoryFiles};
use storage::log::{Entry, Log, LogOptions, Payload, WriterMode};
use storage::marker::{DIRECTORY_FORMAT, Marker, Outdated, OutdatedStart, SeenStart};
use storage::runtime::SystemRuntime;
use storage::{ClusterVersion, LogId};

fn open_as(files: &MemoryFiles, node_id: u64) -> Result<Opened, OpenError> {
    let options = LogOptions { segment_bytes: 1024, cache_bytes: 100, writer: WriterMode::Inline };
    Directory::open(Path::new("/data"), node_id, Arc::new(files.clone()), Arc::new(SystemRuntime), options)
}

fn open(files: &MemoryFiles) -> Result<Opened, OpenError> {
    open_as(files, 1)
}

fn append(opened: &Opened, count: u64) {
    let first = opened.log.state().last.map_or(0, |id| id.index + 1);
    for index in first..first + count {
        let payload = Payload::Commands(Bytes::from(vec![7; 200]));
        let entry = Entry { id: LogId { term: 1, index }, payload };
        opened.log.append(vec![entry], Box::new(|result| result.unwrap()));
    }
}

/// A directory whose log has several segments.
fn directory() -> MemoryFiles {
    let files = MemoryFiles::new();
    append(&open(&files).unwrap(), 20);
    files
}

fn marker_path() -> PathBuf {
    "/data/marker".into()
}

fn segment(number: u64) -> PathBuf {
    format!("/data/log/{number:020}.log").into()
}

/// Asserts that opening fails with a one-line error containing all of `words`, and modifies nothing.
fn assert_refused(files: &MemoryFiles, words: &[&str]) {
    let names = (files.list(Path::new("/data")).unwrap(), files.list(Path::new("/data/log")).unwrap());
    let marker = files.bytes(&marker_path());
    let error = open(files).unwrap_err().to_string();
    for word in words {
        assert!(error.contains(word), "{word:?} is not in {error:?}");
    }
    assert!(!error.contains('\n'));
    let now = (files.list(Path::new("/data")).unwrap(), files.list(Path::new("/data/log")).unwrap());
    assert_eq!((now, files.bytes(&marker_path())), (names, marker));
}

#[test]
fn a_directory_keeps_its_identity() {
    let files = MemoryFiles::new();
    let opened = open(&files).unwrap();
    let id = opened.directory.id();
    assert!(opened.created);
    opened.directory.marker().set_cluster_id(5).unwrap();
    opened.directory.marker().set_snapshot(LogId { term: 1, index: 4 }).unwrap();
    opened.directory.marker().set_cluster_id(6).unwrap_err();
    drop(opened);
    let opened = open(&files).unwrap();
    let marker = opened.directory.marker().get();
    assert!(!opened.created);
    assert_eq!((marker.directory_id, marker.cluster_id), (id, Some(5)));
    assert_eq!(marker.snapshot, Some(LogId { term: 1, index: 4 }));
}

#[test]
fn missing_empty_or_corrupt_marker_is_rejected() {
    let files = directory();
    let intact = files.bytes(&marker_path()).unwrap();
    files.remove(&marker_path()).unwrap();
    assert_refused(&files, &["/data", "no marker file", "members replace"]);
    files.put(&marker_path(), Vec::new());
    assert_refused(&files, &["empty or damaged", "members replace"]);
    for at in 0..intact.len() {
        let mut damaged = intact.clone();
        damaged[at] ^= 1;
        files.put(&marker_path(), damaged);
        assert_refused(&files, &["empty or damaged"]);
        files.put(&marker_path(), intact[..at].to_vec());
        assert_refused(&files, &["empty or damaged"]);
    }
    files.put(&marker_path(), intact);
    open(&files).unwrap();
}

#[test]
fn newer_marker_format_is_rejected() {
    let files = directory();
    let mut bytes = files.bytes(&marker_path()).unwrap();
    let body = bytes.len() - 8;
    bytes[8..10].copy_from_slice(&(DIRECTORY_FORMAT + 1).to_le_bytes());
    let checksum = twox_hash::XxHash3_64::oneshot(&bytes[..body]);
    bytes[body..].copy_from_slice(&checksum.to_le_bytes());
    files.put(&marker_path(), bytes);
    assert_refused(&files, &["format 3", "this version reads 2", "start the version"]);
}

fn check_version(files: &MemoryFiles, known: u8) -> Result<(), String> {
    Directory::check_version(Path::new("/data"), files, ClusterVersion(known)).map_err(|e| e.to_string())
}

/// The record's checksums are valid, so it must not be truncated as a torn tail.
#[test]
fn unknown_record_kind_at_the_tail_is_rejected() {
    let files = MemoryFiles::new();
    let opened = open(&files).unwrap();
    append(&opened, 2);
    files.kill();
    drop(opened);
    let path = segment(1);
    let mut bytes = files.bytes(&path).unwrap();
    let salt = u64::from_le_bytes(bytes[24..32].try_into().unwrap());
    let record = b"rnR1";
    let at = (64..bytes.len()).step_by(8).rfind(|at| bytes[*at..].starts_with(record)).unwrap();
    bytes[at + 4] = 99;
    let seed = salt.wrapping_add(at as u64);
    let checksum = twox_hash::XxHash3_64::oneshot_with_seed(seed, &bytes[at..at + 56]);
    bytes[at + 56..at + 64].copy_from_slice(&checksum.to_le_bytes());
    files.put(&path, bytes);
    let offset = format!("the record at offset {at} of");
    assert_refused(
        &files,
        &[&offset, "a kind that this version does not know", "start the version that wrote it"],
    );
}

#[test]
fn newer_segment_format_is_rejected() {
    let files = directory();
    let path = segment(2);
    let mut bytes = files.bytes(&path).unwrap();
    bytes[8] = 2;
    let checksum = twox_hash::XxHash3_64::oneshot(&bytes[..56]);
    bytes[56..64].copy_from_slice(&checksum.to_le_bytes());
    files.put(&path, bytes);
    assert_refused(&files, &["log segment 2: it has format 2", "start the version that wrote it"]);
}

/// The version is recorded before the entry is written. An older build checks the marker first, so it never
/// encounters an entry that it cannot read.
#[test]
fn marker_records_the_required_cluster_version() {
    let files = MemoryFiles::new();
    let opened = open(&files).unwrap();
    let write = |index, version| {
        let payload = Payload::Commands(Bytes::from(vec![version; 20]));
        let entry = Entry { id: LogId { term: 1, index }, payload };
        opened.log.append(vec![entry], Box::new(|result| result.unwrap()));
    };
    write(0, 1);
    let first_version = files.bytes(&marker_path()).unwrap();
    assert_eq!(first_version[8..12], [2, 0, 0, 0], "the first version is stored as 0");
    assert_eq!(check_version(&files, 1), Ok(()));
    write(1, 3);
    write(2, 2);
    assert_eq!(files.bytes(&marker_path()).unwrap()[8..12], [2, 0, 3, 0]);
    assert_eq!(opened.directory.marker().get().cluster_version, ClusterVersion(3));
    opened.directory.marker().note_cluster_version(ClusterVersion(2)).unwrap();
    drop(opened);
    assert_eq!(check_version(&files, 3), Ok(()));
    let refused = "data directory /data is refused: according to its marker file, the cluster has version 3, and this \
        build knows 2; run a build of raft-namesrv that knows version 3, or a later one";
    assert_eq!(check_version(&files, 2).unwrap_err(), refused);
    assert_eq!(check_version(&MemoryFiles::new(), 1), Ok(()), "a new directory");
    let opened = open(&files).unwrap();
    assert_eq!(opened.directory.marker().get().cluster_version, ClusterVersion(3));
    assert_eq!(opened.log.state().last, Some(LogId { term: 1, index: 2 }));
}

#[test]
fn wrong_node_id_is_rejected_once_the_cluster_id_is_set() {
    let files = directory();
    assert_eq!(open_as(&files, 2).unwrap().directory.marker().get().node_id, 2);
    open(&files).unwrap().directory.marker().set_cluster_id(7).unwrap();
    let error = open_as(&files, 2).unwrap_err().to_string();
    assert!(
        error.contains("belongs to node 1, and this is node 2") && error.contains("--node-id 1"),
        "{error}"
    );
    open(&files).unwrap();
}

#[test]
fn missing_segments_are_detected() {
    let files = directory();
    let names = files.list(Path::new("/data/log")).unwrap();
    let last = names.len() as u64;
    for number in [1, 2, last - 1, last] {
        let files = files.copy();
        files.remove(&segment(number)).unwrap();
        let error = open(&files).unwrap_err().to_string();
        assert!(error.contains("docs/runbooks/"), "{error}");
    }
    // If the oldest segment is missing, the error reports that file instead of blaming the next one.
    let oldest = files.copy();
    oldest.remove(&segment(1)).unwrap();
    assert_refused(
        &oldest,
        &["log segment /data/log/00000000000000000001.log is missing", "data-directory.md"],
    );
    for number in 1..last {
        oldest.remove(&segment(number)).ok();
    }
    assert_refused(&oldest, &[&format!("{:020}.log is missing", last - 1), "data-directory.md"]);
    for number in 1..=last {
        files.remove(&segment(number)).unwrap();
    }
    assert_refused(&files, &["missing", "data-directory.md"]);
}

#[test]
fn files_restored_from_an_old_copy_are_detected() {
    let files = directory();
    let old = files.copy();
    let opened = open(&files).unwrap();
    append(&opened, 20);
    opened.log.purge(LogId { term: 1, index: 30 }, Box::new(|result| result.unwrap()));
    drop(opened);

    // A purged segment reappears.
    let back = files.copy();
    back.put(&segment(1), old.bytes(&segment(1)).unwrap());
    assert_refused(&back, &["older than its marker", "segment 1"]);

    // An old marker with a newer log.
    let back = files.copy();
    back.put(&marker_path(), old.bytes(&marker_path()).unwrap());
    assert_refused(&back, &["newer than its marker"]);

    // An old log with a newer marker.
    old.put(&marker_path(), files.bytes(&marker_path()).unwrap());
    assert_refused(&old, &["marker"]);
}

#[test]
fn foreign_or_renamed_segment_is_rejected() {
    let files = directory();
    let other = directory();
    files.put(&segment(2), other.bytes(&segment(2)).unwrap());
    assert_refused(&files, &["belongs to another data directory"]);
    files.put(&segment(2), files.bytes(&segment(1)).unwrap());
    assert_refused(&files, &["segment 1 under another name"]);
}

#[test]
fn leftovers_of_an_interrupted_startup_are_tolerated() {
    let files = MemoryFiles::new();
    files.create_dir(Path::new("/data")).unwrap();
    files.put(Path::new("/data/marker.new"), vec![1, 2, 3]);
    files.put(Path::new("/data/reserve"), vec![0; 100]);
    assert!(open(&files).unwrap().created);

    let files = directory();
    let last = files.list(Path::new("/data/log")).unwrap().len() as u64;
    files.put(&segment(last + 1), Vec::new());
    let opened = open(&files).unwrap();
    append(&opened, 20);
}

#[test]
fn a_marker_round_trips() {
    let marker = open(&directory()).unwrap().directory.marker().get();
    assert_eq!(Marker::decode(&marker.encode().unwrap()), Ok(marker));
}

#[test]
fn boot_count_is_persisted_on_open() {
    let files = MemoryFiles::new();
    for start in 1..=3 {
        assert_eq!(open(&files).unwrap().directory.marker().get().starts, start);
        let marker = Marker::decode(&files.bytes(&marker_path()).unwrap()).unwrap();
        assert_eq!(marker.starts, start, "the count is persisted");
    }
}

#[test]
fn peer_boots_and_fencing_survive_reopening() {
    let files = directory();
    let marker = Arc::clone(open(&files).unwrap().directory.marker());
    let seen = |node_id, number| SeenStart { node_id, directory_id: 7, number, process: 8 };
    for number in 1..=3 {
        marker.set_seen_start(seen(2, number)).unwrap();
    }
    for node_id in 3..=70 {
        marker.set_seen_start(seen(node_id, 1)).unwrap();
    }
    marker.forget_seen_start(69).unwrap();
    marker.forget_seen_start(1).unwrap();
    let outdated = |why, process| OutdatedStart { why, process };
    marker.set_outdated(outdated(Outdated::RunsTwice, 8)).unwrap();
    marker.set_outdated(outdated(Outdated::OlderCopy, 9)).unwrap();
    drop(marker);
    let marker = open(&files).unwrap().directory.marker().get();
    assert_eq!(marker.outdated, Some(outdated(Outdated::RunsTwice, 8)), "the first reason is kept");
    assert_eq!((marker.seen_starts.len(), marker.seen_starts.last()), (63, Some(&seen(70, 1))));
}

#[test]
fn format_1_marker_is_read_and_upgraded() {
    // A marker written in format 1.
    let old = [
        &b"rnsmark\n\x01\0\0\0\x01\x01\xfe"[..],
        &[
            0xad, 0x8c, 0xb0, 0x58, 0x19, 0x96, 0x5e, 0x40, 0xa4, 0x93, 0x2d, 0x67, 0xc9, 0x98, 0xca, 0x7d,
            1, 0xfe,
        ],
        &[
            0xd3, 0x5c, 7, 0xe8, 0xca, 0x4b, 0x1a, 0x9b, 0xaf, 0x7e, 0x0d, 0x1a, 0x4b, 0x4b, 0x73, 0x69, 1,
            1, 1,
        ],
        &[0xfb, 0xb8, 3, 0, 0, 0xc8, 0x41, 0xf6, 0xad, 0x72, 0xf0, 0xca, 0x23],
    ]
    .concat();
    let marker = Marker::decode(&old).unwrap();
    assert_eq!((marker.node_id, marker.first_segment, marker.last_segment), (1, 1, 1));
    assert_eq!((marker.synced.segment, marker.synced.offset), (1, 952));
    assert_eq!((marker.starts, marker.outdated), (0, None));
    let outdated = OutdatedStart { why: Outdated::OlderCopy, process: 9 };
    let bytes = Marker { starts: 5, outdated: Some(outdated), ..marker }.encode().unwrap();
    let body = &bytes[12..bytes.len() - 8];
    assert_eq!((bytes[8], &body[body.len() - 5..]), (2, &[5, 0, 1, 0, 9][..]));
    assert_eq!(&body[..body.len() - 5], &old[12..old.len() - 8]);
}
