//! Learns from the leader what a body means, so that a large body is parsed once per cluster rather than once per
//! node.
//!
//! A broker sends the same bytes to all nodes. If they change the table, the leader's entry brings their digest, so
//! a follower first waits for that. Otherwise it asks. Whether a body is a no-op at a group version depends only on
//! the log, so one node's finding holds on all nodes, even after a leader change. A node that gets no answer
//! parses the body itself.

use super::digest_cache::DigestCache;
use super::kept_topics::KeptTopics;
use crate::peer_messages::DIGEST_CHANNEL;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft::{Node, NodeId, PeerMessages};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::route_info::BrokerKey;
use storage::{Position, format};
use tokio::time::{Instant, sleep, timeout};

/// How long a follower waits for the leader to receive and commit its own copy of a body.
const ENTRY_WAIT: Duration = Duration::from_millis(10);
/// How often the leader polls a body in progress. One that changes nothing ends without an entry.
const POLL_EVERY: Duration = Duration::from_millis(10);
/// The maximum time that the leader holds a query. The follower then asks again, if the leader is unchanged.
const HOLD_MAX: Duration = Duration::from_millis(100);
/// The timeout for one query. Waiting longer for the leader would save no time.
const QUERY_TIMEOUT: Duration = Duration::from_millis(350);

/// A follower's query. The order of its fields is part of the peer protocol.
#[derive(Debug, Serialize, Deserialize)]
struct DigestQuery {
    digest: u128,
    broker: BrokerKey,
}

/// The reply to a [`DigestQuery`]. New variants go at the end.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
enum DigestStatus {
    Unknown,
    /// The node is parsing or proposing the body.
    InProgress,
    /// The body changes nothing at this group version.
    Unchanged(Position),
}

/// Answers digest queries from other nodes.
struct DigestQueryHandler {
    /// Weak, because the node owns its handlers.
    node: Weak<Node>,
    cache: Arc<DigestCache>,
    kept_topics: Arc<KeptTopics>,
}

/// Registers the handler for digest queries.
pub(super) fn register_handler(node: &Arc<Node>, cache: Arc<DigestCache>, kept_topics: Arc<KeptTopics>) {
    let handler = DigestQueryHandler { node: Arc::downgrade(node), cache, kept_topics };
    node.answer_channel(DIGEST_CHANNEL, Arc::new(handler));
}

impl PeerMessages for DigestQueryHandler {
    fn handle(&self, _: NodeId, message: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            let answer =
                match (self.node.upgrade(), format::decode::<DigestQuery>("digest question", &message)) {
                    // The follower can only report kept topics that it has found itself.
                    (Some(node), Ok(query)) if self.kept_topics.has_any(&node.table(), &query.broker) => {
                        DigestStatus::Unknown
                    }
                    (Some(node), Ok(query)) => hold(&node, &self.cache, query).await,
                    _ => DigestStatus::Unknown,
                };
            format::encode("digest answer", &answer).unwrap_or_default().into()
        })
    }
}

/// Delays the reply while the matching registration body is being parsed and applied.
async fn hold(node: &Node, cache: &DigestCache, DigestQuery { digest, broker }: DigestQuery) -> DigestStatus {
    let mut applied = node.applied();
    let asked = Instant::now();
    loop {
        // The order matters: a digest is cached before it stops being in progress.
        let in_progress = cache.is_in_progress(digest);
        let table = node.table();
        if let Some(version) = cache.unchanged_by(&table, &broker, digest) {
            return DigestStatus::Unchanged(version);
        }
        drop(table);
        if !in_progress {
            return DigestStatus::Unknown;
        }
        if asked.elapsed() >= HOLD_MAX {
            return DigestStatus::InProgress;
        }
        let _ = timeout(POLL_EVERY, applied.changed()).await;
    }
}

/// On a follower, waits briefly for an entry after which `known_at` returns a group version.
pub(super) async fn await_entry(node: &Node, known_at: impl Fn() -> Option<Position>) -> Option<Position> {
    node.other_leader()?;
    let mut applied = node.applied();
    let known = async {
        loop {
            if let Some(version) = known_at() {
                return Some(version);
            }
            applied.changed().await.ok()?;
        }
    };
    timeout(ENTRY_WAIT, known).await.ok()?
}

/// Returns a group version at which the body is a no-op, if another node is the leader and finds one before
/// the deadline.
pub(super) async fn ask(
    node: &Node,
    broker: &BrokerKey,
    digest: u128,
    deadline: Instant,
) -> Option<Position> {
    let query = DigestQuery { digest, broker: broker.clone() };
    let began = Instant::now();
    while Instant::now() < deadline {
        let leader = node.other_leader()?;
        let query = format::encode("digest question", &query).ok()?;
        let answer = node.message(leader, DIGEST_CHANNEL, query.into(), Instant::now() + QUERY_TIMEOUT);
        match format::decode("digest answer", &answer.await.ok()?).ok()? {
            DigestStatus::Unchanged(version) => return Some(version),
            DigestStatus::Unknown => return None,
            // The leader is busy, so back off in proportion to the time spent waiting.
            DigestStatus::InProgress => sleep(began.elapsed() / 4).await,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unanswerable_query_gets_unknown() {
        let handler =
            DigestQueryHandler { node: Weak::new(), cache: Arc::default(), kept_topics: Arc::default() };
        for message in [&b""[..], b"\x09", b"\x01\x07\x01c\x01a"] {
            let answer = handler.handle(2, Bytes::from_static(message)).await;
            assert_eq!(format::decode::<DigestStatus>("answer", &answer).unwrap(), DigestStatus::Unknown);
        }
    }

    /// These bytes must not change, because different versions communicate during an upgrade.
    #[test]
    fn golden_bytes() {
        let query = DigestQuery { digest: 7, broker: BrokerKey { cluster: "c".into(), address: "a".into() } };
        assert_eq!(format::encode("question", &query).unwrap(), b"\x01\x07\x01c\x01a");
        let at = Position { index: 5, number: 1 };
        let answers = [DigestStatus::Unknown, DigestStatus::InProgress, DigestStatus::Unchanged(at)];
        let encoded = answers.map(|answer| format::encode("answer", &answer).unwrap());
        assert_eq!(encoded, [&[1, 0][..], &[1, 1], &[1, 2, 5, 1]]);
    }
}
