//! Executes a connection's requests that cannot be answered from the local tables.

use super::admission::RequestPermit;
use super::counters::Counters;
use super::registry::{CloseReason, Response, ToConnection};
use crate::namesrv::handlers::member_query;
use crate::namesrv::service::{Progress, Work};
use crate::remoting::protocol::{Reply, Request};
use crate::remoting::wire::codes::{request, result};
use crate::remoting::wire::{ExtFields, RemotingCommand};
use crate::security::access::{AuditLog, AuditedRequest, Verdict, is_change};
use crate::util::budget::{Budgets, Charge, has_own_charge};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::SlowLog;
use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use storage::command::Name;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::Span;

/// Responses up to this size are not charged; the limit on requests in flight bounds them.
const FREE_RESPONSE_BYTES: usize = 1 << 10;
/// A peer that has waited this long may time out: brokers wait 3 s for most requests.
const LONG_WAIT: Duration = Duration::from_millis(2_500);
/// The peer's close can cross a slow response in flight, and so may arrive up to this long after the response
/// was sent.
const CLOSE_LAG_MAX: Duration = Duration::from_millis(500);

/// How long the peer had been waiting for a response when its connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerWait {
    Short,
    Long,
}

/// The metadata of a request that the worker executes.
pub(super) struct RequestContext {
    /// The request's opaque; `None` for a oneway request, which gets no response.
    pub(super) opaque: Option<i32>,
    pub(super) permit: RequestPermit,
    /// See [`is_member_query`].
    pub(super) is_member_query: bool,
    /// When the first bytes of the request's frame arrived.
    pub(super) sent: Instant,
    /// The request's code and when it was read, for metrics.
    pub(super) code: i32,
    pub(super) received: Instant,
    /// When execution started. Used for logging, as are `peer` and `span`.
    pub(super) begun: Option<Instant>,
    pub(super) peer: Name,
    pub(super) span: Span,
    pub(super) audited: Option<Box<AuditedChange>>,
}

impl RequestContext {
    fn has_waited_long(&self) -> bool {
        self.opaque.is_some() && self.sent.elapsed() >= LONG_WAIT
    }

    fn log_end(&mut self, reply: &Reply) {
        static REQUESTS: SlowLog = SlowLog::new("request");
        if let Some(change) = self.audited.take() {
            change.end(reply);
        }
        let _entered = self.span.enter();
        let result = reply.code;
        let parts = [("queue", self.received), ("work", self.begun.unwrap_or_else(Instant::now))];
        REQUESTS.note(format_args!("code {} from {}, result {result}", self.code, self.peer), &parts);
    }
}

/// A mutating request whose audit record is written once the reply is known.
pub(super) struct AuditedChange {
    log: Arc<AuditLog>,
    request: AuditedRequest,
    is_registration: bool,
}

impl AuditedChange {
    /// Returns `None` for a request that cannot change the tables.
    pub(super) fn of(
        log: &Arc<AuditLog>,
        command: &RemotingCommand,
        peer: &Name,
        user: Option<&Name>,
    ) -> Option<Box<Self>> {
        is_change(command.code).then(|| {
            let request = AuditedRequest::of(command, peer, user);
            Box::new(Self {
                log: Arc::clone(log),
                request,
                is_registration: command.code == request::REGISTER_BROKER,
            })
        })
    }

    /// Writes the audit record. Successful registrations are skipped: most are heartbeats, and the service
    /// records the rest.
    pub(super) fn end(self, reply: &Reply) {
        if !self.is_registration || reply.code != result::SUCCESS {
            self.log.record(
                self.request,
                Verdict::Allowed,
                reply.code,
                reply.remark.as_deref().unwrap_or_default(),
            );
        }
    }
}

/// Whether this is a broker's query for the members of its group: code 901, or a lookup of a special topic.
///
/// The broker treats any error code as "I am alone", and a returning master then skips catching up from the
/// slave. Only a connection failure makes it retry on the next node, so a node that cannot answer closes the
/// connection instead.
pub(super) fn is_member_query(command: &RemotingCommand) -> bool {
    matches!(command.code, request::GET_BROKER_MEMBER_GROUP | request::GET_ROUTEINFO_BY_TOPIC)
        && !command.is_oneway()
        && Request::parse(command).is_ok_and(|request| member_query(&request).is_some())
}

/// Whether the reply to a member query means only that this node cannot answer right now.
pub(super) fn is_unavailable(reply: &Reply) -> bool {
    matches!(reply.code, result::SYSTEM_ERROR | result::SYSTEM_BUSY)
}

/// A request that a connection hands to its worker.
pub(super) struct Task {
    pub(super) context: RequestContext,
    pub(super) progress: Progress,
}

/// A request in progress.
struct InProgress {
    work: Work,
    /// The request is refused if it has not started by this deadline.
    begin_by: Option<Instant>,
    context: Option<RequestContext>,
}

impl Future for InProgress {
    type Output = (Option<RequestContext>, Progress);

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let _entered = self.context.as_mut().map(|context| {
            context.begun.get_or_insert_with(Instant::now);
            context.span.clone().entered()
        });
        let progress = std::task::ready!(self.work.as_mut().poll(cx));
        Poll::Ready((self.context.take(), progress))
    }
}

/// A connection's in-progress requests.
struct Scheduler {
    /// Run sequentially, in request order.
    ordered: VecDeque<InProgress>,
    /// Run concurrently.
    concurrent: FuturesUnordered<InProgress>,
    connection: mpsc::UnboundedSender<ToConnection>,
    budgets: Arc<Budgets>,
    counters: Arc<Counters>,
    /// When the last response that took [`LONG_WAIT`] or more was sent.
    slow_response: Option<Instant>,
}

impl Scheduler {
    fn peer_wait(&self) -> PeerWait {
        let mut pending =
            self.ordered.iter().chain(&self.concurrent).filter_map(|request| request.context.as_ref());
        let is_long = pending.any(RequestContext::has_waited_long)
            || self.slow_response.is_some_and(|at| at.elapsed() < CLOSE_LAG_MAX);
        if is_long { PeerWait::Long } else { PeerWait::Short }
    }

    /// Schedules the next step of a request, or sends its response.
    fn schedule(&mut self, mut context: Option<RequestContext>, progress: Progress) {
        match progress {
            Progress::Ordered(work) => self.ordered.push_back(InProgress { work, begin_by: None, context }),
            Progress::OrderedUntil(by, work) => {
                self.ordered.push_back(InProgress { work, begin_by: Some(by), context });
            }
            Progress::Concurrent(work) => self.concurrent.push(InProgress { work, begin_by: None, context }),
            Progress::Done(reply) => {
                if let Some(context) = &mut context {
                    context.log_end(&reply);
                    if context.has_waited_long() {
                        self.slow_response = Some(Instant::now());
                    }
                    if context.is_member_query && is_unavailable(&reply) {
                        let _ = self.connection.send(ToConnection::Close(CloseReason::NotReady));
                        return;
                    }
                }
                let Some(RequestContext { opaque: Some(opaque), permit, code, received, .. }) = context
                else {
                    return;
                };
                let (reply, charge) = self.charge(reply);
                self.counters.responses.record(code, reply.code, received, 1);
                // Sending fails harmlessly if the connection is closed.
                let response = Box::new(Response { opaque, reply, permit, charge });
                let _ = self.connection.send(ToConnection::Respond(response));
            }
        }
    }

    /// Charges a reply, which may be queued for a peer that is not reading. Large bodies are already charged.
    fn charge(&self, reply: Reply) -> (Reply, Option<Charge>) {
        let body = if has_own_charge(&reply.body) { 0 } else { reply.body.len() };
        let bytes = body + reply.ext.as_ref().map_or(0, ExtFields::text_bytes);
        if bytes <= FREE_RESPONSE_BYTES {
            return (reply, None);
        }
        match self.budgets.small_replies.charge_or_refuse(bytes) {
            Some(charge) => (reply, Some(charge)),
            None => (Reply::busy(), None),
        }
    }

    /// The earliest deadline among the waiting requests. All have the same timeout, so it is the first one's.
    fn next_overdue(&self) -> Option<Instant> {
        self.ordered.iter().skip(1).find_map(|waiting| waiting.begin_by)
    }

    /// Refuses the requests that did not start in time. A registration may wait for a leader longer than a
    /// client waits for the writes queued behind it.
    fn refuse_overdue(&mut self, now: Instant) {
        let mut at = 1;
        while let Some(waiting) = self.ordered.get(at) {
            if waiting.begin_by.is_none_or(|by| now < by) {
                at += 1;
                continue;
            }
            if let Some(overdue) = self.ordered.remove(at) {
                let reply = Reply::error("timed out behind earlier requests on this connection; not applied");
                self.schedule(overdue.context, Progress::Done(reply));
            }
        }
    }
}

/// Runs a connection's worker until the connection has dropped its sender and all ordered requests have
/// completed. Concurrent requests are dropped when the connection closes: they change nothing, and nobody
/// would receive their responses.
pub(super) async fn run(
    mut tasks: mpsc::UnboundedReceiver<Task>,
    connection: mpsc::UnboundedSender<ToConnection>,
    budgets: Arc<Budgets>,
    counters: Arc<Counters>,
) -> PeerWait {
    let mut scheduler = Scheduler {
        ordered: VecDeque::new(),
        concurrent: FuturesUnordered::new(),
        connection,
        budgets,
        counters,
        slow_response: None,
    };
    // Set when the connection ends.
    let mut peer_wait = None;
    loop {
        let open = peer_wait.is_none();
        if !open {
            scheduler.concurrent.clear();
        }
        let overdue = scheduler.next_overdue();
        tokio::select! {
            biased;
            Some((context, progress)) = first(&mut scheduler.ordered) => {
                scheduler.ordered.pop_front();
                scheduler.schedule(context, progress);
            }
            Some((context, progress)) = scheduler.concurrent.next() => scheduler.schedule(context, progress),
            task = tasks.recv(), if open => match task {
                Some(Task { context, progress }) => scheduler.schedule(Some(context), progress),
                None => peer_wait = Some(scheduler.peer_wait()),
            },
            () = tokio::time::sleep_until(overdue.unwrap_or_else(Instant::now)), if overdue.is_some() => {
                scheduler.refuse_overdue(Instant::now());
            }
            else => return peer_wait.unwrap_or(PeerWait::Short),
        }
    }
}

/// Runs the first ordered request without dequeuing it. Returns `None` if there is none.
async fn first(ordered: &mut VecDeque<InProgress>) -> Option<(Option<RequestContext>, Progress)> {
    Some(ordered.front_mut()?.await)
}
