//! The record of refused and changing requests, in the log and in the memory of this node.
//!
//! It is not replicated: a refusal must cost no log entry. Each verdict has a ring and an allowance of log lines for
//! changes, and another for reads, so that clients without credentials hide no change and no attempt at one.

use super::is_change;
use super::signature::ACCESS_KEY;
use crate::limits::AUDIT_RECORDS_MAX;
use crate::remoting::wire::RemotingCommand;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use storage::command::Name;
use storage::runtime::Runtime;
use tokio::time::Instant;

/// Of one text of a record.
const TEXT_BYTES_MAX: usize = 200;
/// Log lines of one ring within [`LINES_INTERVAL`].
const LINES_MAX: u32 = 100;
const LINES_INTERVAL: Duration = Duration::from_secs(10);
/// The fields that name what a request is about. No value of a KV entry or a setting is among them.
const SUBJECT_FIELDS: [&str; 4] = ["topic", "brokerName", "namespace", "key"];

/// What the rules of access said.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// They let it pass; its result says what came of it.
    Allowed,
    /// They refused it.
    Refused,
    /// `aclMode=warn` let it pass.
    WouldBeRefused,
}

impl Verdict {
    pub(crate) const ALL: [Self; 3] = [Self::Allowed, Self::Refused, Self::WouldBeRefused];

    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Refused => "refused",
            Self::WouldBeRefused => "would be refused",
        }
    }
}

/// A request that has no result yet.
#[derive(Debug)]
pub(crate) struct AuditedRequest {
    user: String,
    peer: Name,
    code: String,
    about: String,
    is_read: bool,
}

impl AuditedRequest {
    /// An empty `user` stands for none.
    pub(crate) fn new(user: &str, peer: Name, code: &str, about: &str) -> Self {
        Self {
            user: shortened(user),
            peer,
            code: shortened(code),
            about: shortened(about),
            is_read: matches!(code, "GET" | "HEAD"),
        }
    }

    /// A request at the RocketMQ port. An access key that was not proved gets a `?`, which no real one has.
    pub(crate) fn of(command: &RemotingCommand, peer: &Name, user: Option<&Name>) -> Self {
        let claimed = || command.field(ACCESS_KEY).map(|key| format!("{}?", shortened(key)));
        let about: Vec<_> =
            SUBJECT_FIELDS.iter().filter_map(|key| command.field(key)).map(shortened).collect();
        Self {
            user: user.map(ToString::to_string).or_else(claimed).unwrap_or_default(),
            peer: Name::clone(peer),
            code: command.code.to_string(),
            about: shortened(&about.join("/")),
            is_read: !is_change(command.code),
        }
    }
}

/// An element of `GET /api/v1/requests`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestRecord {
    /// Wall clock of the node, milliseconds since 1970.
    pub unix_ms: u64,
    /// The access key, with a `?` if it was not proved; or the name of the token; or empty.
    pub user: String,
    /// `ip:port` of the sender.
    pub peer: Name,
    /// The request code; at the HTTP port the method.
    pub code: String,
    /// Topic, broker name or KV key; at the HTTP port the path.
    pub about: String,
    /// What the rules of access said.
    pub verdict: Verdict,
    /// The result code, or the HTTP status. For `wouldBeRefused`: what the request would get.
    pub result: i32,
    /// Why, unless it succeeded.
    pub remark: String,
}

/// Which records are wanted.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditQuery {
    /// A part of the user, the peer or the subject.
    pub about: String,
    /// Those that were, or would be, refused; otherwise the allowed ones.
    pub refused: bool,
    /// The newest so many; all if absent.
    pub limit: Option<usize>,
}

/// The records of this node since its start.
pub struct AuditLog {
    rings: [[Mutex<Ring>; 2]; 3],
    runtime: Arc<dyn Runtime>,
}

#[derive(Default)]
struct Ring {
    records: VecDeque<RequestRecord>,
    total: u64,
    /// The end of the current interval, and its lines.
    lines: Option<(Instant, u32)>,
    held_back: u64,
}

impl Ring {
    /// Whether a line may be written now: `Some(lines held back since the last one)`.
    fn allow_line(&mut self, now: Instant) -> Option<u64> {
        self.lines.take_if(|(end, _)| now >= *end);
        let (_, lines) = self.lines.get_or_insert((now + LINES_INTERVAL, 0));
        if *lines == LINES_MAX {
            self.held_back += 1;
            return None;
        }
        *lines += 1;
        Some(std::mem::take(&mut self.held_back))
    }
}

impl AuditLog {
    pub(crate) fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self { rings: Default::default(), runtime }
    }

    pub(crate) fn record(&self, request: AuditedRequest, verdict: Verdict, result: i32, remark: &str) {
        let AuditedRequest { user, peer, code, about, is_read } = request;
        let (unix_ms, remark) = (self.runtime.unix_ms(), shortened(remark));
        let mut ring = self.ring(verdict, is_read);
        match (ring.allow_line(Instant::now()), verdict) {
            (None, _) => {}
            (Some(held_back), Verdict::Allowed) => {
                tracing::info!(user, %peer, %code, about, result, remark, held_back, "audit: allowed");
            }
            (Some(held_back), _) => {
                tracing::warn!(user, %peer, %code, about, result, remark, held_back, "audit: {}", verdict.text());
            }
        }
        if ring.records.len() == AUDIT_RECORDS_MAX {
            ring.records.pop_front();
        }
        ring.total += 1;
        ring.records.push_back(RequestRecord { unix_ms, user, peer, code, about, verdict, result, remark });
    }

    /// Oldest first.
    pub(crate) fn records(&self, query: &AuditQuery) -> Vec<RequestRecord> {
        let is_wanted =
            |r: &&RequestRecord| [&*r.user, &r.peer, &r.about].iter().any(|text| text.contains(&query.about));
        let mut found = Vec::new();
        for verdict in
            Verdict::ALL.into_iter().filter(|verdict| (*verdict != Verdict::Allowed) == query.refused)
        {
            for is_read in [false, true] {
                found.extend(self.ring(verdict, is_read).records.iter().filter(is_wanted).cloned());
            }
        }
        found.sort_by_key(|record| record.unix_ms);
        found.split_off(found.len().saturating_sub(query.limit.unwrap_or(usize::MAX)))
    }

    /// All records of a verdict, those that are no longer kept too.
    pub(crate) fn total(&self, verdict: Verdict) -> u64 {
        [false, true].map(|is_read| self.ring(verdict, is_read).total).iter().sum()
    }

    fn ring(&self, verdict: Verdict, is_read: bool) -> MutexGuard<'_, Ring> {
        self.rings[verdict as usize][usize::from(is_read)].lock()
    }
}

/// The start of a text that a peer chose.
pub(super) fn shortened(text: &str) -> String {
    let (start, rest) = text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX));
    [start, if rest.is_empty() { "" } else { "…" }].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_refusals_is_bounded_and_hides_no_change() {
        let log = AuditLog::new(Arc::new(storage::runtime::SystemRuntime));
        log.record(AuditedRequest::new("ops", "a:1".into(), "216", "t"), Verdict::Allowed, 0, "");
        let long = "ü".repeat(10_000);
        for _ in 0..3 * AUDIT_RECORDS_MAX {
            log.record(AuditedRequest::new(&long, "b:1".into(), "216", &long), Verdict::Refused, 16, &long);
        }
        let refused = log.records(&AuditQuery { refused: true, ..AuditQuery::default() });
        assert_eq!((refused.len(), log.total(Verdict::Refused)), (AUDIT_RECORDS_MAX, 3_000));
        assert!(serde_json::to_vec(&refused).unwrap().len() < 1 << 20);
        assert_eq!(log.records(&AuditQuery::default())[0].user, "ops");
        assert_eq!(log.ring(Verdict::Allowed, false).allow_line(Instant::now()), Some(0));
        assert_eq!(
            log.ring(Verdict::Refused, false).allow_line(Instant::now() + LINES_INTERVAL),
            Some(2_900)
        );
    }
}
