//! Tests for the exchange, mostly with several processes that claim the same node ID.

use super::*;
use crate::api::{Directory, Member, Options, SnapshotPolicy, Timing};
use crate::local::{Contact, MemberSet, Members};
use crate::peer::callers;
use crate::peer::dialer::Dialer;
use crate::peer::handshake::{self, Client, PROTOCOL};
use crate::peer::stream::{NetworkFuture, PeerNetwork};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use storage::LogId;
use storage::runtime::SystemRuntime;
use storage::testing::memory_log::MemoryLog;

const SECRET: &[u8] = b"secret";

/// An in-memory data directory.
struct MemoryDirectory {
    starts: u64,
    seen: Mutex<Vec<SeenStart>>,
    outdated: Mutex<Option<OutdatedStart>>,
}

impl Directory for MemoryDirectory {
    fn cluster_id(&self) -> Option<u128> {
        Some(7)
    }

    fn save_cluster_id(&self, _: u128) -> io::Result<()> {
        Ok(())
    }

    fn starts(&self) -> u64 {
        self.starts
    }

    fn seen_starts(&self) -> Vec<SeenStart> {
        self.seen.lock().unwrap().clone()
    }

    fn save_seen_start(&self, seen: SeenStart) -> io::Result<()> {
        *self.seen.lock().unwrap() = vec![seen];
        Ok(())
    }

    fn forget_seen_start(&self, _: u64) -> io::Result<()> {
        self.seen.lock().unwrap().clear();
        Ok(())
    }

    fn outdated(&self) -> Option<OutdatedStart> {
        *self.outdated.lock().unwrap()
    }

    fn save_outdated(&self, at: OutdatedStart) -> io::Result<()> {
        self.outdated.lock().unwrap().get_or_insert(at);
        Ok(())
    }
}

fn directory(starts: u64) -> Arc<MemoryDirectory> {
    Arc::new(MemoryDirectory { starts, seen: Mutex::default(), outdated: Mutex::default() })
}

/// An in-memory network with DNS. Addresses without a process refuse connections.
#[derive(Default)]
struct Hosts {
    names: BTreeMap<&'static str, Vec<&'static str>>,
    processes: Mutex<BTreeMap<&'static str, Connector>>,
    /// How long the next connection to an address waits, as for a host that is down.
    delays: Mutex<BTreeMap<&'static str, Duration>>,
}

impl PeerNetwork for Hosts {
    fn resolve<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, Vec<String>> {
        let addresses = self.names.get(address).cloned().unwrap_or_else(|| vec![address]);
        let addresses = addresses.into_iter().map(str::to_owned).collect();
        Box::pin(async move { Ok(addresses) })
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        let delay = self.delays.lock().unwrap().remove(address);
        Box::pin(async move {
            if let Some(delay) = delay {
                tokio::time::sleep(delay).await;
            }
            let process = self.processes.lock().unwrap().get(address).cloned();
            let process = process.ok_or(io::ErrorKind::ConnectionRefused)?;
            let (near, far) = tokio::io::duplex(4096);
            tokio::spawn(async move {
                let caller =
                    callers::shake_hands(&process, Box::new(far), "a caller", Default::default).await;
                if let Some(caller) = caller {
                    caller.ended.cancelled().await;
                }
            });
            Ok(Box::new(near) as BoxedStream)
        })
    }

    fn accept(&self) -> NetworkFuture<'_, (BoxedStream, String)> {
        Box::pin(std::future::pending())
    }
}

/// Creates a process of node `id`, in a cluster of nodes 1 and 2.
fn process(id: u64, directory: &Arc<MemoryDirectory>, hosts: &Arc<Hosts>) -> Connector {
    let options = Options {
        known_version: storage::ClusterVersion::KNOWN,
        upgrade: Default::default(),
        node_id: id,
        members: [(1, "n1"), (2, "n2")].map(|(id, name)| Member { id, address: name.into() }).into(),
        listen_address: None,
        timing: Timing::default(),
        credentials: crate::PeerCredentials::unencrypted(SECRET),
        initial_commands: Vec::new(),
        snapshots: SnapshotPolicy::default(),
        batch_commands_max: Options::BATCH_COMMANDS_MAX,
        state_bytes_max: Options::STATE_BYTES_MAX,
    };
    let local = LocalNode::new(
        options,
        u128::from(id) * 10,
        Arc::clone(directory) as _,
        Arc::new(MemoryLog::default()),
        Arc::new(SystemRuntime),
    );
    let contact = |id: u64| (id, Contact { address: format!("n{id}"), directory_id: u128::from(id) * 10 });
    let nodes = BTreeMap::from([contact(1), contact(2)]);
    local
        .members
        .store(Members { effective: MemberSet { nodes, ..MemberSet::default() }, ..Members::default() });
    Connector::new(Arc::new(local), Arc::clone(hosts) as Arc<dyn PeerNetwork>)
}

fn hosts(addresses: &[&'static str]) -> Arc<Hosts> {
    let names = BTreeMap::from([("n1", vec!["node:1"]), ("n2", addresses.to_vec())]);
    Arc::new(Hosts { names, ..Hosts::default() })
}

/// Dials another node, and returns the ID of the process that accepted.
async fn call(from: &Connector, to: u64) -> Result<u64, String> {
    let dialer = Dialer::new(from.clone());
    dialer.connect(to, ChannelKind::Control, None).await.map(|connection| connection.process)
}

fn own(process: &Connector) -> u64 {
    process.local().incarnations.own().process
}

fn fence_reason(process: &Connector) -> Option<Outdated> {
    process.local().incarnations.fenced().map(|outdated| outdated.why)
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    for _ in 0..1_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("timed out waiting until {what}");
}

fn alerts(process: &Connector) -> String {
    process.local().alerts.texts().concat()
}

/// Nodes 1 and 2, and a copy of node 2. Node 2's host name resolves to the copy first, then to the original.
struct WithCopy {
    first: Connector,
    node: Connector,
    copied: Arc<MemoryDirectory>,
    copy: Connector,
}

fn with_copy(copy_incarnation: u64) -> WithCopy {
    let hosts = hosts(&["copy:2", "node:2"]);
    let copied = directory(copy_incarnation);
    let (first, node) = (process(1, &directory(3), &hosts), process(2, &directory(5), &hosts));
    let copy = process(2, &copied, &hosts);
    let processes = [("node:1", &first), ("node:2", &node), ("copy:2", &copy)];
    *hosts.processes.lock().unwrap() = processes.map(|(at, process)| (at, process.clone())).into();
    WithCopy { first, node, copied, copy }
}

#[tokio::test(start_paused = true)]
async fn original_is_accepted_when_a_copy_shares_its_host_name() {
    let WithCopy { first, node, copied, copy } = with_copy(5);
    // Neither process is known yet.
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
    assert_eq!(node.local().incarnations.fenced(), None);
    // Now that the original is known, dialing the host name exposes the copy.
    assert_eq!(call(&first, 2).await, Ok(own(&node)));
    until("the copy is fenced", || fence_reason(&copy) == Some(Outdated::RunsTwice)).await;
    until("it is persisted", || copied.outdated.lock().unwrap().is_some()).await;
    assert!(alerts(&first).contains("answers at copy:2"), "{}", alerts(&first));
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
}

#[tokio::test(start_paused = true)]
async fn restarted_copy_under_the_same_host_name_is_fenced() {
    // The copy has a higher incarnation number.
    let WithCopy { first, node, copy, .. } = with_copy(9);
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
    assert_eq!(call(&first, 2).await, Ok(own(&node)));
    until("the copy is fenced", || fence_reason(&copy) == Some(Outdated::RunsTwice)).await;
}

#[tokio::test(start_paused = true)]
async fn unknown_duplicate_at_wrong_address_is_refused_but_not_fenced() {
    let hosts = hosts(&["node:2"]);
    let (first, node) = (process(1, &directory(3), &hosts), process(2, &directory(5), &hosts));
    let moved = process(2, &directory(5), &hosts);
    let processes = [("node:1", &first), ("node:2", &node)];
    *hosts.processes.lock().unwrap() = processes.map(|(at, process)| (at, process.clone())).into();
    let refused = call(&moved, 1).await.unwrap_err();
    assert!(refused.contains("another process is responding"), "{refused}");
    assert_eq!(moved.local().incarnations.fenced(), None);
    let alert = alerts(&moved);
    assert!(alert.contains("stop both") && alert.contains("members replace 2"), "{alert}");
    // Once it is the only process, it is accepted.
    hosts.processes.lock().unwrap().remove("node:2");
    assert_eq!(call(&moved, 1).await, Ok(own(&first)));
}

#[tokio::test(start_paused = true)]
async fn accepted_copy_is_forgotten_once_it_reports_being_fenced() {
    let hosts = hosts(&["node:2"]);
    let (kept, copied) = (directory(3), directory(6));
    let (first, copy) = (process(1, &kept, &hosts), process(2, &copied, &hosts));
    hosts.processes.lock().unwrap().insert("node:1", first.clone());
    // The original is down.
    assert_eq!(call(&copy, 1).await, Ok(own(&first)));
    until("it is persisted", || kept.seen_starts().iter().any(|seen| seen.process == own(&copy))).await;
    // Another node fences the copy, which restarts before this node learns of it.
    *copied.outdated.lock().unwrap() = copy.local().incarnations.fence(Outdated::RunsTwice);
    let copy = process(2, &copied, &hosts);
    call(&copy, 1).await.unwrap_err();
    until("it is forgotten on disk", || kept.seen_starts().is_empty()).await;
    let first = process(1, &kept, &hosts);
    hosts.processes.lock().unwrap().insert("node:1", first.clone());
    let node = process(2, &directory(5), &hosts);
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
}

#[tokio::test(start_paused = true)]
async fn killed_process_is_not_mistaken_for_a_duplicate() {
    let hosts = hosts(&["node:2"]);
    let first = process(1, &directory(3), &hosts);
    let (killed, node) = (process(2, &directory(5), &hosts), process(2, &directory(6), &hosts));
    let processes = [("node:1", &first), ("node:2", &node)];
    *hosts.processes.lock().unwrap() = processes.map(|(at, process)| (at, process.clone())).into();
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
    // The killed process's last message is read after its successor was accepted.
    let (mut near, far) = tokio::io::duplex(4096);
    let client = Client {
        protocol: PROTOCOL,
        secret: SECRET,
        channel: ChannelKind::Control,
        target: 1,
        target_directory: None,
        info: NodeInfo::of(killed.local()),
        nonce: handshake::nonce(&SystemRuntime),
    };
    let last_words = async {
        let (_, session) = handshake::connect(&mut near, client).await.unwrap();
        let _: IncarnationState = receive(&mut near, &session).await.unwrap();
        let answer = ClientVerdict { stated: own_state(killed.local()), refused: None };
        send(&mut near, &session, &answer).await.unwrap();
        drop(near);
    };
    let (taken, ()) = tokio::join!(
        callers::shake_hands(&first, Box::new(far), "10.0.0.2:40000", Default::default),
        last_words
    );
    assert!(taken.is_none());
    assert_eq!(alerts(&first), "");
}

/// A process that loses power closes no connection, so it seems to wait for its verdict.
#[tokio::test(start_paused = true)]
async fn process_that_is_replaced_during_its_check_is_refused_only_if_it_returns() {
    // The probe reaches the successor, or nobody.
    for delay in [PROBE_TIMEOUT / 2, PROBE_TIMEOUT * 2] {
        let hosts = hosts(&["node:2"]);
        let first = process(1, &directory(3), &hosts);
        let (former, node) = (process(2, &directory(5), &hosts), process(2, &directory(6), &hosts));
        hosts.processes.lock().unwrap().insert("node:1", first.clone());
        hosts.delays.lock().unwrap().insert("node:2", delay);
        let restart = async {
            until("the probe has begun", || hosts.delays.lock().unwrap().is_empty()).await;
            hosts.processes.lock().unwrap().insert("node:2", node.clone());
            assert_eq!(call(&node, 1).await, Ok(own(&first)));
        };
        let (called, ()) = tokio::join!(call(&former, 1), restart);
        called.unwrap_err();
        assert_eq!(alerts(&first), "");
        // If it is alive after all, it is a copy.
        call(&former, 1).await.unwrap_err();
        assert_eq!(fence_reason(&former), Some(Outdated::RunsTwice));
        assert!(alerts(&first).contains("two processes claim to be node 2"), "{}", alerts(&first));
    }
}

const SESSION: Session = Session::of([7; 32]);

#[test]
fn message_encoding_is_stable() {
    let outdated = Some(OutdatedStart { why: Outdated::RunsTwice, process: 8 });
    let stated = IncarnationState { start: Incarnation { number: 3, process: 9 }, outdated };
    assert_eq!(format::encode(IncarnationState::NAME, &stated).unwrap(), [1, 3, 9, 1, 1, 8]);
    let refused = Some(IncarnationRefusal::OlderStart { stated: 4, seen: 5 });
    let answer = ClientVerdict { stated: IncarnationState { outdated: None, ..stated }, refused };
    assert_eq!(format::encode(ClientVerdict::NAME, &answer).unwrap(), [1, 3, 9, 0, 1, 0, 4, 5]);
    let refusals = [
        (IncarnationRefusal::OlderVote { seen: 5 }, vec![1, 5]),
        (IncarnationRefusal::OlderLog { acknowledged: LogId { term: 2, index: 8 } }, vec![2, 2, 8]),
        (IncarnationRefusal::RunsTwice, vec![3]),
        (IncarnationRefusal::Replaced, vec![4]),
        (IncarnationRefusal::Outdated(Outdated::OlderCopy), vec![5, 0]),
    ];
    for (refusal, expected) in refusals {
        let decision = ServerVerdict { refused: Some(refusal) };
        assert_eq!(
            format::encode(ServerVerdict::NAME, &decision).unwrap(),
            [&[1, 1], expected.as_slice()].concat()
        );
    }
}

#[tokio::test]
async fn message_with_the_wrong_proof_is_rejected() {
    let decision = ServerVerdict { refused: None };
    let mut sent = Vec::new();
    send(&mut sent, &SESSION, &decision).await.unwrap();
    assert_eq!(receive::<_, ServerVerdict>(&mut &*sent, &SESSION).await.unwrap(), decision);
    let other = receive::<_, ServerVerdict>(&mut &*sent, &Session::of([8; 32])).await;
    assert!(matches!(other, Err(HandshakeError::Secret)), "{other:?}");
    let as_another = receive::<_, IncarnationState>(&mut &*sent, &SESSION).await;
    assert!(matches!(as_another, Err(HandshakeError::Secret)), "{as_another:?}");
}
