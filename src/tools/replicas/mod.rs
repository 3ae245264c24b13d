//! Simulated brokers in controller mode, for `play` and `chaos`. They speak the wire protocol like real ones,
//! but store no messages: a slave is in sync as soon as it follows the current master.

mod process;

use crate::cli::Failure;
use crate::cli::client::Client;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The request timeout of Java's brokers.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The queue count of each topic.
pub(super) const QUEUES: u64 = 4;

/// What all replicas of a group share.
pub(super) struct GroupOptions {
    pub(super) cluster: String,
    pub(super) broker: String,
    /// At least two, because a first registration with a single topic is refused.
    pub(super) topics: Vec<String>,
    pub(super) nodes: Vec<String>,
    pub(super) heartbeat_timeout: Duration,
    pub(super) observer: Box<dyn Fn(Observation) + Send + Sync>,
}

/// Something that a replica has seen or done.
pub(super) enum Observation {
    /// A reply showed the group's state.
    State {
        sent: Instant,
        state: GroupState,
    },
    BecameMaster {
        id: i64,
        address: String,
        epoch: i32,
    },
    Registered {
        is_ok: bool,
    },
}

/// A group as the controller reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupState {
    pub(super) master: Option<i64>,
    pub(super) master_epoch: i32,
    pub(super) set: BTreeSet<i64>,
    pub(super) set_epoch: i32,
}

/// The state of a replica's process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Process {
    is_running: bool,
    /// `None` until the controller has assigned a role.
    role: Option<Role>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Role {
    is_master: bool,
    epoch: i32,
}

/// What survives a restart.
#[derive(Debug, Clone, Copy)]
struct Store {
    id: Option<i64>,
    epoch: i32,
}

struct Replica {
    address: String,
    /// Receives the controller's notices. It stays bound across restarts, so that the address does.
    listener: TcpListener,
    store: Mutex<Store>,
    process: watch::Sender<Process>,
}

struct Shared {
    options: GroupOptions,
    replicas: Vec<Replica>,
}

/// The replicas of one broker name. Dropping it kills them.
pub(super) struct Group {
    shared: Arc<Shared>,
    /// The tasks of each replica.
    tasks: Vec<JoinSet<()>>,
}

/// Returns whether the node at `address` acts as a controller.
pub(super) async fn is_controller(address: &str) -> Result<bool, Failure> {
    let mut client = Client::connect(address, TIMEOUT).await?;
    let command = client.request(request::CONTROLLER_GET_METADATA_INFO);
    Ok(client.call(&command).await?.code == result::SUCCESS)
}

impl Group {
    /// Creates `count` replicas without starting them.
    pub(super) async fn new(options: GroupOptions, count: usize) -> Result<Self, Failure> {
        let mut replicas = Vec::new();
        for _ in 0..count {
            let failed = |error| Failure::listen(format!("for a simulated broker on 127.0.0.1: {error}"));
            let listener = TcpListener::bind("127.0.0.1:0").await.map_err(failed)?;
            replicas.push(Replica {
                address: listener.local_addr().map_err(failed)?.to_string(),
                listener,
                store: Mutex::new(Store { id: None, epoch: -1 }),
                process: watch::Sender::default(),
            });
        }
        let tasks = replicas.iter().map(|_| JoinSet::new()).collect();
        Ok(Self { shared: Arc::new(Shared { options, replicas }), tasks })
    }

    pub(super) fn name(&self) -> &str {
        &self.shared.options.broker
    }

    pub(super) fn len(&self) -> usize {
        self.tasks.len()
    }

    pub(super) fn id(&self, index: usize) -> Option<i64> {
        self.shared.replicas[index].store.lock().id
    }

    /// Returns a function that lists the addresses of the replicas that have an id.
    pub(super) fn directory(&self) -> impl Fn() -> BTreeMap<u64, String> + use<> {
        let shared = Arc::clone(&self.shared);
        move || {
            let entry =
                |replica: &Replica| Some((replica.store.lock().id?.cast_unsigned(), replica.address.clone()));
            shared.replicas.iter().filter_map(entry).collect()
        }
    }

    pub(super) fn address(&self, index: usize) -> &str {
        &self.shared.replicas[index].address
    }

    /// Returns the index and the epoch of the running replica that has become master last.
    pub(super) fn master(&self) -> Option<(usize, i32)> {
        let processes = self.shared.replicas.iter().map(|replica| *replica.process.borrow()).enumerate();
        let roles =
            processes.filter(|(_, process)| process.is_running).filter_map(|(at, p)| Some((at, p.role?)));
        roles
            .filter(|(_, role)| role.is_master)
            .map(|(at, role)| (at, role.epoch))
            .max_by_key(|(_, epoch)| *epoch)
    }

    /// Starts a replica, or wakes it if it hangs.
    pub(super) fn start(&mut self, index: usize) {
        self.shared.replicas[index].process.send_modify(|process| process.is_running = true);
        if self.tasks[index].is_empty() {
            process::spawn(&self.shared, index, &mut self.tasks[index]);
        }
    }

    /// Stops a replica from sending anything. Its connections stay open.
    pub(super) fn hang(&self, index: usize) {
        self.shared.replicas[index].process.send_modify(|process| process.is_running = false);
    }

    /// Kills a replica, which closes its connections.
    pub(super) async fn kill(&mut self, index: usize) {
        self.tasks[index].shutdown().await;
        self.shared.replicas[index].process.send_replace(Process::default());
    }

    /// Removes the group from the controller and the routes, and kills the replicas. Returns whether a node
    /// confirmed the removal.
    pub(super) async fn remove(&mut self) -> bool {
        (0..self.len()).for_each(|index| self.hang(index));
        let mut is_removed = false;
        for node in &self.shared.options.nodes {
            is_removed = is_removed || self.remove_at(node).await.is_ok();
        }
        for index in 0..self.len() {
            self.kill(index).await;
        }
        is_removed
    }

    async fn remove_at(&self, node: &str) -> Result<(), Failure> {
        let mut client = Client::connect(node, TIMEOUT).await?;
        for replica in &self.shared.replicas {
            let command = self.shared.named(client.request(request::UNREGISTER_BROKER));
            client.must(&command.with("brokerAddr", &replica.address)).await?;
        }
        let command = self.shared.named(client.request(request::CLEAN_BROKER_DATA));
        match client.call(&command.with("isCleanLivingBroker", "true")).await? {
            reply if matches!(reply.code, result::SUCCESS | result::CONTROLLER_INVALID_CLEAN) => Ok(()),
            reply => Err(Failure::refused(reply.remark.unwrap_or_default())),
        }
    }
}

impl Shared {
    fn named(&self, command: RemotingCommand) -> RemotingCommand {
        command.with("clusterName", &self.options.cluster).with("brokerName", &self.options.broker)
    }
}
