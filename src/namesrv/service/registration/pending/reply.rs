//! The end of a registration: its reply, and what is counted and logged of it.

use super::PendingRegistration;
use crate::namesrv::event_log::describe_conflict;
use crate::namesrv::handlers::{ReplyShape, broker, replies};
use crate::namesrv::service::progress::Progress;
use crate::namesrv::service::reader::charged;
use crate::namesrv::service::registration::parsed::ParsedRegistration;
use crate::namesrv::service::revision::with_revision;
use crate::namesrv::service::session::Claim;
use crate::remoting::protocol::Reply;
use crate::remoting::wire::codes::{request, result};
use crate::security::access::{AuditedRequest, Verdict};
use storage::Outcome;
use storage::command::Name;
use storage::outcome::ConflictKind;

impl PendingRegistration {
    /// The table has the registration at this revision.
    pub(super) fn accept(self, revision: u64) -> Progress {
        if self.registrar.addresses.check(self.received.broker(), &self.received.key().address) {
            self.registrar.counters.implausible_addresses.add_one();
        }
        self.registrar.conflicts.accepted(self.received.key());
        let (table, key) = (self.registrar.table(), self.received.key());
        if let Some(live) = table.live(key).filter(|_| !self.is_superseded) {
            let (number, state_version) = (self.sender.number, live.data_version.state_version);
            let claim = Claim { number, id: live.id, state_version, revision };
            self.sender.session.record_claim(key, claim);
        }
        let reply = charged(broker::registered(&table, key), &self.registrar.budgets);
        let reply = with_revision(reply, self.options, Some(revision));
        self.finish(reply)
    }

    pub(super) fn refused_by_table(self, outcome: &Outcome, parsed: &ParsedRegistration) -> Progress {
        if *outcome == Outcome::Outdated {
            self.registrar.counters.outdated.add_one();
            self.log_holder(parsed.registration().id);
            let reply = broker::registration_lost(&self.registrar.table());
            let reply = charged(reply, &self.registrar.budgets);
            return self.finish(reply);
        }
        self.refuse(replies::of_outcome(outcome, ReplyShape::Registration))
    }

    /// Logs the broker that holds the place that this registration did not get.
    fn log_holder(&self, id: i64) {
        let (broker, claimant) = (self.received.broker(), &self.received.key().address);
        let table = self.registrar.table();
        let holder = table.group(broker).and_then(|group| group.address(id)).cloned().unwrap_or_default();
        if self.registrar.conflicts.lost(self.received.key(), &holder) {
            let what = describe_conflict(ConflictKind::StateVersion);
            tracing::warn!(%broker, id, %holder, %claimant, "conflict: {what}");
        }
    }

    pub(super) fn refuse(self, reply: Reply) -> Progress {
        self.registrar.counters.refused.add_one();
        self.finish(reply)
    }

    /// Every registration ends here.
    pub(super) fn finish(self, reply: Reply) -> Progress {
        self.registrar.proposer.record_answer(&self.sender);
        Progress::Done(reply)
    }

    /// Only this place knows that a success was a change and no heartbeat. The server records failures.
    pub(super) fn audit_change(&self) {
        let (user, code) =
            (self.sender.user.as_deref().unwrap_or_default(), request::REGISTER_BROKER.to_string());
        let request =
            AuditedRequest::new(user, Name::clone(&self.sender.session.peer), &code, self.received.broker());
        self.registrar.audit.record(request, Verdict::Allowed, result::SUCCESS, "");
    }
}
