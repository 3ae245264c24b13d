//! `status --watch`: prints the status repeatedly, and keeps going while nodes are down.

use super::{Args, Status};
use crate::cli::discovery::Members;
use crate::cli::output::{self, Format};
use crate::cli::{Failure, stop_signal, why};
use serde_json::json;
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};

/// Each refresh queries every member.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

pub(super) fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = crate::cli::arguments::duration(text)?;
    if interval < INTERVAL_MIN {
        return Err(format!("the minimum is {}", humantime::format_duration(INTERVAL_MIN)));
    }
    Ok(interval)
}

/// Runs until Ctrl-C or SIGTERM. Fails only if stdout does.
pub(super) async fn run(args: &Args) -> Result<(), Failure> {
    output::end_with_reader();
    tokio::select! {
        biased;
        () = stop_signal() => Ok(()),
        result = repeat(args) => result,
    }
}

async fn repeat(args: &Args) -> Result<(), Failure> {
    let mut members = Members::default();
    loop {
        let status = take(args, &members).await;
        if let Some(current) = status.as_ref().ok().and_then(|s| Members::of(&s.collected.cluster.nodes)) {
            members = current;
        }
        show(args, &status)?;
        tokio::time::sleep(args.interval).await;
    }
}

/// Falls back to the last known members if no given address responds.
async fn take(args: &Args, members: &Members) -> Result<Status, Failure> {
    let failure = match Status::take(&args.target, args.hash).await {
        Ok(status) => return Ok(status),
        Err(failure) => failure,
    };
    let reachable = members.reachable(&args.target).await;
    if reachable.is_empty() {
        return Err(failure);
    }
    Status::take(&args.target.with_addresses(reachable), args.hash).await
}

fn show(args: &Args, status: &Result<Status, Failure>) -> Result<(), Failure> {
    let unix_ms = SystemRuntime.unix_ms();
    if args.target.format() == Format::Json {
        let mut document =
            status.as_ref().map_or_else(output::failure_document, |status| json!(status.document()));
        if let Some(fields) = document.as_object_mut() {
            fields.insert("unixMs".to_owned(), unix_ms.into());
        }
        return Ok(output::json_line(&document)?);
    }
    output::new_screen()?;
    output::line(&why::time(unix_ms))?;
    match status {
        Ok(status) => status.print(),
        Err(failure) => Ok(output::text(&format!("no node responds: {}", failure.message))?),
    }
}
