//! `GET /api/v1/kv`: all KV entries.

use super::error::ApiError;
use super::replies;
use crate::api::{Freshness, KvQuery};
use crate::node::RunningNode;
use axum::extract::{Query, State};
use axum::response::Response;
use serde::{Serialize, Serializer};
use storage::RouteInfo;
use storage::limits::json_bytes_max;

/// The braces and separators around a namespace's entries.
const PUNCTUATION_BYTES: usize = 4;

pub(super) async fn all(
    State(running): State<RunningNode>,
    Query(freshness): Query<Freshness>,
    Query(KvQuery { namespaces_only }): Query<KvQuery>,
) -> Result<Response, ApiError> {
    let table = freshness.table(&running).await?;
    let entry_bytes = |namespace: &str| if namespaces_only { 0 } else { table.kv_namespace_bytes(namespace) };
    let sizes =
        table.kv_namespaces().map(|(name, _)| json_bytes_max(name) + entry_bytes(name) + PUNCTUATION_BYTES);
    let bytes_max = sizes.sum::<usize>() + PUNCTUATION_BYTES;
    replies::precharged_json(&running, bytes_max, move |out| {
        let entries = |namespace| Entries((!namespaces_only).then_some((&*table, namespace)));
        let namespaces = table.kv_namespaces().map(|(name, _)| (name, entries(name)));
        serde_json::Serializer::new(out).collect_map(namespaces)
    })
    .await
}

/// The entries of a namespace, without a copy. Null values are omitted, as in every other list.
struct Entries<'a>(Option<(&'a RouteInfo, &'a str)>);

impl Serialize for Entries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let entries =
            self.0.and_then(|(table, namespace)| table.kv_namespace(namespace)).into_iter().flatten();
        serializer.collect_map(entries.filter_map(|(key, value)| Some((key, value.as_ref()?))))
    }
}
