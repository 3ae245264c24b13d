//! Queries between nodes. They use the peer port, which every member can reach and whose handshake authenticates
//! the responder. The HTTP port may listen on loopback only.

use super::running::RunningNode;
use crate::api::StatusView;
use crate::limits::PEER_QUERIES_MAX;
use crate::peer_messages::{MessageKind, QUERY_CHANNEL, REFUSED_BROKERS, status_query};
use crate::security::access::broker_proofs::RefusedBroker;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use raft::util::join_all;
use raft::{NodeId, PeerMessages};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

impl RunningNode {
    /// Fetches the status of another member.
    pub(crate) async fn status_of(
        &self,
        id: NodeId,
        with_hash: bool,
        deadline: Instant,
    ) -> Result<StatusView, String> {
        let (channel, question) = status_query(with_hash);
        let answer = self.node.message(id, channel, Bytes::from_static(question), deadline).await;
        let answer = answer.map_err(|error| error.reason)?;
        serde_json::from_slice(&answer)
            .map_err(|_| "it runs an older build, which answers only if --addr or --http names it".to_owned())
    }

    /// Fetches the brokers that the other members refuse, from those that answer in time.
    pub(crate) async fn refused_elsewhere(&self, deadline: Instant) -> Vec<RefusedBroker> {
        let status = self.node.status();
        let ask = async |id| {
            let question = Bytes::from_static(REFUSED_BROKERS);
            // A message that reaches its own deadline may close the channel, which the controller's surveys share.
            let answer = self.node.message(id, QUERY_CHANNEL, question, deadline + Duration::from_secs(60));
            let answer = timeout_at(deadline, answer).await.ok()?.ok()?;
            serde_json::from_slice::<Vec<RefusedBroker>>(&answer).ok()
        };
        let others = status.members.iter().map(|known| known.member.id).filter(|id| *id != status.node_id);
        join_all(Vec::from_iter(others.map(ask))).await.into_iter().flatten().flatten().collect()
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
    /// Answers queries until the task is dropped. A query that this build does not understand gets an empty answer.
    pub(crate) async fn answer_all<Answer: Future<Output = Option<Vec<u8>>>>(
        mut self,
        running: RunningNode,
        look_up: fn(RunningNode, Bytes) -> Answer,
    ) {
        let running = &running;
        let answer = |question: Question| async move {
            let answer = match MessageKind::of(&question.message) {
                MessageKind::Status { with_hash } => {
                    serde_json::to_vec(&running.status(with_hash).await).ok()
                }
                MessageKind::RefusedBrokers => {
                    serde_json::to_vec(&running.service.broker_proofs.refused(&running.node.table())).ok()
                }
                MessageKind::Lookup => look_up(running.clone(), question.message).await,
                MessageKind::Liveness => None,
            };
            let _ = question.answer.send(answer.unwrap_or_default().into());
        };
        let questions = futures_util::stream::poll_fn(|cx| self.0.poll_recv(cx));
        questions.for_each_concurrent(PEER_QUERIES_MAX, answer).await;
    }
}
