//! Test clusters. All nodes share the test's single-threaded runtime, and their network and disks are in
//! memory. With `start_paused` a timeout therefore costs no real time, and a busy machine cannot make one
//! expire.

#![allow(unreachable_pub, reason = "helpers shared by all test modules")]

mod cable;
pub mod partitions;

use bytes::Bytes;
use partitions::Partitions;
use raft::{
    Directory, LeaderState, Member, Node, NodeId, Options, Parts, PeerMessages, SnapshotPolicy, Timing,
};
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::command::{Origin, PutKv};
use storage::disk::SpaceLevel;
use storage::log::Log;
use storage::log_place::TruncatedTail;
use storage::snapshots::{MemorySnapshots, Snapshots};
use storage::testing::memory_log::MemoryLog;
use storage::testing::seeded_runtime::SeededRuntime;
use storage::{Change, Command};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The state that survives a node's crash.
#[derive(Clone)]
pub struct Disk {
    pub log: Arc<MemoryLog>,
    pub snapshots: MemorySnapshots,
    pub directory: Arc<MemoryDirectory>,
    pub directory_id: u128,
}

impl Disk {
    /// Creates an empty disk.
    pub fn new(directory_id: u128) -> Self {
        Self {
            log: Arc::default(),
            snapshots: MemorySnapshots::new(),
            directory: Arc::default(),
            directory_id,
        }
    }
}

/// An in-memory data directory.
#[derive(Default)]
pub struct MemoryDirectory {
    cluster_id: Mutex<Option<u128>>,
    space: Mutex<Option<SpaceLevel>>,
    pub truncated_tail: Mutex<Option<TruncatedTail>>,
    starts: AtomicU64,
}

impl MemoryDirectory {
    pub fn set_space(&self, space: SpaceLevel) {
        *self.space.lock().unwrap() = Some(space);
    }
}

impl Directory for MemoryDirectory {
    fn cluster_id(&self) -> Option<u128> {
        *self.cluster_id.lock().unwrap()
    }

    fn save_cluster_id(&self, cluster_id: u128) -> io::Result<()> {
        let mut saved = self.cluster_id.lock().unwrap();
        assert!(saved.is_none() || *saved == Some(cluster_id), "a directory changes its cluster");
        *saved = Some(cluster_id);
        Ok(())
    }

    fn truncated_tail(&self) -> Option<TruncatedTail> {
        self.truncated_tail.lock().unwrap().clone()
    }

    fn forget_truncated_tail(&self) -> io::Result<()> {
        *self.truncated_tail.lock().unwrap() = None;
        Ok(())
    }

    fn starts(&self) -> u64 {
        self.starts.load(Ordering::Relaxed)
    }

    fn space(&self) -> SpaceLevel {
        self.space.lock().unwrap().unwrap_or(SpaceLevel::Ok)
    }
}

/// Replies with the message and its sender.
struct Echo;

impl PeerMessages for Echo {
    fn handle(&self, from: NodeId, message: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        Box::pin(async move { Bytes::from(format!("{from}:{}", String::from_utf8_lossy(&message))) })
    }
}

/// A running node.
pub struct Running {
    pub node: Node,
    /// Closes all of the node's connections when cancelled.
    unplugged: CancellationToken,
}

/// A cluster of in-process nodes.
pub struct Cluster {
    pub nodes: Vec<Option<Running>>,
    pub disks: Vec<Disk>,
    pub options: Vec<Options>,
    pub partitions: Arc<Partitions>,
    /// Listen addresses that differ from those in `options`.
    pub listens: BTreeMap<NodeId, String>,
    /// Killed nodes that may still use their disks.
    dying: BTreeMap<NodeId, JoinHandle<()>>,
}

pub fn quick() -> Timing {
    Timing { heartbeat_ms: 50, election_min_ms: 300, election_max_ms: 600 }
}

pub fn in_secs(secs: u64) -> Instant {
    Instant::now() + Duration::from_secs(secs)
}

/// A command that puts a KV entry.
pub fn put(key: &str, value: &str) -> Command {
    put_in("test", key, value)
}

/// Like [`put`], in any namespace. A namespace holds up to 8 MiB.
pub fn put_in(namespace: &str, key: &str, value: &str) -> Command {
    let change =
        Change::PutKv(PutKv { namespace: namespace.into(), key: key.into(), value: Some(value.into()) });
    Command { origin: Origin::default(), change }
}

/// An unused address on the in-memory network.
pub fn free_address() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(10_000);
    format!("127.0.0.1:{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Limits the paused clock to twice the real speed for the rest of the test. The disk watchdog is a thread
/// that samples in real time, and would miss a hang that is over instantly.
#[allow(clippy::disallowed_methods, reason = "it paces the clock, and waits for no condition")]
pub fn slow_clock_for_watchdog() {
    const STEP: Duration = Duration::from_millis(10);
    tokio::spawn(async {
        loop {
            // The paused clock stands still while blocking work runs.
            raft::util::on_thread(|| std::thread::sleep(STEP / 2)).await.unwrap();
            sleep(STEP).await;
        }
    });
}

impl Cluster {
    /// Creates nodes 1 to `count` without starting them.
    pub fn new(count: usize, adjust: impl Fn(&mut Options)) -> Self {
        let members: Vec<Member> =
            (1..).take(count).map(|id| Member { id, address: free_address() }).collect();
        let options = members
            .iter()
            .map(|me| {
                let mut options = Options {
                    node_id: me.id,
                    members: members.clone(),
                    listen_address: None,
                    timing: quick(),
                    credentials: raft::PeerCredentials::unencrypted(b"secret"),
                    initial_commands: Vec::new(),
                    snapshots: SnapshotPolicy::default(),
                    batch_commands_max: Options::BATCH_COMMANDS_MAX,
                    state_bytes_max: Options::STATE_BYTES_MAX,
                    known_version: storage::ClusterVersion::KNOWN,
                    // Keep version raises out of the entries that tests count.
                    upgrade: raft::Upgrade {
                        version_max: Some(storage::ClusterVersion::OLDEST_SERVED),
                        ..Default::default()
                    },
                };
                adjust(&mut options);
                options
            })
            .collect();
        let disks = members.iter().map(|m| Disk::new(u128::from(m.id) * 1000)).collect();
        let nodes = members.iter().map(|_| None).collect();
        Self {
            nodes,
            disks,
            options,
            partitions: Arc::default(),
            listens: BTreeMap::new(),
            dying: BTreeMap::new(),
        }
    }

    /// Creates a non-member node without starting it, and returns its ID.
    pub fn add_non_member(&mut self) -> NodeId {
        let id = self.options.len() as u64 + 1;
        let mut options = self.options[0].clone();
        options.node_id = id;
        options.members = vec![];
        self.options.push(options);
        self.disks.push(Disk::new(u128::from(id) * 1000));
        self.nodes.push(None);
        id
    }

    /// Returns a node's listen address.
    pub fn address(&self, id: NodeId) -> String {
        if let Some(address) = self.listens.get(&id) {
            return address.clone();
        }
        let listed = self.options.iter().flat_map(|o| &o.members).find(|m| m.id == id);
        listed.map_or_else(free_address, |m| m.address.clone())
    }

    /// Starts a node and returns its peer address.
    pub async fn start(&mut self, id: NodeId) -> String {
        self.start_with(id, |_| ()).await
    }

    /// Like [`Self::start`], with some parts replaced.
    pub async fn start_with(&mut self, id: NodeId, replace: impl FnOnce(&mut Parts)) -> String {
        let at = id as usize - 1;
        let address = self.address(id);
        if let Some(dying) = self.dying.remove(&id) {
            dying.await.unwrap();
        }
        let disk = &self.disks[at];
        let unplugged = CancellationToken::new();
        let starts = disk.directory.starts.fetch_add(1, Ordering::Relaxed);
        let mut parts = Parts {
            log: disk.log.clone() as Arc<dyn Log>,
            snapshots: Arc::new(disk.snapshots.clone()) as Arc<dyn Snapshots>,
            runtime: Arc::new(SeededRuntime::new((disk.directory_id as u64) << 32 | starts)),
            network: self.partitions.network(id, &address, unplugged.clone()),
            directory_id: disk.directory_id,
            directory: disk.directory.clone(),
            messages: Arc::new(Echo),
        };
        replace(&mut parts);
        let node = Node::open(self.options[at].clone(), parts).await.unwrap();
        self.nodes[at] = Some(Running { node, unplugged });
        address
    }

    /// Starts all nodes and waits until one is the leader.
    pub async fn started(count: usize, adjust: impl Fn(&mut Options)) -> Self {
        let mut cluster = Self::new(count, adjust);
        for id in 1..=count as u64 {
            cluster.start(id).await;
        }
        cluster.leader().await;
        cluster
    }

    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id as usize - 1].as_ref().unwrap().node
    }

    /// Simulates a crash: the node's connections close immediately and it does not transfer leadership.
    pub fn kill(&mut self, id: NodeId) {
        if let Some(Running { node, unplugged }) = self.nodes[id as usize - 1].take() {
            unplugged.cancel();
            self.dying.insert(id, tokio::spawn(async move { node.shutdown().await }));
        }
    }

    /// Kills all nodes and waits until they have released their disks.
    pub async fn kill_all(&mut self) {
        self.running().into_iter().for_each(|id| self.kill(id));
        for dying in std::mem::take(&mut self.dying).into_values() {
            dying.await.unwrap();
        }
    }

    /// Returns the IDs of the running nodes.
    pub fn running(&self) -> Vec<NodeId> {
        (1..).zip(&self.nodes).filter(|(_, n)| n.is_some()).map(|(id, _)| id).collect()
    }

    /// Waits until a running node is the leader and all running nodes in its term follow it. Returns that
    /// leader.
    pub async fn leader(&self) -> NodeId {
        self.leader_among(&self.running()).await
    }

    pub async fn leader_among(&self, ids: &[NodeId]) -> NodeId {
        let mut found = 0;
        eventually("a leader that all follow", || {
            let seen: Vec<LeaderState> = ids.iter().map(|id| *self.node(*id).leadership().borrow()).collect();
            let Some(leader) = ids.iter().zip(&seen).find(|(_, l)| l.leading).map(|(id, _)| *id) else {
                return false;
            };
            found = leader;
            seen.iter().all(|l| l.leader == Some(leader))
        })
        .await;
        found
    }

    pub fn follower_of(&self, leader: NodeId) -> NodeId {
        self.running().into_iter().find(|id| *id != leader).unwrap()
    }

    /// Asserts that every node has `keys` once it has caught up with `leader`.
    pub async fn all_have(&self, keys: &[String], leader: NodeId) {
        let last = self.node(leader).read_barrier(in_secs(5)).await.unwrap();
        for id in (1..).take(self.nodes.len()) {
            self.node(id).wait_applied(last, in_secs(10)).await.unwrap();
            let table = self.node(id).table();
            for key in keys {
                assert!(table.kv("test", key).is_some(), "{key} is lost on node {id}");
            }
        }
    }

    /// Stops all nodes gracefully.
    pub async fn stop(mut self) {
        for running in self.nodes.iter_mut().filter_map(Option::take) {
            running.node.shutdown().await;
        }
    }
}

/// Waits until a condition holds.
pub async fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !condition() {
        assert!(begin.elapsed() < Duration::from_secs(30), "not within 30 s: {what}");
        sleep(Duration::from_millis(1)).await;
    }
}
