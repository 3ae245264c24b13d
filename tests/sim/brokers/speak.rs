//! A broker's connection loop for one node.
//!
//! Half of the connections start with heartbeats, so their session is weak until the first registration.

use super::{HEARTBEAT_INTERVAL, ProcessState, REQUEST_TIMEOUT};
use crate::dice::Dice;
use crate::host::Moment;
use crate::identity::{Extent, Version};
use crate::network::client_address;
use crate::record::Observations;
use crate::remoting_client::RemotingClient;
use raft::NodeId;
use raft_namesrv::wire::RemotingCommand;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{sleep, timeout, timeout_at};

/// A broker registers again after this many heartbeats.
const BEATS_PER_REGISTRATION: u64 = 3;
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(16);

struct Connection {
    node: NodeId,
    number: u64,
    client: RemotingClient,
}

/// The state of an active connection.
struct Session<'a> {
    state: &'a ProcessState,
    connection: Connection,
    /// The connection that this one replaces. Closed after `close_old_after` heartbeats.
    old: Option<Connection>,
    close_old_after: u64,
    /// Number of heartbeats before the first registration.
    weak_for: u64,
    /// Whether to send data version queries as heartbeats.
    queries: bool,
    /// Whether to register changes incrementally. If the topics changed twice, the first increment is lost.
    increments: bool,
    beats: u64,
    in_flight: BTreeMap<i32, InFlight>,
    /// The version that each broker in the process last registered.
    registered_versions: Vec<Option<Version>>,
}

/// A request that awaits its response.
struct InFlight {
    at: Moment,
    broker: usize,
    kind: RequestKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestKind {
    Registration(Version, Extent),
    Query,
    Heartbeat,
}

impl InFlight {
    fn is_registration(&self) -> bool {
        matches!(self.kind, RequestKind::Registration(..))
    }

    fn has_timed_out(&self, now: Moment) -> bool {
        now > self.at + if self.is_registration() { REGISTRATION_TIMEOUT } else { REQUEST_TIMEOUT }
    }
}

impl ProcessState {
    pub(super) async fn connect_loop(self: Arc<Self>, node: NodeId, mut dice: Dice) {
        sleep(dice.ms(0, 400)).await;
        let mut old = None;
        loop {
            let address = client_address(node);
            let connecting =
                self.network.connect(self.host_id, self.clock, &address, Some(REGISTRATION_TIMEOUT));
            let connected = timeout(REQUEST_TIMEOUT, connecting).await;
            let replaced = old.take();
            if let Ok(Ok(stream)) = connected {
                let number = self.connections.fetch_add(1, Ordering::Relaxed);
                let connection = Connection { node, number, client: RemotingClient::new(stream) };
                old = Session::new(&self, connection, replaced, &mut dice).run().await;
            } else if let Some(replaced) = replaced {
                self.close(replaced);
            }
            if self.leaving.load(Ordering::Relaxed) {
                return;
            }
            if old.is_none() {
                sleep(dice.ms(100, 400)).await;
            }
        }
    }

    fn close(&self, connection: Connection) {
        let mut observed = self.record.lock();
        for broker in &self.brokers {
            observed.living.ended(self.clock.now(), &broker.key, (connection.node, connection.number));
        }
    }
}

impl<'a> Session<'a> {
    fn new(
        state: &'a ProcessState,
        connection: Connection,
        old: Option<Connection>,
        dice: &mut Dice,
    ) -> Self {
        Self {
            state,
            connection,
            old,
            close_old_after: dice.within(1, 4),
            weak_for: if dice.chance(50) { dice.within(1, 4) } else { 0 },
            queries: dice.chance(50),
            increments: dice.chance(70),
            beats: 0,
            in_flight: BTreeMap::new(),
            registered_versions: vec![None; state.brokers.len()],
        }
    }

    /// Runs until the connection is done. Returns it if it should stay open until its replacement is in use.
    async fn run(mut self) -> Option<Connection> {
        // Errors need no handling, because the caller reconnects.
        let keep_open = self.heartbeat_loop().await.unwrap_or(false);
        self.close_old();
        if keep_open {
            return Some(self.connection);
        }
        self.state.close(self.connection);
        None
    }

    fn close_old(&mut self) {
        if let Some(old) = self.old.take() {
            self.state.close(old);
        }
    }

    async fn heartbeat_loop(&mut self) -> io::Result<bool> {
        let clock = self.state.clock;
        let mut next = clock.now();
        loop {
            let now = clock.now();
            if now >= next {
                next = now + HEARTBEAT_INTERVAL;
                if self.state.hung.load(Ordering::Relaxed) {
                    return std::future::pending().await;
                }
                if self.state.leaving.load(Ordering::Relaxed) {
                    return self.unregister().await.map(|()| false);
                }
                if self.in_flight.values().any(|sent| sent.has_timed_out(now)) {
                    return Ok(false);
                }
                let reconnect = self.state.reconnects.lock().unwrap().remove(&self.connection.node);
                if let Some(overlaps) = reconnect {
                    return Ok(overlaps);
                }
                for broker in 0..self.state.brokers.len() {
                    let (kind, request) = self.next_request(broker);
                    self.in_flight.insert(request.opaque, InFlight { at: now, broker, kind });
                    self.connection.client.send(&request).await?;
                }
                self.beats += 1;
                if self.beats >= self.close_old_after {
                    self.close_old();
                }
            }
            let Ok(response) = timeout_at(clock.instant(next), self.connection.client.next()).await else {
                continue;
            };
            self.handle_response(&response?);
        }
    }

    async fn unregister(&mut self) -> io::Result<()> {
        for broker in &self.state.brokers {
            let request = broker.unregister(&mut self.connection.client);
            timeout(REQUEST_TIMEOUT, self.connection.client.call(&request))
                .await
                .map_err(io::Error::other)??;
        }
        Ok(())
    }

    fn next_request(&mut self, broker: usize) -> (RequestKind, RemotingCommand) {
        let version = *self.state.version.lock().unwrap();
        let identity = &self.state.brokers[broker];
        let client = &mut self.connection.client;
        let registering = self.in_flight.values().any(|sent| sent.broker == broker && sent.is_registration());
        let due = |beats: u64| {
            beats.is_multiple_of(BEATS_PER_REGISTRATION) || Some(version) != self.registered_versions[broker]
        };
        if !registering && self.beats.checked_sub(self.weak_for).is_some_and(due) {
            let before = self.registered_versions[broker].replace(version);
            let is_change = before.is_some_and(|before| before != version && before.state == version.state);
            let extent = if self.increments && is_change { Extent::Increment } else { Extent::Full };
            return (RequestKind::Registration(version, extent), identity.register(client, version, extent));
        }
        if self.queries {
            return (RequestKind::Query, identity.query(client, version));
        }
        (RequestKind::Heartbeat, identity.heartbeat(client))
    }

    fn handle_response(&mut self, response: &RemotingCommand) {
        let Some(sent) = self.in_flight.remove(&response.opaque).filter(|_| response.code == 0) else {
            return;
        };
        let node = self.connection.node;
        let now = self.state.clock.now();
        let broker = &self.state.brokers[sent.broker];
        let key = &broker.key;
        let mut observed = self.state.record.lock();
        observed.living.answered(key, (node, self.connection.number));
        let Observations { dead, reachability, .. } = &mut *observed;
        dead.leases.answered(key, node, reachability);
        match sent.kind {
            RequestKind::Registration(version, extent) => {
                if extent == Extent::Increment {
                    let verdict = observed.newest.increment_acknowledged(broker, version);
                    observed.record_verdict(verdict);
                }
                observed.answered(sent.at, now, node, key);
                observed.registered(now, node, broker);
                observed.living.registered(sent.at, key, (node, self.connection.number));
            }
            // The next request will be a registration.
            RequestKind::Query if response.field("changed") == Some("true") => {
                self.registered_versions[sent.broker] = None
            }
            RequestKind::Query | RequestKind::Heartbeat => {}
        }
    }
}
