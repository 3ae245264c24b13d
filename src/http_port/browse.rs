//! The endpoints for browsing the tables. A node responds from its local state, ready or not, and reports its
//! revision: a lagging node's own view is exactly what an operator wants to see.

use super::lists::{self, Lookup};
use super::serve::Serve;
use super::{clients, member_lookups, replies};
use crate::api::{MemberAnswer, routes};
use crate::namesrv::handlers::NodeSettings;
use crate::node::RunningNode;
use crate::security::access::Credential;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::{Extension, Router};
use raft::Node;
use raft::util::join_all;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use storage::RouteInfo;
use tokio::time::Instant;

/// Timeout for the members' responses.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn router(running: RunningNode, own: NodeSettings) -> Router {
    let one = |running: RunningNode, lookup: Lookup| {
        read_local(running.node.clone(), move |_| lookup.answer(&running))
    };
    Router::new()
        .serve(&routes::REQUESTS, |State(running), Extension(caller), Query(query)| {
            all(running, Lookup::Requests(query), caller)
        })
        .serve(&routes::CLIENTS, async |State(running), Extension(caller), Query(query)| {
            let deadline = Instant::now() + RESPONSE_TIMEOUT;
            let answers = ask_all(&running, &Lookup::Clients(query), &caller, deadline).await;
            replies::json(|| clients::page(answers)).await
        })
        .serve(&routes::CHANGES, |State(running): State<RunningNode>, Query(query)| {
            read_local(running.node, move |table| lists::changes(table, &query))
        })
        .serve(&routes::KV_ENTRIES, |State(running): State<RunningNode>, Query(query)| {
            read_local(running.node, move |table| lists::kv(table, &query))
        })
        .serve(&routes::TOPICS, move |State(running), Query(query)| one(running, Lookup::Topics(query)))
        .serve(&routes::LOST_TOPICS, |State(running): State<RunningNode>, Query(query)| {
            read_local(running.node.clone(), move |table| {
                lists::lost_topics(table, &running.routeless(table), &query)
            })
        })
        .serve(&routes::ROUTE, move |State(running), Query(query)| one(running, Lookup::Route(query)))
        .serve(&routes::CLUSTER_TOPICS, |State(running), Extension(caller), Query(query)| {
            all(running, Lookup::Topics(query), caller)
        })
        .serve(&routes::CLUSTER_ROUTE, |State(running), Extension(caller), Query(query)| {
            all(running, Lookup::Route(query), caller)
        })
        .serve(&routes::SETTINGS, move |State(running): State<RunningNode>| {
            read_local(running.node, move |table| super::settings::list(table, &own))
        })
        .with_state(running)
}

/// Reads the local tables on a background thread: a search scans a whole table, and must not delay lookups.
async fn read_local<T: Serialize>(
    node: Node,
    read: impl FnOnce(&RouteInfo) -> T + Send + 'static,
) -> Response {
    replies::json(move || read(&node.table())).await
}

/// Queries all members concurrently.
async fn all(running: RunningNode, lookup: Lookup, caller: Credential) -> Response {
    let answers = ask_all(&running, &lookup, &caller, Instant::now() + RESPONSE_TIMEOUT).await;
    replies::json(|| answers).await
}

pub(super) async fn ask_all(
    running: &RunningNode,
    lookup: &Lookup,
    caller: &Credential,
    deadline: Instant,
) -> Vec<MemberAnswer<Value>> {
    let status = running.node.status();
    let ids: BTreeSet<_> = status.members.iter().map(|m| m.member.id).chain([status.node_id]).collect();
    let ask = |id| async move {
        let answer = if id == status.node_id {
            member_lookups::look_up_here(running, lookup.clone()).await
        } else {
            member_lookups::look_up(running, id, (lookup, caller), deadline).await
        };
        match answer {
            Ok(answer) => MemberAnswer { id, answer: Some(answer), code: None, error: None },
            Err(error) => {
                MemberAnswer { id, answer: None, code: Some(error.code.into()), error: Some(error.message) }
            }
        }
    };
    join_all(ids.into_iter().map(ask)).await
}
