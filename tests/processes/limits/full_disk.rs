//! A node whose file system fills up, following `docs/runbooks/slow-node.md`.

use crate::operator::{alerted, commands_of, healthy, until_exits, until_prints};
use crate::process::{Node, command_for, metric, until};
use std::path::Path;
use std::process::Command;

/// Builds a command that runs its arguments with a small private tmpfs at `mount_point`.
fn with_small_disk(mount_point: &Path) -> Command {
    let mut command = command_for("unshare");
    command
        .args(["-rm", "sh", "-c", "mount -t tmpfs -o size=256m disk \"$0\" && exec \"$@\""])
        .arg(mount_point);
    command
}

#[test]
#[ignore = "needs permission to mount in a namespace: root, or unprivileged user namespaces"]
fn node_with_a_full_disk_shows_its_lag_and_recovers() {
    let [dir, small] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mounted = with_small_disk(small.path()).arg("true").output().expect("install `unshare`");
    assert!(mounted.status.success(), "cannot mount a tmpfs; run this test as root: {mounted:?}");
    let first = Node::start(dir.path(), &[]);
    let mut serve = with_small_disk(small.path());
    serve.args([env!("CARGO_BIN_EXE_raft-namesrv"), "serve", "--node-id", "2", "--listen", "127.0.0.1:0"]);
    serve.args(["--members", &format!("1={}", first.peers()), "--data"]).arg(small.path().join("data"));
    let second = Node::spawn(serve);
    until_exits(0, &format!("members add 2={} -n {}", second.peers(), first.at()));
    healthy(&first);
    let [check, drain, undo, wait] =
        commands_of("slow-node.md", &[("a.example:9876", &first.at()), ("b.example:10076", &second.http())]);

    let filler = format!("/proc/{}/root{}/filler", second.pid(), small.path().display());
    // Leave too little space to accept entries, but enough that the node does not release its reserve.
    let file = std::fs::File::create(&filler).unwrap();
    let space = rustix::fs::fstatvfs(&file).unwrap();
    let bytes = space.f_bavail * space.f_frsize - (12 << 20);
    rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes).unwrap();
    alerted(&first, &["not-ready-2", "disk-space-2"]);
    until_exits(0, &format!("kv put n k v -n {}", first.at()));
    let table = until_prints(5, &check, "no: disk-full\n");
    let lag = table.lines().nth(2).unwrap().split_whitespace().nth(5).unwrap();
    assert!(lag.parse::<u64>().unwrap() > 0, "{table}");
    until("the leader reports the lag", || {
        metric::<u64>(&first, "rocketmq_namesrv_raft_peer_lag_entries{peer=\"2\"}") > 0
    });

    until_exits(0, &drain);
    second.logged_until("the disk has no space");
    std::fs::remove_file(filler).unwrap();
    second.logged_until("the disk has enough space again");
    until_exits(0, &undo);
    until_exits(0, &wait);
    until_exits(0, &format!("kv get n k -n {}", second.at()));
}
