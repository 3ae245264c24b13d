//! `status`: prints one line per node, followed by the deduplicated alerts and the health of the brokers.

mod advice;
mod brokers;
mod refresh;

use super::alerts::{self, rough_time};
use super::cluster_status::ClusterStatus;
use super::{Failure, output, output::Format, target::Target};
use crate::api::{AlertView, ClusterView, NodeView, StatusView};
use brokers::BrokerHealth;
use indicatif::BinaryBytes;
use raft::{AlertCode, AlertSubject};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A single line, which clap wraps to the terminal width.
const ABOUT: &str = "\
    One address is enough: that node queries all members. LAG: entries that the leader has committed and the node has not \
    applied. SNAPSHOT: age of the latest snapshot. VERSION: the node's release, with the cluster version in parentheses. Exit \
    code 0: healthy; 5: an alert is unacknowledged, or --check-brokers fails; 1: no address responds.";

const HEADER: [&str; 10] =
    ["ADDRESS", "NODE", "ROLE", "TERM", "REVISION", "LAG", "DISK FREE", "SNAPSHOT", "VERSION", "READY"];

/// Polling interval of `--wait`.
const WAIT_PAUSE: Duration = Duration::from_millis(250);

/// Flags of `status`.
#[derive(Debug, clap::Args)]
#[command(after_help = ABOUT)]
pub(crate) struct Args {
    /// Hash each node's tables, and compare the hashes of nodes at the same revision
    #[arg(long)]
    hash: bool,
    /// Wait up to this long, such as 60s, for the cluster to become healthy
    #[arg(long, value_name = "TIME", value_parser = super::arguments::duration)]
    wait: Option<Duration>,
    /// Also exit with code 5 if a broker needs attention, a topic has no writable queue, or their health is unknown
    #[arg(long)]
    check_brokers: bool,
    /// Ignore the alerts about controlled broker groups, different aclModes and Java's KV file in the exit code and in --wait
    #[arg(long, conflicts_with = "check_brokers")]
    nodes_only: bool,
    /// Refresh until Ctrl-C; with --json, print one document per line
    #[arg(long, conflicts_with_all = ["wait", "check_brokers", "nodes_only"])]
    watch: bool,
    /// Pause between the refreshes of --watch
    #[arg(long, value_name = "TIME", default_value = "2s", requires = "watch", value_parser = refresh::parse_interval)]
    interval: Duration,
    #[command(flatten)]
    target: Target,
}

/// Prints the cluster's status.
///
/// # Errors
/// Fails if no address responds or the cluster is unhealthy.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    if args.watch {
        return refresh::run(args).await;
    }
    let begun = Instant::now();
    let is_ignorable =
        |alert: &AlertView| matches!(alert.code.subject(), AlertSubject::Groups | AlertSubject::Setup);
    let counts = |alert: &AlertView| !(args.nodes_only && is_ignorable(alert));
    let is_healthy = |status: &Status| {
        status.collected.open_alerts(counts).is_empty() && status.check_brokers(args).is_ok()
    };
    let status = loop {
        let status = Status::take(&args.target, args.hash).await;
        if status.as_ref().is_ok_and(is_healthy) || begun.elapsed() >= args.wait.unwrap_or_default() {
            break status?;
        }
        sleep(WAIT_PAUSE).await;
    };
    match args.target.format() {
        Format::Json => output::json(&status.document())?,
        Format::Text => status.print()?,
    }
    status.collected.result(counts).and(status.check_brokers(args))
}

/// The state of the nodes and of the brokers.
struct Status {
    collected: ClusterStatus,
    brokers: BrokerHealth,
}

impl Status {
    async fn take(target: &Target, hash: bool) -> Result<Self, Failure> {
        let collected = ClusterStatus::collect(target, hash).await?;
        Ok(Self { brokers: BrokerHealth::fetch(&collected.reporters, target).await, collected })
    }

    fn check_brokers(&self, args: &Args) -> Result<(), Failure> {
        if args.check_brokers { self.brokers.check() } else { Ok(()) }
    }

    fn document(&self) -> Document<'_> {
        Document {
            cluster: &self.collected.cluster,
            brokers: self.brokers.as_json(),
            advice: advice::of(&self.collected.cluster),
        }
    }

    fn print(&self) -> Result<(), Failure> {
        let cluster = &self.collected.cluster;
        print_nodes(cluster)?;
        alerts::print(&cluster.alerts)?;
        for advice in advice::of(cluster) {
            output::line(&format!("note: {advice}"))?;
        }
        self.brokers.print()?;
        let health = match (cluster.healthy, self.brokers.needs_attention()) {
            (true, false) => "healthy",
            (true, true) => "brokers need attention, the nodes are fine",
            _ if self.collected.open_alerts(|alert| !alert.is_about_groups()).is_empty() => {
                "not healthy, but the nodes are fine"
            }
            (false, _) => "not healthy",
        };
        Ok(output::line(&format!("{health}; {}", tolerance(cluster)))?)
    }
}

/// The output of `--json`.
#[derive(serde::Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    cluster: &'a ClusterView,
    brokers: Value,
    advice: Vec<String>,
}

fn print_nodes(cluster: &ClusterView) -> Result<(), Failure> {
    let statuses = || cluster.nodes.iter().filter_map(|node| node.status.as_ref());
    let committed =
        statuses().filter(|status| status.leading).filter_map(|status| status.committed_index).max();
    output::table(HEADER, cluster.nodes.iter().map(|node| row(node, committed)).collect())?;
    if let Some(line) = commits(statuses()) {
        output::line(&line)?;
    }
    for status in statuses() {
        if let Some(hash) = &status.state_hash {
            output::line(&format!(
                "node {}: state {hash} at revision {}",
                status.node_id,
                cell(status.revision)
            ))?;
        }
    }
    Ok(())
}

/// Names the nodes of each commit, if any node knows its own.
fn commits<'a>(statuses: impl Iterator<Item = &'a StatusView>) -> Option<String> {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for status in statuses.filter(|status| !["", "unknown"].contains(&&*status.commit)) {
        nodes.entry(&status.commit).or_default().push(status.node_id.to_string());
    }
    let parts: Vec<_> =
        nodes.iter().map(|(commit, ids)| format!("{commit} on node {}", ids.join(", "))).collect();
    (!parts.is_empty()).then(|| format!("commit: {}", parts.join("; ")))
}

fn tolerance(cluster: &ClusterView) -> String {
    let is_led =
        cluster.nodes.iter().filter_map(|node| node.status.as_ref()).any(|status| status.leader.is_some());
    match cluster.failure_tolerance {
        _ if cluster.alerts.iter().any(|alert| alert.code == AlertCode::NoQuorum) => {
            "writes are refused".to_owned()
        }
        _ if cluster.alerts.iter().any(|alert| alert.code == AlertCode::CommitsStalled) => {
            "writes are stalled".to_owned()
        }
        _ if !is_led => "no member has responded".to_owned(),
        0 => "writes stop if a voter fails".to_owned(),
        1 => "the failure of one voter is tolerated".to_owned(),
        more => format!("the failure of {more} voters is tolerated"),
    }
}

/// `committed` is the leader's commit index, because a partitioned node does not know how far behind it is.
fn row(node: &NodeView, committed: Option<u64>) -> [String; 10] {
    let status = node.status.as_ref();
    let role = match status {
        Some(status) if status.leading => "leader",
        Some(status) => &status.role,
        None if node.voter => "voter",
        None => "learner",
    };
    let revision = status.and_then(|status| status.revision);
    [
        cell(node.client_address.as_ref()),
        node.id.to_string(),
        role.to_owned(),
        cell(status.map(|status| status.term)),
        cell(revision),
        cell(committed.zip(revision).map(|(committed, revision)| committed.saturating_sub(revision))),
        cell(status.and_then(|status| status.disk_free_bytes).map(BinaryBytes)),
        cell(status.and_then(|status| status.snapshot_age_seconds).map(rough_time)),
        cell(status.map(version)),
        status.map_or_else(|| "no answer".to_owned(), ready),
    ]
}

/// Formats the READY column. The full reason is in the alert.
fn ready(status: &StatusView) -> String {
    match (status.ready, status.stale) {
        (true, false) => "yes".to_owned(),
        (true, true) => "yes, without a leader".to_owned(),
        (false, _) => {
            status.not_ready_code.as_ref().map_or_else(|| "no".to_owned(), |code| format!("no: {code}"))
        }
    }
}

/// Formats the VERSION column. During an upgrade, adds the highest cluster version that the node supports.
fn version(StatusView { version, cluster_version, known_version, .. }: &StatusView) -> String {
    if cluster_version == known_version {
        return format!("{version} ({cluster_version})");
    }
    format!("{version} ({cluster_version}, knows {known_version})")
}

fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_shows_lag_and_not_ready_code() {
        let mut node =
            NodeView { id: 2, voter: true, client_address: Some("b:1".into()), ..NodeView::default() };
        assert_eq!(row(&node, Some(9)).join("|"), "b:1|2|voter|-|-|-|-|-|-|no answer");
        node.answered(StatusView {
            role: "voter".into(),
            term: 3,
            revision: Some(5),
            disk_free_bytes: Some(3 << 29),
            snapshot_age_seconds: Some(600),
            version: "1.0".into(),
            cluster_version: 1,
            known_version: 2,
            not_ready_code: Some("lagging".into()),
            ..StatusView::default()
        });
        let expected = "b:1|2|voter|3|5|4|1.50 GiB|10 min|1.0 (1, knows 2)|no: lagging";
        assert_eq!(row(&node, Some(9)).join("|"), expected);
    }
}
