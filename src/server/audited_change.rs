//! A changing request on its way into the audit log.

use crate::remoting::protocol::Reply;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::security::access::{AuditLog, AuditedRequest, Verdict, is_change};
use std::sync::Arc;
use storage::command::Name;

/// Waits for the reply.
pub(super) struct AuditedChange {
    log: Arc<AuditLog>,
    request: AuditedRequest,
    is_registration: bool,
}

impl AuditedChange {
    /// `None` for a request that cannot change the tables.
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

    /// Most registrations that succeed are heartbeats; the service records the others.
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
