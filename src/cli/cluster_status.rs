//! Collects the cluster's state for `status` and `alerts`. Each target node queries all members, and their
//! views are merged.

use super::Failure;
use super::cause::Cause;
use super::http::{self, Located};
use super::target::{Target, combine_failures, warn_skipped};
use crate::api::{AlertView, ClusterView, HashQuery, NodeView, StatusView, routes};
use raft::AlertCode;
use raft::util::join_all;
use std::cmp::Reverse;
use std::time::Duration;

/// Hashing large tables is slow.
const HASH_TIMEOUT: Duration = Duration::from_secs(30);

/// The parameters of the status request that each node receives.
#[derive(Clone, Copy)]
struct StatusQuery {
    hash: bool,
    timeout: Duration,
}

/// The cluster as the node at one address sees it.
struct ClusterReport<'a> {
    address: &'a str,
    http: String,
    reporter: StatusView,
    nodes: Vec<NodeView>,
}

/// The merged cluster view, and the failures of the addresses that did not respond.
pub(crate) struct ClusterStatus {
    pub(crate) cluster: ClusterView,
    /// The HTTP addresses of the cluster's nodes that were asked directly, the most up-to-date first.
    pub(super) reporters: Vec<String>,
    unanswered: Vec<Failure>,
}

impl ClusterStatus {
    /// Queries all addresses concurrently. Fails if none responds.
    pub(crate) async fn collect(target: &Target, hash: bool) -> Result<Self, Failure> {
        let timeout = if hash { target.timeout_or(HASH_TIMEOUT) } else { target.timeout() };
        let query = StatusQuery { hash, timeout };
        let mut reports = Vec::new();
        let mut unanswered = Vec::new();
        for result in join_all(target.addresses().iter().map(|address| query.fetch_report(address))).await {
            match result {
                Ok(report) => reports.push(report),
                Err(failure) => unanswered.push(failure),
            }
        }
        // Use the membership from the most up-to-date node.
        reports.sort_by_key(|report| Reverse((report.reporter.leader.is_some(), report.reporter.revision)));
        let Some(best) = reports.first() else { return Err(combine_failures(unanswered)) };
        let mut nodes = best.nodes.clone();
        let ours = || reports.iter().filter(|report| !is_foreign(&report.reporter, &best.reporter));
        for status in ours().flat_map(|report| &report.nodes).filter_map(|node| node.status.clone()) {
            NodeView::add(&mut nodes, status);
        }
        join_all(nodes.iter_mut().map(|node| query.fetch_missing_status(node, &best.reporter))).await;
        let reporters = ours().map(|report| report.http.clone()).collect();
        Ok(Self { cluster: ClusterView::new(nodes, disagreements(&reports)), reporters, unanswered })
    }

    /// Returns the keys of the unacknowledged alerts that `counts` selects.
    pub(super) fn open_alerts(&self, counts: impl Fn(&AlertView) -> bool) -> Vec<&str> {
        let open = self.cluster.alerts.iter().filter(|alert| alert.acknowledged_for_seconds.is_none());
        open.filter(|alert| counts(alert)).map(|alert| alert.key.as_str()).collect()
    }

    /// Returns the command's result, once the cluster view has been printed.
    pub(super) fn result(&self, counts: impl Fn(&AlertView) -> bool) -> Result<(), Failure> {
        warn_skipped(&self.unanswered);
        let keys = self.open_alerts(counts);
        if keys.is_empty() {
            return Ok(());
        }
        let cause =
            if keys.contains(&&*AlertCode::NoQuorum.to_string()) { Cause::NoLeader } else { Cause::Alerts };
        Err(Failure::unhealthy(format!("the cluster is not healthy: {}", keys.join(", "))).with(Some(cause)))
    }
}

impl StatusQuery {
    async fn fetch_report(self, address: &str) -> Result<ClusterReport<'_>, Failure> {
        let Located { http, status: reporter } = http::locate(address, self.timeout).await?;
        let nodes = http::cluster_at(&http, self.hash, self.timeout).await?.nodes;
        Ok(ClusterReport { address, http, reporter, nodes })
    }

    /// A member that its peers reject or cannot reach may still respond at its published HTTP address.
    async fn fetch_missing_status(self, node: &mut NodeView, reference: &StatusView) {
        let (None, Some(http)) = (&node.status, &node.http_address) else { return };
        let Ok(status) = self.status_at(http, self.timeout / 2).await else { return };
        // A loopback address reaches the local node, which may be a different one.
        if status.node_id == node.id && !is_foreign(&status, reference) {
            node.answered(status);
        }
    }

    async fn status_at(self, http: &str, timeout: Duration) -> Result<StatusView, Failure> {
        http::api_at(http, &routes::STATUS.request(&HashQuery { hash: self.hash }), timeout).await
    }
}

fn is_foreign(a: &StatusView, b: &StatusView) -> bool {
    a.cluster_id.as_ref().zip(b.cluster_id.as_ref()).is_some_and(|(a, b)| a != b)
}

/// Raises alerts for an address list that spans two clusters or contains the same node twice.
fn disagreements(reports: &[ClusterReport<'_>]) -> Vec<AlertView> {
    let mut alerts = Vec::new();
    for (number, a) in reports.iter().enumerate() {
        for b in reports.iter().skip(number + 1) {
            let (key, what) = if is_foreign(&a.reporter, &b.reporter) {
                (AlertCode::OtherCluster, "belong to different clusters".to_owned())
            } else if a.reporter.node_id == b.reporter.node_id {
                (AlertCode::SameNode, format!("both respond as node {}", a.reporter.node_id))
            } else {
                continue;
            };
            alerts.push(AlertView::new(
                key,
                format!("{} and {} {what}; fix the address list", a.address, b.address),
            ));
        }
    }
    alerts
}
