//! One connection: one task that reads bytes, answers look-ups at once, hands other requests to a worker, and writes
//! the responses once per buffer.

mod buffered_stream;
mod end_reason;
mod inbound;
mod opening;
mod outbound;
mod pacing;
mod requests;

use super::admission::ConnectionPermit;
use super::message::{CloseReason, Response, ToConnection};
use super::shared::Shared;
use super::socket::ClientStream;
use super::worker::{PeerWait, Task};
use crate::liveness::{ClosedBy, SessionId};
use crate::namesrv::service::Session;
use crate::remoting::wire::Decoder;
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

/// An event of a connection.
enum Event {
    Message(ToConnection),
    Read(io::Result<usize>),
    Written(io::Result<()>),
    Timer,
}

struct Connection<S> {
    shared: Arc<Shared>,
    stream: BufferedStream<S>,
    /// The other end of the socket, or the client that a trusted proxy names.
    peer: SocketAddr,
    id: SessionId,
    permit: ConnectionPermit,
    decoder: Decoder,
    /// Made with the first request, since a PROXY header before it may name another peer.
    session: Option<Arc<Session>>,
    /// The revision when it was accepted.
    opened_at: u64,
    /// Whether a request came that only brokers send.
    of_broker: bool,
    /// Whether there may be a whole frame that is not decoded.
    undecoded: bool,
    /// When the frame began of which a part is there; `None` while the server does not read it on.
    frame_begun: Option<Instant>,
    /// The revision then: a registration must not undo one that overtakes it while its frame waits.
    frame_revision: Option<u64>,
    messages: mpsc::UnboundedReceiver<ToConnection>,
    to_self: mpsc::UnboundedSender<ToConnection>,
    /// Responses of the worker that wait until the peer reads.
    responses: VecDeque<Response>,
    worker: Option<(mpsc::UnboundedSender<Task>, JoinHandle<PeerWait>)>,
    timer: Pin<Box<Sleep>>,
}

/// Serves a connection to its end, and reports the end to liveness once all its registrations have their outcome. Other
/// tasks can close the connection from this call on, before the future is first polled.
pub(super) fn serve<S: ClientStream>(
    shared: Arc<Shared>,
    stream: S,
    peer: SocketAddr,
    id: SessionId,
    permit: ConnectionPermit,
) -> impl Future<Output = ()> + Send {
    let (to_self, messages) = mpsc::unbounded_channel();
    shared.registry.add(id, to_self.clone());
    async move {
        let mut connection = Connection {
            stream: BufferedStream::new(stream, Arc::clone(&shared.counters), shared.service.budgets()),
            decoder: Decoder::new(shared.options.limits.frame_bytes),
            timer: Box::pin(tokio::time::sleep(FREE_BUFFER_AFTER.min(shared.options.limits.idle))),
            session: None,
            opened_at: shared.service.revision(),
            worker: None,
            of_broker: false,
            undecoded: false,
            frame_begun: None,
            frame_revision: None,
            peer,
            id,
            permit,
            messages,
            to_self,
            responses: VecDeque::new(),
            shared,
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
                    if let Err(reason) = self.take_messages(message) {
                        return reason;
                    }
                }
                Event::Read(Ok(0)) | Event::Written(Err(_)) => return EndReason::Peer,
                Event::Read(Err(error)) => {
                    return error.downcast().map_or(EndReason::Peer, EndReason::of_tls);
                }
                Event::Read(Ok(_)) => self.undecoded = true,
                Event::Written(Ok(())) => {}
                Event::Timer => {
                    if let Some(reason) = self.check_time() {
                        return reason;
                    }
                }
            }
            if let Err(reason) = self.go_on() {
                return reason;
            }
            self.watch_deadline();
        }
    }

    /// Writes the responses of the worker and takes the requests that have arrived, those that had to wait among them, as
    /// far as the peer reads.
    fn go_on(&mut self) -> Result<(), EndReason> {
        if !self.decoder.has_begun() {
            self.open()?;
        }
        self.stream.flush().map_err(|_| EndReason::Peer)?;
        while !self.is_blocked() && (self.undecoded || !self.responses.is_empty()) {
            self.write_responses();
            let taken = if self.undecoded { self.take_requests() } else { Ok(()) };
            let flushed = self.stream.flush();
            taken.map_err(EndReason::BrokenFrame)?;
            flushed.map_err(|_| EndReason::Peer)?;
        }
        Ok(())
    }

    /// Waits for the next event. Responses of the worker go before new requests.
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
        self.timer.as_mut().poll(cx).map(|()| Event::Timer)
    }

    /// Whether the peer has left too many responses unread: then none of its requests is read or decoded.
    fn is_blocked(&self) -> bool {
        let outbound = &self.stream.outbound;
        outbound.len() > self.shared.options.limits.write_buffer_bytes || !outbound.is_covered()
    }

    /// Writes responses of the worker while the peer reads. The others keep their permits and charges.
    fn write_responses(&mut self) {
        while !self.is_blocked()
            && let Some(Response { opaque, reply, permit, charge }) = self.responses.pop_front()
        {
            self.respond(Some(opaque), &reply);
            drop((permit, charge));
        }
    }

    /// Takes the messages of other tasks, mostly responses of the worker.
    fn take_messages(&mut self, first: ToConnection) -> Result<(), EndReason> {
        let mut next = Some(first);
        while let Some(message) = next {
            match message {
                ToConnection::Respond(response) => self.responses.push_back(*response),
                ToConnection::CloseUnlessBroker(_) | ToConnection::CloseIfQuiet(_) if self.of_broker => {}
                ToConnection::CloseIfQuiet(attempt) if self.is_in_use(attempt.quiet) => {
                    let _ = attempt.stays.try_send(());
                }
                ToConnection::CloseIfQuiet(_) => return Err(EndReason::Closed(CloseReason::NotReady)),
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

    /// Whether a request or a response is under way, or was within `quiet`.
    fn is_in_use(&self, quiet: Duration) -> bool {
        let buffered = self.stream.inbound.buffer.len() + self.stream.outbound.len();
        buffered > 0 || self.permit.has_requests() || self.stream.last_moved.elapsed() < quiet
    }

    /// The timer went off: frees the read buffer, ends a connection on which nothing moved, and sets the timer again.
    fn check_time(&mut self) -> Option<EndReason> {
        let limits = &self.shared.options.limits;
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
            return Some(EndReason::Tls("the TLS handshake was not complete in time".into()));
        }
        if idle >= FREE_BUFFER_AFTER {
            self.stream.inbound.free_if_empty();
        }
        let next = if idle < FREE_BUFFER_AFTER { limits.idle.min(FREE_BUFFER_AFTER) } else { limits.idle };
        self.timer.as_mut().reset(last_moved + next);
        self.watch_deadline();
        None
    }

    /// Makes sure that the timer goes off when the peer has read nothing for too long, or a frame takes too long.
    fn watch_deadline(&mut self) {
        let limits = &self.shared.options.limits;
        let due = if self.is_blocked() {
            // The server reads nothing: the peer cannot complete its frame.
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

    /// Closes the socket at once, and reports the end to liveness when all ordered requests have their outcome.
    async fn end(self, reason: EndReason) {
        let Self { shared, stream, peer, id, session, worker, of_broker, permit, messages, .. } = self;
        if let (EndReason::Peer, Some(session)) = (&reason, session) {
            session.record_close_by_peer();
        }
        shared.registry.remove(id);
        // Counted before the socket closes, so that a peer that sees the close finds it counted.
        let mut by = reason.record(&shared, peer);
        stream.close();
        drop(messages);
        if let Some((tasks, running)) = worker {
            drop(tasks);
            // A broker closes a connection on which a request timed out. That is our fault, and no sign of its death.
            if running.await.is_ok_and(|wait| wait == PeerWait::Long) {
                by = ClosedBy::ThisNode;
            }
        }
        if of_broker {
            shared.service.closed(id, by);
        }
        drop(permit);
    }
}
