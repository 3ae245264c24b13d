//! The HTTP port: health, readiness, metrics and the JSON API. For operators and their tools; clients and brokers need
//! it only if they fetch their list of nameservers here.
//!
//! [`server`] takes connections within the [`places`] that there are, [`routes`] answers their requests.

mod address_server;
pub mod api;
mod backup;
mod cluster;
pub(crate) mod drain;
pub mod history;
pub(crate) mod member_status;
mod metrics;
mod places;
mod routes;
mod server;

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
    tokio::join!(disk.follow(config.data), server::run(listener, routes::router(running, metrics), places));
}
