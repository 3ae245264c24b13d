//! `restore`: creates a single-node cluster from a backup.

use super::backup;
use super::new_cluster::NewClusterArgs;
use crate::cli::Failure;
use crate::config::parse_member;
use crate::node::data_directory::LockedDirectory;
use raft::Member;
use std::path::PathBuf;

/// Flags of `restore`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Backup file
    file: PathBuf,
    #[command(flatten)]
    new: NewClusterArgs,
    /// ID and peer address of the first node; `serve --members` can change the address later
    #[arg(long, value_name = "ID=HOST:PEERPORT", default_value = "1=127.0.0.1:9976", value_parser = parse_member)]
    member: Member,
}

/// Verifies the entire backup, then writes the data directory.
///
/// # Errors
/// Fails if the backup is invalid, or the directory is not empty or not writable.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let (head, mut table) = backup::open(&args.file)?;
    let mut report = backup::describe(&args.file, &head, &table);
    table.forget_given_settings();
    if table.access_policy().is_some() {
        report.note("The access settings above stay in effect, unless the node's own settings are stricter.");
    }
    let cluster = args.new.plan(head.cluster_id, table, args.member.clone(), &mut report)?;
    args.new.write(&LockedDirectory::empty(&args.new.data)?, cluster, &mut report)?;
    report.print(args.new.json)
}
