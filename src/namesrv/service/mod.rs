//! Executes requests: reads the tables, waits for read barriers and proposes changes. Requests on the
//! RocketMQ port reach Raft only through this module.
//!
//! - [`Service::begin`] starts a request, and completes it immediately if the local tables suffice.
//! - `reader` executes reads, `proposer` proposes writes, and `registration` handles REGISTER_BROKER.
//! - `sender` records where a write came from, and `late` decides whether it is too old to apply.
//! - `controller` passes on the requests of brokers in controller mode.
//! - `operations` executes an operator's commands, and `address_view` selects the addresses that a client sees.
//! - `accepted` remembers what a connection has registered, and `tally` finds the topics that a master no longer has.
//! - `readiness` decides whether this node may serve lookups, and `forwarding` which misses go to another environment.

mod accepted;
mod address_view;
mod adoption;
mod controller;
mod first_wait;
mod forwarding;
mod late;
mod operations;
mod proposer;
mod queued;
mod reader;
mod readiness;
mod registration;
mod sender;
mod session;
mod tally;

pub use adoption::{Adoption, AdoptionStage};
pub(crate) use forwarding::{Forwarding, Lookup, NO_SOURCE, Upstream};
pub(crate) use readiness::{Conditions, LeftBehind, NotReady};
pub use readiness::{PortState, ReadinessOptions, Ready};
pub use registration::RegistrationCounters;
pub(crate) use sender::Source;
pub(crate) use session::Session;

use crate::controller::{Controller, Endpoint};
use crate::liveness::{Close, Liveness, SessionId, SessionsFull, Strength};
use crate::namesrv::handlers::{self, ClusterInfoCache, NodeSettings, Plan, ReplyShape, replies};
use crate::namesrv::route_cache::RouteCache;
use crate::remoting::protocol::registration::{RegistrationHeader, RegistrationLimits};
use crate::remoting::protocol::{CHANGED, ReadMode, ReadOptions, Reply, Request, asks_only_for_addresses};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request::{OPERATE, REGISTER_BROKER};
use crate::remoting::wire::codes::result::TOPIC_NOT_EXIST;
use crate::security::access::broker_proofs::BrokerProofs;
use crate::security::access::{AuditLog, BrokerKeys};
use crate::util::budget::{BudgetLimits, Budgets};
use crate::util::counter::Counter;
use address_view::{ViewSelector, Viewer};
use first_wait::FirstWait;
use futures_util::future::join3;
use proposer::{Proposer, Tables};
use raft::Node;
use reader::{DelayedRead, Reader};
use readiness::ReadGate;
use registration::{Arrival, Registrar};
use sender::Sender;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use storage::command::{Change, Name};
use storage::deliberate_bug::Bug;
use storage::limits::BROKER_KEY_BYTES_MAX;
use storage::route_info::BrokerKey;
use storage::runtime::Runtime;
use storage::{Outcome, RouteInfo};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

/// Protocol versions of RocketMQ 4, whose brokers close the connection if a registration takes more than 6 s.
const ROCKETMQ_4: std::ops::Range<i32> = 1..412;
const ROCKETMQ_4_REGISTRATION_DEADLINE: Duration = Duration::from_secs(5);
/// How long a miss waits for entries that are committed but not applied here.
const MISS_DEADLINE: Duration = Duration::from_millis(500);

/// Settings for request execution.
#[derive(Debug, Clone)]
pub struct ServiceOptions {
    /// This node's id.
    pub node_id: raft::NodeId,
    /// The default mode for reads that do not specify one.
    pub read_mode: ReadMode,
    /// The conditions under which this node serves lookups.
    pub readiness: ReadinessOptions,
    /// How far the brokers of the nameservers that this node replaces have moved over at its start.
    pub adoption: AdoptionStage,
    /// Whether the node had no log and no snapshot at its start.
    pub starts_empty: bool,
    /// The node serves only after [`Service::end_preparation`].
    pub(crate) is_preparing: bool,
    /// The size of the route cache in bytes.
    pub route_cache_bytes: usize,
    /// Memory limits shared by all client connections.
    pub budgets: BudgetLimits,
    /// Limits on a single registration.
    pub registration: RegistrationLimits,
    /// The timeout for writes, and for reads that have to wait.
    pub request_deadline: Duration,
    /// The timeout for registrations. RocketMQ 5 brokers wait 24 s; older brokers get a shorter timeout.
    pub registration_deadline: Duration,
}

impl ServiceOptions {
    /// Returns the default options for a node.
    #[must_use]
    pub fn new(node_id: raft::NodeId) -> Self {
        Self {
            node_id,
            read_mode: ReadMode::Local,
            readiness: ReadinessOptions::default(),
            adoption: AdoptionStage::Complete,
            starts_empty: false,
            is_preparing: false,
            route_cache_bytes: 64 << 20,
            budgets: BudgetLimits::default(),
            registration: RegistrationLimits::default(),
            request_deadline: Duration::from_millis(2_500),
            registration_deadline: Duration::from_secs(15),
        }
    }
}

/// The state of a request, and how its remaining work is scheduled relative to other requests on its
/// connection.
pub(crate) enum Progress {
    Done(Reply),
    /// The remaining work runs concurrently with other requests.
    Concurrent(Work),
    /// The remaining work runs after the connection's earlier writes.
    Ordered(Work),
    /// Like `Ordered`, but if the work has not started by the deadline, the request is refused without being
    /// executed.
    OrderedUntil(Instant, Work),
}

/// The remaining work of a request.
pub(crate) type Work = Pin<Box<dyn Future<Output = Progress> + Send>>;

/// Executes requests on one node.
pub struct Service {
    node: Node,
    liveness: Liveness,
    options: ServiceOptions,
    gate: Arc<ReadGate>,
    is_stopping: AtomicBool,
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    registrar: Arc<Registrar>,
    pub(crate) controller: Arc<Controller>,
    broker_keys: BrokerKeys,
    pub(crate) broker_proofs: BrokerProofs,
    budgets: Arc<Budgets>,
    /// The audit log of refused requests and of requests that changed state.
    pub audit: Arc<AuditLog>,
    /// Outcomes of registrations.
    pub registrations: Arc<RegistrationCounters>,
    /// BROKER_HEARTBEAT requests from brokers that are not in this node's table.
    pub heartbeats_unknown: Counter,
}

impl Service {
    /// Creates the service. The caller must also run [`Service::follow`].
    #[must_use]
    pub fn new(
        node: Node,
        liveness: Liveness,
        runtime: Arc<dyn Runtime>,
        settings: NodeSettings,
        options: ServiceOptions,
    ) -> Self {
        let gate = Arc::new(ReadGate::default());
        gate.blockers.send_modify(|blockers| blockers.is_preparing = options.is_preparing);
        let audit = Arc::new(AuditLog::new(Arc::clone(&runtime)));
        let controller =
            Arc::new(Controller::new(node.clone(), options.node_id, liveness.clone(), Arc::clone(&runtime)));
        let proposer = Arc::new(Proposer::new(node.clone(), options.node_id, runtime));
        let budgets = Arc::new(Budgets::new(&options.budgets));
        let registrar = Registrar::new(
            node.clone(),
            liveness.clone(),
            Arc::clone(&controller),
            Arc::clone(&proposer),
            options.registration,
            Arc::clone(&budgets),
            Arc::clone(&audit),
        );
        let registrations = Arc::clone(&registrar.counters);
        let reader = Reader {
            node: node.clone(),
            liveness: liveness.clone(),
            settings,
            gate: Arc::clone(&gate),
            adoption: Adoption::new(options.adoption),
            routes: RouteCache::new(options.route_cache_bytes),
            cluster_info: ClusterInfoCache::new(options.route_cache_bytes / 4),
            budgets: Arc::clone(&budgets),
            views: ViewSelector::default(),
            forwarding: Forwarding::new(),
            first_wait: FirstWait::new(options.starts_empty),
            has_large_routes: AtomicBool::new(false),
            has_large_lists: AtomicBool::new(false),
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
            broker_keys: BrokerKeys::default(),
            broker_proofs: BrokerProofs::default(),
            controller,
            budgets,
            audit,
            registrations,
            heartbeats_unknown: Counter::default(),
        }
    }

    /// Keeps [`Service::ready`] up to date, and runs the controller. Must run for the lifetime of the service.
    pub async fn follow(&self) {
        let first_wait = self.reader.first_wait.end_after_joining(&self.node);
        join3(first_wait, self.gate.follow(&self.node, &self.options.readiness), self.controller.run()).await;
    }

    /// Returns the controller's notices to brokers, each with its target address. Only the first call gets them.
    #[must_use]
    pub fn take_role_notices(&self) -> Option<mpsc::Receiver<(Name, RemotingCommand)>> {
        self.controller.take_notices()
    }

    /// Signs a request to a broker, if that broker signs its own.
    pub(crate) fn sign_for(&self, address: &str, command: RemotingCommand) -> RemotingCommand {
        self.broker_keys.sign(address, command, &self.node.table())
    }

    /// Subscribes to changes in this node's readiness to serve lookups.
    #[must_use]
    pub fn ready(&self) -> watch::Receiver<Ready> {
        self.gate.ready.subscribe()
    }

    /// Subscribes to the desired state of the RocketMQ port. Changes are not debounced, so a state may last
    /// only as long as an election.
    #[must_use]
    pub fn port(&self) -> watch::Receiver<PortState> {
        self.gate.port.subscribe()
    }

    /// Returns whether this node is currently ready, or why not.
    pub(crate) fn readiness(&self, conditions: &Conditions) -> Result<(), NotReady> {
        let (state, blockers) = (self.node.state().borrow().clone(), self.gate.blockers.borrow().clone());
        readiness::decide(&state, &blockers, conditions, &self.options.readiness, Instant::now())
    }

    pub(crate) fn end_preparation(&self) {
        self.gate.blockers.send_modify(|blockers| blockers.is_preparing = false);
    }

    /// Takes the proof that the other nodes have gone on without this one, or its end.
    pub(crate) fn set_left_behind(&self, proof: Option<LeftBehind>) {
        self.gate.blockers.send_modify(|blockers| blockers.left_behind = proof);
    }

    /// Refuses all further writes because the node is shutting down. Lookups continue while consensus runs.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Returns the memory budgets that client connections share.
    #[must_use]
    pub fn budgets(&self) -> &Arc<Budgets> {
        &self.budgets
    }

    /// Returns the progress of broker adoption from other nameservers.
    #[must_use]
    pub fn adoption(&self) -> &Adoption {
        &self.reader.adoption
    }

    /// Returns the cache of encoded routes.
    #[must_use]
    pub fn routes(&self) -> &RouteCache {
        &self.reader.routes
    }

    pub(crate) fn forwarding(&self) -> &Forwarding {
        &self.reader.forwarding
    }

    /// Returns a snapshot of the current tables.
    pub(crate) fn table(&self) -> Arc<RouteInfo> {
        self.node.table()
    }

    /// Returns the last applied index.
    pub(crate) fn revision(&self) -> u64 {
        self.node.table().applied_index()
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.reader.first_wait.started.elapsed()
    }

    /// Returns how much longer `needWaitForService` makes this node refuse routes, if it does.
    pub(crate) fn first_wait(&self) -> Option<Duration> {
        self.reader.first_wait.remaining(&self.node.table())
    }

    /// Reports to liveness that a connection has ended.
    pub(crate) fn closed(&self, session: SessionId, close: Close) {
        if !Bug::LostDisconnect.is_on() {
            self.liveness.record_close(session, close);
        }
    }

    /// Returns whether `header` begins the registration of a broker that is not registered yet, and that waits
    /// long for the answer.
    pub(crate) fn is_from_starting_broker(&self, header: &RemotingCommand) -> bool {
        if header.code != REGISTER_BROKER || ROCKETMQ_4.contains(&header.version) {
            return false;
        }
        let (table, header) = (self.table(), RegistrationHeader::parse(header));
        // A broker in controller mode can time out before it is registered.
        table.live(&header.key).is_none() && table.controlled_group(&header.broker).is_absent()
    }

    /// Starts a request, and completes it immediately if the local tables suffice.
    pub(crate) fn begin(&self, source: Source<'_>, command: RemotingCommand, table: &RouteInfo) -> Progress {
        self.broker_keys.learn(&command, table);
        if let Some(progress) = self.begin_for_controller(source, &command, table) {
            return progress;
        }
        if command.code == OPERATE {
            return self.operate(source, &command, table);
        }
        let request = match Request::parse(&command) {
            Ok(request) => request,
            Err(reply) => return Progress::Done(reply),
        };
        if let Err(SessionsFull) = self.note_sender(source.session, &request, table) {
            return Progress::Done(replies::unavailable(&request, Reply::busy()));
        }
        if asks_only_for_addresses(&command) {
            return Progress::Done(self.reader.settings.addresses(self.node.status().cluster_id));
        }
        let options = ReadOptions::of(&command);
        let sender = || Sender::new(source, table, self.liveness.revision_before_pause());
        match handlers::plan(request, &self.reader.settings) {
            Plan::Reply(reply) => Progress::Done(reply),
            Plan::Read(request) => {
                // A broker's heartbeat must not fail just because there is no leader.
                let is_heartbeat = matches!(request, Request::QueryDataVersion(_));
                let mut mode = options.mode.unwrap_or(if is_heartbeat {
                    ReadMode::Local
                } else {
                    self.options.read_mode
                });
                let viewer = Viewer { session: source.session, user: source.user, command: &command };
                let large = self.reader.is_large(&request, viewer, table);
                let mut timeout = self.options.request_deadline;
                let upstream_lookup = || self.reader.forwarding.lookup(&request, &command, options, table);
                if mode == ReadMode::Local && !large {
                    match self.reader.read_now(&request, options, viewer, table) {
                        Ok(reply) if reply.code == TOPIC_NOT_EXIST => {
                            return self.reader.after_miss(reply, upstream_lookup(), source.session);
                        }
                        Ok(reply) => return Progress::Done(reply),
                        Err(committed) => {
                            mode = ReadMode::MinRevision(committed);
                            timeout = MISS_DEADLINE;
                        }
                    }
                }
                let upstream_lookup = upstream_lookup();
                drop(request);
                let session = Arc::clone(source.session);
                let deadline = Instant::now() + timeout;
                let user = source.user.cloned();
                let read = DelayedRead { session, user, command, mode, options, deadline, large };
                Progress::Concurrent(Box::pin(Arc::clone(&self.reader).read_later(read, upstream_lookup)))
            }
            Plan::Propose(..) | Plan::Register(_) if self.is_stopping.load(Ordering::Relaxed) => {
                Progress::Done(Reply::error("the node is stopping"))
            }
            Plan::Propose(change, shape) => self.write(sender(), change, shape, options),
            Plan::Register(header) => self.register(sender(), header, command, options),
        }
    }

    /// Serves an in-process request under the same rules as one from a connection, apart from access control.
    /// The history names `user` as its sender.
    pub(crate) async fn execute_locally(
        &self,
        command: RemotingCommand,
        address: SocketAddr,
        user: Option<&Name>,
    ) -> Reply {
        // Liveness never sees this session id, because only broker requests reach it.
        let session = &Arc::new(Session::new(SessionId(u64::MAX), address, self.revision()));
        session.exempt_from_views();
        let source = Source {
            session,
            user,
            enforces_users: false,
            frame_revision: None,
            is_oneway: false,
            endpoint: Endpoint::default(),
        };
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
        let barrier = matches!(change, Change::RegisterTopic(_)).then(|| proposer.begin_barrier(deadline));
        let write = async move {
            let proposed = match barrier {
                Some(barrier) => {
                    proposer
                        .register_topic(&sender, change, barrier.await.unwrap_or(Tables::MayLag), deadline)
                        .await
                }
                None => proposer.propose(&sender, change, deadline).await,
            };
            let reply = match proposed {
                Ok(done) => {
                    let mut reply = replies::of_outcome(&done.outcome, shape);
                    if let (Outcome::Done { changed }, true) = (done.outcome, options.wants_revision) {
                        reply = reply.with(CHANGED, &changed.to_string());
                    }
                    with_revision(reply, options, Some(done.position.index))
                }
                Err(error) => replies::of_failed_write(&error),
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

    /// Records a broker's request as a heartbeat, whatever its reply, and notes the arrival of its writes.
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
            Request::RegisterBroker(_) => {
                session.exempt_from_views();
                return Ok(());
            }
            // If this change fails, the table may already have the version that includes it.
            Request::RegisterTopic(_) => {
                session.accepted().unsettle();
                return Ok(());
            }
            Request::BrokerHeartbeat(ask) => (ask.cluster, ask.address),
            Request::QueryDataVersion(ask) => (ask.cluster, ask.address),
            _ => return Ok(()),
        };
        let broker = BrokerKey { cluster: cluster.into(), address: address.into() };
        if is_key_too_long(&broker) {
            return Ok(());
        }
        session.record_heartbeat();
        if matches!(request, Request::BrokerHeartbeat(_)) && table.live(&broker).is_none() {
            self.heartbeats_unknown.add_one();
        }
        self.liveness.heartbeat_from(session.id, session.ip, &broker, Strength::Weak, table)
    }
}

/// Adds the revision at which the reply was built, if the client asked for it.
fn with_revision(reply: Reply, options: ReadOptions, revision: Option<u64>) -> Reply {
    if options.wants_revision {
        return reply.with("__REVISION", &revision.unwrap_or(0).to_string());
    }
    reply
}

/// Returns whether the cluster name and address exceed their limit. Nodes report every broker that they hear
/// from to the leader, so without the limit one client could flood the reports.
fn is_key_too_long(broker: &BrokerKey) -> bool {
    broker.name_bytes() > BROKER_KEY_BYTES_MAX
}
