//! `debug bundle`: one archive with what each node says of itself, for a bug report.

use super::{Failure, http, output, output::Format, target::Target};
use crate::admin::api::ClusterView;
use flate2::{Compression, write::GzEncoder};
use futures_util::future::join_all;
use hyper::{Method, StatusCode};
use raft::NodeId;
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::runtime::{Runtime, SystemRuntime};

/// The files of each node, and where its HTTP port has them. KV entries are not among them: they may hold anything.
const OF_EACH_NODE: [(&str, &str); 5] = [
    ("status.json", "/api/v1/status"),
    ("log.txt", "/api/v1/log"),
    ("settings.json", "/api/v1/config"),
    ("metrics.txt", "/metrics"),
    ("brokers.json", "/api/v1/brokers?stale=true"),
];
/// For each answer: the nodes may be unwell.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Only its owner reads a bundle.
const MODE: u32 = 0o600;

/// Flags of `debug`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Collect the recent log, status, metrics and settings of all members; no secret and no KV values
    Bundle {
        /// The archive to make (.tar.gz), or - for stdout
        file: PathBuf,
        #[command(flatten)]
        target: Target,
    },
}

/// The name of a file in the archive, with its text or why it is missing.
type Part = (String, Result<String, String>);

/// Writes a bundle. What a member does not give is listed in `missing.txt`, and is no failure.
///
/// # Errors
/// No node answers, or the file cannot be made.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    let Action::Bundle { file, target } = &args.action;
    let timeout = target.timeout_or(TIMEOUT);
    let (_, asked) = target.any(async |address| http::locate(address, timeout).await).await?;
    let cluster: ClusterView =
        http::api_at(&asked.http, Method::GET, "/api/v1/cluster", String::new(), timeout).await?;
    let mut nodes: BTreeMap<_, _> =
        cluster.nodes.iter().map(|node| (node.id, node.http_address.as_deref())).collect();
    // The asked node may be no member yet, or be reached only through a tunnel.
    nodes.insert(asked.status.node_id, Some(&asked.http));
    let parts = join_all(nodes.into_iter().map(|(id, address)| parts_of(id, address, timeout))).await;
    let cluster = serde_json::to_string_pretty(&cluster).map_err(io::Error::from)?;
    let (mut files, mut missing) = (vec![("cluster.json".to_owned(), cluster)], Vec::new());
    for (name, text) in parts.into_iter().flatten() {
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
    save(&files, file).map_err(|e| Failure::refused(format!("cannot make {}: {e}", file.display())))?;
    if target.format() == Format::Json {
        return Ok(output::json(&serde_json::json!({"file": file.to_string_lossy(), "missing": missing}))?);
    }
    missing.push(format!(
        "wrote {}; it names hosts, brokers and topics, so look into it before you pass it on",
        file.display()
    ));
    Ok(output::lines(&missing)?)
}

async fn parts_of(id: NodeId, address: Option<&str>, timeout: Duration) -> Vec<Part> {
    match confirmed(id, address, timeout).await {
        Ok(address) => {
            let part = async |(name, path)| (format!("node-{id}/{name}"), get(address, path, timeout).await);
            join_all(OF_EACH_NODE.map(part)).await
        }
        Err(why) => vec![(format!("node-{id}"), Err(why))],
    }
}

/// The address, if that node answers there: a loopback address of another machine leads to the node of this one.
async fn confirmed(id: NodeId, address: Option<&str>, timeout: Duration) -> Result<&str, String> {
    let address = address.ok_or("it has published no HTTP address")?;
    let found = http::status_at(address.to_owned(), timeout).await.map_err(|failure| failure.message)?;
    match found.status.node_id {
        other if other != id => {
            Err(format!("make a bundle on its own machine: from here {address} leads to node {other}"))
        }
        _ => Ok(address),
    }
}

async fn get(address: &str, path: &str, timeout: Duration) -> Result<String, String> {
    let answer = http::send(address, Method::GET, path, String::new(), timeout)
        .await
        .map_err(|failure| failure.message)?;
    match answer.status {
        StatusCode::OK => Ok(answer.body),
        status => Err(format!("GET http://{address}{path}: {status} {}", answer.body.trim())),
    }
}

/// Replaces no file: an earlier bundle shows a moment that does not come back.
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
