//! `transfer`: transfers leadership to another node, for example before maintenance.

use super::{Failure, http, one_cluster, output, output::Format, target::Target};
use crate::api::{TransferRequest, routes};

/// Flags of `transfer`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// ID of the new leader [default: the voter with the most up-to-date log]
    #[arg(long, value_name = "ID")]
    to: Option<u64>,
    #[command(flatten)]
    target: Target,
}

/// Sends the request to the first member that responds, which forwards it to the leader.
///
/// # Errors
/// Fails if no node responds, or the chosen node does not become leader in time.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let request = routes::TRANSFER.request(&TransferRequest { to: args.to });
    let timeout = args.target.timeout();
    let done = http::operate(&one_cluster::check(&args.target).await?, &request, timeout).await?;
    match args.target.format() {
        Format::Json => output::json(&done)?,
        Format::Text => output::line(&format!("node {} is the leader", done.leader))?,
    }
    Ok(())
}
