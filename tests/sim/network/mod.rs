//! The simulated network: connections with latency, packet loss, one-way and two-way partitions, and hosts
//! that lose power.
//!
//! It behaves like TCP. Bytes stay in order within a connection, a lost packet arrives late and blocks the
//! ones behind it, a paused process's host still accepts bytes, and each end of a partitioned connection
//! breaks after its user timeout. Connections are independent, so messages on different ones can be
//! reordered.

mod paths;
mod peers;
mod port;
mod stream;
mod wire;

pub(crate) use paths::Filter;
pub(crate) use peers::{SimPeers, USER_TIMEOUT as PEER_USER_TIMEOUT, client_address, node_at, peer_address};
pub(crate) use port::SimPort;
pub(crate) use stream::SimStream;

use crate::dice::Dice;
use crate::host::{Clock, Moment, STEP, STEP_MS};
use paths::Paths;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Waker;
use std::time::Duration;
use wire::{ACCEPTED, EndIndex, ReadResult, Wire};

/// Identifies a machine. Nodes use their node id; brokers and clients have higher numbers.
pub(crate) type HostId = u64;

/// The hosts below this one are nodes.
const FIRST_OTHER_HOST: HostId = 10;

/// Delay before an unanswered SYN is retransmitted.
const CONNECT_RETRY: Duration = Duration::from_millis(500);

/// Packet loss up to this rate does not count as a fault.
const HEALTHY_LOSS_PERMILLE: u64 = 10;
/// Interval between checks for connections that should break.
const CHECK_INTERVAL: Duration = Duration::from_millis(40);

/// Latency and packet loss.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Conditions {
    pub(crate) delay_max_ms: u64,
    /// Packets per 1,000 that are lost, and retransmitted after at least 200 ms.
    pub(crate) lost_permille: u64,
}

pub(crate) struct Network(Mutex<Inner>);

pub(crate) struct Inner {
    seed: u64,
    /// The start of the current step.
    now: Moment,
    last_check: Moment,
    /// Whether a link or a host's power state has changed since the last check.
    changed: bool,
    pub(crate) conditions: Conditions,
    /// Added to the latency between any two nodes.
    pub(crate) node_distance: Duration,
    paths: Paths,
    listeners: BTreeMap<String, Listener>,
    wires: BTreeMap<u64, Wire>,
    connection_counts: BTreeMap<(HostId, HostId), u64>,
    /// Disconnects that nodes observed, by remote host and connection.
    disconnects: BTreeMap<(HostId, u64), Disconnect>,
    /// When a node last read data, by remote host and connection.
    last_read: BTreeMap<(HostId, u64), Moment>,
    next: u64,
}

/// A node observed the end of a connection that it did not close itself.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Disconnect {
    pub(crate) node: HostId,
    pub(crate) at: Moment,
    /// When the remote end last sent data over a working link.
    pub(crate) last_sent: Moment,
    /// When the node last read data.
    pub(crate) last_read: Moment,
}

struct Listener {
    host_id: HostId,
    /// The initial user timeout of accepted connections.
    user_timeout: Option<Duration>,
    backlog: VecDeque<(Moment, u64, HostId)>,
    waker: Option<Waker>,
}

enum Attempt {
    Connected(u64),
    Refused,
    Lost,
}

impl Network {
    pub(crate) fn new(seed: u64, conditions: Conditions) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Inner {
            seed,
            now: Moment::ZERO,
            last_check: Moment::ZERO,
            changed: false,
            conditions,
            node_distance: Duration::ZERO,
            paths: Paths::default(),
            listeners: BTreeMap::new(),
            wires: BTreeMap::new(),
            connection_counts: BTreeMap::new(),
            disconnects: BTreeMap::new(),
            last_read: BTreeMap::new(),
            next: 0,
        })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap()
    }

    pub(crate) fn listen(&self, host_id: HostId, address: &str, user_timeout: Option<Duration>) {
        let listener = Listener { host_id, user_timeout, backlog: VecDeque::new(), waker: None };
        self.lock().listeners.insert(address.into(), listener);
    }

    /// Closes everything that a host's process left open, as the kernel would.
    pub(crate) fn process_ended(&self, host_id: HostId) {
        let mut inner = self.lock();
        inner.listeners.retain(|_, listener| listener.host_id != host_id);
        inner.close_all(host_id);
    }

    /// Returns the disconnects that nodes observed on a host's connections.
    pub(crate) fn disconnects(&self, host_id: HostId) -> Vec<Disconnect> {
        let inner = self.lock();
        inner
            .disconnects
            .range((host_id, 0)..=(host_id, u64::MAX))
            .map(|(_, disconnect)| *disconnect)
            .collect()
    }

    /// Returns when a node last read data from a host, on connections numbered up to `last_connection`.
    pub(crate) fn last_read(&self, host_id: HostId, last_connection: u64) -> Option<Moment> {
        let inner = self.lock();
        inner.last_read.range((host_id, 0)..=(host_id, last_connection)).map(|(_, at)| *at).max()
    }

    /// Returns the number of the latest connection.
    pub(crate) fn last_connection(&self) -> u64 {
        self.lock().next
    }

    /// Whether packet loss is low.
    pub(crate) fn is_healthy(&self) -> bool {
        self.lock().is_healthy()
    }

    /// Begins a simulation step.
    pub(crate) fn step(&self, now: Moment) {
        let mut inner = self.lock();
        inner.now = now;
        if !std::mem::take(&mut inner.changed) && now < inner.last_check + CHECK_INTERVAL {
            return;
        }
        inner.last_check = now;
        let Inner { wires, paths, .. } = &mut *inner;
        paths.step(now);
        for wire in wires.values_mut() {
            wire.step(now, &|from, to| paths.can_deliver(from, to));
        }
        wires.retain(|_, wire| !wire.is_over(now));
    }

    /// Connects to `address`, retrying for as long as the link is down.
    pub(crate) async fn connect(
        self: &Arc<Self>,
        from: HostId,
        clock: Clock,
        address: &str,
        user_timeout: Option<Duration>,
    ) -> io::Result<SimStream> {
        loop {
            let distance = host_of(address).map_or(Duration::ZERO, |to| self.lock().distance(from, to));
            let latency = self.lock().delay(from) + distance;
            clock.sleep_until(clock.now() + latency).await;
            let attempt = self.lock().attempt(clock.now(), from, address, user_timeout);
            match attempt {
                Attempt::Connected(wire) => {
                    let stream = SimStream::new(Arc::clone(self), wire, 0, clock);
                    clock.sleep_until(clock.now() + latency).await;
                    return Ok(stream);
                }
                Attempt::Refused => {
                    clock.sleep_until(clock.now() + latency).await;
                    return Err(io::ErrorKind::ConnectionRefused.into());
                }
                Attempt::Lost => {}
            }
            clock.sleep_until(clock.now() + CONNECT_RETRY).await;
        }
    }

    /// Waits for the next connection and returns it with the remote host.
    pub(crate) async fn accept(self: &Arc<Self>, address: &str, clock: Clock) -> (SimStream, HostId) {
        loop {
            let due = std::future::poll_fn(|cx| {
                let mut inner = self.lock();
                let Some(listener) = inner.listeners.get_mut(address) else {
                    return std::task::Poll::Pending;
                };
                match listener.backlog.front() {
                    Some((at, ..)) => std::task::Poll::Ready(*at),
                    None => {
                        listener.waker = Some(cx.waker().clone());
                        std::task::Poll::Pending
                    }
                }
            })
            .await;
            clock.sleep_until(due).await;
            let mut inner = self.lock();
            let next = inner.listeners.get_mut(address).and_then(|listener| listener.backlog.pop_front());
            if let Some((_, number, from)) = next
                && inner.wires.contains_key(&number)
            {
                drop(inner);
                return (SimStream::new(Arc::clone(self), number, 1, clock), from);
            }
        }
    }
}

fn host_of(address: &str) -> Option<HostId> {
    address.split('.').next()?.parse().ok()
}

impl Inner {
    /// Reads from one end of a connection.
    fn receive(
        &mut self,
        number: u64,
        end: EndIndex,
        now: Moment,
        max_bytes: usize,
        waker: &Waker,
    ) -> ReadResult {
        // A connection is only removed after this end has seen it close.
        let Some(wire) = self.wires.get_mut(&number) else { return ReadResult::Broken };
        let result = wire.receive(end, now, max_bytes, waker);
        if end == ACCEPTED {
            match result {
                ReadResult::Eof | ReadResult::Broken => self.record_disconnect(number, now),
                ReadResult::Bytes(_) => {
                    self.last_read.insert((wire.direction(end).1, number), now);
                }
                ReadResult::Pending(_) => {}
            }
        }
        result
    }

    /// Records that the accepting end saw the connection end.
    fn record_disconnect(&mut self, number: u64, now: Moment) {
        let Some(wire) = self.wires.get(&number) else { return };
        let (node, host_id) = wire.direction(ACCEPTED);
        let last_read = self.last_read.get(&(host_id, number)).copied().unwrap_or_default();
        let disconnect = Disconnect { node, at: now, last_sent: wire.last_sent(), last_read };
        self.disconnects.entry((host_id, number)).or_insert(disconnect);
    }

    fn is_healthy(&self) -> bool {
        self.conditions.lost_permille <= HEALTHY_LOSS_PERMILLE
    }

    fn distance(&self, from: HostId, to: HostId) -> Duration {
        if from.max(to) < FIRST_OTHER_HOST { self.node_distance } else { Duration::ZERO }
    }

    fn delay(&mut self, from: HostId) -> Duration {
        self.next += 1;
        Dice::of(self.seed, "connect", from << 32 | self.next).ms(STEP_MS, self.conditions.delay_max_ms)
    }

    fn attempt(
        &mut self,
        now: Moment,
        from: HostId,
        address: &str,
        user_timeout: Option<Duration>,
    ) -> Attempt {
        let Some(to) = host_of(address) else { return Attempt::Refused };
        let distance = self.distance(from, to);
        if self.paths.rejecting.contains(&(from, to)) {
            return Attempt::Refused;
        }
        if self.paths.filters.get(&(from, to)) == Some(&Filter::DropsAll)
            || !self.paths.can_deliver(from, to)
            || !self.paths.can_deliver(to, from)
        {
            return Attempt::Lost;
        }
        let Some(listener) = self.listeners.get_mut(address) else { return Attempt::Refused };
        let count = self.connection_counts.entry((from, to)).or_default();
        *count += 1;
        let dice = Dice::of(self.seed, "wire", from << 48 | to << 40 | *count);
        self.next += 1;
        let number = self.next;
        let wire = Wire::new([from, to], distance, dice, [user_timeout, listener.user_timeout], now);
        self.wires.insert(number, wire);
        // The accept waits for the last packet of TCP's handshake.
        listener.backlog.push_back((now + STEP + 2 * distance, number, from));
        if let Some(waker) = listener.waker.take() {
            waker.wake();
        }
        Attempt::Connected(number)
    }

    fn close_all(&mut self, host_id: HostId) {
        let Self { wires, now, paths, .. } = self;
        for wire in wires.values_mut() {
            for end in wire.ends_at(host_id) {
                let (from, to) = wire.direction(end);
                wire.close(end, *now + STEP, paths.can_deliver(from, to));
            }
        }
    }
}
