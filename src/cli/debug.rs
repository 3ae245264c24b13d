//! `debug bundle`: collects diagnostics from every node into one archive for a bug report.

use super::{Failure, http, output, output::Format, target::Target};
use crate::api::{ClusterQuery, Freshness, HashQuery, Raw, Request, routes};
use flate2::{Compression, write::GzEncoder};
use hyper::StatusCode;
use raft::NodeId;
use raft::util::join_all;
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};

/// Per-request timeout. It is generous because the nodes may be unhealthy.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A bundle is readable only by its owner.
const MODE: u32 = 0o600;

/// Flags of `debug`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Collect the recent log, status, metrics and settings of all members, excluding secrets and KV values
    Bundle {
        /// Archive to create (.tar.gz), or - for stdout
        file: PathBuf,
        #[command(flatten)]
        target: Target,
    },
}

/// A file name in the archive, with the contents or the reason they are missing.
type BundleFile = (String, Result<String, String>);

/// Writes a bundle. Files that cannot be fetched are listed in `missing.txt` and do not fail the command.
///
/// # Errors
/// Fails if no node responds or the file cannot be created.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let Action::Bundle { file, target } = &args.action;
    if file.as_os_str() == "-" && target.format() == Format::Json {
        return Err(Failure::arguments("the bundle and --json both need stdout; name a file".to_owned()));
    }
    let timeout = target.timeout_or(TIMEOUT);
    let (_, contacted) = target.any(async |address| http::locate(address, timeout).await).await?;
    let cluster =
        http::api_at(&contacted.http, &routes::CLUSTER.request(&ClusterQuery::default()), timeout).await?;
    let mut nodes: BTreeMap<_, _> =
        cluster.nodes.iter().map(|node| (node.id, node.http_address.as_deref())).collect();
    // The contacted node may not be a member yet, or may be reachable only through a tunnel.
    nodes.insert(contacted.status.node_id, Some(&contacted.http));
    let fetched =
        join_all(nodes.into_iter().map(|(id, address)| fetch_node_files(id, address, timeout))).await;
    let cluster = serde_json::to_string_pretty(&cluster).map_err(io::Error::from)?;
    let mut files = vec![("cluster.json".to_owned(), cluster)];
    let mut missing = Vec::new();
    for (name, text) in fetched.into_iter().flatten() {
        match text {
            Ok(text) => files.push((name, text)),
            Err(why) => missing.push(format!("{name} is missing: {why}")),
        }
    }
    if !missing.is_empty() {
        files.push(("missing.txt".to_owned(), missing.join("\n") + "\n"));
    }
    if file.as_os_str() == "-" {
        return Ok(pack(&files, io::stdout().lock())?);
    }
    save(&files, file).map_err(|e| Failure::refused(format!("cannot create {}: {e}", file.display())))?;
    if target.format() == Format::Json {
        return Ok(output::json(&serde_json::json!({"file": file.to_string_lossy(), "missing": missing}))?);
    }
    missing.push(format!(
        "wrote {}; it contains host, broker and topic names, so review it before sharing",
        file.display()
    ));
    Ok(output::lines(&missing)?)
}

/// Returns the files collected from each node, and their requests. KV entries are excluded because they may be
/// confidential.
fn node_files() -> [(&'static str, Request<Raw>); 5] {
    [
        ("status.json", routes::STATUS.request(&HashQuery::default()).raw()),
        ("log.txt", routes::LOG.request(&())),
        ("settings.json", routes::CONFIG.request(&()).raw()),
        ("metrics.txt", routes::METRICS.request(&())),
        ("brokers.json", routes::BROKERS.request(&Freshness { stale: true, linearizable: false }).raw()),
    ]
}

async fn fetch_node_files(id: NodeId, address: Option<&str>, timeout: Duration) -> Vec<BundleFile> {
    match verified_address(id, address, timeout).await {
        Ok(address) => {
            let fetch =
                async |(name, request)| (format!("node-{id}/{name}"), get(address, &request, timeout).await);
            join_all(node_files().map(fetch)).await
        }
        Err(why) => vec![(format!("node-{id}"), Err(why))],
    }
}

/// Returns the address if node `id` responds there. A remote node's loopback address reaches the local node.
async fn verified_address(id: NodeId, address: Option<&str>, timeout: Duration) -> Result<&str, String> {
    let address = address.ok_or("it has not published an HTTP address")?;
    let found = http::status_at(address.to_owned(), timeout).await.map_err(|failure| failure.message)?;
    match found.status.node_id {
        other if other != id => Err(format!(
            "from here, {address} leads to node {other}; create a bundle on the node's own machine"
        )),
        _ => Ok(address),
    }
}

async fn get(address: &str, request: &Request<Raw>, timeout: Duration) -> Result<String, String> {
    let response = http::read(address, request, timeout).await.map_err(|failure| failure.message)?;
    match response.status {
        StatusCode::OK => Ok(response.body),
        status => Err(format!("GET http://{address}{}: {status} {}", request.target, response.body.trim())),
    }
}

/// Never overwrites a file, because an earlier bundle cannot be recreated.
fn save(files: &[(String, String)], path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().write(true).create_new(true).mode(MODE).open(path)?;
    pack(files, file).inspect_err(|_| drop(std::fs::remove_file(path)))
}

fn pack(files: &[(String, String)], out: impl Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(MODE);
        header.set_mtime(SystemRuntime.unix_ms() / 1_000);
        archive.append_data(&mut header, format!("raft-namesrv-debug/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()?.flush()
}
