//! The HTTP port: health, readiness, metrics and the JSON API. For operators and their tools; clients and brokers need
//! it only if they fetch their list of nameservers here.
//!
//! [`server`] takes connections within the [`places`] that there are, [`authorize`] checks tokens,
//! [`routes`] answers their requests; [`page`] is
//! for people and reads [`browse`]; [`watch`] streams changes.

mod address_server;
pub mod api;
pub(crate) mod authorize;
mod backup;
mod browse;
mod cluster;
pub(crate) mod drain;
mod error;
mod freshness;
pub mod history;
mod lists;
pub(crate) mod member_status;
mod metrics;
mod page;
mod places;
mod routes;
mod server;
mod users;
pub(crate) mod watch;

use crate::node::{NodeConfig, RunningNode};
use metrics::{DiskUsage, NodeMetrics};
use places::Places;
use std::sync::Arc;
use tokio::net::TcpListener;

/// Serves HTTP until the task is dropped.
pub(crate) async fn serve(listener: TcpListener, running: RunningNode, config: NodeConfig) {
    let (places, disk) = (Places::new(config.http_connections_max), Arc::new(DiskUsage::default()));
    let metrics = NodeMetrics {
        running: running.clone(),
        places: Arc::clone(&places),
        disk: Arc::clone(&disk),
        state_bytes_max: config.state_bytes_max,
    };
    let authorizer = authorize::Authorizer::new(&config, Arc::clone(&running.service.audit));
    let tls = running.credentials.http.clone();
    let mark_stale = axum::middleware::map_response_with_state(running.node.clone(), freshness::mark_stale);
    let router = routes::router(running.clone(), metrics)
        .merge(watch::router(running.node.clone(), config.http_connections_max))
        .merge(browse::router(running, config.settings))
        .layer(mark_stale)
        .merge(page::router())
        .layer(axum::middleware::from_fn_with_state(authorizer, authorize::check));
    tokio::join!(disk.follow(config.data), server::run(listener, tls, router, places));
}
