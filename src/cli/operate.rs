//! Sends an operator's command to the cluster, and prints the report of its effect.

use super::client::Client;
use super::{Failure, one_cluster, output, output::Format, target::Target};
use crate::namesrv::operations::{DRAINED_MS, Operation, Report};
use crate::remoting::wire::codes::{request, result};
use std::time::Duration;

/// Flags of every command that sends an [`Operation`].
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct Mode {
    /// Show the effect without changing anything
    #[arg(long)]
    dry_run: bool,
}

/// Sends the operation to the first address that accepts it, and prints the report.
///
/// # Errors
/// Fails if every address rejects the operation or does not respond.
pub(super) async fn run(operation: Operation, mode: Mode, target: &Target) -> Result<(), Failure> {
    let operation = Operation { dry_run: mode.dry_run, ..operation };
    let target = &one_cluster::check(target).await?;
    print(&execute(&operation, target).await?, target)
}

pub(super) async fn execute(operation: &Operation, target: &Target) -> Result<Report, Failure> {
    let report = target.first(async |address| send(operation, address, target).await).await?;
    super::changes::note(report.changed);
    Ok(report)
}

pub(super) fn print(report: &Report, target: &Target) -> Result<(), Failure> {
    if target.format() == Format::Json {
        return Ok(output::json(report)?);
    }
    for warning in &report.warnings {
        output::warning(&format!("warning: {}", warning.text));
    }
    output::line(&report.summary)?;
    if !report.brokers.is_empty() {
        let rows =
            report.brokers.iter().map(|p| [p.broker.to_string(), p.id.to_string(), p.address.to_string()]);
        output::table(["BROKER", "ID", "ADDRESS"], rows.collect())?;
    }
    Ok(())
}

async fn send(operation: &Operation, address: &str, target: &Target) -> Result<Report, Failure> {
    let mut client = Client::connect(address, target.timeout()).await?;
    let command = operation.write(client.request(request::OPERATE));
    let response = client.call(&command).await?;
    if response.code == result::REQUEST_CODE_NOT_SUPPORTED {
        return Err(Failure::refused(format!(
            "{address} does not support this command; name a raft-namesrv node"
        )));
    }
    let drained_for = response.field(DRAINED_MS).and_then(|ms| ms.parse().ok()).map(Duration::from_millis);
    let report = serde_json::from_slice(&client.success(response)?.body).map_err(|error| {
        let failure = client.failure(format!("invalid JSON in the report: {error}"));
        if operation.dry_run { failure } else { failure.after_change() }
    })?;
    Ok(Report { drained_for, ..report })
}
