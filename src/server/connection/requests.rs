//! The requests of a connection: decodes them, answers look-ups at once, and hands the rest to the worker.

use super::Connection;
use crate::namesrv::handlers::is_from_broker;
use crate::namesrv::service::{Progress, Session, Source};
use crate::remoting::protocol::{Reply, asks_only_for_addresses};
use crate::remoting::wire::codes::{request, result};
use crate::remoting::wire::{RemotingCommand, WireError};
use crate::security::access::{AclMode, AuditedRequest, Checked, Denial, Verdict, writes};
use crate::server::audited_change::AuditedChange;
use crate::server::member_query;
use crate::server::message::{CloseReason, ToConnection};
use crate::server::response_times::ResponseRun;
use crate::server::socket::ClientStream;
use crate::server::worker::{self, RequestContext, Task};
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::Name;
use tokio::sync::mpsc;
use tracing::level_filters::LevelFilter;
use tracing::span::{EnteredSpan, Span};

/// Size of the outbound buffer at which it is written at the latest, bytes.
const FLUSH_BYTES: usize = 256 << 10;

impl<S: ClientStream> Connection<S> {
    /// Decodes the received bytes into requests and begins each.
    pub(super) fn take_requests(&mut self) -> Result<(), WireError> {
        let mut run = ResponseRun::new(self.stream.last_moved);
        let taken = self.take_frames(&mut run);
        run.end(&self.shared.counters.responses);
        taken
    }

    fn take_frames(&mut self, run: &mut ResponseRun) -> Result<(), WireError> {
        // One clone of the table per buffer: all connections share the reference count.
        let (mut table, mut taken) = (None, false);
        while self.may_take_more() {
            if !self.take_frame(&mut table, run)? {
                self.undecoded = false;
                break;
            }
            taken = true;
            if self.stream.outbound.len() >= FLUSH_BYTES && self.stream.flush().is_err() {
                break; // the next read or write reports the error
            }
        }
        if taken {
            self.stream.inbound.frame_taken();
        }
        self.note_frame(taken);
        Ok(())
    }

    /// Decodes the frame at the front and begins its request. `false`: the frame is not whole yet.
    fn take_frame(
        &mut self,
        table: &mut Option<Arc<RouteInfo>>,
        run: &mut ResponseRun,
    ) -> Result<bool, WireError> {
        let inbound = &mut self.stream.inbound.buffer;
        let before = inbound.len();
        let Some(mut command) = self.decoder.next(inbound)? else { return Ok(false) };
        let bytes = before - inbound.len();
        self.stream.inbound.pacing.pass_to(&mut command.body);
        if command.is_response() {
            return Ok(true);
        }
        let table = table.get_or_insert_with(|| self.shared.service.table());
        self.shared.counters.requests.add_one(command.code);
        match self.authorize(&command, table) {
            Ok(user) => self.begin(command, user, bytes, table, run),
            Err(refusal) => self.answer(command.code, opaque_of(&command), &refusal, run),
        }
        Ok(true)
    }

    /// Whether the peer has not left too many responses unread, after another attempt to send them.
    fn may_take_more(&mut self) -> bool {
        if !self.is_blocked() {
            return true;
        }
        // If this fails, the next read or write reports the error.
        let _ = self.stream.flush();
        self.stream.outbound.cover();
        !self.is_blocked()
    }

    /// Notes when the frame at the front began. While the peer is blocked, its frames have all the time.
    fn note_frame(&mut self, taken: bool) {
        if self.stream.inbound.buffer.is_empty() || self.is_blocked() {
            (self.frame_begun, self.frame_revision) = (None, None);
        } else if taken || self.frame_begun.is_none() {
            self.frame_begun = Some(self.stream.last_moved);
            self.frame_revision = self.shared.service.table().revision().map(|id| id.index);
        }
    }

    /// Gives the user whose signature a request has, or the reply that refuses it.
    fn authorize<'t>(
        &mut self,
        command: &RemotingCommand,
        table: &'t RouteInfo,
    ) -> Result<Option<&'t Name>, Reply> {
        let Checked { user, objection } = self.shared.options.access.check(command, self.peer.ip(), table);
        let Some((verdict, denial)) = objection else {
            if user.is_some() && writes(command.code) {
                self.stream.inbound.of_writer = true;
                self.shared.writers.add(self.peer.ip());
            }
            return Ok(user);
        };
        // Otherwise `why --refused` would add a record each time it lists them.
        if !asks_only_for_addresses(command) || denial != Denial::Unsigned {
            let request = AuditedRequest::of(command, &self.session().peer, user);
            self.shared.service.audit.record(request, verdict, result::NO_PERMISSION, &denial.to_string());
        }
        if verdict == Verdict::Refused {
            Err(Reply::refused(result::NO_PERMISSION, denial.remark()))
        } else {
            Ok(user)
        }
    }

    /// Begins a request that came in a frame of `bytes`.
    fn begin(
        &mut self,
        command: RemotingCommand,
        user: Option<&Name>,
        bytes: usize,
        table: &RouteInfo,
        run: &mut ResponseRun,
    ) {
        let session = self.session();
        if !self.of_broker && is_from_broker(command.code) {
            self.of_broker = true;
            if let Err(error) = self.stream.socket.detect_dead_peer(&self.shared.options.dead_peer) {
                tracing::debug!(peer = %session.peer, %error, "keep-alive could not be set");
            }
        }
        if command.code == request::GET_ROUTEINFO_BY_TOPIC && self.shared.service.adoption().is_waiting() {
            // The port is open for brokers. A client tries another nameserver only when its connection ends.
            let _ = self.to_self.send(ToConnection::CloseUnlessBroker(CloseReason::NotReady));
        }
        let (code, opaque) = (command.code, opaque_of(&command));
        let audited = AuditedChange::of(&self.shared.service.audit, &command, &session.peer, user);
        let span = logs_requests().then(|| enter_span(&session, &command));
        let is_member_query = member_query::is_member_query(&command);
        let enforces_users = self.shared.options.access.mode == AclMode::Enforce;
        let (frame_revision, is_oneway) = (self.frame_revision, command.is_oneway());
        let source = Source { session: &session, user, enforces_users, frame_revision, is_oneway };
        let reply = match self.shared.service.begin(source, command, table) {
            Progress::Done(reply) => reply,
            progress => match self.shared.admission.request(&self.permit, bytes) {
                Some(permit) => {
                    let context = RequestContext {
                        opaque,
                        permit,
                        code,
                        is_member_query,
                        sent: self.frame_begun.unwrap_or(run.received),
                        received: run.received,
                        begun: None,
                        peer: session.peer.clone(),
                        span: span.map_or_else(Span::none, EnteredSpan::exit),
                        audited,
                    };
                    return self.send_to_worker(Task { context, progress });
                }
                None => self.busy(),
            },
        };
        if span.is_some() {
            tracing::debug!(result = reply.code, "request answered at once");
        }
        if let Some(change) = audited {
            change.end(&reply);
        }
        if is_member_query && member_query::must_not_be_sent(&reply) {
            let _ = self.to_self.send(ToConnection::Close(CloseReason::NotReady));
            return;
        }
        self.answer(code, opaque, &reply, run);
    }

    /// Responds at once.
    fn answer(&mut self, code: i32, opaque: Option<i32>, reply: &Reply, run: &mut ResponseRun) {
        if opaque.is_some() {
            run.add(code, reply.code, &self.shared.counters.responses);
        }
        self.respond(opaque, reply);
    }

    fn session(&mut self) -> Arc<Session> {
        Arc::clone(
            self.session.get_or_insert_with(|| Arc::new(Session::new(self.id, self.peer, self.opened_at))),
        )
    }

    /// Appends a response to the outbound buffer, unless the request was oneway.
    pub(super) fn respond(&mut self, opaque: Option<i32>, reply: &Reply) {
        if let Some(opaque) = opaque {
            let outbound = &mut self.stream.outbound;
            outbound.push(opaque, reply, self.shared.options.serialization);
        }
    }

    fn busy(&self) -> Reply {
        if let Some(held_back) = self.shared.warnings.busy.allow() {
            tracing::warn!(peer = %self.peer, held_back, "too many requests in flight: answered SYSTEM_BUSY");
        }
        Reply::busy()
    }

    fn send_to_worker(&mut self, task: Task) {
        let (tasks, _) = self.worker.get_or_insert_with(|| {
            let (tasks, from_connection) = mpsc::unbounded_channel();
            let (connection, budgets) = (self.to_self.clone(), Arc::clone(self.shared.service.budgets()));
            let counters = Arc::clone(&self.shared.counters);
            (tasks, tokio::spawn(worker::run(from_connection, connection, budgets, counters)))
        });
        // The permits bound the channel. The worker lives as long as this sender.
        let _ = tasks.send(task);
    }
}

/// `None` for a oneway request.
fn opaque_of(command: &RemotingCommand) -> Option<i32> {
    (!command.is_oneway()).then_some(command.opaque)
}

/// At the default level a request pays for this comparison, and for no span.
fn logs_requests() -> bool {
    LevelFilter::current() >= LevelFilter::DEBUG
}

#[cold]
fn enter_span(session: &Session, command: &RemotingCommand) -> EnteredSpan {
    tracing::debug_span!("request", peer = %session.peer, code = command.code, opaque = command.opaque)
        .entered()
}
