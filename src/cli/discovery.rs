//! Finds the other members of a cluster from one address.
//!
//! The members' published addresses may be unreachable from here, or lead to another cluster, as a loopback
//! address does. Discovery therefore never fails a command, and gets only a fraction of its timeout.

use super::http::{self, Located};
use super::target::{HTTP_SCHEME, Target};
use crate::api::{NodeView, routes};
use futures_util::future::select_ok;
use hyper::StatusCode;
use raft::util::join_all;
use std::time::Duration;
use tokio::time::timeout;

/// Limits each step of the discovery. A longer `--timeout-ms` applies only to the addresses that the user gave.
const STEP_TIMEOUT_MAX: Duration = Duration::from_secs(5);

/// Flags of the commands that discover members.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct Discovery {
    /// Use only the given address; by default, a single address stands for all members of its cluster
    #[arg(long)]
    no_discover: bool,
}

impl Discovery {
    /// A list of addresses is used as given.
    pub(super) fn is_enabled(self, target: &Target) -> bool {
        !self.no_discover && target.addresses().len() == 1
    }
}

/// The timeout for one step of the discovery, or for a request to a discovered member.
pub(super) fn step_timeout(target: &Target) -> Duration {
    (target.timeout() / 3).min(STEP_TIMEOUT_MAX)
}

/// Returns the RocketMQ addresses of the node's fellow members. Unlike [`Members::ask`], this does not wait for
/// a member that hangs.
pub(super) async fn other_client_addresses(node: &Located, target: &Target) -> Vec<String> {
    let sent = http::read(&node.http, &routes::NAMESERVERS.request(&()), step_timeout(target)).await;
    let Some(list) = sent.ok().filter(|response| response.status == StatusCode::OK) else {
        return Vec::new();
    };
    let mut addresses = crate::config::parse_nameservers(&list.body).unwrap_or_default();
    addresses.retain(|address| {
        node.status.client_address.as_ref() != Some(address) && !target.addresses().contains(address)
    });
    addresses
}

/// The members that a long-running command can fail over to.
#[derive(Debug, Default)]
pub(super) struct Members {
    cluster_id: Option<String>,
    /// For each member, the addresses that may lead to its HTTP port.
    addresses: Vec<Vec<String>>,
}

impl Members {
    /// Returns the members in a cluster view; `None` if it names no cluster.
    pub(super) fn of(nodes: &[NodeView]) -> Option<Self> {
        let cluster_id = nodes.iter().find_map(|node| node.status.as_ref()?.cluster_id.clone())?;
        let addresses = |node: &NodeView| {
            let http = node.http_address.iter().map(|address| format!("{HTTP_SCHEME}{address}"));
            http.chain(node.client_address.clone()).collect::<Vec<_>>()
        };
        let addresses = nodes.iter().map(addresses).filter(|list| !list.is_empty()).collect();
        Some(Self { cluster_id: Some(cluster_id), addresses })
    }

    /// Asks the node at an HTTP address for the members.
    pub(super) async fn ask(http: &str, target: &Target) -> Option<Self> {
        Self::of(&http::cluster_at(http, false, step_timeout(target)).await.ok()?.nodes)
    }

    /// Returns the members that respond now, as addresses for [`http::locate`]. Ready ones come first.
    pub(super) async fn reachable(&self, target: &Target) -> Vec<String> {
        let located = join_all(self.addresses.iter().map(|addresses| self.locate(addresses, target))).await;
        let mut located: Vec<Located> = located.into_iter().flatten().collect();
        located.sort_by_key(|node| (!node.status.ready, node.status.stale));
        located.iter().map(|node| format!("{HTTP_SCHEME}{}", node.http)).collect()
    }

    async fn locate(&self, addresses: &[String], target: &Target) -> Option<Located> {
        let attempts = addresses.iter().map(|address| {
            Box::pin(async move {
                let node = http::locate(address, target.timeout()).await.map_err(drop)?;
                if node.status.cluster_id == self.cluster_id { Ok(node) } else { Err(()) }
            })
        });
        let (node, _) = timeout(step_timeout(target), select_ok(attempts)).await.ok()?.ok()?;
        Some(node)
    }
}
