//! Ends a registration: its reply, and the record, counters and logs that go with it.

use super::{Conclusion, PendingRegistration};
use crate::controller;
use crate::namesrv::event_log::describe_conflict;
use crate::namesrv::handlers::{ReplyShape, broker, replies};
use crate::namesrv::service::accepted::AcceptedRegistration;
use crate::namesrv::service::reader::charged;
use crate::namesrv::service::registration::parsed::ParsedRegistration;
use crate::namesrv::service::{Progress, with_revision};
use crate::remoting::protocol::Reply;
use crate::remoting::wire::codes::{request, result};
use crate::security::access::{self, AuditedRequest};
use storage::command::{MASTER_ID, Name};
use storage::deliberate_bug::Bug;
use storage::outcome::ConflictKind;
use storage::route_info::BrokerLiveInfo;
use storage::{Outcome, RouteInfo};

impl PendingRegistration {
    /// Replies with success. The table contains the registration at `revision`.
    pub(super) fn accept(mut self, revision: u64) -> Progress {
        if self.registrar.addresses.check(self.received.broker(), &self.received.key().address) {
            self.registrar.counters.implausible_addresses.add_one();
        }
        if self.has_changed || self.unknown.is_some() {
            self.audit_change();
        }
        self.registrar.conflicts.accepted(self.received.key());
        let table = self.registrar.table();
        if !self.conclusion.is_late {
            self.record_kept_topics(&table);
        }
        if let Some(live) = table.live(self.received.key()).filter(|_| !self.conclusion.is_late) {
            self.record_accepted(live, revision);
        }
        if self.received.is_of_master() && !self.conclusion.is_late {
            let (broker, address) = (self.received.broker(), &self.received.key().address);
            self.registrar.controller.note_registered_role(
                &table,
                broker,
                address,
                controller::RegisteredRole::Master,
            );
        }
        let key = self.received.key();
        let reply = match self.registrar.controller.source_for(&table, self.received.broker(), &key.address) {
            Some(source) => broker::registered_without_master(&table).with("haServerAddr", &source),
            None => broker::registered(&table, key),
        };
        let reply = charged(reply, &self.registrar.budgets);
        let reply = with_revision(reply, self.options, Some(revision));
        self.finish(reply)
    }

    fn record_kept_topics(&self, table: &RouteInfo) {
        let (key, Conclusion { kept, tally, data_version, .. }) = (self.received.key(), &self.conclusion);
        if let Some(kept) = kept {
            self.registrar.controller.note_unlisted(table, self.received.broker(), &key.address, kept);
            self.registrar.kept_topics.set(table, key, *data_version, kept);
        } else if let Some(tally) = tally {
            self.registrar.kept_topics.renew(table, key, *data_version, tally);
        }
    }

    fn record_accepted(&mut self, live: &BrokerLiveInfo, revision: u64) {
        let (key, digest) = (self.received.key(), self.received.digest());
        let Conclusion { topic_check, tally, .. } = std::mem::take(&mut self.conclusion);
        // A broker sends the same bytes twice in a row only with all of its topics.
        let is_whole =
            topic_check.lists_all || self.sender.last_accepted(key).is_some_and(|last| last.digest == digest);
        let is_settled = (is_whole && !topic_check.leave_doubt() && !self.has_restored_topic)
            || (Bug::SecondTableIsIgnored.is_on() && topic_check.mismatch.is_some() && self.was_settled);
        let state_version = Some(live.data_version.state_version);
        let last = AcceptedRegistration {
            number: self.sender.number,
            id: live.id,
            state_version,
            revision,
            digest,
            is_settled,
        };
        // Release the old tally's charge first.
        self.tally = None;
        let tally =
            tally.filter(|_| !is_settled).and_then(|tally| tally.charged(&self.registrar.tallied_names));
        self.sender.session.record_accepted(key, last, tally);
    }

    pub(super) fn refused_by_table(self, outcome: &Outcome, parsed: &ParsedRegistration) -> Progress {
        if *outcome == Outcome::Outdated {
            let sent = parsed.registration();
            if sent.id == MASTER_ID
                && let Some(why) =
                    self.registrar.controller.explain_rejected_master(&sent.broker, &sent.address)
            {
                return self.refuse(Reply::error(why));
            }
            if sent.id != MASTER_ID {
                let (table, slave) = (self.registrar.table(), controller::RegisteredRole::Slave);
                self.registrar.controller.note_registered_role(&table, &sent.broker, &sent.address, slave);
            }
            self.registrar.counters.outdated.add_one();
            self.log_holder(parsed.registration().id);
            let reply = broker::registered_without_master(&self.registrar.table());
            let reply = charged(reply, &self.registrar.budgets);
            return self.finish(reply);
        }
        self.refuse(replies::of_outcome(outcome, ReplyShape::Registration))
    }

    /// Logs which broker holds the id that this registration failed to claim.
    fn log_holder(&self, id: i64) {
        let broker = self.received.broker();
        let claimant = &self.received.key().address;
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
        if self.conclusion.is_late && !self.sender.is_oneway {
            self.sender.session.accepted().answer_late(self.received.key(), self.sender.number);
        }
        let unknown = self.unknown.filter(|_| reply.code != result::SUCCESS);
        Progress::Done(unknown.map_or(reply, |error| replies::of_failed_write(&error)))
    }

    /// Audits a successful change, since only this code can tell it from a heartbeat. The server audits
    /// failures.
    fn audit_change(&self) {
        let user = self.sender.user.as_deref().unwrap_or_default();
        let code = request::REGISTER_BROKER.to_string();
        let request =
            AuditedRequest::new(user, Name::clone(&self.sender.session.peer), &code, self.received.broker());
        self.registrar.audit.record(request, access::Verdict::Allowed, result::SUCCESS, "");
    }
}
