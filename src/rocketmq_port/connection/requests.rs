//! Decodes a connection's requests, answers lookups inline, and hands the rest to the worker.

use super::Connection;
use crate::controller::Endpoint;
use crate::namesrv::handlers::is_from_broker;
use crate::namesrv::service::{Progress, Session, Source};
use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::protocol::{ReadOptions, Reply, asks_only_for_addresses};
use crate::remoting::request_kinds::{Effect, RequestKind};
use crate::remoting::wire::codes::{request, result};
use crate::remoting::wire::{RemotingCommand, WireError};
use crate::rocketmq_port::registry::{CloseReason, ToConnection};
use crate::rocketmq_port::response_times::ResponseRun;
use crate::rocketmq_port::shedding::Usage;
use crate::rocketmq_port::socket::ClientStream;
use crate::rocketmq_port::worker::{self, AuditedChange, RequestContext, Task};
use crate::security::access::callers::Batch;
use crate::security::access::{
    AclMode, AuditedRequest, Call, Checked, Denial, NEEDED_ROLE_FIELD, Verdict, role_for, writes,
};
use std::sync::Arc;
use storage::RouteInfo;
use storage::command::Name;
use tokio::sync::mpsc;
use tracing::level_filters::LevelFilter;
use tracing::span::{EnteredSpan, Span};

/// The outbound buffer is flushed once it reaches this size.
const FLUSH_BYTES: usize = 256 << 10;

impl<S: ClientStream> Connection<S> {
    /// Decodes the buffered requests and dispatches each.
    pub(super) fn process_requests(&mut self) -> Result<(), WireError> {
        let mut run = ResponseRun::new(self.stream.last_moved);
        let mut calls = Batch::new(run.received);
        let decoded = self.process_frames(&mut run, &mut calls);
        self.caller.flush(&mut calls);
        run.end(&self.context.counters.responses);
        decoded
    }

    fn process_frames(&mut self, run: &mut ResponseRun, calls: &mut Batch) -> Result<(), WireError> {
        // Load the table once per buffer: all connections contend on its reference count.
        let mut table = None;
        let mut decoded = false;
        while self.may_process_more() {
            if !self.process_frame(&mut table, run, calls)? {
                self.undecoded = false;
                break;
            }
            decoded = true;
            if self.stream.outbound.len() >= FLUSH_BYTES && self.stream.flush().is_err() {
                break; // the next read or write reports the error
            }
        }
        if decoded {
            self.stream.inbound.frame_taken();
        }
        self.note_frame(decoded);
        self.classify_incomplete_frame();
        Ok(())
    }

    fn classify_incomplete_frame(&mut self) {
        let inbound = &mut self.stream.inbound;
        let Some(frame_bytes) = self.decoder.front_bytes(&inbound.buffer) else { return };
        inbound.pacing.classify(frame_bytes, || {
            let header = self.decoder.peek_header(&inbound.buffer)?;
            Some(header.is_ok_and(|header| self.context.service.is_from_starting_broker(&header)))
        });
    }

    /// Decodes and dispatches the first frame. Returns `false` if it is incomplete.
    fn process_frame(
        &mut self,
        table: &mut Option<Arc<RouteInfo>>,
        run: &mut ResponseRun,
        calls: &mut Batch,
    ) -> Result<bool, WireError> {
        let inbound = &mut self.stream.inbound.buffer;
        let before = inbound.len();
        let Some(mut command) = self.decoder.next(inbound)? else { return Ok(false) };
        let bytes = before - inbound.len();
        self.stream.inbound.pacing.pass_to(&mut command.body);
        if command.is_response() {
            return Ok(true);
        }
        let table = table.get_or_insert_with(|| self.context.service.table());
        self.context.counters.requests.add_one(command.code);
        if self.usage != Usage::PlainLookups {
            let is_plain_lookup =
                command.code == request::GET_ROUTEINFO_BY_TOPIC && !ReadOptions::of(&command).wants_revision;
            self.usage = if is_plain_lookup { Usage::PlainLookups } else { Usage::Other };
        }
        match self.authorize(&command, table, calls) {
            Ok(user) => self.begin(command, user, bytes, table, run),
            Err(refusal) => self.answer(command.code, opaque_of(&command), &refusal, run),
        }
        Ok(true)
    }

    /// Whether more requests may be processed. If the connection is blocked, tries to flush first.
    fn may_process_more(&mut self) -> bool {
        if !self.is_blocked() {
            return true;
        }
        // If this fails, the next read or write reports the error.
        let _ = self.stream.flush();
        self.stream.outbound.cover();
        !self.is_blocked()
    }

    /// Records when the first frame began. The frame timeout does not run while the connection is blocked.
    fn note_frame(&mut self, decoded: bool) {
        if self.stream.inbound.buffer.is_empty() || self.is_blocked() {
            self.frame_begun = None;
            self.frame_revision = None;
        } else if decoded || self.frame_begun.is_none() {
            self.frame_begun = Some(self.stream.last_moved);
            self.frame_revision = self.context.service.table().revision().map(|id| id.index);
        }
    }

    /// Returns the user who signed the request, or the reply that refuses it.
    fn authorize<'t>(
        &mut self,
        command: &RemotingCommand,
        table: &'t RouteInfo,
        calls: &mut Batch,
    ) -> Result<Option<&'t Name>, Reply> {
        let address = self.peer.ip();
        let checked = self.context.options.access.check(command, address, table);
        let call = Call { address, command, checked: &checked, table };
        self.caller.note(&self.context.callers, call, calls);
        if is_from_broker(command.code) {
            let connection = Arc::downgrade(&self.session());
            self.context.service.broker_proofs.note(call, connection);
        }
        let Checked { user, objection } = checked;
        let user =
            user.inspect(|proof| self.context.service.audit.note_use(*proof, table)).map(|proof| proof.name);
        let Some((verdict, denial)) = objection else {
            if user.is_some() && writes(command.code) {
                self.stream.inbound.is_writer = true;
                self.context.writers.add(self.peer.ip());
            }
            return Ok(user);
        };
        // Commands probe for the HTTP port even without a user. Otherwise `route` and `why --refused` would add a record
        // each time they run.
        let has_bad_credentials = matches!(denial, Denial::WrongSignature | Denial::UnknownUser(_));
        if !asks_only_for_addresses(command) || has_bad_credentials {
            let request = AuditedRequest::of(command, &self.session().peer, user);
            self.context.service.audit.record(request, verdict, result::NO_PERMISSION, &denial.to_string());
        }
        if verdict != Verdict::Refused {
            return Ok(user);
        }
        let refusal = Reply::refused(result::NO_PERMISSION, denial.remark());
        let with_role = |refusal: Reply| refusal.with(NEEDED_ROLE_FIELD, &role_for(command).to_string());
        Err(match denial {
            Denial::Unsigned => with_role(refusal.with(REPLY_FIELD, ErrorCode::SignatureRequired.as_str())),
            Denial::WrongSignature | Denial::UnknownUser(_) => with_role(refusal),
            Denial::InsufficientRole { .. } | Denial::NotInWriteNetworks { .. } => refusal,
        })
    }

    /// Dispatches a request whose frame was `bytes` bytes long.
    fn begin(
        &mut self,
        command: RemotingCommand,
        user: Option<&Name>,
        bytes: usize,
        table: &RouteInfo,
        run: &mut ResponseRun,
    ) {
        let session = self.session();
        if !self.is_broker && is_from_broker(command.code) {
            self.is_broker = true;
            if let Err(error) = self.stream.socket.detect_dead_peer(&self.context.options.dead_peer) {
                tracing::debug!(peer = %session.peer, %error, "failed to enable TCP keepalive");
            }
        }
        if command.code == request::GET_ROUTEINFO_BY_TOPIC && self.context.service.adoption().is_waiting() {
            // The port is open only for brokers. A client tries another nameserver only if it is
            // disconnected.
            let _ = self.to_self.send(ToConnection::CloseUnlessBroker(CloseReason::NotReady));
        }
        let code = command.code;
        let opaque = opaque_of(&command);
        let audited = AuditedChange::of(&self.context.service.audit, &command, &session.peer, user);
        let span = logs_requests().then(|| enter_span(&session, &command));
        let is_member_query = worker::is_member_query(&command);
        let enforces_users = self.context.options.access.policy(table).mode == AclMode::Enforce;
        let frame_revision = self.frame_revision;
        let is_oneway = command.is_oneway();
        let endpoint = self.endpoint_for(code);
        let source = Source { session: &session, user, enforces_users, frame_revision, is_oneway, endpoint };
        let reply = match self.context.service.begin(source, command, table) {
            Progress::Done(reply) => reply,
            progress => match self.context.admission.request(&self.permit, bytes) {
                Some(permit) => {
                    // The worker may judge the request before this task reads again.
                    if RequestKind::of(code).effect == Effect::ChangeUnlessLate
                        && self.stream.socket.is_closed_by_peer()
                    {
                        session.record_close_by_peer();
                    }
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
            tracing::debug!(result = reply.code, "request answered inline");
        }
        if let Some(change) = audited {
            change.end(&reply);
        }
        if is_member_query && worker::is_unavailable(&reply) {
            let _ = self.to_self.send(ToConnection::Close(CloseReason::NotReady));
            return;
        }
        self.answer(code, opaque, &reply, run);
    }

    fn endpoint_for(&self, code: i32) -> Endpoint {
        if code != request::CONTROLLER_GET_METADATA_INFO {
            return Endpoint::default();
        }
        Endpoint { local: self.stream.socket.local_address(), is_leaving: *self.context.drained.borrow() }
    }

    /// Responds inline, and records the response time.
    fn answer(&mut self, code: i32, opaque: Option<i32>, reply: &Reply, run: &mut ResponseRun) {
        if opaque.is_some() {
            run.add(code, reply.code, &self.context.counters.responses);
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
            outbound.push(opaque, reply, self.context.options.serialization);
        }
    }

    fn busy(&self) -> Reply {
        if let Some(held_back) = self.context.warnings.busy.allow() {
            tracing::warn!(peer = %self.peer, held_back, "too many requests in flight: answered SYSTEM_BUSY");
        }
        Reply::busy()
    }

    fn send_to_worker(&mut self, task: Task) {
        let (tasks, _) = self.worker.get_or_insert_with(|| {
            let (tasks, from_connection) = mpsc::unbounded_channel();
            let connection = self.to_self.clone();
            let budgets = Arc::clone(self.context.service.budgets());
            let counters = Arc::clone(&self.context.counters);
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

/// At the default log level, a request costs only this comparison and creates no span.
fn logs_requests() -> bool {
    LevelFilter::current() >= LevelFilter::DEBUG
}

#[cold]
fn enter_span(session: &Session, command: &RemotingCommand) -> EnteredSpan {
    tracing::debug_span!("request", peer = %session.peer, code = command.code, opaque = command.opaque)
        .entered()
}
