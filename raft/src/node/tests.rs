//! Tests for a follower's components, without any other nodes.

use super::assemble::{self, Assembled};
use super::observer::Observer;
use super::{Node, Parts};
use crate::api::{Directory, Member, NodeId, Options, PeerMessages, Phase, SnapshotPolicy, Timing};
use crate::consensus::applied_state::AppliedState;
use crate::consensus::types::{
    Batch, Membership, RaftEntry, StoredMembership, member_set, raft_log_id, raft_vote,
};
use crate::consensus::{conversions, snapshot};
use crate::health::state_check::StateCheck;
use crate::local::{Contact, Members};
use crate::peer::message::{Reply, Request};
use crate::peer::{BoxedStream, NetworkFuture, PeerNetwork};
use crate::rpc_handlers::raft::RaftRpc;
use crate::rpc_handlers::snapshot::install;
use crate::snapshots::receiving::Receiving;
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use storage::log::Log;
use storage::runtime::SystemRuntime;
use storage::snapshots::{MemorySnapshots, SnapshotMeta, Snapshots};
use storage::testing::memory_log::MemoryLog;
use storage::{Change, ClusterVersion, Command, LogId, RouteInfo, Vote};
use tokio::time::{Instant, sleep, timeout};

/// The polling interval.
const PAUSE: Duration = Duration::from_millis(5);

struct NoNetwork;

impl PeerNetwork for NoNetwork {
    fn connect<'a>(&'a self, _address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        Box::pin(async { Err(io::ErrorKind::HostUnreachable.into()) })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(std::future::pending())
    }
}

struct Stub;

impl Directory for Stub {
    fn starts(&self) -> u64 {
        1
    }

    fn cluster_id(&self) -> Option<u128> {
        Some(1)
    }

    fn save_cluster_id(&self, _cluster_id: u128) -> io::Result<()> {
        Ok(())
    }
}

impl PeerMessages for Stub {
    fn handle(&self, _: NodeId, message: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        Box::pin(async { message })
    }
}

const LEADER: Vote = Vote { term: 5, node: 1, committed: true };

/// Node 2 of three, running alone, with the components that the tests call.
struct Follower {
    node: Node,
    log: Arc<MemoryLog>,
    rpc: Arc<RaftRpc>,
    observer: Arc<Observer>,
    state_check: Arc<StateCheck>,
}

async fn follower() -> Follower {
    node_that_lists(1).await
}

async fn node_that_lists(member: NodeId) -> Follower {
    let log = Arc::new(MemoryLog::default());
    let options = Options {
        node_id: 2,
        members: vec![Member { id: member, address: "nowhere:1".into() }],
        listen_address: None,
        timing: Timing { heartbeat_ms: 1000, election_min_ms: 20_000, election_max_ms: 40_000 },
        credentials: Arc::default(),
        initial_commands: Vec::new(),
        snapshots: SnapshotPolicy::default(),
        batch_commands_max: Options::BATCH_COMMANDS_MAX,
        state_bytes_max: Options::STATE_BYTES_MAX,
        known_version: ClusterVersion::OLDEST_SERVED,
        upgrade: Default::default(),
    };
    let parts = Parts {
        log: Arc::clone(&log) as Arc<dyn Log>,
        snapshots: Arc::new(MemorySnapshots::new()),
        runtime: Arc::new(SystemRuntime),
        network: Arc::new(NoNetwork),
        directory_id: 2,
        directory: Arc::new(Stub),
        messages: Arc::new(Stub),
    };
    let Assembled { node, observer, rpc } = assemble::start(options, parts).await.unwrap();
    let rpc = Arc::clone(&rpc.raft);
    let state_check = Arc::clone(&observer.state_check);
    Follower { node, log, rpc, observer, state_check }
}

fn members() -> Membership {
    let contact = |id| (id, Contact { address: "nowhere".into(), directory_id: u128::from(id) });
    Membership::new(vec![BTreeSet::from([1, 2, 3])], BTreeMap::from([1, 2, 3].map(contact))).unwrap()
}

/// An append from the leader. Entry 0 is the membership.
fn append(indexes: std::ops::Range<u64>, committed: Option<u64>) -> Request {
    let id = |index| raft_log_id(LogId { term: 5, index });
    let entries = indexes.clone().map(|index| RaftEntry {
        log_id: id(index),
        payload: match index {
            0 => EntryPayload::Membership(members()),
            _ => EntryPayload::Normal(Batch(Bytes::from_static(&[1, 0]))),
        },
    });
    let request = AppendEntriesRequest {
        vote: raft_vote(LEADER),
        prev_log_id: indexes.start.checked_sub(1).map(id),
        entries: entries.collect(),
        leader_commit: committed.map(id),
    };
    Request::Append(conversions::append(request).unwrap())
}

/// The leader's snapshot at index 30.
fn received(snapshots: &Arc<dyn Snapshots>) -> (SnapshotMeta, snapshot::Staged) {
    let mut table = RouteInfo::default();
    table.apply_entry(LogId { term: 5, index: 30 }, &[]);
    let membership = StoredMembership::new(Some(raft_log_id(LogId { term: 5, index: 0 })), members());
    let source: Arc<dyn Snapshots> = Arc::new(MemorySnapshots::new());
    let state = AppliedState { table: Arc::new(table), membership: Arc::new(membership) };
    let (meta, _) = snapshot::build(&state, &source, 0).unwrap();
    let mut receiving = Receiving::begin(meta.clone(), snapshots, ClusterVersion::KNOWN).unwrap();
    let mut chunks = 0;
    let stored = source.open(meta.last).unwrap();
    while let Some(chunk) = stored.chunk(chunks).unwrap() {
        receiving.chunks(chunks, &[chunk]).unwrap();
        chunks += 1;
    }
    receiving.finish(chunks).unwrap()
}

/// A follower with five committed entries, including the membership.
async fn follower_with_log() -> Follower {
    let follower = follower().await;
    assert!(matches!(follower.rpc.handle(append(0..5, Some(4))).await, Reply::Append(_)));
    follower
}

/// A follower with entries that are written but neither flushed nor committed, and heartbeats queued behind
/// them.
async fn follower_with_busy_log() -> Follower {
    let follower = follower_with_log().await;
    let log = &follower.log;
    log.hang(true);
    for request in [append(5..20, Some(4)), append(20..20, Some(4)), append(10..20, Some(4))] {
        let rpc = Arc::clone(&follower.rpc);
        tokio::spawn(async move { rpc.handle(request).await });
    }
    while log.state().last.is_none_or(|last| last.index < 19) {
        sleep(PAUSE).await;
    }
    sleep(20 * PAUSE).await;
    follower
}

/// The snapshot replaces entries that are committed while it waits. Applying them then would read a purged range.
#[tokio::test(start_paused = true)]
async fn snapshot_is_installed_over_a_busy_log() {
    let Follower { node, log, rpc, .. } = follower_with_busy_log().await;
    let (meta, staged) = received(&node.inner.status.snapshots);
    let raft = rpc.raft.clone();
    let install = tokio::spawn(async move { install(&raft, LEADER, &meta, staged).await });
    sleep(50 * PAUSE).await;
    let heartbeat = rpc.handle(append(20..20, Some(19)));
    let reply = timeout(Duration::from_secs(2), heartbeat).await.expect("the heartbeat must not block");
    assert!(matches!(reply, Reply::Append(_)), "{reply:?}");
    assert!(node.status().since_leader_contact.unwrap() < Duration::from_secs(1));
    sleep(20 * PAUSE).await;
    log.hang(false);
    assert_eq!(timeout(Duration::from_secs(5), install).await.unwrap().unwrap().unwrap(), LEADER);
    assert_eq!(node.inner.applied.applied().unwrap().index, 30);
    assert!(matches!(rpc.handle(append(31..40, Some(39))).await, Reply::Append(_)));
    node.wait_applied(39, Instant::now() + Duration::from_secs(5)).await.unwrap();
    assert!(timeout(Duration::from_millis(10), node.died()).await.is_err());
    node.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn state_is_hashed_at_exactly_the_requested_index() {
    let Follower { node, rpc, state_check, .. } = follower_with_log().await;
    node.wait_applied(4, Instant::now() + Duration::from_secs(5)).await.unwrap();
    let empty = node.table().state_hash().total;
    assert_eq!(state_check.hash_at(4).await, Some(empty));
    assert_eq!(state_check.hash_at(2).await, None, "that state is gone");
    let ahead = {
        let state_check = Arc::clone(&state_check);
        tokio::spawn(async move { state_check.hash_at(6).await })
    };
    sleep(10 * PAUSE).await;
    assert!(matches!(rpc.handle(append(5..9, Some(8))).await, Reply::Append(_)));
    assert_eq!(ahead.await.unwrap(), Some(empty));

    assert!(node.status().diverged.is_empty());
    state_check.record_divergence(3, 4);
    assert_eq!(node.status().diverged, [3]);
    assert!(node.status().alerts.contains("tables of node 3 differ"));
    let next = tokio::spawn(async move { state_check.hash_for_leader(12).await });
    sleep(10 * PAUSE).await;
    assert!(matches!(rpc.handle(append(9..13, Some(12))).await, Reply::Append(_)));
    assert_eq!(next.await.unwrap(), Some(empty));
    assert_eq!(
        (node.status().diverged, node.status().alerts),
        (vec![], String::new()),
        "a new comparison clears the alert"
    );
    node.shutdown().await;
}

/// The whole append is rejected, but the node keeps running and still accepts supported entries.
#[tokio::test(start_paused = true)]
async fn append_of_a_newer_cluster_version_is_rejected() {
    let Follower { node, log, rpc, .. } = follower_with_log().await;
    let later = [
        EntryPayload::Normal(Batch(Bytes::from_static(&[1, 0]))),
        EntryPayload::Normal(Batch(Bytes::from_static(&[10, 0]))),
    ];
    let id = |index| raft_log_id(LogId { term: 5, index });
    let entries = (5..).zip(later).map(|(index, payload)| RaftEntry { log_id: id(index), payload });
    let request = AppendEntriesRequest {
        vote: raft_vote(LEADER),
        prev_log_id: Some(id(4)),
        entries: entries.collect(),
        leader_commit: Some(id(6)),
    };
    let request = Request::Append(conversions::append(request).unwrap());
    let Reply::Unavailable(why) = rpc.handle(request).await else { panic!("the append was accepted") };
    let expected = "entry 5-6 needs cluster version 10, and this build knows 9: run a build of raft-namesrv that knows \
                    version 10, or a later one";
    assert_eq!(why, expected);
    assert!(node.status().alerts.contains(expected), "{}", node.status().alerts);
    assert_eq!(log.state().last.map(|id| id.index), Some(4));
    assert!(matches!(rpc.handle(append(5..9, Some(8))).await, Reply::Append(_)));
    node.wait_applied(8, Instant::now() + Duration::from_secs(5)).await.unwrap();
    node.shutdown().await;
}

/// Skipping the entry would make the tables diverge, so the process exits and reports the version it needs.
#[tokio::test(start_paused = true)]
async fn idle_leader_notices_that_its_write_path_is_stuck() {
    let Follower { node, .. } = node_that_lists(2).await;
    node.leadership().wait_for(|state| state.leading).await.unwrap();
    let blocked = node.inner.proposer.block().await;
    sleep(Duration::from_secs(15)).await;
    assert!(node.status().alerts.contains("stuck in this process"), "{}", node.status().alerts);
    drop(blocked);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(node.status().alerts, "");
}

#[tokio::test(start_paused = true)]
async fn committed_entry_of_a_newer_cluster_version_is_fatal() {
    let Follower { node, rpc, .. } = follower_with_log().await;
    let id = LogId { term: 5, index: 5 };
    let payload = EntryPayload::Normal(Batch(Bytes::from_static(&[10, 0])));
    let entry = RaftEntry { log_id: raft_log_id(id), payload };
    let append = AppendEntriesRequest {
        vote: raft_vote(LEADER),
        prev_log_id: Some(raft_log_id(LogId { term: 5, index: 4 })),
        entries: vec![entry],
        leader_commit: Some(raft_log_id(id)),
    };
    // Bypass the version check in the RPC handler.
    let _ = rpc.raft.append_entries(append).await;
    let why = timeout(Duration::from_secs(5), node.died()).await.unwrap();
    assert!(why.contains("entry 5-5 needs cluster version 10, and this build knows 9: run a build"), "{why}");
}

#[test]
fn snapshot_of_a_newer_cluster_version_is_rejected_at_its_first_chunk() {
    let mut table = RouteInfo::default();
    let raise = Change::RaiseClusterVersion(ClusterVersion(9));
    table.apply_entry(LogId { term: 5, index: 30 }, &[Command { origin: Default::default(), change: raise }]);
    let (source, own): (Arc<dyn Snapshots>, Arc<dyn Snapshots>) =
        (Arc::new(MemorySnapshots::new()), Arc::new(MemorySnapshots::new()));
    let state = AppliedState { table: Arc::new(table), membership: Arc::default() };
    let (meta, _) = snapshot::build(&state, &source, 0).unwrap();
    let chunk = source.open(meta.last).unwrap().chunk(0).unwrap().unwrap();
    let mut receiving = Receiving::begin(meta.clone(), &own, ClusterVersion(8)).unwrap();
    let refused = receiving.chunks(0, std::slice::from_ref(&chunk)).unwrap_err().to_string();
    assert!(
        refused.contains("the snapshot needs cluster version 9, and this build knows 8: run a build"),
        "{refused}"
    );
    assert!(own.latest().is_none());
    let mut receiving = Receiving::begin(meta, &own, ClusterVersion(9)).unwrap();
    receiving.chunks(0, &[chunk]).unwrap();
    assert_eq!(receiving.finish(1).unwrap().1.table.cluster_version(), ClusterVersion(9));
}

/// openraft's core starts concurrently with the observer, and reports no members until it has.
#[tokio::test(start_paused = true)]
async fn no_node_is_removed_before_raft_has_started() {
    let Follower { node, observer, .. } = follower_with_log().await;
    while node.status().members.len() < 3 {
        sleep(PAUSE).await;
    }
    observer.observe_members(Members::default());
    assert_ne!(node.status().phase, Phase::Removed);
    assert_eq!(node.status().members.len(), 3);
    node.shutdown().await;
}

/// The alert advises replacing the diverged node, so removing that node must clear it.
#[tokio::test(start_paused = true)]
async fn divergence_alert_clears_when_the_node_is_removed() {
    let Follower { node, observer, state_check, .. } = follower_with_log().await;
    while node.status().members.len() < 3 {
        sleep(PAUSE).await;
    }
    state_check.record_divergence(3, 4);
    assert_eq!(node.status().diverged, [3]);
    let contact = |id: u64| (id, Contact { address: "nowhere".into(), directory_id: u128::from(id) });
    let without = Membership::new(vec![BTreeSet::from([1, 2])], BTreeMap::from([1, 2].map(contact))).unwrap();
    let without = StoredMembership::new(Some(raft_log_id(LogId { term: 5, index: 5 })), without);
    let without = member_set(&without);
    observer.observe_members(Members { effective: without.clone(), committed: without });
    let status = node.status();
    assert!(status.diverged.is_empty(), "{:?}", status.diverged);
    assert!(!status.alerts.contains("node 3"), "{}", status.alerts);
    node.shutdown().await;
}
