//! The endpoints for browsing the tables. A node responds from its local state, ready or not, and reports its
//! revision: a lagging node's own view is exactly what an operator wants to see.

use super::lists::{self, Lookup};
use super::{member_lookups, replies};
use crate::namesrv::handlers::NodeSettings;
use crate::node::RunningNode;
use axum::Router;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::{MethodRouter, get};
use raft::util::join_all;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use storage::RouteInfo;
use storage::settings::replicated_settings;
use tokio::time::Instant;

/// Timeout for the members' responses.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn router(running: RunningNode, own: NodeSettings) -> Router {
    let one =
        |running: RunningNode, lookup: Lookup| read_local(running.clone(), move |_| lookup.answer(&running));
    Router::new()
        .route("/api/v1/requests", get(|State(running), Query(query)| all(running, Lookup::Requests(query))))
        .route("/api/v1/changes", list(lists::changes))
        .route("/api/v1/kv/entries", list(lists::kv))
        .route("/api/v1/topics", get(move |State(running), Query(query)| one(running, Lookup::Topics(query))))
        .route(
            "/api/v1/topics/lost",
            get(|State(running): State<RunningNode>, Query(query)| {
                read_local(running.clone(), move |table| {
                    lists::lost_topics(table, &running.routeless(table), &query)
                })
            }),
        )
        .route("/api/v1/route", get(move |State(running), Query(query)| one(running, Lookup::Route(query))))
        .route(
            "/api/v1/cluster/topics",
            get(|State(running), Query(query)| all(running, Lookup::Topics(query))),
        )
        .route(
            "/api/v1/cluster/route",
            get(|State(running), Query(query)| all(running, Lookup::Route(query))),
        )
        .route(
            "/api/v1/settings",
            get(move |State(running)| read_local(running, move |table| settings(table, &own))),
        )
        .with_state(running)
}

fn list<Q: DeserializeOwned + Send + 'static>(of: fn(&RouteInfo, &Q) -> Value) -> MethodRouter<RunningNode> {
    get(move |State(running): State<RunningNode>, Query(query): Query<Q>| {
        read_local(running, move |table| of(table, &query))
    })
}

/// Reads the local tables on a background thread: a search scans a whole table, and must not delay lookups.
async fn read_local(
    running: RunningNode,
    read: impl FnOnce(&RouteInfo) -> Value + Send + 'static,
) -> Response {
    replies::json(move || read(&running.node.table())).await
}

/// Queries all members concurrently.
async fn all(running: RunningNode, lookup: Lookup) -> Response {
    let answers = ask_all(&running, &lookup, Instant::now() + RESPONSE_TIMEOUT).await;
    replies::json(|| answers).await
}

pub(super) async fn ask_all(running: &RunningNode, lookup: &Lookup, deadline: Instant) -> Vec<Value> {
    let status = running.node.status();
    let ids: BTreeSet<_> = status.members.iter().map(|m| m.member.id).chain([status.node_id]).collect();
    let ask = |id| async move {
        let answer = if id == status.node_id {
            member_lookups::look_up_here(running, lookup.clone()).await
        } else {
            member_lookups::look_up(running, id, lookup, deadline).await
        };
        answer.map_or_else(
            |error| json!({"id": id, "code": error.code, "error": error.message}),
            |answer| json!({"id": id, "answer": answer}),
        )
    };
    join_all(ids.into_iter().map(ask)).await
}

/// The replicated settings that have an effect, and the node settings that code 319 reports to any client.
fn settings(table: &RouteInfo, own: &NodeSettings) -> Value {
    let now = table.settings().properties();
    let cluster = replicated_settings().map(|setting| {
        let name = setting.name;
        json!({"name": name, "value": now.get(name), "default": setting.default, "help": setting.help})
    });
    let set = own.shown.iter().filter(|(_, value)| !value.is_empty());
    let node = set.map(|(name, value)| json!({"name": name, "value": value}));
    json!({"cluster": cluster.collect::<Value>(), "node": node.collect::<Value>()})
}
