//! Finds out how a cluster is, for `status` and `alerts`: each named node asks all members, and the answers are merged.

use super::Failure;
use super::cause::Cause;
use super::http::{self, Located};
use super::target::{HTTP_SCHEME, Target, one_of, pass_over};
use crate::admin::api::{AlertView, ClusterView, NodeView, StatusView};
use futures_util::future::join_all;
use hyper::Method;
use std::cmp::Reverse;
use std::time::Duration;

/// Hashing large tables takes long.
const HASH_TIMEOUT: Duration = Duration::from_secs(30);

/// What each node is asked.
#[derive(Clone, Copy)]
struct Question {
    hash: bool,
    timeout: Duration,
}

/// The cluster as the node at one address sees it.
struct Account<'a> {
    address: &'a str,
    asked: StatusView,
    nodes: Vec<NodeView>,
}

/// The cluster, and why named addresses gave no answer.
pub(super) struct Survey {
    pub(super) cluster: ClusterView,
    unanswered: Vec<Failure>,
}

impl Survey {
    /// Asks all addresses side by side. Fails when none answers.
    pub(super) async fn take(target: &Target, hash: bool) -> Result<Self, Failure> {
        let timeout = if hash { target.timeout_or(HASH_TIMEOUT) } else { target.timeout() };
        let question = Question { hash, timeout };
        let (mut accounts, mut unanswered) = (Vec::new(), Vec::new());
        for answer in join_all(target.addresses().iter().map(|address| question.ask(address))).await {
            match answer {
                Ok(account) => accounts.push(account),
                Err(failure) => unanswered.push(failure),
            }
        }
        // The node that knows most says who the members are.
        accounts.sort_by_key(|account| Reverse((account.asked.leader.is_some(), account.asked.revision)));
        let Some(best) = accounts.first() else { return Err(one_of(unanswered)) };
        let mut nodes = best.nodes.clone();
        let ours = accounts.iter().filter(|account| !is_foreign(&account.asked, &best.asked));
        for status in ours.flat_map(|account| &account.nodes).filter_map(|node| node.status.clone()) {
            NodeView::add(&mut nodes, status);
        }
        join_all(nodes.iter_mut().map(|node| question.ask_directly(node, &best.asked))).await;
        Ok(Self { cluster: ClusterView::new(nodes, disagreements(&accounts)), unanswered })
    }

    /// The result of a command that has shown the cluster.
    pub(super) fn result(&self) -> Result<(), Failure> {
        pass_over(&self.unanswered);
        let open = self.cluster.alerts.iter().filter(|alert| alert.acknowledged_for_seconds.is_none());
        let keys: Vec<&str> = open.map(|alert| alert.key.as_str()).collect();
        if keys.is_empty() {
            return Ok(());
        }
        let cause = if keys.contains(&AlertView::NO_QUORUM) { Cause::NoLeader } else { Cause::Alerts };
        Err(Failure::unhealthy(format!("the cluster is not healthy: {}", keys.join(", "))).with(Some(cause)))
    }
}

impl Question {
    async fn ask(self, address: &str) -> Result<Account<'_>, Failure> {
        let Located { http, status: asked } = http::locate(address, self.timeout).await?;
        // An older build publishes no addresses, and speaks for itself alone.
        let nodes = if asked.client_address.is_none() {
            let client_address = (!address.starts_with(HTTP_SCHEME)).then(|| address.to_owned());
            let status = self.status_at(&http, self.timeout).await?;
            NodeView::all_known_to(StatusView { client_address, http_address: Some(http), ..status })
        } else {
            http::cluster_at(&http, self.hash, self.timeout).await?.nodes
        };
        Ok(Account { address, asked, nodes })
    }

    /// A member that its peers refuse, or do not reach, may answer at the HTTP address that it has published.
    async fn ask_directly(self, node: &mut NodeView, reference: &StatusView) {
        let (None, Some(http)) = (&node.status, &node.http_address) else { return };
        let Ok(status) = self.status_at(http, self.timeout / 2).await else { return };
        // A loopback address leads to the node of this host.
        if status.node_id == node.id && !is_foreign(&status, reference) {
            node.answered(status);
        }
    }

    async fn status_at(self, http: &str, timeout: Duration) -> Result<StatusView, Failure> {
        let path = format!("/api/v1/status?hash={}", self.hash);
        http::api_at(http, Method::GET, &path, String::new(), timeout).await
    }
}

fn is_foreign(a: &StatusView, b: &StatusView) -> bool {
    a.cluster_id.as_ref().zip(b.cluster_id.as_ref()).is_some_and(|(a, b)| a != b)
}

/// Clients that have this list of addresses would see two clusters, or fewer nodes than it seems.
fn disagreements(accounts: &[Account<'_>]) -> Vec<AlertView> {
    let mut alerts = Vec::new();
    for (number, a) in accounts.iter().enumerate() {
        for b in accounts.iter().skip(number + 1) {
            let (key, what) = if is_foreign(&a.asked, &b.asked) {
                ("other-cluster", "belong to different clusters".to_owned())
            } else if a.asked.node_id == b.asked.node_id {
                ("same-node", format!("both answer as node {}", a.asked.node_id))
            } else {
                continue;
            };
            alerts.push(AlertView::new(
                key,
                format!("{} and {} {what}: correct the list", a.address, b.address),
            ));
        }
    }
    alerts
}
