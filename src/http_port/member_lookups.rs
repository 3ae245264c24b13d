//! Queries about another member's routes and audit log.

use super::lists::Lookup;
use crate::node::RunningNode;
use crate::peer_messages::SLOW_QUERY_CHANNEL;
use bytes::Bytes;
use raft::NodeId;
use serde_json::Value;
use tokio::time::Instant;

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
    let answer = raft::util::report(move || lookup.answer(&running)).await;
    answer.map_err(LookupError::unavailable)
}

/// Answers another member's lookup. Returns `None` if this build does not understand it.
pub(crate) async fn answer_lookup(running: RunningNode, message: Bytes) -> Option<Vec<u8>> {
    let lookup = serde_json::from_slice(&message).ok()?;
    serde_json::to_vec(&look_up_here(&running, lookup).await.ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::parse_answer;

    #[test]
    fn empty_answer_of_an_older_build_has_the_code_that_the_page_expects() {
        assert_eq!(parse_answer(b"").unwrap_err().code, "unsupported");
    }
}
