//! Raises an alert for each limit of the process or its host that the node runs into.

use crate::node::RunningNode;
use futures_util::future::join;
use raft::AlertKey;
use raft::util::{on_thread, try_thread};
use rustix::process::{Resource, getrlimit};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::sleep;

/// Half the time that an alert lasts.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A snapshot needs about this many descriptors at a time.
const FREE_DESCRIPTORS_MIN: u64 = 8;
/// Enough for a few snapshots and a full log.
const FREE_INODES_MIN: u64 = 256;

/// Runs until the task is dropped.
pub(in crate::run) async fn watch(running: RunningNode, data: PathBuf) {
    let raise = |key, text: Option<String>| text.map(|text| running.node.raise_alert(key, text));
    let process = async {
        let mut refused = 0;
        loop {
            sleep(POLL_INTERVAL).await;
            raise(AlertKey::ConnectionLimit, connections(&running, &mut refused));
            raise(AlertKey::OpenFiles, descriptors());
            raise(AlertKey::ThreadLimit, threads());
        }
    };
    // Separate, because it waits while the disk hangs or no thread can be started.
    let disk = async {
        loop {
            sleep(POLL_INTERVAL).await;
            let data = data.clone();
            raise(AlertKey::DiskInodes, on_thread(move || inodes(&data)).await.ok().flatten());
        }
    };
    join(process, disk).await;
}

/// `refused` is the number of refused connections at the last call.
fn connections(running: &RunningNode, refused: &mut u64) -> Option<String> {
    let (counters, max) = (running.server.counters(), running.server.connections_max());
    let before = std::mem::replace(refused, counters.connections_refused.get());
    (*refused > before || counters.connections_now.get() >= max as u64).then(|| {
        format!(
            "this node has reached its limit of {max} connections, and turns new brokers and clients away. Raise \
             connectionsMax and the open-file limit, or find the clients that leak connections"
        )
    })
}

fn descriptors() -> Option<String> {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let problem = match std::io::pipe() {
        // A new descriptor gets the lowest free number, so all below it are in use.
        Ok((_, last))
            if u64::try_from(last.as_raw_fd()).ok()? < limit.saturating_sub(FREE_DESCRIPTORS_MIN) =>
        {
            return None;
        }
        Ok(_) => format!("has used up its {limit} open files"),
        Err(error) => format!("cannot open files or connections: {error}"),
    };
    Some(format!(
        "this node's process {problem}. Raise `ulimit -n` (systemd: LimitNOFILE=, Docker: --ulimit nofile=)"
    ))
}

fn threads() -> Option<String> {
    let error = try_thread().err()?;
    Some(format!(
        "this node's process cannot start threads, so snapshots and other disk work wait: {error}. Raise `ulimit -u` \
         (systemd: TasksMax=, Docker: --pids-limit), or free memory"
    ))
}

fn inodes(data: &Path) -> Option<String> {
    let disk = rustix::fs::statvfs(data).ok()?;
    // A file system without a fixed number of inodes reports none at all.
    (disk.f_files > 0 && disk.f_favail < FREE_INODES_MIN).then(|| {
        format!(
            "this node's disk has {} inodes left, and the node stops if it cannot create a file. Delete other files on it",
            disk.f_favail
        )
    })
}
