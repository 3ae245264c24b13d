//! Asks the leader about a body digest, so that a large body is parsed once in the cluster and not once at each node.
//!
//! A broker sends the same bytes to all nodes. That a body changes nothing at a group version follows from the log alone,
//! so what one node has found out holds at all, whichever node leads by now. Without an answer a node parses the body.

use super::digest_cache::DigestCache;
use crate::peer_channels;
use bytes::Bytes;
use raft::{Node, NodeId, PeerMessages};
use serde::{Deserialize, Serialize};
use std::pin::Pin;
use std::time::Duration;
use storage::route_info::BrokerKey;
use storage::{Position, format};
use tokio::time::{Instant, sleep};

/// For one answer. A leader that takes longer saves no time.
const ANSWER_WITHIN: Duration = Duration::from_millis(250);
/// Before the first repetition of a question. Later pauses are a quarter of the time that has passed.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// What a node asks. The digest comes first: its encoding begins with no format number of liveness, which takes this
/// channel's messages in older builds.
#[derive(Debug, Serialize, Deserialize)]
struct Question {
    digest: u128,
    broker: BrokerKey,
}

/// New variants go at the end.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Answer {
    Unknown,
    /// The node parses or proposes that body now.
    InProgress,
    /// The body changes nothing at this group version.
    Unchanged(Position),
}

impl PeerMessages for DigestCache {
    fn handle(&self, _: NodeId, message: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        let answer = match format::decode("digest question", &message) {
            // In this order: a digest gets into the cache before its registration ends.
            Ok(Question { digest, .. }) if self.is_in_progress(digest) => Answer::InProgress,
            Ok(Question { digest, broker }) => {
                self.version(&broker, digest).map_or(Answer::Unknown, Answer::Unchanged)
            }
            Err(_) => Answer::Unknown,
        };
        Box::pin(std::future::ready(format::encode("digest answer", &answer).unwrap_or_default().into()))
    }
}

/// A group version at which the body changes nothing, if another node leads and knows one by the deadline.
pub(super) async fn ask(
    node: &Node,
    broker: &BrokerKey,
    digest: u128,
    deadline: Instant,
) -> Option<Position> {
    let question = Question { digest, broker: broker.clone() };
    let (question, began) = (Bytes::from(format::encode("digest question", &question).ok()?), Instant::now());
    while Instant::now() < deadline {
        let answer = node.message(
            node.other_leader()?,
            peer_channels::DIGESTS,
            question.clone(),
            Instant::now() + ANSWER_WITHIN,
        );
        match format::decode("digest answer", &answer.await.ok()?).ok()? {
            Answer::Unchanged(version) => return Some(version),
            Answer::Unknown => return None,
            // The leader does not hold the question: those behind it in the channel would wait too.
            Answer::InProgress => sleep(PAUSE_MIN.max(began.elapsed() / 4)).await,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use storage::RouteInfo;

    /// Nodes of two builds talk to each other during an upgrade: these bytes must not change.
    #[tokio::test]
    async fn a_digest_is_unknown_then_in_progress_then_known() {
        let cache = Arc::new(DigestCache::default());
        let answer = async || cache.handle(2, Bytes::from_static(b"\x01\x07\x01c\x01a")).await.to_vec();
        assert_eq!(answer().await, [1, 0]);
        let copies = [cache.begin(7), cache.begin(7)];
        let broker = BrokerKey { cluster: "c".into(), address: "a".into() };
        cache.insert(&RouteInfo::default(), &broker, (7, 0), Position { index: 5, number: 1 }, None);
        for copy in copies {
            assert_eq!(answer().await, [1, 1]);
            drop(copy);
        }
        assert_eq!(answer().await, [1, 2, 5, 1]);
        assert_eq!(cache.handle(2, Bytes::from_static(b"\x09")).await.to_vec(), [1, 0], "unreadable");
    }
}
