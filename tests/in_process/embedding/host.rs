//! What nodes leave in the process that embeds them.

use super::{alone, on_free_ports, register};
use crate::client::Broker;
use crate::nodes::{PATIENCE, until};
use crate::own_process;
use crate::ports::free_address;
use parking_lot::Mutex;
use raft_namesrv::{Error, LocalCluster};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs;
use std::sync::Arc;
use tokio::runtime::{Builder, Runtime};

fn small_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// The process's open files, and its threads except the two pools that all nodes share.
fn files_and_threads() -> Vec<String> {
    let entries =
        |what| fs::read_dir(format!("/proc/self/{what}")).unwrap().flatten().map(|entry| entry.path());
    let files = entries("fd").filter_map(|path| Some(fs::read_link(path).ok()?.display().to_string()));
    let threads = entries("task").filter_map(|path| fs::read_to_string(path.join("comm")).ok());
    files
        .chain(threads.filter(|name| !name.starts_with("sled-io") && !name.starts_with("background")))
        .collect()
}

fn assert_leaves_nothing(work: impl FnOnce()) {
    let runtime = small_runtime();
    let before = files_and_threads();
    work();
    runtime.block_on(async {
        let released = until("all is released", async || files_and_threads() == before);
        let released = tokio::time::timeout(PATIENCE / 2, released).await;
        assert!(released.is_ok(), "{before:?} became {:?}", files_and_threads());
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn node_dropped_with_its_runtime_leaves_nothing() {
    own_process::run(|| {
        let dir = tempfile::tempdir().unwrap();
        for runtime in [small_runtime, || Runtime::new().unwrap()] {
            assert_leaves_nothing(|| drop(runtime().block_on(alone(on_free_ports(dir.path())))));
        }
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn clusters_dropped_with_their_runtimes_leave_nothing() {
    let clusters = std::env::var("CLUSTERS").map_or(6, |count| count.parse().unwrap());
    let use_one = async |round: usize| {
        let entries = [1, 1000][round % 2];
        let cluster = LocalCluster::start_with(3, |node| node.set("snapshotEntries", entries)).await.unwrap();
        let node = cluster.node(1).unwrap().clone();
        let _connection = register(&node, &Broker::new("b", 2)).await;
        until("a snapshot exists", async || entries > 1 || node.status().await.snapshot_index.is_some())
            .await;
        drop(cluster);
        (node.watch(0), node)
    };
    own_process::run(|| {
        let mut handles = Vec::new();
        assert_leaves_nothing(|| {
            for round in 0..clusters {
                handles.push(small_runtime().block_on(use_one(round)));
                assert_eq!(fs::read_dir(std::env::temp_dir()).unwrap().count(), 0);
            }
        });
    });
}

#[tokio::test]
async fn clones_share_a_node_and_do_not_hold_a_stopped_one() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone(on_free_ports(dir.path())).await;
    let clone = node.clone();
    tokio::spawn(async move { clone.status().await }).await.unwrap();
    let _connection = register(&node, &Broker::new("b", 2)).await;
    let revision = node.revision();

    node.clone().shutdown().await.unwrap();
    assert!(matches!(node.route("b_t0").await, Err(Error::Unavailable(_))));
    assert!(
        !node.is_ready() && !node.is_leader() && !node.status().await.ready && node.revision() >= revision
    );
    alone(on_free_ports(dir.path())).await.shutdown().await.unwrap();
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn log_lines_name_their_node() {
    own_process::run(|| {
        let log = Log::default();
        tracing_subscriber::fmt().with_ansi(false).with_writer(std::sync::Mutex::new(log.clone())).init();
        small_runtime().block_on(async {
            let cluster = LocalCluster::start_with(2, |node| node.set("snapshotEntries", 1)).await.unwrap();
            let node = cluster.node(1).unwrap();
            let _connection = register(node, &Broker::new("b", 2)).await;
            until("a snapshot exists", async || node.status().await.snapshot_index.is_some()).await;
            cluster.shutdown().await.unwrap();
        });
        let log = String::from_utf8(log.0.lock().clone()).unwrap();
        let lines = log.lines().filter(|line| line.starts_with("20"));
        assert_eq!(lines.filter(|line| !line.contains(" node{id=")).collect::<Vec<_>>(), [""; 0]);
        for id in [1, 2] {
            assert!(log.contains(&format!("node{{id={id}}}: raft_namesrv::run::launch: running")), "{log}");
        }
    });
}

#[test]
fn panic_hook_stays_the_programs() {
    own_process::run(|| {
        let name = String::from("the program's hook");
        let hook = Box::new(move |panic: &std::panic::PanicHookInfo<'_>| tracing::error!("{name}: {panic}"));
        let address = std::ptr::from_ref(&*hook).addr();
        std::panic::set_hook(hook);
        small_runtime().block_on(async {
            let cluster = LocalCluster::start_with(1, |node| node.set("snapshotEntries", 1)).await.unwrap();
            let node = cluster.node(1).unwrap();
            until("sled was used", async || node.status().await.snapshot_index.is_some()).await;
        });
        assert_eq!(std::ptr::from_ref(&*std::panic::take_hook()).addr(), address);
    });
}

/// Between fork and exec, a child has a copy of every socket, which keeps a closed port in use.
#[test]
fn nodes_restart_while_the_program_starts_processes() {
    own_process::run(|| {
        let restarts = std::thread::spawn(|| {
            small_runtime().block_on(async {
                let mut cluster = LocalCluster::start(1).await.unwrap();
                for _ in 0..20 {
                    cluster.kill(1).unwrap();
                    cluster.restart(1).await.unwrap();
                }
            });
        });
        while !restarts.is_finished() {
            assert!(std::process::Command::new("true").status().unwrap().success());
        }
        restarts.join().unwrap();
    });
}

#[test]
fn ports_are_free_as_soon_as_a_node_has_stopped() {
    own_process::run(|| {
        let dir = tempfile::tempdir().unwrap();
        let builder = on_free_ports(dir.path()).listen(free_address());
        let builder = builder.peer_listen(free_address()).http_listen(free_address());
        for _ in 0..30 {
            small_runtime().block_on(async { builder.clone().start().await?.shutdown().await }).unwrap();
        }
    });
}

fn limit_open_files(soft: u64) {
    setrlimit(Resource::Nofile, Rlimit { current: Some(soft), ..getrlimit(Resource::Nofile) }).unwrap();
}

#[test]
fn several_clusters_start_under_a_low_open_file_limit() {
    own_process::run(|| {
        limit_open_files(256);
        let runtime = small_runtime();
        let clusters = [3; 4].map(|size| runtime.block_on(LocalCluster::start(size)).unwrap());
        for cluster in clusters {
            runtime.block_on(cluster.shutdown()).unwrap();
        }
    });
}

#[test]
fn open_file_limit_otherwise_stays_the_programs() {
    own_process::run(|| {
        let dir = tempfile::tempdir().unwrap();
        limit_open_files(256);
        small_runtime().block_on(async { alone(on_free_ports(dir.path())).await.shutdown().await }).unwrap();
        assert_eq!(getrlimit(Resource::Nofile).current, Some(256));
        limit_open_files(1_024);
        small_runtime().block_on(LocalCluster::start(1)).unwrap();
        assert_eq!(getrlimit(Resource::Nofile).current, Some(1_024));
    });
}
