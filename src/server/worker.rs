//! Carries out the requests of one connection that need more than the tables of this node.

use super::admission::RequestPermit;
use super::audited_change::AuditedChange;
use super::counters::Counters;
use super::member_query;
use super::message::{CloseReason, Response, ToConnection};
use crate::namesrv::service::{Progress, Work};
use crate::remoting::protocol::Reply;
use crate::remoting::wire::ExtFields;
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

/// A response of no more bytes is not charged: the requests in flight are counted.
const FREE_RESPONSE_BYTES: usize = 1 << 10;
/// A peer that has waited this long may time out: brokers wait 3 s for most requests.
const LONG_WAIT: Duration = Duration::from_millis(2_500);
/// A close can cross a slow response on the network, and arrive this much later.
const CROSSING: Duration = Duration::from_millis(500);

/// How long the peer had been waiting for a response when its connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerWait {
    Short,
    Long,
}

/// What the worker needs of a request beside its work.
pub(super) struct RequestContext {
    /// The request's opaque; `None` for a oneway request, which gets no response.
    pub(super) opaque: Option<i32>,
    pub(super) permit: RequestPermit,
    /// See [`member_query`].
    pub(super) is_member_query: bool,
    /// When the first bytes of its frame came.
    pub(super) sent: Instant,
    /// The request's code and when it was read, for metrics.
    pub(super) code: i32,
    pub(super) received: Instant,
    /// When its turn came, who sent it, and its span, for the log.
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
        let (_entered, result) = (self.span.enter(), reply.code);
        let parts = [("queue", self.received), ("work", self.begun.unwrap_or_else(Instant::now))];
        REQUESTS.note(format_args!("code {} from {}, result {result}", self.code, self.peer), &parts);
    }
}

/// A request that a connection hands to its worker.
pub(super) struct Task {
    pub(super) context: RequestContext,
    pub(super) progress: Progress,
}

/// A request in progress.
struct InProgress {
    work: Work,
    /// The worker refuses it when its turn has not come by then.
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

/// The requests of a connection that are in progress.
struct Channels {
    /// Run one after the other, in the order of the requests.
    ordered: VecDeque<InProgress>,
    /// Run concurrently.
    concurrent: FuturesUnordered<InProgress>,
    connection: mpsc::UnboundedSender<ToConnection>,
    budgets: Arc<Budgets>,
    counters: Arc<Counters>,
    /// When the last response was sent for which the peer had waited long.
    slow_response: Option<Instant>,
}

impl Channels {
    fn peer_wait(&self) -> PeerWait {
        let mut pending =
            self.ordered.iter().chain(&self.concurrent).filter_map(|request| request.context.as_ref());
        let is_long = pending.any(RequestContext::has_waited_long)
            || self.slow_response.is_some_and(|at| at.elapsed() < CROSSING);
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
                    if context.is_member_query && member_query::must_not_be_sent(&reply) {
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
                // A connection that has ended receives nothing.
                let response = Box::new(Response { opaque, reply, permit, charge });
                let _ = self.connection.send(ToConnection::Respond(response));
            }
        }
    }

    /// Charges a reply, which may wait for a peer that reads nothing. A larger body has its charge already.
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

    /// When the first of the waiting requests must be refused. All are given the same time, so that is the first one.
    fn next_overdue(&self) -> Option<Instant> {
        self.ordered.iter().skip(1).find_map(|waiting| waiting.begin_by)
    }

    /// Refuses the requests whose turn did not come in time: a registration may wait for a leader longer than a client
    /// waits for the writes behind it.
    fn refuse_overdue(&mut self, now: Instant) {
        let mut at = 1;
        while let Some(waiting) = self.ordered.get(at) {
            if waiting.begin_by.is_none_or(|by| now < by) {
                at += 1;
                continue;
            }
            if let Some(overdue) = self.ordered.remove(at) {
                let reply =
                    Reply::error("not carried out: what came before it over the connection took too long");
                self.schedule(overdue.context, Progress::Done(reply));
            }
        }
    }
}

/// Runs the worker of a connection. Ends when the connection has dropped its sender and all ordered requests have their
/// outcome. It drops the concurrent requests then: they change nothing, and their responses have no receiver any more.
pub(super) async fn run(
    mut tasks: mpsc::UnboundedReceiver<Task>,
    connection: mpsc::UnboundedSender<ToConnection>,
    budgets: Arc<Budgets>,
    counters: Arc<Counters>,
) -> PeerWait {
    let (ordered, concurrent) = (VecDeque::new(), FuturesUnordered::new());
    let mut channels = Channels { ordered, concurrent, connection, budgets, counters, slow_response: None };
    // Set when the connection ends.
    let mut peer_wait = None;
    loop {
        let open = peer_wait.is_none();
        if !open {
            channels.concurrent.clear();
        }
        let overdue = channels.next_overdue();
        tokio::select! {
            biased;
            Some((context, progress)) = first(&mut channels.ordered) => {
                channels.ordered.pop_front();
                channels.schedule(context, progress);
            }
            Some((context, progress)) = channels.concurrent.next() => channels.schedule(context, progress),
            task = tasks.recv(), if open => match task {
                Some(Task { context, progress }) => channels.schedule(Some(context), progress),
                None => peer_wait = Some(channels.peer_wait()),
            },
            () = tokio::time::sleep_until(overdue.unwrap_or_else(Instant::now)), if overdue.is_some() => {
                channels.refuse_overdue(Instant::now());
            }
            else => return peer_wait.unwrap_or(PeerWait::Short),
        }
    }
}

/// Runs the first of the ordered requests, which stays in its place; `None` when there is none.
async fn first(ordered: &mut VecDeque<InProgress>) -> Option<(Option<RequestContext>, Progress)> {
    Some(ordered.front_mut()?.await)
}
