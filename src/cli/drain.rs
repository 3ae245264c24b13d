//! `drain`: prepares one node for maintenance.

use super::probe::parse_address;
use super::{Failure, http, output};
use crate::admin::api::StatusView;
use hyper::Method;
use std::time::Duration;

/// Flags of `drain`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// HOST:PORT of the node's HTTP port
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    http: String,
    /// Let the node take clients again; a restart does that too
    #[arg(long, conflicts_with = "force")]
    undo: bool,
    /// Drain it even if no other member is ready
    #[arg(long)]
    force: bool,
    /// Print the status of the node as one JSON document
    #[arg(long)]
    json: bool,
    /// How long to wait, milliseconds
    #[arg(long, value_name = "MS", default_value_t = 15_000)]
    timeout_ms: u64,
}

/// Returns once the leadership has moved and the clients have left.
///
/// # Errors
/// The node does not answer, or no other one can take its place.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let method = if args.undo { Method::DELETE } else { Method::POST };
    let body = serde_json::json!({ "force": args.force }).to_string();
    let timeout = Duration::from_millis(args.timeout_ms);
    let status: StatusView = http::api_at(&args.http, method, "/api/v1/drain", body, timeout).await?;
    if args.json {
        return Ok(output::json(&status)?);
    }
    let now = match (status.drained, status.leading) {
        (false, _) => "is not drained: it takes clients while it is ready",
        (true, false) => "is drained: it has no clients and does not lead",
        (true, true) => "is drained: it has no clients, and leads until another voter is ready",
    };
    Ok(output::line(&format!("node {} {now}", status.node_id))?)
}
