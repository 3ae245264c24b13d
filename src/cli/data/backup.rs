//! `backup`: saves the tables of a running cluster to a file, and inspects such files.

use super::backup_directory::BackupDirectory;
use super::report::Report;
use crate::api::{BackupQuery, ScheduleReport, routes};
use crate::cli::output::{self, Format};
use crate::cli::{Failure, arguments, http, stop_signal, target::Target, why};
use crate::node::backup_file::{self, PartialFile};
use clap::Subcommand;
use hyper::StatusCode;
use indicatif::{HumanBytes, ProgressBar};
use std::fs;
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;
use storage::RouteInfo;
use storage::backup::{BACKUP_FORMAT, BackupHead, Verified};

/// Timeout for each chunk of the response. A busy node hashes large tables before it sends them.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a report to the cluster. It is a write, which may have to wait for an election.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Flags of `backup`.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    /// Output file; an existing file is replaced only once the new backup is complete
    #[arg(required_unless_present_any = ["dir", "keep"], conflicts_with_all = ["dir", "keep"])]
    file: Option<PathBuf>,
    /// Write a new, timestamped file into this directory instead
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// With --dir: once the backup is stored, delete all but the newest N of this cluster [default: keep all]
    #[arg(long, value_name = "N", requires = "dir", conflicts_with = "stale", value_parser = parse_keep)]
    keep: Option<NonZeroUsize>,
    /// For scheduled backups: record each success in the cluster, and have Prometheus alert when the last one
    /// is older than this, such as 3h
    #[arg(long, value_name = "TIME", conflicts_with = "stale", value_parser = parse_max_age)]
    alert_after: Option<Duration>,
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

fn parse_keep(text: &str) -> Result<NonZeroUsize, String> {
    text.parse().map_err(|_| "expected a number of backups, at least 1".to_owned())
}

fn parse_max_age(text: &str) -> Result<Duration, String> {
    let age = arguments::duration(text)?;
    if age.as_secs() == 0 { Err("expected at least 1s".to_owned()) } else { Ok(age) }
}

/// Creates or inspects a backup.
///
/// # Errors
/// Fails if no node returns a complete backup, the file cannot be written, or the backup is invalid.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    if let Some(Action::Show { file, json }) = &args.action {
        let (head, table) = open(file)?;
        return describe(file, &head, &table).print(*json);
    }
    if let Some(file) = &args.file {
        check_file_name(file)?;
    }
    let stored = async {
        // Reported first, so that a job that never succeeds raises the alert too.
        report_to_cluster(args, false).await;
        match (&args.file, &args.dir) {
            (Some(file), _) => save_as(file, args).await,
            (None, Some(dir)) => save_into(dir, args).await,
            (None, None) => Err(Failure::arguments("missing output file".to_owned())),
        }
    };
    let mut stop = pin!(stop_signal());
    let report = tokio::select! {
        biased;
        () = &mut stop => return Err(Failure::refused("no backup was written: interrupted".to_owned())),
        report = stored => report?,
    };
    tokio::select! {
        () = stop => {}
        () = report_to_cluster(args, true) => {}
    }
    report.print(args.target.format() == Format::Json)
}

/// A backup has the users' secrets, so a guess at a subcommand must not leave one behind.
fn check_file_name(file: &Path) -> Result<(), Failure> {
    const VERBS: &str =
        "list ls status info show verify check create save take now run restore delete prune help";
    let name = file.to_string_lossy();
    if VERBS.split(' ').any(|verb| verb.eq_ignore_ascii_case(&name)) {
        return Err(Failure::arguments(format!(
            "backup has no subcommand {name}; for a file of that name, write ./{name}"
        )));
    }
    arguments::check_output(file, None)
}

/// Implements `--alert-after`. A failure is only a warning: the backup matters more, and a missing report
/// raises the alert.
async fn report_to_cluster(args: &Args, stored: bool) {
    let Some(max_age) = args.alert_after else { return };
    let request =
        routes::REPORT_BACKUP.request(&ScheduleReport { max_age_seconds: max_age.as_secs(), stored });
    let timeout = args.target.timeout_or(REPORT_TIMEOUT);
    let send = async |address: &str| {
        let sent = http::api(address, &request, timeout).await;
        sent.map_err(|failure| match failure.http_status {
            Some(StatusCode::NOT_FOUND) => {
                Failure::refused(format!("{address} is too old for --alert-after"))
            }
            _ => failure,
        })
    };
    if let Err(failure) = args.target.first(send).await {
        let what =
            if stored { "the backup is stored, but cannot be recorded" } else { "cannot enable the alert" };
        output::warning(&format!("warning: {what}: {}", failure.message));
    }
}

/// Reads and verifies a backup.
pub(super) fn open(file: &Path) -> Result<(BackupHead, RouteInfo), Failure> {
    backup_file::read(file)
        .map_err(|error| Failure::refused(format!("cannot use {}: {error}", file.display())))
}

pub(super) fn describe(file: &Path, head: &BackupHead, table: &RouteInfo) -> Report {
    let mut report = describe_head(file, BACKUP_FORMAT, head);
    report.add_tables(table);
    report
}

fn describe_saved(file: &Path, Verified { format, head, table }: &Verified) -> Report {
    if let Ok(table) = table {
        return describe(file, head, table);
    }
    let mut report = describe_head(file, *format, head);
    report.add("term", head.revision.term);
    report.add("revision", head.revision.index);
    report.note(format!(
        "The file is complete and its checksums are right, but this command is too old to look inside. Use release {} \
         or later to show or restore it.",
        head.release
    ));
    report
}

fn describe_head(file: &Path, format: u16, head: &BackupHead) -> Report {
    let mut report = Report::default();
    report.add("file", file.to_string_lossy());
    report.add("bytes", fs::metadata(file).ok().map(|metadata| metadata.len()));
    report.add("format", format);
    report.add("madeAt", why::time(head.unix_ms));
    report.add("madeByNode", head.node_id);
    report.add("release", &*head.release);
    report.add("stale", head.stale);
    report.add("clusterId", format!("{:032x}", head.cluster_id));
    if head.stale {
        report.note("No leader confirmed this backup: it may be missing acknowledged changes.");
    }
    report
}

async fn save_as(file: &Path, args: &Args) -> Result<Report, Failure> {
    backup_file::check_destination(file).map_err(Failure::arguments)?;
    Ok(describe_saved(file, &save(file, |_| file.to_owned(), args).await?))
}

async fn save_into(dir: &Path, args: &Args) -> Result<Report, Failure> {
    let directory = BackupDirectory::open(dir)?;
    let saved = save(&directory.download_stem(), |head| directory.file_for(head), args).await?;
    let mut report = describe_saved(&directory.file_for(&saved.head), &saved);
    report.add("deleted", args.keep.map(|keep| directory.prune(&saved.head, keep)).unwrap_or_default());
    Ok(report)
}

/// Downloads a backup to a temporary file named after `stem`, verifies and syncs it, and renames it to
/// `destination`, which must be in the same directory.
async fn save(
    stem: &Path,
    destination: impl FnOnce(&BackupHead) -> PathBuf,
    args: &Args,
) -> Result<Verified, Failure> {
    let unwritable = |error: io::Error| Failure::refused(format!("cannot write {}: {error}", stem.display()));
    let download = PartialFile::create(stem).map_err(unwritable)?;
    let path = routes::BACKUP.request(&BackupQuery { stale: args.stale }).target;
    let timeout = args.target.timeout_or(CHUNK_TIMEOUT);
    let fetch = async |address: &str| {
        download.file.set_len(0).map_err(unwritable)?;
        let progress = ProgressBar::new_spinner();
        let on_chunk = |bytes: &[u8]| {
            progress.inc(bytes.len() as u64);
            progress.set_message(format!("{} from {address}", HumanBytes(progress.position())));
            (&download.file).write_all(bytes).map_err(unwritable)
        };
        http::download(address, &path, timeout, on_chunk).await?;
        download.verify().map_err(|error| Failure::refused(format!("invalid backup from {address}: {error}")))
    };
    let saved = args.target.first(fetch).await?;
    download.store(&destination(&saved.head)).map_err(unwritable)?;
    Ok(saved)
}
