//! A replica's connection to one node. Heartbeats, registrations and controller requests share it, so the
//! timeout of any request closes it for all of them, as in Java.

use super::{CLUSTER, Shared, State};
use crate::dice::Dice;
use crate::host::Moment;
use crate::network::client_address;
use crate::remoting_client::RemotingClient;
use raft::NodeId;
use raft_namesrv::test_kit::broker_requests::{BrokerHeader, TopicTable};
use raft_namesrv::test_kit::wire::RemotingCommand;
use raft_namesrv::test_kit::wire::codes::request as code;
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use storage::command::DataVersion;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const REGISTRATION_INTERVAL: Duration = Duration::from_secs(3);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(16);

/// Something to send right away.
pub(super) enum Order {
    Heartbeat,
    Register,
    /// Asks whether it must register.
    QueryVersion,
    Unregister,
    Close,
    Call(RemotingCommand, oneshot::Sender<RemotingCommand>),
}

enum Purpose {
    Call(oneshot::Sender<RemotingCommand>),
    /// With the number of role changes before it.
    Registration(u64),
    VersionQuery,
    Unregistration,
}

struct Link<'a> {
    replica: &'a Shared,
    client: RemotingClient,
    /// The deadline and the purpose of each unanswered request, by opaque.
    in_flight: BTreeMap<i32, (Moment, Purpose)>,
    next_heartbeat: Moment,
    next_registration: Moment,
    /// A broker sends no registration before its last one is answered, and the nodes rely on that.
    has_waiting_registration: bool,
}

impl Shared {
    pub(super) async fn keep_connected(self: Arc<Self>, node: NodeId, mut dice: Dice) {
        let address = client_address(node);
        loop {
            let refused_until = self.state().process.refused_until;
            if self.clock.now() < refused_until {
                self.clock.sleep_until(refused_until).await;
            }
            let connecting =
                self.network.connect(self.host_id, self.clock, &address, Some(REGISTRATION_TIMEOUT));
            let connected = timeout(REQUEST_TIMEOUT, connecting).await;
            // A proxy that stops also ends the attempts that are under way.
            let has_proxy = self.clock.now() >= self.state().process.refused_until;
            if let (Ok(Ok(stream)), true) = (connected, has_proxy) {
                let (sender, orders) = mpsc::unbounded_channel();
                self.state().links().insert(node, sender);
                let now = self.clock.now();
                let link = Link {
                    replica: &self,
                    client: RemotingClient::new(stream),
                    in_flight: BTreeMap::new(),
                    next_heartbeat: now,
                    next_registration: now + dice.ms(0, 3_000),
                    has_waiting_registration: false,
                };
                let error = link.run(orders).await.unwrap_err();
                self.log(|| format!("loses its connection to node {node}: {error}"));
                self.state().links().remove(&node);
            }
            sleep(dice.ms(100, 600)).await;
        }
    }

    /// Builds a request with the fields that name the group.
    pub(super) fn request(&self, code: i32) -> RemotingCommand {
        RemotingCommand::request(code, 0).with("clusterName", CLUSTER).with("brokerName", &self.group)
    }

    fn heartbeat(&self) -> RemotingCommand {
        let state = self.state();
        self.request(code::BROKER_HEARTBEAT)
            .with("brokerAddr", &self.address)
            .with("brokerId", &state.id.unwrap().to_string())
            .with("epoch", &state.store.last_epoch().number.to_string())
            .with("maxOffset", &state.max_offset().to_string())
            .with("confirmOffset", &state.store.confirmed.to_string())
            .with("heartbeatTimeoutMills", &self.timeout.as_millis().to_string())
            .oneway()
    }

    fn registration(&self) -> RemotingCommand {
        let state = self.state();
        let topics = TopicTable::new(state.topics.version, state.topics.queues(&self.group));
        self.header(&state).register(&self.ha_address(), &topics).with("enableActingMaster", "false")
    }

    fn version_query(&self) -> RemotingCommand {
        let state = self.state();
        let DataVersion { counter, state_version, timestamp } = state.topics.version;
        let version = json!({"counter": counter, "stateVersion": state_version, "timestamp": timestamp});
        self.request(code::QUERY_DATA_VERSION)
            .with("brokerAddr", &self.address)
            .with("brokerId", &self.header(&state).id.to_string())
            .with_body(version.to_string())
    }

    fn header(&self, state: &State) -> BrokerHeader {
        let id = if state.is_master() { 0 } else { state.id.unwrap().try_into().unwrap() };
        BrokerHeader {
            cluster: CLUSTER.into(),
            name: self.group.to_string(),
            address: self.address.to_string(),
            id,
        }
    }
}

impl Link<'_> {
    /// Runs until the connection fails or a request times out.
    async fn run(mut self, mut orders: mpsc::UnboundedReceiver<Order>) -> io::Result<()> {
        let clock = self.replica.clock;
        loop {
            let deadline = self.in_flight.values().map(|(deadline, _)| *deadline).min();
            let due = deadline.map_or(self.next_heartbeat, |deadline| deadline.min(self.next_heartbeat));
            tokio::select! {
                biased;
                response = self.client.next() => self.handle_response(response?),
                Some(order) = orders.recv() => self.send(order).await?,
                () = clock.sleep_until(due) => {
                    if deadline == Some(due) {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    self.send_periodic().await?;
                }
            }
            if !self.is_registering() && std::mem::take(&mut self.has_waiting_registration) {
                self.send(Order::Register).await?;
            }
        }
    }

    fn is_registering(&self) -> bool {
        self.in_flight.values().any(|(_, purpose)| matches!(purpose, Purpose::Registration(_)))
    }

    async fn send_periodic(&mut self) -> io::Result<()> {
        let now = self.replica.clock.now();
        self.next_heartbeat = now + HEARTBEAT_INTERVAL;
        if !self.replica.state().has_role() {
            return Ok(());
        }
        self.send(Order::Heartbeat).await?;
        if now >= self.next_registration {
            let asks = self.replica.state().settings.asks_before_registering;
            self.send(if asks { Order::QueryVersion } else { Order::Register }).await?;
        }
        Ok(())
    }

    async fn send(&mut self, order: Order) -> io::Result<()> {
        let now = self.replica.clock.now();
        let (mut request, limit, purpose) = match order {
            Order::Close => return Err(io::ErrorKind::ConnectionReset.into()),
            Order::Heartbeat if !self.replica.uses_controller() => return Ok(()),
            Order::Register | Order::QueryVersion if self.replica.state().process.is_stopping => {
                return Ok(());
            }
            Order::Register if self.is_registering() => {
                self.has_waiting_registration = true;
                return Ok(());
            }
            Order::Heartbeat => return self.client.send(&self.replica.heartbeat()).await,
            Order::Register => {
                self.next_registration = now + REGISTRATION_INTERVAL;
                (
                    self.replica.registration(),
                    REGISTRATION_TIMEOUT,
                    Purpose::Registration(self.replica.state().role_changes),
                )
            }
            Order::QueryVersion => {
                self.next_registration = now + REGISTRATION_INTERVAL;
                (self.replica.version_query(), REGISTRATION_TIMEOUT, Purpose::VersionQuery)
            }
            Order::Call(request, caller) => (request, REQUEST_TIMEOUT, Purpose::Call(caller)),
            Order::Unregister => (
                self.replica.header(&self.replica.state()).unregister(),
                REQUEST_TIMEOUT,
                Purpose::Unregistration,
            ),
        };
        request.opaque = self.client.next_opaque();
        self.in_flight.insert(request.opaque, (now + limit, purpose));
        self.client.send(&request).await
    }

    fn handle_response(&mut self, response: RemotingCommand) {
        if let Some((_, Purpose::Registration(_))) = self.in_flight.get(&response.opaque) {
            self.replica.record.lock().noise.answered(
                self.replica.clock.now(),
                &self.replica.address,
                &response,
            );
        }
        let mut state = self.replica.state();
        match self.in_flight.remove(&response.opaque) {
            Some((_, Purpose::Call(caller))) => drop(caller.send(response)),
            Some((_, Purpose::Registration(role))) if role == state.role_changes && state.is_slave() => {
                if let Some(address) = response.field("haServerAddr") {
                    state.process.source = Some(address.to_owned());
                }
            }
            Some((_, Purpose::VersionQuery)) if response.field("changed") != Some("false") => {
                state.order_all(|| Order::Register);
            }
            _ => {}
        }
    }
}
