//! Queries about another member's routes and audit log.

use super::lists::Lookup;
use crate::node::RunningNode;
use crate::peer_messages::SLOW_QUERY_CHANNEL;
use crate::security::access::Credential;
use bytes::Bytes;
use raft::NodeId;
use raft::util::{on_thread, report};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;
use storage::RouteInfo;
use storage::cluster_version::Feature;
use storage::user::Role;
use tokio::time::{Instant, timeout};

/// For a lookup that only leads to a warning.
const PATIENCE: Duration = Duration::from_secs(1);

/// A lookup, and whom it is for. Below cluster version 11 a node sends only the lookup, since 0.3.0 refuses this.
#[derive(Serialize, Deserialize)]
struct Relayed {
    lookup: Lookup,
    caller: Credential,
    /// That of the tables which have admitted the caller.
    revision: u64,
}

impl Relayed {
    /// The later tables decide: a member that lags has not heard of a new user.
    fn is_admitted(&self, running: &RunningNode, table: &RouteInfo) -> bool {
        let is_admitted_here = match self.lookup {
            Lookup::Topics(_) | Lookup::Route(_) => running.server.access().lets_read(&self.caller, table),
            Lookup::Requests(_)
            | Lookup::Clients(_)
            | Lookup::TroubledGroups(_)
            | Lookup::SecretUses {}
            | Lookup::Tokens {}
            | Lookup::BrokerClaims {}
            | Lookup::LockedOutClients(..) => self.caller.role(table) == Some(Role::Operator),
        };
        is_admitted_here || self.revision >= table.applied_index()
    }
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
    (lookup, caller): (&Lookup, &Credential),
    deadline: Instant,
) -> Result<Value, LookupError> {
    let table = running.node.table();
    let question = if table.cluster_version().has(Feature::RelayedCallers) {
        serde_json::to_vec(&Relayed {
            lookup: lookup.clone(),
            caller: caller.clone(),
            revision: table.applied_index(),
        })
    } else {
        serde_json::to_vec(lookup)
    };
    drop(table);
    let question = question.map_err(LookupError::unavailable)?;
    let answer = running.node.message(id, SLOW_QUERY_CHANNEL, question.into(), deadline).await;
    parse_answer(&answer.map_err(|error| LookupError::unavailable(error.reason))?)
}

/// An older build sends an empty answer to a query that it cannot parse. A member that refuses the caller sends null.
fn parse_answer(answer: &[u8]) -> Result<Value, LookupError> {
    let (code, message) = match serde_json::from_slice(answer) {
        Ok(Value::Null) => (
            "refused",
            "it has later users or access settings than this node, and does not admit the caller; ask it directly",
        ),
        Ok(answer) => return Ok(answer),
        Err(_) => ("unsupported", "it is stopping, or runs an older build"),
    };
    Err(LookupError { code, message: message.to_owned() })
}

/// Executes a lookup on this node.
pub(super) async fn look_up_here(running: &RunningNode, lookup: Lookup) -> Result<Value, LookupError> {
    let running = running.clone();
    let is_late = |_| LookupError::unavailable("it is too busy, or its disk does not answer");
    // A change of access waits for these, and must work at a node that has no time for reports.
    let answer = match lookup {
        Lookup::BrokerClaims {} => on_thread(move || lookup.answer(&running)).await,
        Lookup::Tokens {} => {
            timeout(PATIENCE, on_thread(move || lookup.answer(&running))).await.map_err(is_late)?
        }
        Lookup::LockedOutClients(..) => {
            timeout(PATIENCE, report(move || lookup.answer(&running))).await.map_err(is_late)?
        }
        _ => report(move || lookup.answer(&running)).await,
    };
    answer.map_err(LookupError::unavailable)
}

/// Answers another member's lookup. Returns `None` if this build does not understand it.
pub(crate) async fn answer_lookup(running: RunningNode, message: Bytes) -> Option<Vec<u8>> {
    let relayed = serde_json::from_slice(&message).ok().or_else(|| {
        // From version 11 on, only a node that lags behind the rise names no caller.
        let is_vouched_for = !running.node.table().cluster_version().has(Feature::RelayedCallers);
        let caller = if is_vouched_for { Credential::OfNode } else { Credential::None };
        Some(Relayed { lookup: serde_json::from_slice(&message).ok()?, caller, revision: 0 })
    })?;
    let answer = look_up_here(&running, relayed.lookup.clone()).await.ok()?;
    // Afterward, so that no later tables have answered than those that judge.
    let is_admitted = relayed.is_admitted(&running, &running.node.table());
    serde_json::to_vec(&is_admitted.then_some(answer)).ok()
}

#[cfg(test)]
mod tests {
    use super::parse_answer;

    #[test]
    fn empty_answer_of_an_older_build_has_the_code_that_the_page_expects() {
        assert_eq!(parse_answer(b"").unwrap_err().code, "unsupported");
    }
}
