//! `probe`: a health check for containers.

use super::invocation;
use crate::api::routes;
use crate::cli::target::parse_address;
use crate::cli::{Failure, http, output};
use crate::config::{DEFAULT_PORT, HTTP_PORT_DISTANCE};
use hyper::StatusCode;
use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;

/// Flags of `probe`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// HOST:PORT of the node's HTTP port [default: as configured by -c, the environment, or a container's `serve` command]
    #[arg(long, env = "RAFT_NAMESRV_PROBE", value_name = "ADDRESS", value_parser = parse_address)]
    http: Option<String>,
    /// The node's properties file
    #[arg(short = 'c', long = "config", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Check liveness instead of readiness
    #[arg(long)]
    live: bool,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
    /// Timeout in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 2000)]
    timeout_ms: u64,
}

/// Derives the node's HTTP address from its settings.
fn configured_address(file: Option<&PathBuf>) -> Result<String, Failure> {
    // A health check inherits the container's environment, but not the arguments of PID 1.
    let first_process = std::fs::read("/proc/1/cmdline").unwrap_or_default();
    let words = first_process.strip_suffix(b"\0").unwrap_or_default().split(|byte| *byte == 0);
    let words: Vec<_> = words.map(|word| OsStr::from_bytes(word).to_owned()).collect();
    let args = invocation::serve_arguments(&words).or_else(invocation::serve_defaults);
    let mut args = args.ok_or_else(|| Failure::refused("the environment has invalid settings".to_owned()))?;
    args.config = file.cloned().or(args.config);
    let mut address = args.config()?.0.http_listen;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Ok(address.to_string())
}

impl Args {
    fn address(&self) -> Result<String, Failure> {
        let Some(address) = &self.http else {
            return configured_address(self.config.as_ref()).or_else(|failure| {
                if self.config.is_some() {
                    return Err(failure);
                }
                output::warning(&format!("probing the default address: {}", failure.message));
                Ok(format!("127.0.0.1:{}", DEFAULT_PORT + HTTP_PORT_DISTANCE))
            });
        };
        Ok(address.clone())
    }
}

/// Checks that the node is ready, or alive with `--live`.
///
/// # Errors
/// Fails with the node's reason if the check fails, or if the node does not respond.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let request = if args.live { &routes::LIVE } else { &routes::READY }.request(&());
    let timeout = Duration::from_millis(args.timeout_ms);
    let address = args.address()?;
    let response = http::read(&address, &request, timeout).await?;
    let reason = response.body.trim();
    let ok = response.status == StatusCode::OK;
    if args.json {
        output::json(&serde_json::json!({ "ok": ok, "reason": reason }))?;
    }
    if !ok {
        return Err(response.failure(&address));
    }
    if !args.json {
        output::line(reason)?;
    }
    Ok(())
}
