//! Status and route queries between nodes. They use the peer port, which every member can reach and whose
//! handshake authenticates the responder. The HTTP port may listen on loopback only.

use super::api::StatusView;
use super::lists::Lookup;
use crate::limits::PEER_QUERIES_MAX;
use crate::node::RunningNode;
use crate::peer_messages::{MessageKind, SLOW_QUERY_CHANNEL, status_query};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use raft::{NodeId, PeerMessages};
use serde_json::Value;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// Fetches the status of another member.
pub(super) async fn ask(
    running: &RunningNode,
    id: NodeId,
    with_hash: bool,
    deadline: Instant,
) -> Result<StatusView, String> {
    let (channel, question) = status_query(with_hash);
    let answer = running.node.message(id, channel, Bytes::from_static(question), deadline).await;
    let answer = answer.map_err(|error| error.reason)?;
    serde_json::from_slice(&answer)
        .map_err(|_| "it runs an older build, which answers only if --addr or --http names it".to_owned())
}

/// Why a member's part of a response is missing.
pub(super) struct LookupError {
    /// A stable identifier.
    pub(super) code: &'static str,
    pub(super) message: String,
}

impl LookupError {
    fn unavailable(why: impl std::fmt::Display) -> Self {
        Self { code: "unavailable", message: why.to_string() }
    }
}

/// Asks another member about its routes or its audit log.
pub(super) async fn look_up(
    running: &RunningNode,
    id: NodeId,
    lookup: &Lookup,
    deadline: Instant,
) -> Result<Value, LookupError> {
    let question = serde_json::to_vec(lookup).map_err(LookupError::unavailable)?;
    let answer = running.node.message(id, SLOW_QUERY_CHANNEL, question.into(), deadline).await;
    parse_answer(&answer.map_err(|error| LookupError::unavailable(error.reason))?)
}

/// An older build sends an empty answer to a query that it cannot parse.
fn parse_answer(answer: &[u8]) -> Result<Value, LookupError> {
    serde_json::from_slice(answer).map_err(|_| LookupError {
        code: "unsupported",
        message: "it is stopping, or runs an older build".to_owned(),
    })
}

/// Executes a lookup on this node.
pub(super) async fn look_up_here(running: &RunningNode, lookup: Lookup) -> Result<Value, LookupError> {
    let running = running.clone();
    let answer = raft::background(move || lookup.answer(&running)).await;
    answer.map_err(LookupError::unavailable)
}

/// Returns `None` for a query that this build does not understand.
async fn answer_to(running: &RunningNode, message: &[u8]) -> Option<Vec<u8>> {
    match MessageKind::of(message) {
        MessageKind::Status { with_hash } => {
            serde_json::to_vec(&StatusView::of(running, with_hash).await).ok()
        }
        MessageKind::Lookup => {
            let lookup = serde_json::from_slice(message).ok()?;
            serde_json::to_vec(&look_up_here(running, lookup).await.ok()?).ok()
        }
        MessageKind::Liveness => None,
    }
}

struct Question {
    message: Bytes,
    answer: oneshot::Sender<Bytes>,
}

/// Queries from other nodes. The queue moves them off the consensus thread.
pub(crate) struct Questions(mpsc::Receiver<Question>);

/// Returns a handler that routes peer messages by kind, and the queue of messages for this module to answer.
pub(crate) fn dispatcher(liveness: Arc<dyn PeerMessages>) -> (Arc<dyn PeerMessages>, Questions) {
    let (questions, asked) = mpsc::channel(PEER_QUERIES_MAX);
    (Arc::new(Dispatch { liveness, questions }), Questions(asked))
}

struct Dispatch {
    liveness: Arc<dyn PeerMessages>,
    questions: mpsc::Sender<Question>,
}

impl PeerMessages for Dispatch {
    fn handle(&self, from: NodeId, message: Bytes) -> BoxFuture<'_, Bytes> {
        if MessageKind::of(&message) == MessageKind::Liveness {
            return self.liveness.handle(from, message);
        }
        Box::pin(async move {
            let (answer, answered) = oneshot::channel();
            // Fails only if the node has stopped.
            let _ = self.questions.send(Question { message, answer }).await;
            answered.await.unwrap_or_default()
        })
    }
}

impl Questions {
    /// Answers queries until the task is dropped.
    pub(crate) async fn answer_all(mut self, running: RunningNode) {
        let running = &running;
        let answer = |question: Question| async move {
            let answer = answer_to(running, &question.message).await;
            let _ = question.answer.send(answer.unwrap_or_default().into());
        };
        let questions = futures_util::stream::poll_fn(|cx| self.0.poll_recv(cx));
        questions.for_each_concurrent(PEER_QUERIES_MAX, answer).await;
    }
}

#[cfg(test)]
mod tests {
    use super::parse_answer;

    #[test]
    fn empty_answer_of_an_older_build_has_the_code_that_the_page_expects() {
        assert_eq!(parse_answer(b"").unwrap_err().code, "unsupported");
    }
}
