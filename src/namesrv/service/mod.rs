//! Carries requests out: reads the tables, waits for a read barrier, proposes. The only way of a request to Raft.
//!
//! - [`Service::begin`] takes a request, and finishes it at once if the tables of this node suffice.
//! - `reader` does the rest of a read, `proposer` proposes a write, `registration` has the stages of REGISTER_BROKER.
//! - `sender` is what is known of a write's origin; `late` decides whether a broker's request is too old to be applied.
//! - `repairs` remembers the topic changes that this node could not apply.
//! - `readiness` decides whether this node may answer look-ups.

mod adoption;
mod broker_key;
mod late;
mod options;
mod progress;
mod proposer;
mod reader;
mod readiness;
mod registration;
mod repairs;
mod revision;
mod sender;
mod session;

pub use adoption::Adoption;
pub use options::ServiceOptions;
pub(crate) use progress::{Progress, Work};
pub(crate) use readiness::{Conditions, NotReady};
pub use readiness::{PortState, ReadinessOptions, Ready};
pub use registration::RegistrationCounters;
pub(crate) use sender::Source;
pub(crate) use session::Session;

use crate::liveness::{ClosedBy, Liveness, SessionId, SessionsFull, Strength};
use crate::namesrv::handlers::{self, NodeSettings, Plan, ReplyShape, replies};
use crate::namesrv::route_cache::RouteCache;
use crate::remoting::protocol::registration::RegistrationHeader;
use crate::remoting::protocol::{ReadMode, ReadOptions, Reply, Request, asks_only_for_addresses};
use crate::remoting::wire::RemotingCommand;
use crate::security::access::AuditLog;
use crate::util::budget::Budgets;
use crate::util::counter::Counter;
use broker_key::is_too_long;
use proposer::Proposer;
use raft::Node;
use reader::{DelayedRead, Reader};
use readiness::ReadGate;
use registration::{Arrival, Registrar};
use revision::{revision_of, with_revision};
use sender::Sender;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Change;
use storage::deliberate_bug::Bug;
use storage::route_info::BrokerKey;
use storage::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::Instant;

/// Protocol versions of RocketMQ 4. Its brokers wait 6 s for a registration, and then close the connection.
const ROCKETMQ_4: std::ops::Range<i32> = 1..412;
const ROCKETMQ_4_REGISTRATION_DEADLINE: Duration = Duration::from_secs(5);
/// How long a miss waits for entries that are committed but not applied here.
const MISS_DEADLINE: Duration = Duration::from_millis(500);

/// Carries requests out on one node.
pub struct Service {
    node: Node,
    liveness: Liveness,
    options: ServiceOptions,
    gate: Arc<ReadGate>,
    is_stopping: AtomicBool,
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    registrar: Arc<Registrar>,
    budgets: Arc<Budgets>,
    /// Refused and changing requests.
    pub audit: Arc<AuditLog>,
    /// Outcomes of registrations.
    pub registrations: Arc<RegistrationCounters>,
    /// BROKER_HEARTBEAT requests of brokers that are not in the table of this node.
    pub heartbeats_unknown: Counter,
}

impl Service {
    /// Makes the service. [`Service::follow`] must run beside it.
    #[must_use]
    pub fn new(
        node: Node,
        liveness: Liveness,
        runtime: Arc<dyn Runtime>,
        settings: NodeSettings,
        options: ServiceOptions,
    ) -> Self {
        let gate = Arc::new(ReadGate::default());
        let audit = Arc::new(AuditLog::new(Arc::clone(&runtime)));
        let proposer = Arc::new(Proposer::new(node.clone(), options.node_id, runtime));
        let registrations = Arc::new(RegistrationCounters::default());
        let budgets = Arc::new(Budgets::new(&options.budgets));
        let registrar = Registrar::new(
            node.clone(),
            liveness.clone(),
            Arc::clone(&proposer),
            options.registration,
            Arc::clone(&budgets),
            Arc::clone(&registrations),
            Arc::clone(&audit),
        );
        let reader = Reader {
            node: node.clone(),
            liveness: liveness.clone(),
            settings,
            gate: Arc::clone(&gate),
            adoption: Adoption::new(options.adopting),
            routes: RouteCache::new(options.route_cache_bytes),
            budgets: Arc::clone(&budgets),
            started: Instant::now(),
            repairs: Arc::clone(&registrar.repairs),
            has_large_replies: AtomicBool::new(false),
        };
        Self {
            node,
            liveness,
            options,
            gate,
            is_stopping: AtomicBool::new(false),
            reader: Arc::new(reader),
            proposer,
            registrar: Arc::new(registrar),
            budgets,
            audit,
            registrations,
            heartbeats_unknown: Counter::default(),
        }
    }

    /// Keeps [`Service::ready`] up to date; runs as long as the service.
    pub async fn follow(&self) {
        self.gate.follow(&self.node, &self.options.readiness).await;
    }

    /// Whether this node answers look-ups, as it changes.
    #[must_use]
    pub fn ready(&self) -> watch::Receiver<Ready> {
        self.gate.ready.subscribe()
    }

    /// What the RocketMQ port should do, as it changes. Without a delay: an election may come between.
    #[must_use]
    pub fn port(&self) -> watch::Receiver<PortState> {
        self.gate.port.subscribe()
    }

    /// Decides whether this node is ready now.
    pub(crate) fn readiness(&self, conditions: &Conditions) -> Result<(), NotReady> {
        let state = self.node.state().borrow().clone();
        readiness::decide(&state, conditions, &self.options.readiness, Instant::now())
    }

    /// The node stops: from now on writes are refused. Look-ups go on as long as consensus does.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// What the connections of clients hold together.
    #[must_use]
    pub fn budgets(&self) -> &Arc<Budgets> {
        &self.budgets
    }

    /// Whether this node still waits for the brokers of other nameservers.
    #[must_use]
    pub fn adoption(&self) -> &Adoption {
        &self.reader.adoption
    }

    /// Encoded routes.
    #[must_use]
    pub fn routes(&self) -> &RouteCache {
        &self.reader.routes
    }

    /// The tables now.
    pub(crate) fn table(&self) -> Arc<RouteInfo> {
        self.node.table()
    }

    /// The last applied index.
    pub(crate) fn revision(&self) -> u64 {
        revision_of(&self.node.table())
    }

    /// Time since this node started.
    pub(crate) fn uptime(&self) -> Duration {
        self.reader.started.elapsed()
    }

    /// Reports to liveness that a connection has ended.
    pub(crate) fn closed(&self, session: SessionId, by: ClosedBy) {
        if !Bug::LostDisconnect.is_on() {
            self.liveness.close(session, by);
        }
    }

    /// Begins a request, and finishes it if the tables of this node suffice.
    pub(crate) fn begin(&self, source: Source<'_>, command: RemotingCommand, table: &RouteInfo) -> Progress {
        let request = match Request::parse(&command) {
            Ok(request) => request,
            Err(reply) => return Progress::Done(reply),
        };
        if let Err(SessionsFull) = self.note_sender(source.session, &request, table) {
            return Progress::Done(replies::unavailable(&request, Reply::busy()));
        }
        if asks_only_for_addresses(&command) {
            return Progress::Done(self.reader.settings.addresses());
        }
        let options = ReadOptions::of(&command);
        let sender = || Sender::new(source, table, self.liveness.revision_before_pause());
        match handlers::plan(request, &self.reader.settings) {
            Plan::Reply(reply) => Progress::Done(reply),
            Plan::Read(request) => {
                // A broker's heartbeat must not fail for want of a leader.
                let is_heartbeat = matches!(request, Request::QueryDataVersion(_));
                let mut mode = options.mode.unwrap_or(if is_heartbeat {
                    ReadMode::Local
                } else {
                    self.options.read_mode
                });
                let (large, mut timeout) =
                    (self.reader.is_large(&request, table), self.options.request_deadline);
                if mode == ReadMode::Local && !large {
                    match self.reader.read_now(&request, options, table) {
                        Ok(reply) => return Progress::Done(reply),
                        Err(committed) => (mode, timeout) = (ReadMode::MinRevision(committed), MISS_DEADLINE),
                    }
                }
                drop(request);
                let (session, deadline) = (Arc::clone(source.session), Instant::now() + timeout);
                let read = DelayedRead { session, command, mode, options, deadline, large };
                Progress::Concurrent(Box::pin(Arc::clone(&self.reader).read_later(read)))
            }
            Plan::Propose(..) | Plan::Register(_) if self.is_stopping.load(Ordering::Relaxed) => {
                Progress::Done(Reply::error("the node is stopping"))
            }
            Plan::Propose(change, shape) => self.write(sender(), change, shape, options),
            Plan::Register(header) => self.register(sender(), header, command, options),
        }
    }

    /// Answers a read from this process by the same rules as one from a connection.
    pub(crate) async fn read_locally(&self, command: RemotingCommand, address: SocketAddr) -> Reply {
        // Liveness never sees the id: only requests of brokers reach it.
        let session = &Arc::new(Session::new(SessionId(u64::MAX), address, self.revision()));
        let source =
            Source { session, user: None, enforces_users: false, frame_revision: None, is_oneway: false };
        let mut progress = self.begin(source, command, &self.table());
        loop {
            progress = match progress {
                Progress::Done(reply) => return reply,
                Progress::Concurrent(work) | Progress::Ordered(work) | Progress::OrderedUntil(_, work) => {
                    work.await
                }
            };
        }
    }

    fn write(&self, sender: Sender, change: Change, shape: ReplyShape, options: ReadOptions) -> Progress {
        let deadline = Instant::now() + self.options.request_deadline;
        let proposer = Arc::clone(&self.proposer);
        let node = self.node.clone();
        let write = async move {
            let reply = match proposer.propose(&sender, change, deadline).await {
                Ok(done) => {
                    let reply = replies::of_outcome(&done.outcome, shape);
                    with_revision(reply, options, Some(done.position.index))
                }
                Err(error) => replies::of_failed_write(&error, &node),
            };
            proposer.record_answer(&sender);
            Progress::Done(reply)
        };
        Progress::OrderedUntil(deadline, Box::pin(write))
    }

    fn register(
        &self,
        sender: Sender,
        header: RegistrationHeader,
        command: RemotingCommand,
        options: ReadOptions,
    ) -> Progress {
        let mut timeout = self.options.registration_deadline;
        if ROCKETMQ_4.contains(&header.version) {
            timeout = timeout.min(ROCKETMQ_4_REGISTRATION_DEADLINE);
        }
        let arrival =
            Arrival { sender, header, body: command.body, options, deadline: Instant::now() + timeout };
        registration::begin(&self.registrar, arrival)
    }

    /// A request of a broker is a heartbeat, whatever the reply; an UNREGISTER is counted.
    fn note_sender(
        &self,
        session: &Session,
        request: &Request<'_>,
        table: &RouteInfo,
    ) -> Result<(), SessionsFull> {
        let (cluster, address) = match request {
            Request::UnregisterBroker(_) => {
                session.count_unregister();
                return Ok(());
            }
            Request::BrokerHeartbeat(ask) => (ask.cluster, ask.address),
            Request::QueryDataVersion(ask) => (ask.cluster, ask.address),
            _ => return Ok(()),
        };
        let broker = BrokerKey { cluster: cluster.into(), address: address.into() };
        if is_too_long(&broker) {
            return Ok(());
        }
        session.record_heartbeat();
        if matches!(request, Request::BrokerHeartbeat(_)) && table.live(&broker).is_none() {
            self.heartbeats_unknown.add_one();
        }
        self.liveness.heartbeat(session.id, &broker, Strength::Weak)
    }
}
