//! Processes of one node at several addresses, as another node meets them.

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
use storage::marker::{Outdated, OutdatedStart, SeenStart};
use storage::runtime::SystemRuntime;
use storage::testing::memory_log::MemoryLog;

const SECRET: &[u8] = b"secret";

/// A data directory.
struct Kept {
    starts: u64,
    seen: Mutex<Vec<SeenStart>>,
    outdated: Mutex<Option<OutdatedStart>>,
}

impl Directory for Kept {
    fn cluster_id(&self) -> Option<u128> {
        Some(7)
    }

    fn save_cluster_id(&self, _: u128) -> io::Result<()> {
        Ok(())
    }

    fn starts(&self) -> Option<u64> {
        Some(self.starts)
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

fn directory(starts: u64) -> Arc<Kept> {
    Arc::new(Kept { starts, seen: Mutex::default(), outdated: Mutex::default() })
}

/// Names and hosts. Nothing answers where no process is.
#[derive(Default)]
struct Hosts {
    names: BTreeMap<&'static str, Vec<&'static str>>,
    processes: Mutex<BTreeMap<&'static str, Connector>>,
}

impl PeerNetwork for Hosts {
    fn resolve<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, Vec<String>> {
        let addresses = self.names.get(address).cloned().unwrap_or_else(|| vec![address]);
        let addresses = addresses.into_iter().map(str::to_owned).collect();
        Box::pin(async move { Ok(addresses) })
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetworkFuture<'a, BoxedStream> {
        let process = self.processes.lock().unwrap().get(address).cloned();
        Box::pin(async move {
            let process = process.ok_or(io::ErrorKind::ConnectionRefused)?;
            let (near, far) = tokio::io::duplex(4096);
            tokio::spawn(async move {
                let caller = callers::shake_hands(&process, Box::new(far), "a caller").await;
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

/// A process of a node: nodes 1 and 2 are members, at these names.
fn process(id: u64, directory: &Arc<Kept>, hosts: &Arc<Hosts>) -> Connector {
    let options = Options {
        known_version: storage::ClusterVersion::KNOWN,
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

/// Calls another node. Gives the id of the process that took the call.
async fn call(from: &Connector, to: u64) -> Result<Option<u64>, String> {
    let dialer = Dialer::new(from.clone());
    dialer.connect(to, ChannelKind::Control, None).await.map(|connection| connection.process)
}

fn own(process: &Connector) -> Option<u64> {
    process.local().starts.own().map(|start| start.process)
}

fn why_outdated(process: &Connector) -> Option<Outdated> {
    process.local().starts.outdated().map(|outdated| outdated.why)
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    for _ in 0..1_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("never: {what}");
}

fn alerts(process: &Connector) -> String {
    process.local().alerts.texts().concat()
}

/// Node 1 and node 2, whose name stands also for the address of a copy of node 2, which comes first.
struct WithCopy {
    first: Connector,
    node: Connector,
    copied: Arc<Kept>,
    copy: Connector,
}

fn with_copy(copied_starts: u64) -> WithCopy {
    let hosts = hosts(&["copy:2", "node:2"]);
    let copied = directory(copied_starts);
    let (first, node) = (process(1, &directory(3), &hosts), process(2, &directory(5), &hosts));
    let copy = process(2, &copied, &hosts);
    let processes = [("node:1", &first), ("node:2", &node), ("copy:2", &copy)];
    *hosts.processes.lock().unwrap() = processes.map(|(at, process)| (at, process.clone())).into();
    WithCopy { first, node, copied, copy }
}

#[tokio::test(start_paused = true)]
async fn a_node_is_not_taken_for_a_copy_because_a_copy_answers_at_another_address_of_its_name() {
    let WithCopy { first, node, copied, copy } = with_copy(5);
    // Neither is known.
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
    assert_eq!(node.local().starts.outdated(), None);
    // Now the node is, and the copy is found out, also by a call to the name.
    assert_eq!(call(&first, 2).await, Ok(own(&node)));
    until("the copy learns of it", || why_outdated(&copy) == Some(Outdated::RunsTwice)).await;
    until("it is kept", || copied.outdated.lock().unwrap().is_some()).await;
    assert!(alerts(&first).contains("answers at copy:2"), "{}", alerts(&first));
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
}

#[tokio::test(start_paused = true)]
async fn a_copy_at_another_address_of_the_name_is_not_taken_for_the_node_after_a_restart() {
    // It has counted more starts.
    let WithCopy { first, node, copy, .. } = with_copy(9);
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
    assert_eq!(call(&first, 2).await, Ok(own(&node)));
    until("the copy learns of it", || why_outdated(&copy) == Some(Outdated::RunsTwice)).await;
}

#[tokio::test(start_paused = true)]
async fn of_two_new_processes_the_one_away_from_the_address_waits_and_is_outdated_only_when_the_other_is_known()
 {
    let hosts = hosts(&["node:2"]);
    let (first, node) = (process(1, &directory(3), &hosts), process(2, &directory(5), &hosts));
    let moved = process(2, &directory(5), &hosts);
    let processes = [("node:1", &first), ("node:2", &node)];
    *hosts.processes.lock().unwrap() = processes.map(|(at, process)| (at, process.clone())).into();
    let refused = call(&moved, 1).await.unwrap_err();
    assert!(refused.contains("another process answers"), "{refused}");
    assert_eq!(moved.local().starts.outdated(), None);
    let alert = alerts(&moved);
    assert!(alert.contains("stop both") && alert.contains("members replace 2"), "{alert}");
    // It was the only one: the next call is taken.
    hosts.processes.lock().unwrap().remove("node:2");
    assert_eq!(call(&moved, 1).await, Ok(own(&first)));
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_was_taken_for_the_node_is_forgotten_for_good_when_it_says_that_it_is_one() {
    let hosts = hosts(&["node:2"]);
    let (kept, copied) = (directory(3), directory(6));
    let (first, copy) = (process(1, &kept, &hosts), process(2, &copied, &hosts));
    hosts.processes.lock().unwrap().insert("node:1", first.clone());
    // The node was down.
    assert_eq!(call(&copy, 1).await, Ok(own(&first)));
    until("it is kept", || kept.seen_starts().iter().any(|seen| Some(seen.process) == own(&copy))).await;
    // Another node finds it out; before it has notified this one it is killed and started again.
    *copied.outdated.lock().unwrap() = copy.local().starts.set_outdated(Outdated::RunsTwice);
    let copy = process(2, &copied, &hosts);
    call(&copy, 1).await.unwrap_err();
    until("it is forgotten on disk", || kept.seen_starts().is_empty()).await;
    let first = process(1, &kept, &hosts);
    hosts.processes.lock().unwrap().insert("node:1", first.clone());
    let node = process(2, &directory(5), &hosts);
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
}

#[tokio::test(start_paused = true)]
async fn what_is_left_of_a_process_that_was_killed_is_not_taken_for_a_second_one() {
    let hosts = hosts(&["node:2"]);
    let first = process(1, &directory(3), &hosts);
    let (killed, node) = (process(2, &directory(5), &hosts), process(2, &directory(6), &hosts));
    let processes = [("node:1", &first), ("node:2", &node)];
    *hosts.processes.lock().unwrap() = processes.map(|(at, process)| (at, process.clone())).into();
    assert_eq!(call(&node, 1).await, Ok(own(&first)));
    // Its last message is read after its successor was accepted.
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
        let _: Stated = receive(&mut near, &session).await.unwrap();
        let answer = Answer { stated: state(killed.local()).unwrap(), refused: None };
        send(&mut near, &session, &answer).await.unwrap();
        drop(near);
    };
    let (taken, ()) = tokio::join!(callers::shake_hands(&first, Box::new(far), "10.0.0.2:40000"), last_words);
    assert!(taken.is_none());
    assert_eq!(alerts(&first), "");
}
