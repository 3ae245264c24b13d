//! Simulated brokers in controller mode. `tests/processes` shares this file.
//!
//! A [`Replica`] sends heartbeats on its own, over one connection per node that also carries its requests.
//! Everything else happens only when the test asks for it.

use crate::client::{numbered, request};
use bytes::BytesMut;
use raft_namesrv::test_kit::broker_requests::{BrokerHeader, TopicTable};
use raft_namesrv::test_kit::wire::{Decoder, RemotingCommand, encode};
use serde_json::{Value, json};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::command::DataVersion;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

const GET_BROKER_CONFIG: i32 = 26;
pub(crate) const ALTER_SET: i32 = 1001;
pub(crate) const ELECT: i32 = 1002;
pub(crate) const REGISTER: i32 = 1003;
pub(crate) const REPLICA_INFO: i32 = 1004;
pub(crate) const METADATA: i32 = 1005;
pub(crate) const SYNC_STATE_DATA: i32 = 1006;
pub(crate) const UPDATE_CONFIG: i32 = 1009;
pub(crate) const GET_CONFIG: i32 = 1010;
pub(crate) const CLEAN: i32 = 1011;
pub(crate) const NEXT_ID: i32 = 1012;
pub(crate) const APPLY_ID: i32 = 1013;

pub(crate) const DEFAULTS: &str = "allAckInSyncStateSet=false\nminInSyncReplicas=1\ninSyncReplicas=1\n";
pub(crate) const RECOMMENDED: &str = "allAckInSyncStateSet=true\nminInSyncReplicas=2\ninSyncReplicas=1\n";

pub(crate) const HEARTBEAT_EVERY: Duration = Duration::from_millis(250);
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// What a broker says about itself. Its methods build requests.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    pub(crate) name: String,
    pub(crate) id: i64,
    pub(crate) address: String,
    /// The last master epoch in its store.
    pub(crate) epoch: i32,
    pub(crate) max_offset: i64,
    pub(crate) confirm_offset: i64,
    /// Its answer to code 907, if it gives one.
    pub(crate) in_sync_slaves: Option<usize>,
    /// The version in its headers.
    pub(crate) version: i32,
    /// Whether it refuses all questions, as with ACL 1.0.
    pub(crate) refuses: bool,
    /// Whether it leaves all questions unanswered, with their connections open.
    pub(crate) ignores: bool,
    /// How often it was asked for its settings.
    pub(crate) asked: usize,
    /// How often it was asked for its topics.
    pub(crate) listed: usize,
    pub(crate) settings: &'static str,
    /// The topics in its answer to code 21 besides the built-in ones, with their numbers of queues.
    pub(crate) topics: &'static [(&'static str, u8)],
    /// The epoch of its mapping of the topic `shared`, if that is a static topic there.
    pub(crate) mapping: Option<i64>,
    pub(crate) timeout: Duration,
}

impl Identity {
    /// Returns a broker with an empty store.
    pub(crate) fn new(name: &str, id: i64, address: &str, timeout: Duration) -> Self {
        Self {
            name: name.to_owned(),
            id,
            address: address.to_owned(),
            epoch: -1,
            max_offset: 0,
            confirm_offset: 0,
            in_sync_slaves: None,
            version: 513,
            refuses: false,
            ignores: false,
            asked: 0,
            listed: 0,
            topics: &[],
            mapping: None,
            settings: RECOMMENDED,
            timeout,
        }
    }

    /// Builds a request that names the group.
    pub(crate) fn request(&self, code: i32) -> RemotingCommand {
        RemotingCommand {
            version: self.version,
            ..request(code, &[("clusterName", "C"), ("brokerName", &self.name)])
        }
    }

    fn request_with_id(&self, code: i32) -> RemotingCommand {
        self.request(code).with("brokerId", &self.id.to_string())
    }

    pub(crate) fn apply_id(&self) -> RemotingCommand {
        self.request(APPLY_ID)
            .with("appliedBrokerId", &self.id.to_string())
            .with("registerCheckCode", &format!("{};1700000000000", self.address))
    }

    pub(crate) fn register(&self) -> RemotingCommand {
        self.request_with_id(REGISTER).with("brokerAddress", &self.address)
    }

    pub(crate) fn heartbeat(&self) -> RemotingCommand {
        self.request_with_id(904)
            .with("brokerAddr", &self.address)
            .with("epoch", &self.epoch.to_string())
            .with("maxOffset", &self.max_offset.to_string())
            .with("confirmOffset", &self.confirm_offset.to_string())
            .with("heartbeatTimeoutMills", &self.timeout.as_millis().to_string())
    }

    pub(crate) fn elect(&self) -> RemotingCommand {
        self.request_with_id(ELECT).with("designateElect", "false")
    }

    /// Builds the request of `mqadmin electMaster` for this broker.
    pub(crate) fn designate(&self) -> RemotingCommand {
        self.request_with_id(ELECT).with("designateElect", "true")
    }

    pub(crate) fn alter_set(&self, master_epoch: i32, members: &[i64], set_epoch: i32) -> RemotingCommand {
        self.request(ALTER_SET)
            .with("masterBrokerId", &self.id.to_string())
            .with("masterEpoch", &master_epoch.to_string())
            .with_body(json!({"syncStateSet": members, "syncStateSetEpoch": set_epoch}).to_string())
    }

    fn built_in_topics(&self) -> [(&str, u8); 2] {
        [(&self.name, 4), ("shared", 4)]
    }

    fn mappings(&self, queues: &str, first: &str) -> String {
        let mapping = |epoch| {
            format!(r#""shared":{{"bname":"{}","epoch":{epoch},"{queues}":{{0:{first}}}}}"#, self.name)
        };
        format!("{{{}}}", self.mapping.map(mapping).unwrap_or_default())
    }

    /// A slave counts its own data version, and static topics have keys that are not JSON.
    fn topic_table(&self) -> String {
        let config = |queues| json!({"perm": 6, "readQueueNums": queues, "writeQueueNums": queues});
        let topics = self.built_in_topics().into_iter().chain(self.topics.iter().copied());
        let table: Value = topics.map(|(name, queues)| (name, config(queues))).collect();
        let version = json!({"counter": self.id});
        let mappings = self.mappings("hostedQueues", "[{}]");
        format!(
            r#"{{"dataVersion":{version},"topicConfigTable":{table},"topicQueueMappingDetailMap":{mappings}}}"#
        )
    }

    pub(crate) fn ha_address(&self) -> String {
        format!("{}-{}.test:10912", self.name, self.id)
    }

    /// Builds the nameserver registration that follows a role change. One of its topics is named after the group.
    pub(crate) fn register_route(&self, is_master: bool, master_epoch: i32) -> RemotingCommand {
        self.registration(is_master, master_epoch, &[])
    }

    /// Builds a master's registration that also lists [`Self::topics`].
    pub(crate) fn register_topics(&self, master_epoch: i32) -> RemotingCommand {
        self.registration(true, master_epoch, self.topics)
    }

    /// Builds the question whether [`Self::register_route`] is needed.
    pub(crate) fn query_data_version(&self, is_master: bool, master_epoch: i32) -> RemotingCommand {
        let DataVersion { counter, state_version, timestamp } = data_version(master_epoch, &[]);
        let version = json!({"counter": counter, "stateVersion": state_version, "timestamp": timestamp});
        numbered(
            RemotingCommand { code: 322, ..self.header(is_master).unregister() }
                .with_body(version.to_string()),
        )
    }

    fn header(&self, is_master: bool) -> BrokerHeader {
        let id = if is_master { 0 } else { self.id.try_into().unwrap() };
        BrokerHeader { cluster: "C".into(), name: self.name.clone(), address: self.address.clone(), id }
    }

    fn registration(&self, is_master: bool, master_epoch: i32, more: &[(&str, u8)]) -> RemotingCommand {
        let version = data_version(master_epoch, more);
        let topics = self.built_in_topics().into_iter().chain(more.iter().copied());
        let topics = TopicTable::new(version, topics.map(|(topic, queues)| (topic, u64::from(queues))));
        // A broker that creates topics on demand lists this one as inheritable.
        let body = String::from_utf8_lossy(topics.body())
            .replace(r#""TBW102":{"attributes":{},"order":false,"perm":6"#, r#""TBW102":{"perm":7"#)
            .replace(
                r#""topicQueueMappingInfoMap":{}"#,
                &format!(r#""topicQueueMappingInfoMap":{}"#, self.mappings("currIdMap", "0")),
            );
        numbered(self.header(is_master).register(&self.ha_address(), &TopicTable::encoded(body)))
    }
}

fn data_version(master_epoch: i32, topics: &[(&str, u8)]) -> DataVersion {
    let epoch = i64::from(master_epoch);
    let counter = epoch + topics.iter().map(|(_, queues)| i64::from(*queues)).sum::<i64>();
    DataVersion { counter, state_version: epoch, timestamp: 1_700_000_000_000 + counter }
}

/// A group's state, as code 1004 reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) master: Option<i64>,
    pub(crate) master_epoch: i32,
    pub(crate) set: Vec<i64>,
    pub(crate) set_epoch: i32,
}

impl State {
    pub(crate) fn new(master: Option<i64>, master_epoch: i32, set: &[i64], set_epoch: i32) -> Self {
        Self { master, master_epoch, set: set.to_vec(), set_epoch }
    }

    /// Parses a reply to code 1004, or a notice.
    pub(crate) fn of(command: &RemotingCommand) -> Self {
        let body: Value = serde_json::from_slice(&command.body).unwrap_or_else(|_| panic!("{command:?}"));
        Self {
            master: command.field("masterBrokerId").map(|id| id.parse().unwrap()),
            master_epoch: command.field("masterEpoch").unwrap().parse().unwrap(),
            set: serde_json::from_value(body["syncStateSet"].clone()).unwrap(),
            set_epoch: serde_json::from_value(body["syncStateSetEpoch"].clone()).unwrap(),
        }
    }
}

/// A connection that reports I/O errors instead of panicking, since nodes come and go.
pub(crate) struct Connection {
    stream: TcpStream,
    decoder: Decoder,
    received: BytesMut,
}

impl Connection {
    fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self { stream, decoder: Decoder::for_client(), received: BytesMut::new() })
    }

    pub(crate) async fn open(to: SocketAddr) -> io::Result<Self> {
        Self::new(TcpStream::connect(to).await?)
    }

    pub(crate) async fn send(&mut self, command: &RemotingCommand) -> io::Result<()> {
        let mut frame = BytesMut::new();
        encode(&command.head(), &command.body, command.serialization, &mut frame);
        self.stream.write_all(&frame).await
    }

    async fn next(&mut self) -> io::Result<RemotingCommand> {
        loop {
            if let Some(command) = self.decoder.next(&mut self.received).unwrap() {
                return Ok(command);
            }
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    async fn call(&mut self, command: &RemotingCommand) -> io::Result<RemotingCommand> {
        self.send(command).await?;
        timeout(PATIENCE, self.next()).await?
    }
}

/// Sends a request on a new connection, as `mqadmin` does.
pub(crate) async fn ask(node: SocketAddr, command: &RemotingCommand) -> RemotingCommand {
    Connection::open(node).await.unwrap().call(command).await.unwrap()
}

/// Repeats an attempt until it has a result.
async fn retry<T>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(last) => assert!(start.elapsed() < PATIENCE, "timed out waiting until {what}: {last}"),
        }
        sleep((start.elapsed() / 8).clamp(RETRY_DELAY, 10 * RETRY_DELAY)).await;
    }
}

/// Waits until a node reports a state of the group for which `holds` is true.
pub(crate) async fn state_where(
    node: SocketAddr,
    name: &str,
    what: &str,
    holds: impl Fn(&State) -> bool,
) -> State {
    let command = request(REPLICA_INFO, &[("brokerName", name)]);
    let attempt = async || {
        let reply = async { Connection::open(node).await?.call(&command).await }.await;
        match reply {
            Ok(reply) if reply.code == 0 => {
                let state = State::of(&reply);
                if holds(&state) { Ok(state) } else { Err(format!("{state:?}")) }
            }
            other => Err(format!("{other:?}")),
        }
    };
    retry(what, attempt).await
}

/// Returns a group's state, once the node can report it.
pub(crate) async fn state(node: SocketAddr, name: &str) -> State {
    state_where(node, name, "the node reports the group", |_| true).await
}

/// Waits until a group has this master, and returns its state.
pub(crate) async fn until_master(node: SocketAddr, name: &str, master: Option<i64>) -> State {
    state_where(node, name, &format!("the master of {name} is {master:?}"), |state| state.master == master)
        .await
}

/// A replica's side of its connection to one node.
struct Link {
    node: SocketAddr,
    connection: Option<Connection>,
    is_beating: bool,
}

impl Link {
    /// Sends a command, connecting if necessary. Returns the reply unless the command is oneway.
    async fn exchange(&mut self, command: &RemotingCommand) -> io::Result<Option<RemotingCommand>> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(self.node).await?,
        };
        let reply = if command.is_oneway() {
            connection.send(command).await?;
            None
        } else {
            Some(connection.call(command).await?)
        };
        self.connection = Some(connection);
        Ok(reply)
    }
}

/// A broker process. Nodes are identified by their index in the list that it was created with.
pub(crate) struct Replica {
    identity: Arc<Mutex<Identity>>,
    links: Vec<Arc<tokio::sync::Mutex<Link>>>,
    notices: mpsc::UnboundedReceiver<RemotingCommand>,
    _tasks: JoinSet<()>,
}

impl Replica {
    /// Opens the broker's port. It sends nothing yet.
    pub(crate) async fn new(nodes: &[SocketAddr], name: &str, id: i64, timeout: Duration) -> Self {
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let identity = Identity::new(name, id, &port.local_addr().unwrap().to_string(), timeout);
        let identity = Arc::new(Mutex::new(identity));
        let link = |node: &SocketAddr| Link { node: *node, connection: None, is_beating: false };
        let links: Vec<_> = nodes.iter().map(|node| Arc::new(tokio::sync::Mutex::new(link(node)))).collect();
        let (received, notices) = mpsc::unbounded_channel();
        let mut tasks = JoinSet::new();
        tasks.spawn(receive_notices(port, Arc::clone(&identity), received));
        for link in &links {
            tasks.spawn(send_heartbeats(Arc::clone(&identity), Arc::clone(link)));
        }
        Self { identity, links, notices, _tasks: tasks }
    }

    /// Starts a new broker as a real one starts: it gets its id, registers, and asks for an election if there is
    /// no master.
    pub(crate) async fn join(nodes: &[SocketAddr], name: &str, id: i64, timeout: Duration) -> Self {
        let replica = Self::new(nodes, name, id, timeout).await;
        let me = replica.identity();
        assert_eq!(replica.done(&me.request(NEXT_ID)).await.field("nextBrokerId"), Some(&*id.to_string()));
        replica.done(&me.apply_id()).await;
        let registered = replica.done(&me.register()).await;
        replica.resume().await;
        if registered.field("masterAddress").is_none() {
            let elected = replica.ask(&me.elect()).await;
            assert!([0, 2011].contains(&elected.code), "{elected:?}");
        }
        replica.take_role().await;
        replica
    }

    pub(crate) fn identity(&self) -> Identity {
        self.identity.lock().unwrap().clone()
    }

    pub(crate) fn address(&self) -> String {
        self.identity().address
    }

    /// Changes the contents of the heartbeats, and waits until the nodes that receive them have read one.
    pub(crate) async fn update(&self, change: impl FnOnce(&mut Identity)) {
        change(&mut self.identity.lock().unwrap());
        for link in &self.links {
            let mut link = link.lock().await;
            // The first attempt fails if the node has restarted, and both fail while it is down.
            for _ in 0..2 {
                if link.is_beating && link.exchange(&self.identity().heartbeat()).await.is_ok() {
                    break;
                }
            }
        }
    }

    /// Makes this a master that `mqadmin electMaster` replaces at once, since it never tells its settings.
    pub(crate) async fn refuse_questions(&self) {
        self.update(|me| me.refuses = true).await;
    }

    pub(crate) async fn use_default_settings(&self) {
        self.update(|me| me.settings = DEFAULTS).await;
    }

    /// Sends a request to the first reachable node. Repeats it after a system error, as brokers do.
    pub(crate) async fn ask(&self, command: &RemotingCommand) -> RemotingCommand {
        let attempt = async || {
            for link in &self.links {
                if let Ok(Some(reply)) = link.lock().await.exchange(command).await {
                    return if reply.code == 1 { Err(format!("{reply:?}")) } else { Ok(reply) };
                }
            }
            Err("no node is reachable".to_owned())
        };
        retry(&format!("request {} is executed", command.code), attempt).await
    }

    /// Like [`Self::ask`], but asserts success.
    pub(crate) async fn done(&self, command: &RemotingCommand) -> RemotingCommand {
        let reply = self.ask(command).await;
        assert_eq!(reply.code, 0, "code {}: {:?}", command.code, reply.remark);
        reply
    }

    async fn state(&self) -> State {
        State::of(&self.done(&self.identity().request(REPLICA_INFO)).await)
    }

    /// Asks for the current role, and registers with it. Returns the nameserver's reply.
    pub(crate) async fn take_role(&self) -> RemotingCommand {
        let State { master, master_epoch, .. } = self.state().await;
        self.update(|me| me.epoch = master_epoch).await;
        let me = self.identity();
        self.done(&me.register_route(master == Some(me.id), master_epoch)).await
    }

    /// As the master, proposes a SyncStateSet until the controller has it.
    pub(crate) async fn sync(&self, members: &[i64]) {
        let attempt = async || {
            let State { master_epoch, set, set_epoch, .. } = self.state().await;
            if set == members {
                return Ok(());
            }
            let reply = self.ask(&self.identity().alter_set(master_epoch, members, set_epoch)).await;
            if reply.code == 0 { Ok(()) } else { Err(format!("{reply:?}")) }
        };
        retry("the SyncStateSet is accepted", attempt).await;
    }

    /// Starts or resumes the heartbeats to all nodes.
    pub(crate) async fn resume(&self) {
        for link in &self.links {
            link.lock().await.is_beating = true;
        }
        self.update(|_| {}).await;
    }

    /// Stops the heartbeats but keeps the connections open, like a stopped process.
    pub(crate) async fn hang(&self) {
        for link in &self.links {
            link.lock().await.is_beating = false;
        }
    }

    /// Closes the connection to one node, and stops sending heartbeats there.
    pub(crate) async fn leave(&self, node: usize) {
        let mut link = self.links[node].lock().await;
        (link.is_beating, link.connection) = (false, None);
    }

    /// Closes all connections, like a killed process. [`Self::resume`] brings the broker back.
    pub(crate) async fn kill(&self) {
        for node in 0..self.links.len() {
            self.leave(node).await;
        }
    }

    /// Moves to new connections, and returns the old ones, which are still open.
    pub(crate) async fn reconnect(&self) -> Vec<Connection> {
        let mut old = Vec::new();
        for link in &self.links {
            old.extend(link.lock().await.connection.take());
        }
        self.update(|_| {}).await;
        old
    }

    pub(crate) async fn any_notice(&mut self) -> RemotingCommand {
        timeout(PATIENCE, self.notices.recv()).await.expect("no notice arrived").unwrap()
    }

    /// Waits for a notice (code 1008) about this master epoch.
    pub(crate) async fn notice(&mut self, master_epoch: i32) -> State {
        loop {
            let notice = self.any_notice().await;
            assert!(notice.code == 1008 && notice.is_oneway(), "{notice:?}");
            let state = State::of(&notice);
            if state.master_epoch == master_epoch {
                return state;
            }
        }
    }

    /// Discards the notices received so far, and returns their number.
    pub(crate) fn drain_notices(&mut self) -> usize {
        std::iter::from_fn(|| self.notices.try_recv().ok()).count()
    }
}

/// Starts replicas 1 to `N`. Replica 1 is the master in epoch 1. If there are others, all are in sync in set
/// epoch 2.
pub(crate) async fn group<const N: usize>(
    nodes: &[SocketAddr],
    name: &str,
    timeout: Duration,
) -> [Replica; N] {
    let ids: Vec<i64> = (1..).take(N).collect();
    let mut replicas = Vec::new();
    for id in &ids {
        replicas.push(Replica::join(nodes, name, *id, timeout).await);
    }
    replicas[0].sync(&ids).await;
    replicas.try_into().ok().unwrap()
}

async fn send_heartbeats(identity: Arc<Mutex<Identity>>, link: Arc<tokio::sync::Mutex<Link>>) {
    loop {
        sleep(HEARTBEAT_EVERY).await;
        let mut link = link.lock().await;
        if link.is_beating {
            let heartbeat = identity.lock().unwrap().heartbeat().oneway();
            // The next heartbeat reconnects.
            drop(link.exchange(&heartbeat).await);
        }
    }
}

/// The controller opens one connection per notice.
async fn receive_notices(
    port: TcpListener,
    identity: Arc<Mutex<Identity>>,
    received: mpsc::UnboundedSender<RemotingCommand>,
) {
    let mut ignored = Vec::new();
    while let Ok((stream, _)) = port.accept().await {
        let Ok(mut connection) = Connection::new(stream) else { continue };
        match connection.next().await {
            Ok(request) if !request.is_oneway() => {
                identity.lock().unwrap().asked += usize::from(request.code == GET_BROKER_CONFIG);
                identity.lock().unwrap().listed += usize::from(request.code == 21);
                let me = identity.lock().unwrap().clone();
                if me.ignores {
                    ignored.push(connection);
                    continue;
                }
                let body = match request.code {
                    _ if me.refuses => String::new(),
                    GET_BROKER_CONFIG => me.settings.to_owned(),
                    // A page can lack topics without a sign of that.
                    21 if request.field("topicSeq").is_some() => r#"{"topicConfigTable":{}}"#.to_owned(),
                    21 => me.topic_table(),
                    907 => json!({"master": true, "inSyncSlaveNums": me.in_sync_slaves}).to_string(),
                    1007 => json!({"maxOffset": me.max_offset}).to_string(),
                    _ => continue,
                };
                let reply = RemotingCommand {
                    flag: 1,
                    ..RemotingCommand::request(me.refuses.into(), request.opaque)
                };
                drop(connection.send(&reply.with_body(body)).await);
            }
            Ok(notice) => drop(received.send(notice)),
            Err(_) => {}
        }
    }
}
