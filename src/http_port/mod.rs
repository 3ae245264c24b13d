//! The HTTP port: health, readiness, metrics and the JSON API. It serves operators and their tools. Clients
//! and brokers need it only if they fetch their nameserver list from it.
//!
//! - [`server`] accepts connections, limited by [`slots`].
//! - [`authorize`] checks tokens and [`host_names`], and [`routes`] handles the requests of [the API](crate::api).
//! - [`names`] keeps topics out of the routes that are open to everyone.
//! - [`replies`] bounds the memory of large responses.
//! - [`page`] is the web page, which reads from [`browse`].
//! - [`watch`] streams changes.

mod address_server;
pub(crate) mod authorize;
pub(crate) mod backup;
mod backup_schedule;
mod browse;
mod changed;
mod clients;
mod cluster;
mod controller;
mod drain;
pub(crate) mod error;
pub(crate) mod fleet;
mod freshness;
mod history;
mod host_names;
mod kv;
mod lists;
mod lockouts;
mod member_lookups;
pub(crate) mod membership;
mod metrics;
mod names;
mod page;
mod replies;
mod retirement;
mod route;
mod routes;
mod serve;
mod server;
mod settings;
mod slots;
mod tokens;
mod users;
pub(crate) mod watch;

pub(crate) use member_lookups::answer_lookup;

use crate::config::NodeConfig;
use crate::node::RunningNode;
use metrics::{DiskUsage, NodeMetrics};
use slots::ConnectionSlots;
use std::sync::Arc;
use tokio::net::TcpListener;

/// Serves HTTP until the task is dropped.
pub(crate) async fn serve(listener: TcpListener, running: RunningNode, config: NodeConfig) {
    let slots = ConnectionSlots::new(config.http_connections_max);
    let disk = Arc::new(DiskUsage::default());
    let metrics = NodeMetrics {
        running: running.clone(),
        slots: Arc::clone(&slots),
        disk: Arc::clone(&disk),
        state_bytes_max: config.state_bytes_max,
    };
    let authorizer = authorize::Authorizer::new(&config, running.clone());
    let tls = running.credentials.http.clone();
    let mark_stale = axum::middleware::map_response_with_state(running.node.clone(), freshness::mark_stale);
    let router = routes::router(running.clone(), metrics)
        .merge(watch::router(running.node.clone(), config.http_connections_max))
        .merge(browse::router(running.clone(), config.settings))
        .layer(axum::middleware::map_response_with_state(running, replies::charge))
        .layer(mark_stale)
        .merge(page::router())
        .fallback(error::not_found)
        .method_not_allowed_fallback(error::method_not_allowed)
        .layer(axum::middleware::from_fn_with_state(authorizer, authorize::check));
    tokio::join!(disk.follow(config.data), server::run(listener, tls, router, slots));
}
