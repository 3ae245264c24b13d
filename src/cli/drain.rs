//! `drain`: prepares one node for maintenance.

use super::http::{self, STATUS_TIMEOUT};
use super::target::parse_address;
use super::{Failure, output};
use crate::api::{DrainRequest, FleetQuery, FleetView, Freshness, routes};
use crate::namesrv::health::brokers_only_at;
use std::time::Duration;

/// Flags of `drain`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// HOST:PORT of the node's HTTP port
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    http: String,
    /// Accept clients again; restarting the node has the same effect
    #[arg(long, conflicts_with = "force")]
    undo: bool,
    /// Drain the node even if no other member is ready
    #[arg(long)]
    force: bool,
    /// Fail instead of warning if stopping this node would lose the majority
    #[arg(long, conflicts_with_all = ["undo", "force"])]
    require_quorum: bool,
    /// Print the node's status as one JSON document
    #[arg(long)]
    json: bool,
    /// Timeout in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 15_000)]
    timeout_ms: u64,
}

/// Returns once leadership has been transferred and the clients have disconnected.
///
/// # Errors
/// Fails if the node does not respond, or no other node can take over.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let request = if args.undo {
        routes::UNDRAIN.request(&())
    } else {
        routes::DRAIN.request(&DrainRequest { force: args.force })
    };
    let timeout = Duration::from_millis(args.timeout_ms);
    let risk = if args.undo { None } else { quorum_risk(&args.http, timeout.min(STATUS_TIMEOUT)).await };
    if let Some(risk) = risk.as_ref().filter(|_| args.require_quorum) {
        return Err(Failure::refused(format!("not drained: {risk}")));
    }
    // The drain disconnects the brokers, so ask first. A node without a leader knows of none.
    let fleet: Option<FleetView> = if args.undo {
        None
    } else {
        let marked = routes::FLEET.request(&(FleetQuery::MARKED, Freshness::default()));
        http::api_at(&args.http, &marked, timeout.min(STATUS_TIMEOUT)).await.ok()
    };
    let status = http::api_at(&args.http, &request, timeout).await?;
    for risk in risk.into_iter().chain(fleet.and_then(|fleet| broker_risk(&fleet, status.node_id))) {
        output::warning(&format!("warning: {risk}"));
    }
    if args.json {
        return Ok(output::json(&status)?);
    }
    let now = match (status.drained, status.leading) {
        (false, _) => "is not drained: it accepts clients while it is ready",
        (true, false) => "is drained: it has no clients and is not the leader",
        (true, true) => "is drained: it has no clients, and remains the leader until another voter is ready",
    };
    Ok(output::line(&format!("node {} {now}", status.node_id))?)
}

/// Names the brokers that are connected to this node alone, if there are any.
fn broker_risk(fleet: &FleetView, node: u64) -> Option<String> {
    brokers_only_at(&fleet.groups, node).map(|listed| {
        format!(
            "{listed} had no connection to another node. Unless a load balancer moves such a broker, it leaves the routes \
             at its timeout: add the other nodes to its namesrvAddr, or undo the drain"
        )
    })
}

/// Returns the reason, if any, that stopping the node at `address` may lose the majority.
async fn quorum_risk(address: &str, timeout: Duration) -> Option<String> {
    let check = async {
        let id = http::status_at(address.to_owned(), timeout).await?.status.node_id;
        Ok::<_, Failure>(http::cluster_at(address, false, timeout).await?.quorum_risk(id))
    };
    check.await.unwrap_or_else(|failure| Some(format!("cannot check the other voters: {}", failure.message)))
}
