//! HTTP routes and their handlers.

use super::api::Readiness;
use super::freshness::Freshness;
use super::history::{HistoryView, MarkedHistory};
use super::metrics::{self, NodeMetrics};
use super::replies;
use super::{address_server, cluster, controller, drain, fleet, membership, openapi, users};
use crate::namesrv::health::SAMPLE_TOPICS;
use crate::node::RunningNode;
use axum::Json;
use axum::Router;
use axum::extract::{FromRef, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, options, post};
use raft::util::on_thread;
use serde::Deserialize;
use storage::route_info::Section;
use storage::settings::{SettingKind, Settings};

/// State shared by the handlers.
#[derive(Clone)]
struct HttpPort {
    running: RunningNode,
    metrics: NodeMetrics,
}

impl FromRef<HttpPort> for RunningNode {
    fn from_ref(port: &HttpPort) -> Self {
        port.running.clone()
    }
}

pub(super) fn router(running: RunningNode, node_metrics: NodeMetrics) -> Router {
    Router::new()
        // HAProxy checks with OPTIONS, by default on `/`.
        .route("/", options(readyz))
        .route("/livez", get(livez).options(livez))
        .route("/readyz", get(readyz).options(readyz))
        .route("/metrics", get(metrics))
        .route("/api/v1", get(openapi::show))
        .route("/api/v1/openapi.json", get(openapi::show))
        .route("/api/v1/status", get(status))
        .route("/api/v1/cluster", get(cluster::show))
        .route("/api/v1/alerts", post(cluster::acknowledge))
        .route("/api/v1/drain", post(drain::begin).delete(drain::end))
        .route("/rocketmq/", get(address_server::list))
        .route("/rocketmq/{*subgroup}", get(address_server::list))
        .route("/api/v1/brokers", get(fleet::brokers))
        .route("/api/v1/fleet", get(fleet::show))
        .route("/api/v1/views", get(fleet::views))
        .route("/api/v1/controller", get(controller::show))
        .route("/api/v1/controller/elect", post(controller::elect))
        .route("/api/v1/controller/import", post(controller::import))
        .route("/api/v1/controller/maintenance", post(controller::maintain))
        .route("/api/v1/config", get(config))
        .route("/api/v1/log", get(async || crate::node::recent_log::RECENT.text()))
        .route("/api/v1/history", get(history))
        .route("/api/v1/backup", get(super::backup::get))
        .route("/api/v1/backup/schedule", post(super::backup_schedule::report))
        .route("/api/v1/kv", get(super::kv::all))
        .route("/api/v1/users", get(users::list).post(users::change))
        .route("/api/v1/members", post(membership::post_members))
        .route("/api/v1/transfer", post(membership::post_transfer))
        .with_state(HttpPort { running, metrics: node_metrics })
}

/// Reports that the process is running. The check does not depend on a leader: restarting the survivors of a
/// lost majority would not help.
async fn livez() -> &'static str {
    "alive\n"
}

async fn readyz(State(running): State<RunningNode>) -> Response {
    let readiness = Readiness::of(&running);
    if readiness.ready {
        let text =
            if readiness.stale { "ready (without a leader: responses may be stale)\n" } else { "ready\n" };
        return text.into_response();
    }
    let alerts = running.node.status().alerts;
    let reason = if alerts.is_empty() { readiness.reason } else { format!("{}: {alerts}", readiness.reason) };
    not_ready(&Readiness { reason, ..readiness })
}

fn not_ready(readiness: &Readiness) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", readiness.reason)).into_response()
}

async fn metrics(State(port): State<HttpPort>) -> Response {
    let acknowledged = metrics::acknowledged_at_leader(&port.metrics.running).await;
    let text = on_thread(move || port.metrics.text(acknowledged)).await;
    match text.unwrap_or(Err(std::fmt::Error)) {
        Ok(text) => ([(header::CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

#[derive(Debug, Deserialize)]
struct StatusQuery {
    #[serde(default)]
    hash: bool,
}

async fn status(State(running): State<RunningNode>, Query(query): Query<StatusQuery>) -> Response {
    Json(running.status(query.hash).await).into_response()
}

/// Returns the settings that have an effect. Java's other keys are omitted, because some hold passwords.
async fn config(State(running): State<RunningNode>) -> Response {
    let mut cluster = running.node.table().settings().properties();
    cluster.retain(|key, _| Settings::kind(key) == SettingKind::Replicated);
    Json(serde_json::json!({ "node": running.shown_settings, "cluster": cluster })).into_response()
}

/// Default number of records that `/api/v1/history` returns.
const HISTORY_LIMIT: usize = 100;

#[derive(Debug, Deserialize)]
struct HistoryQuery {
    /// A topic, a broker name, or a broker's `ip:port`.
    about: Option<String>,
    /// Or a replicated setting.
    setting: Option<String>,
    /// Or the access key of a user.
    user: Option<String>,
    /// Or the name of an address view.
    view: Option<String>,
    /// Or `admin`, `cluster` or another section.
    section: Option<Section>,
    /// Or a KV entry.
    namespace: Option<String>,
    key: Option<String>,
    limit: Option<usize>,
    /// Lists all lost topics instead of the first few.
    #[serde(default, rename = "allTopics")]
    all_topics: bool,
}

async fn history(State(running): State<RunningNode>, Query(query): Query<HistoryQuery>) -> Response {
    // A lagging node would report existing names as unknown.
    let table = match Freshness::default().table(&running).await {
        Ok(table) => table,
        Err(error) => return error.into_response(),
    };
    let limit = query.limit.unwrap_or(HISTORY_LIMIT);
    let kv = query.namespace.zip(query.key);
    match (query.about, query.setting, query.user, query.view, query.section, kv) {
        (Some(about), None, None, None, None, None) => {
            let seen = fleet::observe(&running).await;
            let names_max = if query.all_topics { usize::MAX } else { SAMPLE_TOPICS };
            replies::json(move || {
                let groups = fleet::groups(&running, &table, &seen);
                MarkedHistory::new(
                    &table,
                    &about,
                    limit,
                    groups,
                    &seen,
                    (&running.routeless(&table), names_max),
                )
            })
            .await
        }
        (None, Some(name), None, None, None, None) => {
            replies::json(move || HistoryView::of_setting(&table, &name, limit)).await
        }
        (None, None, Some(user), None, None, None) => {
            replies::json(move || HistoryView::of_user(&table, &user, limit)).await
        }
        (None, None, None, Some(view), None, None) => {
            replies::json(move || HistoryView::of_view(&table, &view, limit)).await
        }
        (None, None, None, None, Some(section), None) => {
            replies::json(move || HistoryView::of_section(&table, section, limit)).await
        }
        (None, None, None, None, None, Some((namespace, key))) => {
            replies::json(move || HistoryView::of_kv(&table, &namespace, &key, limit)).await
        }
        _ => {
            let usage = "specify one of: about, setting, user, view, section, or namespace and key\n";
            (StatusCode::BAD_REQUEST, usage).into_response()
        }
    }
}
