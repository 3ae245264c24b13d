//! Asks the leader about a body digest, so that a large body is parsed once in the cluster and not once at each node.
//!
//! A broker sends the same bytes to all nodes. That a body changes nothing at a group version follows from the log alone,
//! so what one node has found out holds at all, whichever node leads by now. Without an answer a node parses the body.

use super::digest_cache::DigestCache;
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

/// The leader waits so long for its own copy of a body, and looks at a body in progress this often.
const COPY_WITHIN: Duration = Duration::from_millis(10);
/// The leader holds a question no longer. Then it is asked again, if it still leads.
const HOLD_MAX: Duration = Duration::from_millis(100);
/// For one answer. A leader that takes longer saves no time.
const ANSWER_WITHIN: Duration = Duration::from_millis(350);

/// What a node asks. The digest comes first: its encoding begins with no format number of liveness, which takes this
/// channel's messages on nodes that know only cluster version 1.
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
    /// The same; only older builds send it.
    Applied(Position),
}

/// Answers the questions of other nodes.
struct DigestQuestions {
    /// Weak, since the node holds its handlers.
    node: Weak<Node>,
    cache: Arc<DigestCache>,
}

/// The node answers questions from now on.
pub(super) fn answer_at(node: &Arc<Node>, cache: Arc<DigestCache>) {
    node.answer_channel(DIGEST_CHANNEL, Arc::new(DigestQuestions { node: Arc::downgrade(node), cache }));
}

impl PeerMessages for DigestQuestions {
    fn handle(&self, _: NodeId, message: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            let answer = match (self.node.upgrade(), format::decode("digest question", &message)) {
                (Some(node), Ok(question)) => hold(&node, &self.cache, question).await,
                _ => Answer::Unknown,
            };
            format::encode("digest answer", &answer).unwrap_or_default().into()
        })
    }
}

/// Holds a question while its body is on its way into the table.
async fn hold(node: &Node, cache: &DigestCache, Question { digest, broker }: Question) -> Answer {
    let (mut applied, asked) = (node.applied(), Instant::now());
    loop {
        // In this order: a digest gets into the cache before its registration ends.
        let (in_progress, table) = (cache.is_in_progress(digest), node.table());
        if let Some(version) = cache.unchanged_by(&table, &broker, digest) {
            return Answer::Unchanged(version);
        }
        drop(table);
        match (in_progress, asked.elapsed()) {
            (true, held) if held >= HOLD_MAX => return Answer::InProgress,
            (false, held) if held >= COPY_WITHIN => return Answer::Unknown,
            _ => drop(timeout(COPY_WITHIN, applied.changed()).await),
        }
    }
}

/// A group version at which a body changes nothing, if another node that leads knows one by the deadline.
pub(super) async fn ask(
    node: &Node,
    broker: &BrokerKey,
    digest: u128,
    deadline: Instant,
) -> Option<Position> {
    let (question, began) = (Question { digest, broker: broker.clone() }, Instant::now());
    while Instant::now() < deadline {
        let (leader, question) = (node.other_leader()?, format::encode("digest question", &question).ok()?);
        let answer = node.message(leader, DIGEST_CHANNEL, question.into(), Instant::now() + ANSWER_WITHIN);
        match format::decode("digest answer", &answer.await.ok()?).ok()? {
            Answer::Unchanged(version) | Answer::Applied(version) => return Some(version),
            Answer::Unknown => return None,
            // The leader is busy: the longer it takes, the less often it is asked.
            Answer::InProgress => sleep(began.elapsed() / 4).await,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_question_that_cannot_be_answered_leaves_the_body_to_its_sender() {
        let questions = DigestQuestions { node: Weak::new(), cache: Arc::default() };
        for message in [&b""[..], b"\x09", b"\x01\x07\x01c\x01a"] {
            let answer = questions.handle(2, Bytes::from_static(message)).await;
            assert_eq!(format::decode::<Answer>("answer", &answer).unwrap(), Answer::Unknown);
        }
    }

    /// Nodes of two builds talk to each other during an upgrade: these bytes must not change.
    #[test]
    fn golden_bytes() {
        let question = Question { digest: 7, broker: BrokerKey { cluster: "c".into(), address: "a".into() } };
        assert_eq!(format::encode("question", &question).unwrap(), b"\x01\x07\x01c\x01a");
        let at = Position { index: 5, number: 1 };
        let answers = [Answer::Unknown, Answer::InProgress, Answer::Unchanged(at), Answer::Applied(at)];
        let encoded = answers.map(|answer| format::encode("answer", &answer).unwrap());
        assert_eq!(encoded, [&[1, 0][..], &[1, 1], &[1, 2, 5, 1], &[1, 3, 5, 1]]);
    }
}
