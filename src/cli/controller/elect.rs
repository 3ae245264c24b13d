//! `controller elect`: a planned switchover, or its preview.

use crate::api::{ElectRequest, GroupResult, routes};
use crate::cli::{Failure, http, one_cluster, output, output::Format, target::Target};
use crate::controller::Preview;
use std::time::Duration;

/// More than all of a node's waits for the brokers.
const BROKERS_WAIT: Duration = Duration::from_secs(420);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The broker name
    name: String,
    /// Replica id of the new master [default: the best other replica]
    #[arg(long, value_name = "ID")]
    id: Option<i64>,
    /// Elect at once, even a replica that is behind or outside the SyncStateSet, or in a group that is restored or
    /// unknown; may lose acknowledged messages
    #[arg(long)]
    force: bool,
    /// Switch over even if the winner fails to copy some topics; their messages are hidden until you create them again
    #[arg(long)]
    allow_missing_topics: bool,
    /// Show the winner, the objections and the risk, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(
    Args { name, id, force, allow_missing_topics, dry_run, target }: Args,
) -> Result<(), Failure> {
    let target = one_cluster::check(&target).await?;
    let request =
        ElectRequest { broker: name.into(), id, force, fence: !force, allow_missing_topics, dry_run };
    let done = send(request, &target).await?;
    if target.format() == Format::Json {
        output::json(&done)?;
    } else if let Some(preview) = &done.preview {
        output::lines(&describe(preview, done.risk.as_deref()))?;
    } else {
        let change = done.change.as_deref().unwrap_or("that replica is already the master");
        output::line(&format!("{}: {change}", done.broker))?;
        if let Some(risk) = &done.risk {
            output::warning(risk);
        }
    }
    if done.preview.is_some_and(|preview| !preview.allowed) {
        return Err(Failure::refused("the election would be refused; see the objections".to_owned()));
    }
    Ok(())
}

/// Switches over as one step of another command, and reports on stderr.
pub(super) async fn hand_over(broker: &str, id: i64, target: &Target) -> Result<(), Failure> {
    let request = ElectRequest {
        broker: broker.into(),
        id: Some(id),
        force: false,
        fence: true,
        allow_missing_topics: false,
        dry_run: false,
    };
    let done = send(request, target).await?;
    done.change.iter().chain(&done.risk).for_each(|line| output::warning(line));
    Ok(())
}

async fn send(request: ElectRequest, target: &Target) -> Result<GroupResult, Failure> {
    let timeout =
        target.timeout() + if request.fence || request.dry_run { BROKERS_WAIT } else { Duration::ZERO };
    http::operate(target, &routes::ELECT.request(&request), timeout).await
}

/// Brokers copy consumer offsets on their own, and the nodes do not compare them.
const LOSSLESS: &str =
    "yes, for acknowledged messages. Consumer offsets can be 12 s old, and a 5.5.0 slave copies none";

fn describe(preview: &Preview, risk: Option<&str>) -> Vec<String> {
    let or_dash = |number: Option<i64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
    let mut lines = vec![
        format!("Winner:        {}", or_dash(preview.winner)),
        format!("Bytes at risk: {}", or_dash(preview.bytes_at_risk)),
        format!("Lossless:      {}", risk.map_or_else(|| LOSSLESS.to_owned(), |risk| format!("no; {risk}"))),
    ];
    lines.extend(preview.objections.iter().map(|why| format!("Objection:     {why}")));
    lines
}
