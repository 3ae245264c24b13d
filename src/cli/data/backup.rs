//! `backup`: saves the tables of a running cluster to a file, and inspects such files.

use super::report::Report;
use crate::cli::output::Format;
use crate::cli::{Failure, http, stop_signal, target::Target, why};
use clap::Subcommand;
use indicatif::{HumanBytes, ProgressBar};
use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::RouteInfo;
use storage::backup::{self, BACKUP_FORMAT, BackupError, BackupHead};
use storage::files::{Files, SystemFiles};
use storage::runtime::{Runtime, SystemRuntime};

/// Timeout for each chunk of the response. A busy node hashes large tables before it sends them.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);

/// Flags of `backup`.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    /// Output file; an existing file is replaced only once the new backup is complete
    #[arg(required = true)]
    file: Option<PathBuf>,
    /// Back up a node's local state without contacting the leader, for a cluster that has lost its majority
    #[arg(long)]
    stale: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Verify a backup and summarize its contents
    Show {
        /// Backup file
        file: PathBuf,
        /// Print one JSON document
        #[arg(long)]
        json: bool,
    },
}

/// Creates or inspects a backup.
///
/// # Errors
/// Fails if no node returns a complete backup, the file cannot be written, or the backup is invalid.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    match (&args.action, &args.file) {
        (Some(Action::Show { file, json }), _) => open(file)?.0.print(*json),
        (None, Some(file)) => tokio::select! {
            biased;
            () = stop_signal() => Err(Failure::refused("no backup was written: interrupted".to_owned())),
            report = save(file, args) => report?.print(args.target.format() == Format::Json),
        },
        (None, None) => Err(Failure::arguments("missing output file".to_owned())),
    }
}

/// Reads and verifies a backup. Returns its summary and its tables.
pub(super) fn open(file: &Path) -> Result<(Report, RouteInfo), Failure> {
    let read =
        read(file).map_err(|error| Failure::refused(format!("cannot use {}: {error}", file.display())));
    read.map(|(head, table)| (describe(file, &head, &table), table))
}

fn read(file: &Path) -> Result<(BackupHead, RouteInfo), BackupError> {
    backup::read(BufReader::new(File::open(file)?))
}

fn describe(file: &Path, head: &BackupHead, table: &RouteInfo) -> Report {
    let mut report = Report::default();
    report.add("file", file.to_string_lossy());
    report.add("bytes", fs::metadata(file).ok().map(|metadata| metadata.len()));
    report.add("format", BACKUP_FORMAT);
    report.add("madeAt", why::time(head.unix_ms));
    report.add("madeByNode", head.node_id);
    report.add("release", &*head.release);
    report.add("stale", head.stale);
    report.add("clusterId", format!("{:032x}", head.cluster_id));
    report.add_tables(table);
    if head.stale {
        report.note("No leader confirmed this backup: it may be missing acknowledged changes.");
    }
    report
}

/// A temporary file next to the destination. It is removed on drop unless it has been renamed.
struct Download(PathBuf);

impl Drop for Download {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

async fn save(file: &Path, args: &Args) -> Result<Report, Failure> {
    // A rename would replace a device or a link, such as /dev/stdout, instead of writing to it.
    if file.as_os_str() == "-" || fs::symlink_metadata(file).is_ok_and(|found| !found.is_file()) {
        return Err(Failure::arguments(format!(
            "{} is not a regular file; choose a regular file for the backup",
            file.display()
        )));
    }
    let unwritable = |error: io::Error| Failure::refused(format!("cannot write {}: {error}", file.display()));
    let download = Download(file.with_added_extension(format!("{:x}.part", SystemRuntime.random_u64())));
    // KV entries may be confidential.
    let out =
        File::options().append(true).create_new(true).mode(0o600).open(&download.0).map_err(unwritable)?;
    let path = format!("/api/v1/backup?stale={}", args.stale);
    let timeout = args.target.timeout_or(CHUNK_TIMEOUT);
    let fetch = async |address: &str| {
        out.set_len(0).map_err(unwritable)?;
        let progress = ProgressBar::new_spinner();
        let on_chunk = |bytes: &[u8]| {
            progress.inc(bytes.len() as u64);
            progress.set_message(format!("{} from {address}", HumanBytes(progress.position())));
            (&out).write_all(bytes).map_err(unwritable)
        };
        http::download(address, &path, timeout, on_chunk).await?;
        read(&download.0).map_err(|error| Failure::refused(format!("invalid backup from {address}: {error}")))
    };
    let (head, table) = args.target.first(fetch).await?;
    out.sync_all().and_then(|()| fs::rename(&download.0, file)).map_err(unwritable)?;
    file.parent().map_or(Ok(()), |dir| SystemFiles.sync_dir(dir)).map_err(unwritable)?;
    Ok(describe(file, &head, &table))
}
