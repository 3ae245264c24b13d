//! The per-connection task. It reads requests, answers lookups inline, hands other requests to a worker, and
//! writes the responses in one batch per read buffer.

mod buffered_stream;
mod end_reason;
mod inbound;
mod opening;
mod outbound;
mod pacing;
mod requests;

use super::ServerContext;
use super::admission::ConnectionPermit;
use super::registry::{CloseReason, Response, ToConnection};
use super::shedding::{Shedding, Usage};
use super::socket::ClientStream;
use super::worker::{PeerWait, Task};
use crate::liveness::{Close, ClosedBy, SessionId};
use crate::namesrv::service::Session;
use crate::remoting::wire::Decoder;
use crate::security::access::callers::CallerNotes;
use buffered_stream::BufferedStream;
use end_reason::EndReason;
use std::collections::VecDeque;
use std::future::Future;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, Sleep};

/// A connection that was idle for this long frees its read buffer.
const FREE_BUFFER_AFTER: Duration = Duration::from_secs(20);

enum Event {
    Message(ToConnection),
    Read(io::Result<usize>),
    Written(io::Result<()>),
    HandshakeStep,
    Timer,
}

struct Connection<S> {
    context: Arc<ServerContext>,
    stream: BufferedStream<S>,
    /// The socket's remote address, or the client address reported by a trusted proxy.
    peer: SocketAddr,
    id: SessionId,
    permit: ConnectionPermit,
    decoder: Decoder,
    /// Created on the first request, because a preceding PROXY header may change the peer address.
    session: Option<Arc<Session>>,
    /// The revision at which the connection was accepted.
    opened_at: u64,
    accepted: Instant,
    usage: Usage,
    caller: CallerNotes,
    /// Whether the peer has sent a request that only brokers send.
    is_broker: bool,
    /// Whether the read buffer may hold a complete frame.
    undecoded: bool,
    /// When the partially received frame began. `None` while the server has paused reading.
    frame_begun: Option<Instant>,
    /// The revision at `frame_begun`. A delayed registration must not undo one that overtook it.
    frame_revision: Option<u64>,
    messages: mpsc::UnboundedReceiver<ToConnection>,
    to_self: mpsc::UnboundedSender<ToConnection>,
    /// Responses from the worker, queued until the peer reads.
    responses: VecDeque<Response>,
    worker: Option<(mpsc::UnboundedSender<Task>, JoinHandle<PeerWait>)>,
    timer: Pin<Box<Sleep>>,
}

/// Serves a connection until it closes, and reports the close to liveness once all its registrations have
/// completed. Other tasks can close the connection as soon as this returns, before the future is first
/// polled.
pub(super) fn serve<S: ClientStream>(
    context: Arc<ServerContext>,
    stream: S,
    peer: SocketAddr,
    id: SessionId,
    permit: ConnectionPermit,
) -> impl Future<Output = ()> + Send {
    let (to_self, messages) = mpsc::unbounded_channel();
    context.registry.add(id, to_self.clone());
    async move {
        let mut connection = Connection {
            stream: BufferedStream::new(stream, Arc::clone(&context.counters), context.service.budgets()),
            decoder: Decoder::new(context.options.limits.frame_bytes),
            timer: Box::pin(tokio::time::sleep(FREE_BUFFER_AFTER.min(context.options.limits.idle))),
            session: None,
            opened_at: context.service.revision(),
            accepted: Instant::now(),
            usage: Usage::Nothing,
            caller: CallerNotes::default(),
            worker: None,
            is_broker: false,
            undecoded: false,
            frame_begun: None,
            frame_revision: None,
            peer,
            id,
            permit,
            messages,
            to_self,
            responses: VecDeque::new(),
            context,
        };
        let reason = connection.run().await;
        connection.end(reason).await;
    }
}

impl<S: ClientStream> Connection<S> {
    async fn run(&mut self) -> EndReason {
        loop {
            match poll_fn(|cx| self.poll(cx)).await {
                Event::Message(message) => {
                    if let Err(reason) = self.handle_messages(message) {
                        return reason;
                    }
                }
                Event::Read(Ok(0)) | Event::Written(Err(_)) => return EndReason::Peer,
                Event::Read(Err(error)) => return EndReason::of_read(error),
                Event::HandshakeStep => {
                    // Boxed, so that an idle connection stays small.
                    if let Err(reason) = Box::pin(self.advance_handshake()).await {
                        return reason;
                    }
                }
                Event::Read(Ok(_)) => self.undecoded = true,
                Event::Written(Ok(())) => {}
                Event::Timer => {
                    if let Some(reason) = self.check_timeouts() {
                        return reason;
                    }
                }
            }
            if let Err(reason) = self.make_progress() {
                return reason;
            }
            self.arm_deadline();
        }
    }

    /// Writes the worker's responses and processes buffered requests, until the peer stops reading.
    fn make_progress(&mut self) -> Result<(), EndReason> {
        if !self.decoder.has_begun() {
            self.open()?;
        }
        self.stream.flush().map_err(|_| EndReason::Peer)?;
        while !self.is_blocked() && (self.undecoded || !self.responses.is_empty()) {
            self.write_responses();
            let decoded = if self.undecoded { self.process_requests() } else { Ok(()) };
            let flushed = self.stream.flush();
            decoded.map_err(EndReason::BrokenFrame)?;
            flushed.map_err(|_| EndReason::Peer)?;
        }
        Ok(())
    }

    /// Polls for the next event. The worker's responses have priority over new requests.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        if let Poll::Ready(Some(message)) = self.messages.poll_recv(cx) {
            return Poll::Ready(Event::Message(message));
        }
        if let Poll::Ready(written) = self.stream.poll_write(cx) {
            return Poll::Ready(Event::Written(written));
        }
        if !self.is_blocked()
            && let Poll::Ready(read) = self.stream.poll_read(cx, &self.decoder)
        {
            return Poll::Ready(Event::Read(read));
        }
        if self.stream.tls.as_ref().is_some_and(|tls| tls.has_handshake_step()) {
            return Poll::Ready(Event::HandshakeStep);
        }
        self.timer.as_mut().poll(cx).map(|()| Event::Timer)
    }

    /// Whether the peer has too many unread responses. If so, its requests are neither read nor decoded.
    fn is_blocked(&self) -> bool {
        let outbound = &self.stream.outbound;
        outbound.len() > self.context.options.limits.write_buffer_bytes || !outbound.is_covered()
    }

    /// Writes the worker's responses until the connection is blocked. The rest keep their permits and
    /// charges.
    fn write_responses(&mut self) {
        while !self.is_blocked()
            && let Some(Response { opaque, reply, permit, charge }) = self.responses.pop_front()
        {
            self.respond(Some(opaque), &reply);
            drop((permit, charge));
        }
    }

    /// Handles all queued messages from other tasks, mostly responses from the worker.
    fn handle_messages(&mut self, first: ToConnection) -> Result<(), EndReason> {
        let mut next = Some(first);
        while let Some(message) = next {
            match message {
                ToConnection::Respond(response) => self.responses.push_back(*response),
                ToConnection::CloseUnlessBroker(_) | ToConnection::CloseIfQuiet(_) if self.is_broker => {}
                ToConnection::CloseIfQuiet(attempt) if self.is_in_use(attempt.quiet) => {
                    let _ = attempt.stays.try_send(());
                }
                ToConnection::Shed(shedding) if !self.is_shed(&shedding) => {}
                ToConnection::CloseIfQuiet(_) | ToConnection::Shed(_) => {
                    return Err(EndReason::Closed(CloseReason::NotReady));
                }
                ToConnection::Close(reason) | ToConnection::CloseUnlessBroker(reason) => {
                    self.write_responses();
                    let _ = self.stream.flush();
                    return Err(EndReason::Closed(reason));
                }
            }
            next = self.messages.try_recv().ok();
        }
        Ok(())
    }

    fn is_shed(&self, shedding: &Shedding) -> bool {
        !self.is_broker
            && !self.is_in_use(Duration::ZERO)
            && shedding.closes(self.peer.ip(), self.usage, self.accepted, self.stream.last_moved.elapsed())
    }

    /// Whether a request or response is in progress, or was within the last `quiet`.
    fn is_in_use(&self, quiet: Duration) -> bool {
        let buffered = self.stream.inbound.buffer.len() + self.stream.outbound.len();
        buffered > 0 || self.permit.has_requests() || self.stream.last_moved.elapsed() < quiet
    }

    /// Handles the timer: checks the timeouts, frees an idle read buffer, and rearms the timer.
    fn check_timeouts(&mut self) -> Option<EndReason> {
        let limits = &self.context.options.limits;
        let last_moved = self.stream.last_moved;
        let idle = last_moved.elapsed();
        if idle >= limits.idle {
            return Some(EndReason::Idle);
        }
        if self.is_blocked() && idle >= limits.write_stall {
            return Some(EndReason::SlowReader);
        }
        if self.frame_begun.is_some_and(|begun| begun.elapsed() >= limits.frame_time) {
            return Some(EndReason::SlowFrame);
        }
        if self.handshake_due().is_some_and(|due| Instant::now() >= due) {
            return Some(EndReason::handshake_timeout());
        }
        if idle >= FREE_BUFFER_AFTER {
            self.stream.inbound.free_if_empty();
        }
        let next = if idle < FREE_BUFFER_AFTER { limits.idle.min(FREE_BUFFER_AFTER) } else { limits.idle };
        self.timer.as_mut().reset(last_moved + next);
        self.arm_deadline();
        None
    }

    /// Moves the timer up to the write-stall, frame or handshake deadline, if one applies.
    fn arm_deadline(&mut self) {
        let limits = &self.context.options.limits;
        let due = if self.is_blocked() {
            // The server is not reading, so the peer cannot complete its frame.
            self.frame_begun = None;
            self.stream.last_moved + limits.write_stall
        } else if let Some(begun) = self.frame_begun {
            begun + limits.frame_time
        } else if let Some(due) = self.handshake_due() {
            due
        } else {
            return;
        };
        if self.timer.deadline() > due {
            self.timer.as_mut().reset(due);
        }
    }

    /// Closes the socket immediately, and reports the close to liveness once all ordered requests have
    /// completed.
    async fn end(self, reason: EndReason) {
        let Self { context, stream, peer, id, session, worker, is_broker, permit, messages, .. } = self;
        if let (EndReason::Peer, Some(session)) = (&reason, session) {
            session.record_close_by_peer();
        }
        context.registry.remove(id);
        // Count first, so that a peer that observes the close also sees the updated counter.
        let mut close = Close::By(reason.record(&context, peer));
        stream.close();
        drop(messages);
        if let Some((tasks, running)) = worker {
            drop(tasks);
            if running.await.is_ok_and(|wait| wait == PeerWait::Long) && close == Close::By(ClosedBy::Peer) {
                close = Close::AfterLongWait;
            }
        }
        if is_broker {
            context.service.closed(id, close);
        }
        drop(permit);
    }
}
