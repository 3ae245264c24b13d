//! `status`: a line for each node of the cluster, and each alert once.

use super::alerts::{self, rough_time};
use super::survey::Survey;
use super::{Failure, output, output::Format, target::Target};
use crate::admin::api::{AlertView, ClusterView, NodeView, StatusView};
use indicatif::BinaryBytes;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// One line: clap breaks it where the terminal ends.
const ABOUT: &str = "\
    One address is enough: that node asks all members. LAG: entries that the leader has committed and the node has not \
    applied. SNAPSHOT: the age of its newest one. VERSION: that of its program, and in brackets that of the cluster. Exit \
    code 0: healthy; 5: there is an alert that is not acknowledged; 1: no address answers.";

const HEADER: [&str; 10] =
    ["ADDRESS", "NODE", "ROLE", "TERM", "REVISION", "LAG", "DISK FREE", "SNAPSHOT", "VERSION", "READY"];

/// Between two attempts of `--wait`.
const WAIT_PAUSE: Duration = Duration::from_millis(250);

/// Flags of `status`.
#[derive(Debug, clap::Args)]
#[command(after_help = ABOUT)]
pub(crate) struct Args {
    /// Have each node hash its tables, and compare the hashes of nodes at the same revision
    #[arg(long)]
    hash: bool,
    /// Wait up to this time, such as 60s, until the cluster is healthy
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    #[command(flatten)]
    target: Target,
}

/// Shows the cluster.
///
/// # Errors
/// No address answers, or the cluster is not healthy.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let begun = Instant::now();
    let survey = loop {
        let survey = Survey::take(&args.target, args.hash).await;
        if survey.as_ref().is_ok_and(|survey| survey.cluster.healthy)
            || begun.elapsed() >= args.wait.unwrap_or_default()
        {
            break survey?;
        }
        sleep(WAIT_PAUSE).await;
    };
    let printed = match args.target.format() {
        Format::Json => output::json(&survey.cluster).map_err(Failure::from),
        Format::Text => print(&survey.cluster),
    };
    // A closed pipe must not make a cluster healthy.
    survey.result().and(printed)
}

fn print(cluster: &ClusterView) -> Result<(), Failure> {
    let statuses = || cluster.nodes.iter().filter_map(|node| node.status.as_ref());
    let committed =
        statuses().filter(|status| status.leading).filter_map(|status| status.committed_index).max();
    output::table(HEADER, cluster.nodes.iter().map(|node| row(node, committed)).collect())?;
    for status in statuses() {
        if let Some(hash) = &status.state_hash {
            output::line(&format!(
                "node {}: state {hash} at revision {}",
                status.node_id,
                cell(status.revision)
            ))?;
        }
    }
    alerts::print(&cluster.alerts)?;
    let health = if cluster.healthy { "healthy" } else { "not healthy" };
    let is_led = statuses().any(|status| status.leader.is_some());
    let tolerance = match cluster.failure_tolerance {
        _ if cluster.alerts.iter().any(|alert| alert.key == AlertView::NO_QUORUM) => {
            "writes are refused".to_owned()
        }
        _ if !is_led => "no member has answered".to_owned(),
        0 => "writes stop if a voter fails".to_owned(),
        1 => "the failure of one voter is tolerated".to_owned(),
        more => format!("the failure of {more} voters is tolerated"),
    };
    Ok(output::line(&format!("{health}; {tolerance}"))?)
}

/// `committed`: by the leader. A node that is cut off does not know how far it is behind.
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

/// The alert has the whole reason.
fn ready(status: &StatusView) -> String {
    match (status.ready, status.stale) {
        (true, false) => "yes".to_owned(),
        (true, true) => "yes, without a leader".to_owned(),
        (false, _) => {
            status.not_ready_code.as_ref().map_or_else(|| "no".to_owned(), |code| format!("no: {code}"))
        }
    }
}

/// While an upgrade is not finished, also what the node knows.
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
    fn a_row_has_the_lag_against_the_leader_and_a_short_reason() {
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
