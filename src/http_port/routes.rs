//! Connects the routes of the API to their handlers.

use super::metrics::{self, NodeMetrics};
use super::replies;
use super::serve::Serve;
use super::{address_server, cluster, controller, drain, fleet, membership, names, users};
use crate::api::{Freshness, HashQuery, HistoryQuery, HistoryView, MarkedHistory, openapi, routes};
use crate::namesrv::health::SAMPLE_TOPICS;
use crate::node::RunningNode;
use crate::node::status::Readiness;
use crate::security::access::Credential;
use axum::extract::{FromRef, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json, Router};
use raft::util::on_thread;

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
        .serve(&routes::CHECK_ROOT, readyz)
        .serve(&routes::LIVE, livez)
        .serve(&routes::CHECK_LIVE, livez)
        .serve(&routes::READY, readyz)
        .serve(&routes::CHECK_READY, readyz)
        .serve(&routes::METRICS, metrics)
        .serve(&routes::NAMESERVERS, address_server::list)
        .serve(&routes::NAMESERVERS_OF_SUBGROUP, address_server::list)
        .serve(&routes::API, document)
        .serve(&routes::OPENAPI, document)
        .serve(&routes::STATUS, status)
        .serve(&routes::CLUSTER, cluster::show)
        .serve(&routes::CONTROLLER, controller::show)
        .serve(&routes::CONFIG, super::settings::config)
        .serve(&routes::BROKERS, fleet::brokers)
        .serve(&routes::FLEET, fleet::show)
        .serve(&routes::VIEWS, fleet::views)
        .serve(&routes::KV, super::kv::all)
        .serve(&routes::HISTORY, history)
        .serve(&routes::BACKUP, super::backup::get)
        .serve(&routes::LOG, async || crate::node::recent_log::RECENT.text())
        .serve(&routes::USERS, users::list)
        .serve(&routes::TOKENS, users::tokens)
        .serve(&routes::IDENTITY, users::identity)
        .serve(&routes::LOCKOUTS, super::lockouts::list)
        .serve(&routes::SET_ACCESS, super::settings::set_access)
        .serve(&routes::CHANGE_USER, users::change)
        .serve(&routes::CHANGE_MEMBERS, membership::post_members)
        .serve(&routes::TRANSFER, membership::post_transfer)
        .serve(&routes::DRAIN, drain::begin)
        .serve(&routes::UNDRAIN, drain::end)
        .serve(&routes::ACKNOWLEDGE, cluster::acknowledge)
        .serve(&routes::REPORT_BACKUP, super::backup_schedule::report)
        .serve(&routes::ELECT, controller::elect)
        .serve(&routes::IMPORT, controller::import)
        .serve(&routes::MAINTAIN, controller::maintain)
        .with_state(HttpPort { running, metrics: node_metrics })
}

async fn document() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "application/json")], openapi::DOCUMENT)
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

async fn status(
    State(running): State<RunningNode>,
    Extension(caller): Extension<Credential>,
    Query(query): Query<HashQuery>,
) -> Response {
    let mut status = running.status(query.hash).await;
    names::withhold_in_status(&running, &caller, &mut status);
    Json(status).into_response()
}

async fn history(State(running): State<RunningNode>, Query(query): Query<HistoryQuery>) -> Response {
    // A lagging node would report existing names as unknown.
    let table = match Freshness::default().table(&running).await {
        Ok(table) => table,
        Err(error) => return error.into_response(),
    };
    let limit = query.limit.unwrap_or(HistoryQuery::LIMIT);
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
