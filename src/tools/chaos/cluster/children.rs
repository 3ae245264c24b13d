//! A cluster of child processes on loopback.

use super::network::Network;
use super::ports::Ports;
use crate::cli::Failure;
use crate::config::{HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE};
use crate::tools::chaos::history::{Note, Record, Slot};
use crate::tools::chaos::recorder::{Recorder, lock};
use crate::tools::child::{self, ChildNode};
use crate::util::paths;
use rustix::process::Signal;
use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};
use tokio::process::Child;

/// The exit code of a node that cannot listen.
const CANNOT_LISTEN: i32 = 3;
/// The parent of the nodes' data directories.
const DATA: &str = "data";

pub(in crate::tools::chaos) struct Children {
    program: PathBuf,
    ports: Ports,
    directory: PathBuf,
    recorder: Arc<Recorder>,
    pub(super) network: Network,
    nodes: Mutex<Vec<Node>>,
}

struct Node {
    id: u64,
    process: Option<Child>,
}

impl Children {
    /// Starts the proxies, but no node.
    pub(in crate::tools::chaos) async fn new(
        count: usize,
        directory: &Path,
        recorder: Arc<Recorder>,
    ) -> Result<Self, Failure> {
        let program = child::program()?;
        // The run would start its nodes on such a directory, and then delete it.
        let mut entries = fs::read_dir(directory.join(DATA)).into_iter().flatten().flatten();
        if let Some(entry) = entries.find(|entry| entry.file_name().as_encoded_bytes().starts_with(b"node-"))
        {
            let path = paths::absolute(&entry.path());
            return Err(Failure::refused(format!(
                "{} already exists. Choose another --out.",
                path.display()
            )));
        }
        let ports = Ports::choose(count)?;
        let proxies = (1..=count).map(|slot| ports.proxy(slot)).collect();
        let peers = (1..=count).map(|slot| ports.node(slot, PEER_PORT_DISTANCE)).collect();
        let network = Network::start(proxies, peers).map_err(|e| {
            let host = ports.host;
            Failure::listen(format!("cannot listen on {host}: {e}. Check that the loopback interface is up."))
        })?;
        let nodes = Mutex::new((1..).take(count).map(|id| Node { id, process: None }).collect());
        Ok(Self { program, ports, directory: directory.to_owned(), recorder, network, nodes })
    }

    pub(super) fn addresses(&self, distance: u16) -> Vec<String> {
        (1..=self.network.addresses.len()).map(|slot| self.ports.node(slot, distance).to_string()).collect()
    }

    fn log(&self, id: u64) -> PathBuf {
        self.directory.join(format!("node-{id}.log"))
    }

    pub(super) fn data_of(&self, id: u64) -> PathBuf {
        self.directory.join(DATA).join(format!("node-{id}"))
    }

    /// Their parent stays if it has anything else, such as the files of a real node.
    pub(super) fn remove_data(&self) {
        for node in lock(&self.nodes).iter() {
            drop(fs::remove_dir_all(self.data_of(node.id)));
        }
        drop(fs::remove_dir(self.directory.join(DATA)));
    }

    pub(super) fn start(&self, slot: Slot) -> Result<(), String> {
        let mut nodes = lock(&self.nodes);
        let members =
            nodes.iter().zip(&self.network.addresses).map(|(node, proxy)| format!("{}={proxy}", node.id));
        let members = members.collect::<Vec<_>>().join(",");
        let node = &mut nodes[slot - 1];
        if node.process.is_some() {
            return Ok(());
        }
        let spawn = || {
            self.network.open(slot)?;
            let log = File::options().create(true).append(true).open(self.log(node.id))?;
            let (data, listen) = (&self.data_of(node.id), &self.ports.node(slot, 0).to_string());
            let child = ChildNode { id: node.id, data, listen, members: &members, temporary: None };
            let mut command = child.command(&self.program)?;
            // Inside a pod, these describe the real node, and would lead the run's brokers to it.
            for name in ["POD_NAME", "ADVERTISE_ADDRESS", "ADVERTISE_HTTP_ADDRESS", "ADOPT_FROM"] {
                command.env_remove(format!("RAFT_NAMESRV_{name}"));
            }
            command
                .arg("-DdivertFromFrozenMasters=true")
                .arg(format!("--peer-listen={}", self.ports.node(slot, PEER_PORT_DISTANCE)))
                .arg(format!("--http-listen={}", self.ports.node(slot, HTTP_PORT_DISTANCE)))
                .stdout(log.try_clone()?)
                .stderr(log)
                .spawn()
        };
        node.process = Some(spawn().map_err(|e| format!("cannot start node {slot}: {e}"))?);
        Ok(())
    }

    pub(super) fn signal(&self, slot: Slot, signal: Signal) {
        if let Some(process) = &lock(&self.nodes)[slot - 1].process {
            child::signal(process, signal);
        }
    }

    /// Sends a signal and waits until the node has exited.
    pub(super) async fn stop(&self, slot: Slot, signal: Signal) -> Result<(), String> {
        self.reap();
        let Some(mut process) = lock(&self.nodes)[slot - 1].process.take() else { return Ok(()) };
        child::stop(&mut process, signal).await.map_err(|why| format!("node {slot} {why}"))?;
        self.network.close(slot).await;
        Ok(())
    }

    /// Assigns a stopped node a new id, and therefore an empty data directory. Returns both ids and the peer
    /// address.
    pub(super) fn renumber(&self, slot: Slot) -> (u64, u64, String) {
        let mut nodes = lock(&self.nodes);
        let old = nodes[slot - 1].id;
        let new = old + nodes.len() as u64;
        nodes[slot - 1].id = new;
        (old, new, self.network.addresses[slot - 1].to_string())
    }

    /// Records the nodes that have exited on their own, and returns whether any node is not running.
    pub(super) fn reap(&self) -> bool {
        let mut nodes = lock(&self.nodes);
        for node in nodes.iter_mut() {
            let Some(status) = node.process.as_mut().and_then(|process| process.try_wait().ok()?) else {
                continue;
            };
            node.process = None;
            self.record_exit(node.id, status);
        }
        nodes.iter().any(|node| node.process.is_none())
    }

    fn record_exit(&self, id: u64, status: ExitStatus) {
        let text = format!("node {id} exited ({status}); see {}", self.log(id).display());
        let note = Note { at: self.recorder.now(), text };
        // A port conflict, the user's own `kill` and the OOM killer are not the node's fault.
        let is_external = matches!(status.code(), Some(0 | CANNOT_LISTEN))
            || status.signal() == Some(Signal::KILL.as_raw());
        self.recorder.record(&if is_external { Record::Problem(note) } else { Record::Crash(note) });
    }
}
