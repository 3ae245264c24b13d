//! Replays a recording against servers.

use super::compare::compare;
use super::data::{Expect, Op, Recording, Step, unhex};
use super::frame::{self, Decoded};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

/// Timeout for every expected event. It replaces the recorded timeouts, which a busy machine exceeds. It is
/// below the frame timeout and the default broker timeout, so that neither can be mistaken for a prompt close
/// or removal.
const PATIENCE: Duration = Duration::from_secs(25);
/// A replay stops after this many failed steps, since each may have taken [`PATIENCE`].
const FAILED_STEPS_MAX: usize = 3;
/// Delay between retries of a step.
const PAUSE: Duration = Duration::from_millis(50);
/// Read-only request codes.
const READS: [i64; 13] = [101, 105, 106, 206, 219, 224, 304, 311, 312, 313, 319, 322, 901];

/// Replays all steps and returns the differences. Connections are assigned to the servers round-robin, in
/// order of first use.
pub(super) async fn replay(recording: &Recording, servers: &[SocketAddr]) -> Vec<String> {
    let mut replay = Replay::new(servers);
    let mut differences = Vec::new();
    let mut failed_steps = 0;
    for (number, step) in recording.steps.iter().enumerate().filter(|(_, step)| step.skipped.is_none()) {
        if failed_steps == FAILED_STEPS_MAX {
            differences.push("the remaining steps were skipped".to_owned());
            break;
        }
        let found = replay.step(step).await;
        replay.has_closed = matches!(step.op, Op::Close);
        failed_steps += usize::from(!found.is_empty());
        differences.extend(found.iter().map(|text| format!("step {} ({}): {text}", number + 1, step.desc)));
    }
    differences.extend(replay.leftovers().await);
    differences
}

struct Replay {
    servers: Vec<SocketAddr>,
    /// Names of connections in the order of their first use.
    order: Vec<String>,
    connections: BTreeMap<String, Connection>,
    /// By connection name and server: the connections that carry copies of a broker's heartbeats.
    copies: BTreeMap<(String, SocketAddr), Connection>,
    /// The last heartbeat on each open connection.
    heartbeats: BTreeMap<String, Vec<u8>>,
    /// Whether the previous step closed a connection.
    has_closed: bool,
    listeners: BTreeMap<String, Listener>,
    /// The server that received the last write.
    written_through: Option<SocketAddr>,
}

impl Replay {
    fn new(servers: &[SocketAddr]) -> Self {
        Self {
            servers: servers.to_vec(),
            order: Vec::new(),
            connections: BTreeMap::new(),
            copies: BTreeMap::new(),
            heartbeats: BTreeMap::new(),
            has_closed: false,
            listeners: BTreeMap::new(),
            written_through: None,
        }
    }

    async fn step(&mut self, step: &Step) -> Vec<String> {
        let window = |default: u64| Duration::from_millis(step.for_ms.unwrap_or(default));
        match step.op {
            Op::Request => self.request(step).await,
            Op::Raw => self.raw(step).await,
            Op::Close => {
                self.connections.remove(&step.conn);
                self.copies.retain(|(conn, _), _| *conn != step.conn);
                self.heartbeats.remove(&step.conn);
                Vec::new()
            }
            Op::Sleep => {
                sleep(Duration::from_millis(step.ms.unwrap())).await;
                Vec::new()
            }
            Op::Closed => self.closed(&step.conn).await,
            Op::Quiet => self.quiet(&step.conn, window(300)).await,
            Op::Listen => {
                let listener = Listener::bind(step.addr.as_deref().unwrap()).await;
                self.listeners.insert(step.listener.clone(), listener);
                Vec::new()
            }
            Op::Push => {
                let expected = step.push.as_ref().unwrap().decoded();
                let pushed = self.listener(step).next(PATIENCE).await;
                let volatile = [step.volatile.clone(), vec!["opaque".to_owned()]].concat();
                pushed.map_or_else(
                    || vec!["no frame was pushed".to_owned()],
                    |actual| compare(&expected, &actual, &volatile, false),
                )
            }
            Op::NoPush => {
                let pushed = self.listener(step).next(window(700)).await;
                pushed.map(|actual| format!("unexpected pushed frame: {actual:?}")).into_iter().collect()
            }
        }
    }

    fn server(&mut self, conn: &str) -> SocketAddr {
        let known = self.order.iter().position(|name| name == conn);
        let index = known.unwrap_or_else(|| {
            self.order.push(conn.to_owned());
            self.order.len() - 1
        });
        self.servers[index % self.servers.len()]
    }

    async fn connection(&mut self, conn: &str) -> io::Result<&mut Connection> {
        let server = self.server(conn);
        if !self.connections.contains_key(conn) {
            if self.servers.len() > 1 {
                catch_up(&mut Connection::open(server).await?).await?;
            }
            self.connections.insert(conn.to_owned(), Connection::open(server).await?);
        }
        Ok(self.connections.get_mut(conn).unwrap())
    }

    fn listener(&mut self, step: &Step) -> &mut Listener {
        self.listeners.get_mut(&step.listener).unwrap()
    }

    /// Returns how long a step may be retried. A read may lag briefly on other members, but must match
    /// immediately on the one that received the last write.
    fn patience(&mut self, step: &Step, code: i64) -> Duration {
        let server = self.server(&step.conn);
        if !READS.contains(&code) {
            self.written_through = Some(server);
        }
        let may_lag = self.written_through.is_some_and(|written| written != server);
        if may_lag || step.within_ms.is_some() { PATIENCE } else { Duration::ZERO }
    }

    async fn request(&mut self, step: &Step) -> Vec<String> {
        let bytes = step.send.as_ref().unwrap().bytes();
        let sent = frame::decode(&bytes).unwrap();
        let expected = expected(step, sent.opaque);
        if expected.is_empty() && sent.ext.contains_key("heartbeatTimeoutMills") {
            let sent = self.controller_heartbeat(&step.conn, &bytes).await;
            self.heartbeats.insert(step.conn.clone(), bytes);
            return sent.err().map(|error| format!("connection: {error}")).into_iter().collect();
        }
        let deadline = Instant::now() + self.patience(step, sent.code);
        loop {
            let differences = match self.exchange(&step.conn, &bytes, !expected.is_empty()).await {
                Ok(None) if expected.is_empty() => Vec::new(),
                Ok(None) => vec![format!("no response within {PATIENCE:?}")],
                Ok(Some(actual)) => nearest(
                    expected
                        .iter()
                        .map(|(answer, volatile)| compare(answer, &actual, volatile, step.properties)),
                ),
                Err(error) => {
                    self.connections.remove(&step.conn);
                    vec![format!("connection: {error}")]
                }
            };
            if differences.is_empty() || Instant::now() >= deadline {
                return differences;
            }
            // An election needs a heartbeat after the close. Real brokers send them, but a recording has only the changes.
            if self.has_closed {
                for (conn, heartbeat) in self.heartbeats.clone() {
                    self.controller_heartbeat(&conn, &heartbeat).await.unwrap();
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// Sends a heartbeat to every server, as brokers in controller mode do, and waits until all have read it. If
    /// only one had it, a busy machine could make that one miss a survey.
    async fn controller_heartbeat(&mut self, conn: &str, bytes: &[u8]) -> io::Result<()> {
        let own = self.server(conn);
        for server in self.servers.clone() {
            let connection = if server == own {
                self.connection(conn).await?
            } else {
                match self.copies.entry((conn.to_owned(), server)) {
                    Entry::Occupied(entry) => entry.into_mut(),
                    Entry::Vacant(entry) => entry.insert(Connection::open(server).await?),
                }
            };
            connection.stream.write_all(bytes).await?;
            catch_up(connection).await?;
        }
        Ok(())
    }

    async fn exchange(&mut self, conn: &str, bytes: &[u8], answered: bool) -> io::Result<Option<Decoded>> {
        let connection = self.connection(conn).await?;
        connection.stream.write_all(bytes).await?;
        if answered { connection.receive(PATIENCE).await } else { Ok(None) }
    }

    /// Writes raw bytes, then expects responses in any order, a close, or silence.
    async fn raw(&mut self, step: &Step) -> Vec<String> {
        let expect = step.expect.unwrap();
        if let Err(error) = self.write_parts(step).await
            && expect != Expect::Closed
        {
            self.connections.remove(&step.conn);
            return vec![format!("connection: {error}")];
        }
        match expect {
            Expect::Answers => self.answers(step).await,
            Expect::Closed => self.closed(&step.conn).await,
            Expect::Quiet => self.quiet(&step.conn, Duration::from_millis(step.for_ms.unwrap_or(300))).await,
        }
    }

    async fn write_parts(&mut self, step: &Step) -> io::Result<()> {
        let connection = self.connection(&step.conn).await?;
        for (number, part) in step.parts.iter().enumerate() {
            if number > 0 {
                sleep(PAUSE).await;
            }
            connection.stream.write_all(&unhex(part)).await?;
        }
        Ok(())
    }

    async fn answers(&mut self, step: &Step) -> Vec<String> {
        let mut actual = Vec::new();
        for _ in &step.answers {
            match self.connection(&step.conn).await.unwrap().receive(PATIENCE).await {
                Ok(Some(answer)) => actual.push(answer),
                Ok(None) => {
                    return vec![format!(
                        "received only {} of {} responses",
                        actual.len(),
                        step.answers.len()
                    )];
                }
                Err(error) => {
                    self.connections.remove(&step.conn);
                    return vec![format!("connection: {error}")];
                }
            }
        }
        actual.sort_by_key(|answer| answer.opaque);
        let pairs = step.answers.iter().zip(&actual);
        pairs
            .flat_map(|(expected, actual)| {
                compare(&expected.decoded(), actual, &step.volatile, step.properties)
            })
            .collect()
    }

    /// Expects the server to close the connection.
    async fn closed(&mut self, conn: &str) -> Vec<String> {
        let Ok(connection) = self.connection(conn).await else { return Vec::new() };
        match connection.receive(PATIENCE).await {
            Ok(Some(actual)) => vec![format!("expected a close, got {actual:?}")],
            Ok(None) => vec!["expected a close, the connection stayed open".to_owned()],
            Err(_) => {
                self.connections.remove(conn);
                Vec::new()
            }
        }
    }

    /// Expects no frame, and the connection to stay open.
    async fn quiet(&mut self, conn: &str, during: Duration) -> Vec<String> {
        match self.connection(conn).await.unwrap().receive(during).await {
            Ok(Some(actual)) => vec![format!("expected nothing, got {actual:?}")],
            Ok(None) => Vec::new(),
            Err(error) => {
                self.connections.remove(conn);
                vec![format!("expected nothing, but: {error}")]
            }
        }
    }

    /// Reports unsolicited frames.
    async fn leftovers(&mut self) -> Vec<String> {
        let mut found = Vec::new();
        for (name, connection) in &mut self.connections {
            if let Ok(Some(actual)) = connection.receive(Duration::from_millis(20)).await {
                found.push(format!("unsolicited frame on connection {name}: {actual:?}"));
            }
        }
        found
    }
}

/// Returns the acceptable responses, each with its volatile parts: our deliberate deviation if there is one,
/// or else the response from any Java version. Empty for a oneway request.
fn expected(step: &Step, opaque: i64) -> Vec<(Decoded, Vec<String>)> {
    if let Some(ours) = &step.ours {
        return vec![(
            Decoded { opaque, ..ours.answer.decoded() },
            [&step.volatile[..], &ours.volatile].concat(),
        )];
    }
    let recorded = step.answer.iter().chain(step.variants.values());
    recorded.map(|answer| (Decoded { opaque, ..answer.decoded() }, step.volatile.clone())).collect()
}

/// Returns the shortest list of differences.
fn nearest(all: impl Iterator<Item = Vec<String>>) -> Vec<String> {
    all.min_by_key(Vec::len).unwrap_or_default()
}

/// A connection that reads whole frames.
struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl Connection {
    async fn open(server: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(server).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, buffer: Vec::new() })
    }

    /// Reads the next frame. Returns `None` on timeout, and an error if the connection is closed.
    async fn receive(&mut self, within: Duration) -> io::Result<Option<Decoded>> {
        let deadline = Instant::now() + within;
        loop {
            if let Some(length) =
                self.buffer.first_chunk().map(|bytes| u32::from_be_bytes(*bytes) as usize + 4)
                && self.buffer.len() >= length
            {
                let frame: Vec<u8> = self.buffer.drain(..length).collect();
                return frame::decode(&frame).map(Some).map_err(io::Error::other);
            }
            let Ok(read) = timeout_at(deadline, self.stream.read_buf(&mut self.buffer)).await else {
                return Ok(None);
            };
            if read? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

/// A simulated broker port, which receives the frames that the server pushes.
struct Listener {
    frames: mpsc::UnboundedReceiver<Decoded>,
    _tasks: JoinSet<()>,
}

impl Listener {
    /// The recording fixes the address, so this waits while another run on the machine uses it.
    async fn listen(address: &str) -> TcpListener {
        let give_up = tokio::time::Instant::now() + std::time::Duration::from_secs(60);
        loop {
            match TcpListener::bind(address).await {
                Ok(listener) => return listener,
                Err(e)
                    if e.kind() != std::io::ErrorKind::AddrInUse || tokio::time::Instant::now() > give_up =>
                {
                    panic!("cannot listen at {address}: {e}")
                }
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
            }
        }
    }

    async fn bind(address: &str) -> Self {
        let listener = Self::listen(address).await;
        let (sender, frames) = mpsc::unbounded_channel();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut readers = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let sender = sender.clone();
                readers.spawn(async move {
                    let mut connection = Connection { stream, buffer: Vec::new() };
                    while let Ok(received) = connection.receive(Duration::from_secs(60)).await {
                        // Java's controller asks brokers nothing, so no recording has our questions or probes.
                        if let Some(frame) = received.filter(|frame| ![21, 26, 46].contains(&frame.code)) {
                            let _ = sender.send(frame);
                        }
                    }
                });
            }
        });
        Self { frames, _tasks: tasks }
    }

    async fn next(&mut self, within: Duration) -> Option<Decoded> {
        timeout_at(Instant::now() + within, self.frames.recv()).await.ok().flatten()
    }
}

/// Waits until a node has applied every acknowledged write. A broker request that arrives before then is
/// treated as late.
async fn catch_up(connection: &mut Connection) -> io::Result<()> {
    let header = br#"{"code":101,"extFields":{"namespace":"n","key":"k","__READ_MODE":"linearizable"},"flag":0,"language":"JAVA","opaque":1,"version":479}"#;
    let length = u32::try_from(header.len()).unwrap();
    let frame = [&(length + 4).to_be_bytes()[..], &length.to_be_bytes(), header].concat();
    connection.stream.write_all(&frame).await?;
    connection.receive(PATIENCE).await.map(drop)
}
