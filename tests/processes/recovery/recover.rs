//! `recover`, following docs/runbooks/lost-quorum.md, and `verify`.

use crate::process::{Node, all_ready, failure_of, json_of, status, stdout_of};
use crate::runbook_commands::Hosts;
use crate::sample_data::{FORMAT_1, add_the_others, assert_filled, fill, write};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::LogId;
use storage::directory::{Directory, Opened};
use storage::files::SystemFiles;
use storage::log::{Log, LogOptions};
use storage::runtime::SystemRuntime;

/// Returns the checksum of each file under a directory.
fn files(dir: impl AsRef<Path>) -> BTreeMap<PathBuf, u32> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let below = |path: PathBuf| match path.is_dir() {
        true => files(&path),
        false => BTreeMap::from([(path.clone(), crc32fast::hash(&fs::read(&path).unwrap()))]),
    };
    paths.flat_map(below).collect()
}

fn overwrite(file: &Path, offset: u64) {
    fs::File::options().write(true).open(file).unwrap().write_all_at(b"garbage", offset).unwrap();
}

#[test]
fn recovered_survivor_keeps_its_data_and_rejects_old_peers() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = Hosts::new(dir.path());
    let nodes = [0, 1, 2].map(|host| hosts.member(host));
    all_ready(&nodes);
    let [survivor, lost @ ..] = nodes;
    let _broker = fill(&survivor);
    let old = status(&survivor);
    drop(lost);
    let (_, refusal) = failure_of(&["backup", &hosts.file("none"), "-n", &survivor.at()]);
    assert!(refusal.contains("--stale"), "{refusal}");
    let (_, refusal) = failure_of(&["recover", "--yes", "--data", &hosts.data(0)]);
    assert!(refusal.contains("stop its node first"), "{refusal}");

    let mut section = hosts.section("lost-quorum.md", "A majority of the disks");
    assert!(section.run("backup").contains("No leader confirmed"));
    drop(survivor);
    let before = files(hosts.data(0));
    assert!(section.run("recover").contains("Nothing was changed"));
    assert_eq!(files(hosts.data(0)), before);
    section.run("recover");
    let first = section.serve(0);
    first.boot_line();
    assert_filled(&first);

    // These two nodes form a majority of the old cluster, and their leader dials the survivor.
    let returned = [1, 2].map(|host| hosts.member(host));
    all_ready(&returned);
    write(&returned[0], &["kv", "put", "NS", "key", "of the old cluster"]);
    first.logged_until("of another cluster");
    let (_, refusal) =
        failure_of(&["members", "add", &format!("2={}", returned[0].peers()), "-n", &first.at()]);
    assert!(refusal.contains("cluster"), "{refusal}");
    let new = status(&first);
    assert!(new["clusterId"] != old["clusterId"] && new["members"].as_array().unwrap().len() == 1, "{new}");
    drop(returned);
    add_the_others(&hosts, first);
}

/// Rewinds the commit index by one, as on a follower that has not learned about the last commit.
fn forget_last_commit(data: &Path) {
    let opened =
        Directory::open(data, 1, Arc::new(SystemFiles), Arc::new(SystemRuntime), LogOptions::default());
    let Opened { log, .. } = &opened.unwrap();
    let last = log.state().last.unwrap();
    log.save_committed(Some(LogId { index: last.index - 1, ..last }));
    log.close();
}

#[test]
fn recover_keeps_an_acknowledged_write_not_marked_committed() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    let _broker = fill(&node);
    let stopped = node.kill();
    forget_last_commit(dir.path());
    let done = json_of(&["recover", "--yes", "--json", "--data", dir.path().to_str().unwrap()]);
    assert!(done["committedRevision"].as_u64() < done["revision"].as_u64(), "{done}");
    assert_filled(&stopped.start());
    let kept = json_of(&["verify", "--json", done["oldFiles"].as_str().unwrap()]);
    assert_eq!((&kept["clusterId"], &kept["stateHash"]), (&done["clusterId"], &done["stateHash"]));
}

#[test]
fn verify_distinguishes_a_torn_tail_from_damage_read_only() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = Hosts::new(dir.path());
    let data = hosts.data(0);
    stdout_of(&["restore", FORMAT_1, "--data", &data]);
    let node = Node::start(Path::new(&data), &[]);
    write(&node, &["kv", "put", "NS", "behind the snapshot", "value"]);
    drop(node);
    let named = |end| files(&data).into_keys().find(|path| path.to_str().unwrap().ends_with(end)).unwrap();
    let segment = named(".log");
    let snapshot = named("/db");

    overwrite(&segment, 1 << 20);
    let before = files(&data);
    assert!(hosts.section("backup.md", "Check a data").run("verify").contains("unfinished write"));
    assert_eq!(json_of(&["verify", &data, "--json"])["kvEntries"], 2);
    assert_eq!(files(&data), before);

    overwrite(&segment, 100);
    overwrite(&snapshot, 100);
    let before = files(&data);
    for command in [&["verify", &data][..], &["recover", "--yes", "--data", &data]] {
        let (code, message) = failure_of(command);
        assert!(
            code == 1
                && message.contains("data-directory.md#a-damaged-log")
                && message.contains("data-directory.md#a-damaged-snapshot"),
            "{message}"
        );
    }
    assert_eq!(files(&data), before);

    fs::remove_dir_all(&data).unwrap();
    stdout_of(&["restore", FORMAT_1, "--data", &data]);
    fs::remove_dir_all(Path::new(&data).join("snapshots")).unwrap();
    assert!(failure_of(&["verify", &data]).1.contains("entries are missing between"));
}
