//! Serves reads from this node's tables, either immediately or after a read barrier.

use super::address_view::{ViewSelector, Viewer};
use super::adoption::Adoption;
use super::first_wait::FirstWait;
use super::forwarding::{Forwarding, Lookup};
use super::readiness::ReadGate;
use super::session::Session;
use super::{Progress, queued, with_revision};
use crate::liveness::Liveness;
use crate::namesrv::handlers::{self, ClusterInfoCache, NodeSettings, ReadContext, replies};
use crate::namesrv::route_cache::RouteCache;
use crate::remoting::protocol::{ReadMode, ReadOptions, Reply, Request, STALE, VIEW, remarks};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request::GET_ROUTEINFO_BY_TOPIC;
use crate::remoting::wire::codes::result::TOPIC_NOT_EXIST;
use crate::util::budget::{self, Budgets, has_own_charge};
use raft::Node;
use raft::util::{Cost, Queue, Step};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use storage::RouteInfo;
use storage::command::{MASTER_ID, Name};
use storage::route_info::BrokerKey;
use tokio::time::{Instant, timeout_at};

pub(super) struct Reader {
    pub(super) node: Node,
    pub(super) liveness: Liveness,
    pub(super) settings: NodeSettings,
    pub(super) gate: Arc<ReadGate>,
    pub(super) adoption: Adoption,
    pub(super) routes: RouteCache,
    pub(super) cluster_info: ClusterInfoCache,
    pub(super) views: ViewSelector,
    pub(super) forwarding: Forwarding,
    pub(super) budgets: Arc<Budgets>,
    pub(super) first_wait: FirstWait,
    /// Set by the first large route. Until then, lookups skip the size estimate.
    pub(super) has_large_routes: AtomicBool,
    /// Set by the first large reply of any other kind.
    pub(super) has_large_lists: AtomicBool,
}

/// The typical size of a topic in a list.
const LISTED_TOPIC_BYTES: usize = 64;

/// A read that cannot be answered immediately.
pub(super) struct DelayedRead {
    pub(super) session: Arc<Session>,
    pub(super) command: RemotingCommand,
    pub(super) mode: ReadMode,
    pub(super) options: ReadOptions,
    /// The user who signed the request.
    pub(super) user: Option<Name>,
    pub(super) deadline: Instant,
    /// The read scans a large table or may have a large reply.
    pub(super) large: bool,
}

impl Reader {
    /// Returns whether the request scans a large table or may have a large reply.
    pub(super) fn is_large(&self, request: &Request<'_>, viewer: Viewer<'_>, table: &RouteInfo) -> bool {
        match request {
            Request::GetRoute(ask) => {
                self.has_large_routes.load(Ordering::Relaxed)
                    && Cost::copy(handlers::route_bytes(ask, table, str::len)).is_high()
            }
            Request::ListKv(Some(namespace), _) => Cost::copy(table.kv_namespace_bytes(namespace)).is_high(),
            Request::GetClusterInfo => match self.cached_bytes(request, viewer, table) {
                Some(bytes) => Cost::copy(bytes).is_high(),
                None => {
                    self.has_large_lists.load(Ordering::Relaxed)
                        || Cost::rows(table.live_brokers().len()).is_high()
                }
            },
            _ => {
                handlers::reads_whole_table(request)
                    && (self.has_large_lists.load(Ordering::Relaxed)
                        || Cost::copy(table.topics_len() * LISTED_TOPIC_BYTES).is_high())
            }
        }
    }

    /// Returns the size of the reply to GET_BROKER_CLUSTER_INFO, if that is the request and the reply is cached.
    fn cached_bytes(&self, request: &Request<'_>, viewer: Viewer<'_>, table: &RouteInfo) -> Option<usize> {
        let Request::GetClusterInfo = request else { return None };
        let views = self.views.of(table);
        let view = views.as_ref().map_or(Ok(None), |views| views.select(viewer, request, table)).ok()?;
        self.cluster_info.cached(table, view.map(|(_, view)| view)).map(|body| body.len())
    }

    /// Answers immediately from `table`.
    ///
    /// # Errors
    /// Returns the commit index if the read is a miss but committed entries have yet to be applied, since
    /// they may contain the missing item.
    pub(super) fn read_now(
        &self,
        request: &Request<'_>,
        options: ReadOptions,
        viewer: Viewer<'_>,
        table: &RouteInfo,
    ) -> Result<Reply, u64> {
        let reply = self.answer(request, options, viewer, table, false);
        if handlers::denies(request, &reply, table) && self.node.is_current() {
            let committed = self.node.known_commit();
            if committed > table.applied_index() {
                return Err(committed);
            }
        }
        Ok(charged(reply, &self.budgets))
    }

    /// Answers from `table`. `is_newest` means that it includes every write acknowledged before the request
    /// arrived.
    fn answer(
        &self,
        request: &Request<'_>,
        options: ReadOptions,
        viewer: Viewer<'_>,
        table: &RouteInfo,
        is_newest: bool,
    ) -> Reply {
        let is_early = matches!(request, Request::GetRoute(_)) && self.first_wait.remaining(table).is_some();
        if !self.gate.may_read() || self.adoption.refuses(request) || is_early {
            return replies::unavailable(request, replies::not_ready());
        }
        let context = ReadContext {
            table,
            routes: &self.routes,
            cluster_info: &self.cluster_info,
            node: &self.settings,
            broker_not_registered: self.needs_registration(request, viewer, table),
        };
        let views = self.views.of(table);
        let view = match views.as_ref().map_or(Ok(None), |views| views.select(viewer, request, table)) {
            Ok(view) => view,
            Err(refusal) => return refusal,
        };
        let mut reply = handlers::read(request, context, view.map(|(_, view)| view));
        if let Some((name, _)) = view.filter(|_| options.wants_revision) {
            reply = reply.with(VIEW, name);
        }
        if Cost::copy(reply.body.len()).is_high() {
            let is_route = matches!(request, Request::GetRoute(_));
            if is_route { &self.has_large_routes } else { &self.has_large_lists }
                .store(true, Ordering::Relaxed);
        }
        // Clients discard the route of a topic that is reported as nonexistent, so a stale node must not
        // report a miss.
        let may_lack = handlers::denies(request, &reply, table) && !is_newest && !self.node.is_current();
        let reply = match reply.code {
            _ if may_lack => replies::not_in_this_table(),
            TOPIC_NOT_EXIST if self.adoption.may_lack_topics() => Reply::error(remarks::NOT_ADOPTED),
            _ => reply,
        };
        let is_stale = options.wants_revision && !is_newest && !self.node.is_current();
        let reply = if is_stale { reply.with(STALE, "true") } else { reply };
        with_revision(reply, options, table.revision().map(|id| id.index))
    }

    /// Returns whether a broker that queries its version must register even if the version matches. With
    /// `forceRegister=false`, it registers only when told to.
    fn needs_registration(&self, request: &Request<'_>, viewer: Viewer<'_>, table: &RouteInfo) -> bool {
        let Request::QueryDataVersion(ask) = request else { return false };
        let broker = BrokerKey { cluster: ask.cluster.into(), address: ask.address.into() };
        // An equal version does not show that every change before it has arrived.
        let is_master = table.live(&broker).is_some_and(|live| live.id == MASTER_ID);
        let is_unsettled = is_master && !viewer.session.accepted().is_settled(table, &broker);
        if is_unsettled && !viewer.command.is_oneway() {
            viewer.session.record_ask_to_register();
        }
        is_unsettled || self.liveness.needs_registration(&broker)
    }

    /// Answers with `miss`, unless there is a lookup for the upstream.
    pub(super) fn after_miss(&self, miss: Reply, lookup: Option<Lookup>, session: &Session) -> Progress {
        match lookup.ok_or(miss).and_then(|lookup| self.forwarding.forward(lookup, session)) {
            Ok(answer) => {
                let budgets = Arc::clone(&self.budgets);
                Progress::Concurrent(Box::pin(async move { Progress::Done(charged(answer.await, &budgets)) }))
            }
            Err(reply) => Progress::Done(reply),
        }
    }

    /// Waits until this node can serve the requested read mode, then answers.
    pub(super) async fn read_later(
        self: Arc<Self>,
        read: DelayedRead,
        upstream_lookup: Option<Lookup>,
    ) -> Progress {
        let session = Arc::clone(&read.session);
        match Arc::clone(&self).answer_later(read).await {
            miss if miss.code == TOPIC_NOT_EXIST => self.after_miss(miss, upstream_lookup, &session),
            reply => Progress::Done(reply),
        }
    }

    async fn answer_later(self: Arc<Self>, read: DelayedRead) -> Reply {
        let waited = match read.mode {
            ReadMode::Local => Ok(()),
            ReadMode::MinRevision(revision) => self.node.wait_applied(revision, read.deadline).await,
            ReadMode::Linearizable => self.node.read_barrier(read.deadline).await.map(|_| ()),
        };
        if let Err(error) = waited {
            return replies::of_read_error(&error);
        }
        // A small read is not worth offloading, and the simulation has only one thread.
        if read.large {
            return self.read_large(read).await;
        }
        let request = Request::parse(&read.command);
        request.map_or_else(
            |refused| refused,
            |request| {
                charged(
                    self.answer(&request, read.options, read.viewer(), &self.node.table(), read.is_newest()),
                    &self.budgets,
                )
            },
        )
    }

    /// Builds a large reply. Waits until the connection's previous large reply has been sent, then takes one step to
    /// measure the reply and charge the budget, and another to encode it.
    async fn read_large(self: Arc<Self>, read: DelayedRead) -> Reply {
        let permit = timeout_at(read.deadline, Arc::clone(&read.session.large_reply).acquire_owned()).await;
        let Ok(Ok(permit)) = permit else {
            self.budgets.replies.refuse();
            return Reply::busy();
        };
        let deadline = read.deadline;
        let queue = if read.command.code == GET_ROUTEINFO_BY_TOPIC { Queue::Routes } else { Queue::Reports };
        let read = Arc::new(read);
        let estimated = Arc::clone(&read);
        let reader = Arc::clone(&self);
        let bytes_max = queued::run(queue, Step::First, Cost::HIGH, move || {
            let request = Request::parse(&estimated.command);
            let table = reader.node.table();
            request.map(|request| {
                let cached = reader.cached_bytes(&request, estimated.viewer(), &table);
                cached.unwrap_or_else(|| handlers::reply_bytes_max(&request, &table))
            })
        });
        let bytes_max = match queued::until(deadline, bytes_max).await {
            Ok(Ok(bytes_max)) => bytes_max,
            Ok(Err(refused)) | Err(refused) => return refused,
        };
        let Some(mut charge) = self.budgets.replies.charge_by(deadline, bytes_max).await else {
            return Reply::busy();
        };
        let answer = queued::run(queue, Step::Later, Cost::HIGH, move || {
            let answer = |request| {
                self.answer(&request, read.options, read.viewer(), &self.node.table(), read.is_newest())
            };
            Request::parse(&read.command).map_or_else(|refused| refused, answer)
        });
        let mut reply = answer.await.unwrap_or_else(|aborted| aborted);
        if has_own_charge(&reply.body) {
            charge.shrink_to(reply.body.len());
            reply.body = budget::hold(reply.body, (charge, permit));
        }
        reply
    }
}

impl DelayedRead {
    fn viewer(&self) -> Viewer<'_> {
        Viewer { session: &self.session, user: self.user.as_ref(), command: &self.command }
    }

    /// Returns whether the read sees every write acknowledged before it arrived.
    fn is_newest(&self) -> bool {
        self.mode == ReadMode::Linearizable
    }
}

/// Charges the body of a reply if it is large.
pub(super) fn charged(mut reply: Reply, budgets: &Budgets) -> Reply {
    if has_own_charge(&reply.body) {
        let Some(charge) = budgets.replies.charge_or_refuse(reply.body.len()) else { return Reply::busy() };
        reply.body = budget::hold(reply.body, charge);
    }
    reply
}
