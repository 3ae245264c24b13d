//! A simulated broker and its connections to the nameservers.

use super::Simulation;
use crate::cli::Failure;
use crate::cli::client::Client;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request;
use parking_lot::Mutex;
use serde_json::{Map, json};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// The cluster name of all simulated brokers.
pub(super) const CLUSTER: &str = "play-cluster";
/// The port in the first broker's address. Nothing listens on it.
const FIRST_PORT: u32 = 30_000;
/// Read queues of `play-topic-0` before the first change.
const FIRST_CHANGE: u64 = 4;
/// Heartbeat interval.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// Delay before reconnecting.
const RETRY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct State {
    alive: bool,
    /// Incremented by each topic change.
    change: u64,
}

/// A simulated broker, shared by its connections.
#[derive(Debug)]
pub(super) struct Broker {
    pub(super) name: String,
    address: String,
    state: watch::Sender<State>,
    acknowledged: Mutex<Option<u64>>,
}

impl Broker {
    pub(super) fn new(number: u16) -> Self {
        Self {
            name: format!("play-broker-{number}"),
            address: format!("127.0.0.1:{}", FIRST_PORT + u32::from(number)),
            state: watch::Sender::new(State { alive: true, change: FIRST_CHANGE }),
            acknowledged: Mutex::new(None),
        }
    }

    /// Changes the topic table, which makes every connection register immediately.
    pub(super) fn change(&self) {
        self.state.send_modify(|state| state.change += 1);
    }

    /// Kills the broker, closing its connections without unregistering, or revives it.
    pub(super) fn set_alive(&self, alive: bool) {
        if !alive {
            *self.acknowledged.lock() = None;
        }
        self.state.send_modify(|state| state.alive = alive);
    }

    /// The latest change that a nameserver has acknowledged. `None` while the broker is dead.
    pub(super) fn acknowledged(&self) -> Option<u64> {
        *self.acknowledged.lock()
    }

    fn acknowledge(&self, change: u64) {
        let mut acknowledged = self.acknowledged.lock();
        if self.state.borrow().alive {
            *acknowledged = Some(acknowledged.map_or(change, |known| known.max(change)));
        }
    }

    fn registration(&self, command: RemotingCommand, change: u64, topics: u32) -> RemotingCommand {
        let topic = |number: u32| {
            let queues = if number == 0 { change } else { FIRST_CHANGE };
            let name = format!("play-topic-{number}");
            let config =
                json!({ "topicName": name, "readQueueNums": queues, "writeQueueNums": queues, "perm": 6 });
            (name, config)
        };
        let table: Map<_, _> = (0..topics).map(topic).collect();
        let version = json!({ "counter": change, "stateVersion": 0, "timestamp": 1 });
        let body = json!({
            "filterServerList": [],
            "topicConfigSerializeWrapper": {
                "dataVersion": version, "topicConfigTable": table, "topicQueueMappingInfoMap": {},
            },
        });
        let body = body.to_string().into_bytes();
        let crc = crc32fast::hash(&body) & 0x7fff_ffff;
        self.identified(command)
            .with("haServerAddr", "127.0.0.1:10912")
            .with("compressed", "false")
            .with("bodyCrc32", &crc.to_string())
            .with_body(body)
    }

    fn identified(&self, command: RemotingCommand) -> RemotingCommand {
        self.named(command).with("brokerId", "0")
    }

    /// Has no broker id, which would make it a heartbeat for the controller.
    fn heartbeat(&self, command: RemotingCommand) -> RemotingCommand {
        self.named(command).oneway()
    }

    fn named(&self, command: RemotingCommand) -> RemotingCommand {
        command.with("brokerName", &self.name).with("brokerAddr", &self.address).with("clusterName", CLUSTER)
    }
}

/// Keeps a broker registered with one nameserver until the simulation stops, then unregisters it.
pub(super) async fn keep_registered(broker: Arc<Broker>, address: String, simulation: Arc<Simulation>) {
    let mut stop = simulation.stop.clone();
    let mut state = broker.state.subscribe();
    while !*stop.borrow() {
        // A dead broker has no connections.
        if !state.borrow_and_update().alive {
            tokio::select! {
                _ = state.changed() => {}
                _ = stop.changed() => {}
            }
            continue;
        }
        if let Ok(mut client) = Client::connect(&address, simulation.timeout).await {
            let session = run_session(&broker, &mut client, &simulation).await;
            if session.is_ok() && *stop.borrow() {
                let command = client.request(request::UNREGISTER_BROKER);
                // If this fails, the nameserver removes the broker when the connection closes.
                drop(client.call(&broker.identified(command)).await);
                return;
            }
        }
        tokio::select! {
            () = sleep(RETRY) => {}
            _ = stop.changed() => {}
        }
    }
}

/// Registers and sends heartbeats until the connection breaks, the broker dies or the simulation stops.
async fn run_session(broker: &Broker, client: &mut Client, simulation: &Simulation) -> Result<(), Failure> {
    let mut stop = simulation.stop.clone();
    let mut state = broker.state.subscribe();
    let mut register_at = Instant::now();
    let mut beat_at = Instant::now() + HEARTBEAT;
    loop {
        tokio::select! {
            _ = stop.changed() => return Ok(()),
            _ = state.changed() => register_at = Instant::now(),
            () = sleep_until(register_at) => {}
            () = sleep_until(beat_at) => {
                beat_at = Instant::now() + HEARTBEAT;
                let command = client.request(request::BROKER_HEARTBEAT);
                client.send(&broker.heartbeat(command)).await?;
                continue;
            }
        }
        let now = *state.borrow_and_update();
        if !now.alive || *stop.borrow() {
            return Ok(());
        }
        if register_at <= Instant::now() {
            register(broker, client, simulation, now.change).await?;
            register_at = Instant::now() + simulation.period;
        }
    }
}

async fn register(
    broker: &Broker,
    client: &mut Client,
    simulation: &Simulation,
    change: u64,
) -> Result<(), Failure> {
    let command = client.request(request::REGISTER_BROKER);
    let command = broker.registration(command, change, simulation.topics);
    let command = match simulation.broker_timeout_ms {
        Some(ms) => command.with("heartbeatTimeoutMillis", &ms.to_string()),
        None => command,
    };
    let response = client.must(&command).await;
    simulation.counters.registrations.fetch_add(1, Relaxed);
    match response {
        Ok(_) => broker.acknowledge(change),
        Err(failure) => {
            simulation.counters.failed_registrations.fetch_add(1, Relaxed);
            return Err(failure);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeat_is_for_the_nameserver() {
        let heartbeat = Broker::new(0).heartbeat(RemotingCommand::request(request::BROKER_HEARTBEAT, 1));
        assert!(!crate::controller::is_for_controller(&heartbeat), "{heartbeat:?}");
    }
}
