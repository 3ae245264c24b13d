//! `brokers`: lists every registered broker process and the time since it was last heard from.

use super::{Failure, http, output, output::Format, target::Target};
use crate::admin::api::{BrokerView, seconds};

/// Flags of `brokers`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// List only the brokers in this RocketMQ cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    target: Target,
}

/// Lists the brokers known to the first node that responds.
///
/// # Errors
/// Fails if no node responds.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let mut brokers: Vec<BrokerView> = http::table(&args.target, "/api/v1/brokers").await?;
    brokers.retain(|b| args.cluster.as_ref().is_none_or(|cluster| *cluster == b.cluster));
    if args.target.format() == Format::Json {
        return Ok(output::json(&brokers)?);
    }
    let rows = brokers.iter().map(|b| {
        let idle = b.idle_ms.map_or_else(|| "-".to_owned(), seconds);
        [
            b.cluster.clone(),
            b.broker.clone(),
            b.id.to_string(),
            b.address.clone(),
            idle,
            format!("{} s", b.timeout_ms / 1000),
            b.topics.to_string(),
        ]
    });
    Ok(output::table(["CLUSTER", "BROKER", "ID", "ADDRESS", "IDLE", "TIMEOUT", "TOPICS"], rows.collect())?)
}
