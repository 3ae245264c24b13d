//! The tasks of one simulated replica: heartbeats and registrations to every node, and its role.

use super::{GroupState, Observation, QUEUES, Replica, Role, Shared, TIMEOUT};
use crate::cli::Failure;
use crate::cli::client::Client;
use crate::client::rhythm::Rhythm;
use crate::controller::SyncStateSet;
use crate::remoting::broker_requests::{BrokerHeader, TopicTable};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use futures_util::FutureExt;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use storage::command::DataVersion;
use storage::runtime::{Runtime, SystemRuntime};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The interval between heartbeats, between polls of the controller, and between attempts to connect.
const TICK: Duration = Duration::from_millis(250);
const REGISTER_EVERY: Duration = Duration::from_secs(5);

/// One replica of a group.
#[derive(Clone)]
struct Process {
    shared: Arc<Shared>,
    index: usize,
}

pub(super) fn spawn(shared: &Arc<Shared>, index: usize, tasks: &mut JoinSet<()>) {
    let process = Process { shared: Arc::clone(shared), index };
    for node in &shared.options.nodes {
        let (beating, registering) = (process.clone(), process.clone());
        let (to_beat, to_register) = ([node.clone()], [node.clone()]);
        tasks.spawn(async move { beating.keep_connected(&to_beat, Job::Heartbeats).await }.boxed());
        tasks
            .spawn(async move { registering.keep_connected(&to_register, Job::Registrations).await }.boxed());
    }
    tasks
        .spawn(async move { process.keep_connected(&process.shared.options.nodes, Job::Role).await }.boxed());
}

/// What a connection is for. Each has its own, because a [`Client`] sends one request at a time.
#[derive(Clone, Copy)]
enum Job {
    Heartbeats,
    Registrations,
    Role,
}

impl Process {
    fn replica(&self) -> &Replica {
        &self.shared.replicas[self.index]
    }

    /// Waits while the replica hangs.
    async fn running(&self) {
        drop(self.replica().process.subscribe().wait_for(|process| process.is_running).await);
    }

    /// Does a job at each of the nodes in turn, until it fails there.
    async fn keep_connected(&self, nodes: &[String], job: Job) {
        for node in nodes.iter().cycle().skip(self.index) {
            self.running().await;
            if let Ok(mut client) = Client::connect(node, TIMEOUT).await {
                drop(match job {
                    Job::Heartbeats => self.send_heartbeats(&mut client).await,
                    Job::Registrations => self.keep_registered(&mut client).await,
                    Job::Role => self.follow_controller(&mut client).await,
                });
            }
            sleep(TICK).await;
        }
    }

    async fn send_heartbeats(&self, client: &mut Client) -> Result<(), Failure> {
        loop {
            self.running().await;
            let store = *self.replica().store.lock();
            if let Some(id) = store.id {
                let command = self
                    .shared
                    .named(client.request(request::BROKER_HEARTBEAT))
                    .with("brokerAddr", &self.replica().address)
                    .with("brokerId", &id.to_string())
                    .with("epoch", &store.epoch.to_string())
                    .with("maxOffset", "0")
                    .with(
                        "heartbeatTimeoutMills",
                        &self.shared.options.heartbeat_timeout.as_millis().to_string(),
                    );
                client.send(&command.oneway()).await?;
            }
            sleep(TICK).await;
        }
    }

    async fn keep_registered(&self, client: &mut Client) -> Result<(), Failure> {
        // Heartbeats have their own connection, so that a slow registration cannot cause a failover.
        let mut rhythm = Rhythm::new(self.replica().process.subscribe(), REGISTER_EVERY, REGISTER_EVERY);
        loop {
            let (_, process) = rhythm.next().await;
            let id = self.replica().store.lock().id;
            if let Some((role, id)) = process.role.zip(id).filter(|_| process.is_running) {
                let command = client.numbered(self.registration(role, id));
                let is_ok = client.call(&command).await?.code == result::SUCCESS;
                (self.shared.options.observer)(Observation::Registered { is_ok });
            }
        }
    }

    fn registration(&self, role: Role, id: i64) -> RemotingCommand {
        let (options, epoch) = (&self.shared.options, role.epoch.into());
        let version = DataVersion { counter: epoch, state_version: epoch, timestamp: epoch };
        let header = BrokerHeader {
            cluster: options.cluster.clone(),
            name: options.broker.clone(),
            address: self.replica().address.clone(),
            id: if role.is_master { 0 } else { id.cast_unsigned() },
        };
        header.register(
            &header.address,
            &TopicTable::new(version, options.topics.iter().map(|name| (name, QUEUES))),
        )
    }

    async fn follow_controller(&self, client: &mut Client) -> Result<(), Failure> {
        let id = self.obtain_id(client).await?;
        let identified = |command| self.shared.named(command).with("brokerId", &id.to_string());
        if self.role().is_none() {
            let command = identified(client.request(request::CONTROLLER_REGISTER_BROKER));
            client.must(&command.with("brokerAddress", &self.replica().address)).await?;
        }
        loop {
            self.running().await;
            let state = self.poll(client).await?;
            if state.master.is_none() || self.role().is_none() {
                let command = identified(client.request(request::CONTROLLER_ELECT_MASTER));
                let sent = Instant::now();
                let reply = client.call(&command).await?;
                if let Some(state) = elected_state(&reply) {
                    self.take_role(id, &state);
                    (self.shared.options.observer)(Observation::State { sent, state });
                }
            } else {
                self.take_role(id, &state);
                self.maintain_set(client, id, &state).await?;
            }
            // A notice only prompts a poll.
            drop(timeout(TICK, self.replica().listener.accept()).await);
        }
    }

    async fn obtain_id(&self, client: &mut Client) -> Result<i64, Failure> {
        if let Some(id) = self.replica().store.lock().id {
            return Ok(id);
        }
        let command = self.shared.named(client.request(request::CONTROLLER_GET_NEXT_BROKER_ID));
        let id: i64 = number(&client.must(&command).await?, "nextBrokerId").ok_or_else(invalid_reply)?;
        let check_code = format!("{};{}", self.replica().address, SystemRuntime.unix_ms());
        let command = self.shared.named(client.request(request::CONTROLLER_APPLY_BROKER_ID));
        let command = command.with("appliedBrokerId", &id.to_string()).with("registerCheckCode", &check_code);
        client.must(&command).await?;
        self.replica().store.lock().id = Some(id);
        Ok(id)
    }

    async fn poll(&self, client: &mut Client) -> Result<GroupState, Failure> {
        let command = self.shared.named(client.request(request::CONTROLLER_GET_REPLICA_INFO));
        let sent = Instant::now();
        let reply = client.must(&command).await?;
        let SyncStateSet { members: set, epoch: set_epoch } =
            serde_json::from_slice(&reply.body).map_err(|_| invalid_reply())?;
        let master_epoch = number(&reply, "masterEpoch").ok_or_else(invalid_reply)?;
        let state = GroupState { master: number(&reply, "masterBrokerId"), master_epoch, set, set_epoch };
        (self.shared.options.observer)(Observation::State { sent, state: state.clone() });
        Ok(state)
    }

    fn role(&self) -> Option<Role> {
        self.replica().process.borrow().role
    }

    fn take_role(&self, id: i64, state: &GroupState) {
        let role = Role { is_master: state.master == Some(id), epoch: state.master_epoch };
        if self.role().is_some_and(|current| current.epoch >= role.epoch) {
            return;
        }
        self.replica().store.lock().epoch = role.epoch;
        self.replica().process.send_modify(|process| process.role = Some(role));
        if role.is_master {
            let address = self.replica().address.clone();
            (self.shared.options.observer)(Observation::BecameMaster { id, address, epoch: role.epoch });
        }
    }

    /// As the master, makes the SyncStateSet the running replicas that follow it.
    async fn maintain_set(&self, client: &mut Client, id: i64, state: &GroupState) -> Result<(), Failure> {
        let follows = |replica: &&Replica| {
            let process = *replica.process.borrow();
            process.is_running && process.role.is_some_and(|role| role.epoch == state.master_epoch)
        };
        let followers = self.shared.replicas.iter().filter(follows);
        let members: BTreeSet<i64> = followers.filter_map(|replica| replica.store.lock().id).collect();
        if state.master != Some(id) || !members.contains(&id) || members == state.set {
            return Ok(());
        }
        let set = SyncStateSet { members, epoch: state.set_epoch };
        let command = self
            .shared
            .named(client.request(request::CONTROLLER_ALTER_SYNC_STATE_SET))
            .with("masterBrokerId", &id.to_string())
            .with("masterEpoch", &state.master_epoch.to_string())
            .with_body(json!(set).to_string());
        let sent = Instant::now();
        if let Ok(SyncStateSet { members: set, epoch: set_epoch }) =
            serde_json::from_slice(&client.call(&command).await?.body)
        {
            let state = GroupState { set, set_epoch, ..state.clone() };
            (self.shared.options.observer)(Observation::State { sent, state });
        }
        Ok(())
    }
}

/// Parses the reply to code 1002, if it names a master.
fn elected_state(reply: &RemotingCommand) -> Option<GroupState> {
    let mut body: serde_json::Value = serde_json::from_slice(&reply.body).ok()?;
    Some(GroupState {
        master: Some(number(reply, "masterBrokerId")?),
        master_epoch: number(reply, "masterEpoch")?,
        set: serde_json::from_value(body.get_mut("syncStateSet")?.take()).ok()?,
        set_epoch: number(reply, "syncStateSetEpoch")?,
    })
}

fn number<T: std::str::FromStr>(reply: &RemotingCommand, key: &str) -> Option<T> {
    reply.field(key)?.parse().ok()
}

fn invalid_reply() -> Failure {
    Failure::refused("the controller sent an invalid reply".to_owned())
}
