//! `alerts`: lists and acknowledges the cluster's alerts.

use super::cluster_status::ClusterStatus;
use super::{Failure, http, one_cluster, output, output::Format, target::Target};
use crate::api::{AcknowledgeRequest, AlertView, routes};
use crate::util::near_miss::near_miss;
use clap::Subcommand;
use std::time::Duration;

/// Flags of `alerts`.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum Action {
    #[command(hide = true)]
    List(Target),
    /// Acknowledge an alert: it is still listed, but no longer makes the cluster unhealthy
    Ack {
        /// Alert key, as listed by `alerts`
        key: String,
        /// How long the acknowledgment lasts, such as 30m or 2d
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = super::arguments::whole_seconds)]
        time: Duration,
        #[arg(long, hide = true, conflicts_with = "time")]
        undo: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Withdraw an acknowledgment
    Unack {
        /// Alert key
        key: String,
        #[command(flatten)]
        target: Target,
    },
}

/// Lists the alerts, or changes an acknowledgment.
///
/// # Errors
/// Fails if no node responds, an alert is unacknowledged, or the change is rejected.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    match &args.action {
        None => list(&args.target).await,
        Some(Action::List(target)) => list(target).await,
        Some(Action::Ack { key, time, target, undo: false }) => {
            let target = &one_cluster::check(target).await?;
            if ClusterStatus::collect(target, false)
                .await?
                .cluster
                .alerts
                .iter()
                .all(|alert| alert.key != *key)
            {
                return Err(Failure::not_found(format!(
                    "there is no alert {key}; run `raft-namesrv alerts` to list them"
                )));
            }
            acknowledge(key, time.as_secs(), target).await
        }
        Some(Action::Unack { key, target } | Action::Ack { key, target, undo: true, .. }) => {
            let target = &one_cluster::check(target).await?;
            let nodes = ClusterStatus::collect(target, false).await?.cluster.nodes;
            let keys = || nodes.iter().flat_map(|node| &node.status).flat_map(|s| s.acknowledged.keys());
            if let Some(mistake) = near_miss(key, keys()) {
                output::warning(&format!("warning: {mistake} and stays acknowledged"));
            }
            acknowledge(key, 0, target).await
        }
    }
}

async fn list(target: &Target) -> Result<(), Failure> {
    let collected = ClusterStatus::collect(target, false).await?;
    match target.format() {
        Format::Json => output::json(&collected.cluster.alerts)?,
        Format::Text if collected.cluster.alerts.is_empty() => output::line("no alerts")?,
        Format::Text => print(&collected.cluster.alerts)?,
    }
    collected.result(|_| true)
}

async fn acknowledge(key: &str, seconds: u64, target: &Target) -> Result<(), Failure> {
    let request = routes::ACKNOWLEDGE.request(&AcknowledgeRequest { key: key.to_owned(), seconds });
    let ask = async |address: &str| http::api(address, &request, target.timeout()).await;
    let done = target.first(ask).await?;
    match target.format() {
        Format::Json => output::json(&done)?,
        Format::Text if seconds == 0 => output::line(&format!("{key} is not acknowledged"))?,
        Format::Text => output::line(&format!("{key} is acknowledged for {}", rough_time(seconds)))?,
    }
    Ok(())
}

/// Prints one line per alert.
pub(super) fn print(alerts: &[AlertView]) -> Result<(), Failure> {
    for AlertView { key, text, acknowledged_for_seconds, .. } in alerts {
        let note = acknowledged_for_seconds.map(|left| format!(" (acknowledged, {} left)", rough_time(left)));
        output::line(&format!("{key}{}: {text}", note.unwrap_or_default()))?;
    }
    Ok(())
}

/// Formats a duration in a single unit, rounded down.
pub(super) fn rough_time(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} d", seconds / 86_400),
    }
}
