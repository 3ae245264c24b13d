//! The audit log of refused and mutating requests, written to the log and kept in memory.
//!
//! It is not replicated, because a refusal must not cost a Raft entry. Each verdict has separate rings and
//! log rate limits for changes and for reads, so that a flood of unauthenticated reads cannot hide a change
//! or an attempted one.

use super::{Proof, SecretUses, access_key, is_change};
use crate::limits::AUDIT_RECORDS_MAX;
use crate::remoting::wire::RemotingCommand;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::runtime::Runtime;
use tokio::time::Instant;

/// Maximum length of a text field in a record.
const TEXT_BYTES_MAX: usize = 200;
/// Maximum log lines per ring in an interval.
const LINES_MAX: (u32, Duration) = (100, Duration::from_secs(10));
/// The same for all unsigned requests that `aclMode=warn` admits, which every client sends until it has a user.
const UNSIGNED_LINES_MAX: (u32, Duration) = (1, Duration::from_secs(60));
/// The header fields that identify a request's subject. KV and setting values are deliberately excluded.
const SUBJECT_FIELDS: [&str; 7] = ["operation", "mode", "subject", "topic", "brokerName", "namespace", "key"];

/// The outcome of the access check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub enum Verdict {
    /// The request was allowed. It may still have failed.
    Allowed,
    /// The request was refused.
    Refused,
    /// The request was allowed only because of `aclMode=warn`.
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
    /// An empty `user` means no user.
    pub(crate) fn new(user: &str, peer: Name, code: &str, about: &str) -> Self {
        Self {
            user: shortened(user),
            peer,
            code: shortened(code),
            about: shortened(about),
            is_read: matches!(code, "GET" | "HEAD"),
        }
    }

    /// Describes a request on the RocketMQ port. An unverified access key gets a `?` suffix, which no real
    /// key has.
    pub(crate) fn of(command: &RemotingCommand, peer: &Name, user: Option<&Name>) -> Self {
        let claimed = || access_key(command).map(|key| claimed_name(key) + "?");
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

/// A request on the RocketMQ or HTTP port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AuditRecord"))]
pub struct RequestRecord {
    /// Wall-clock time on the node, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// The access key (with a `?` suffix if unverified), the token name, or empty.
    pub user: String,
    /// `ip:port` of the sender.
    pub peer: Name,
    /// The request code, or the HTTP method.
    pub code: String,
    /// The topic, broker name or KV key, or the HTTP path.
    pub about: String,
    /// `wouldBeRefused` means that only `aclMode=warn` allowed it.
    pub verdict: Verdict,
    /// The result code, or the HTTP status. For `wouldBeRefused`: what the request would get.
    pub result: i32,
    /// The reason for a failure.
    pub remark: String,
}

/// A filter for audit records.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct AuditQuery {
    /// A substring of the user, the peer or the subject.
    pub about: String,
    /// Selects requests that were or would be refused, instead of allowed ones.
    pub refused: bool,
    /// Returns only this many of the newest records; all if absent.
    pub limit: Option<usize>,
}

/// This node's audit records since startup.
pub struct AuditLog {
    rings: [[Mutex<Ring>; 2]; 3],
    unsigned_lines: Mutex<LineCount>,
    pub(crate) secret_uses: SecretUses,
    runtime: Arc<dyn Runtime>,
}

#[derive(Default)]
struct Ring {
    records: VecDeque<RequestRecord>,
    total: u64,
    lines: LineCount,
}

#[derive(Default)]
struct LineCount {
    /// The end of the current interval, and the lines logged in it.
    lines: Option<(Instant, u32)>,
    held_back: u64,
}

impl LineCount {
    /// If a line may be logged, returns how many were suppressed since the last one.
    fn allow(&mut self, now: Instant, (max, interval): (u32, Duration)) -> Option<u64> {
        self.lines.take_if(|(end, _)| now >= *end);
        let (_, lines) = self.lines.get_or_insert((now + interval, 0));
        if *lines == max {
            self.held_back += 1;
            return None;
        }
        *lines += 1;
        Some(std::mem::take(&mut self.held_back))
    }
}

impl AuditLog {
    pub(crate) fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self {
            rings: Default::default(),
            unsigned_lines: Mutex::default(),
            secret_uses: SecretUses::default(),
            runtime,
        }
    }

    /// Notes that a user has just proven a secret.
    pub(crate) fn note_use(&self, proof: Proof<'_>, table: &RouteInfo) {
        self.secret_uses.note(proof, table, self.runtime.unix_ms());
    }

    pub(crate) fn record(&self, request: AuditedRequest, verdict: Verdict, result: i32, remark: &str) {
        let AuditedRequest { user, peer, code, about, is_read } = request;
        let unix_ms = self.runtime.unix_ms();
        let remark = shortened(remark);
        let mut ring = self.ring(verdict, is_read);
        let held_back = match verdict {
            Verdict::WouldBeRefused if user.is_empty() => {
                self.unsigned_lines.lock().allow(Instant::now(), UNSIGNED_LINES_MAX)
            }
            _ => ring.lines.allow(Instant::now(), LINES_MAX),
        };
        match (held_back, verdict) {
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

    /// Returns the matching records, oldest first.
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

    /// Counts all records with this verdict, including evicted ones.
    pub(crate) fn total(&self, verdict: Verdict) -> u64 {
        [false, true].map(|is_read| self.ring(verdict, is_read).total).iter().sum()
    }

    fn ring(&self, verdict: Verdict, is_read: bool) -> MutexGuard<'_, Ring> {
        self.rings[verdict as usize][usize::from(is_read)].lock()
    }
}

/// Returns an unproven access key for display. What follows a colon may be the secret of a token.
pub(super) fn claimed_name(key: &str) -> String {
    key.split_once(':').map_or_else(|| shortened(key), |(name, _)| shortened(name) + ":…")
}

/// Truncates a peer-controlled string.
fn shortened(text: &str) -> String {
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
        assert_eq!(log.ring(Verdict::Allowed, false).lines.allow(Instant::now(), LINES_MAX), Some(0));
        assert_eq!(
            log.ring(Verdict::Refused, false).lines.allow(Instant::now() + LINES_MAX.1, LINES_MAX),
            Some(2_900)
        );
    }
}
