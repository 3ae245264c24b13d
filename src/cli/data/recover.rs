//! `recover`: a new cluster of one node from the data directory of a survivor.
//!
//! It keeps every entry of the log. A follower learns of a commit after the client does, so its last entries may have been
//! acknowledged; and a write whose outcome was unknown to its client may always take effect.

use super::new_cluster::NewClusterArgs;
use super::report::Report;
use super::verify;
use crate::cli::Failure;
use crate::node::data_directory::LockedDirectory;
use raft::Member;

/// Flags of `recover`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    new: NewClusterArgs,
    /// Carry it out; without this it only shows what it would do
    #[arg(long)]
    yes: bool,
}

/// Shows the plan, and with `--yes` carries it out.
///
/// # Errors
/// The node runs, or its directory is not whole, is not that of a member, or cannot be written.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let directory = LockedDirectory::existing(&args.new.data)?;
    let mut report = Report::default();
    report.add("dryRun", !args.yes);
    let cluster_id = match directory.interrupted().filter(|_| args.yes) {
        Some(cluster_id) => {
            directory.finish(cluster_id)?;
            report.add("newClusterId", format!("{cluster_id:032x}"));
            report.note("The recovery that was interrupted is finished. Start the node (`raft-namesrv docs lost-quorum`).");
            Some(cluster_id)
        }
        None => recover(args, &directory, &mut report)?,
    };
    if let Some(cluster_id) = cluster_id {
        report.add("oldFiles", directory.old_files(cluster_id).to_string_lossy());
        report.note("Delete the old files once the new cluster works. Never start a node on them.");
    }
    report.print(args.new.json)
}

/// Gives the id of the new cluster; `None` after a dry run.
fn recover(args: &Args, directory: &LockedDirectory, report: &mut Report) -> Result<Option<u128>, Failure> {
    let found = directory.inspect()?;
    verify::describe(&found, report);
    let id = found.marker.node_id;
    let address = found.state.members().remove(&id).ok_or_else(|| {
        Failure::refused(format!(
            "recover from another survivor, or restore a backup: by its own log node {id} is not a member of a cluster"
        ))
    })?;
    let cluster = args.new.plan(found.state.table, Member { id, address }, report)?;
    if args.yes {
        return args.new.write(directory, cluster, report).map(Some);
    }
    report.note(format!(
        "Nothing was changed. With --yes, node {id} becomes a new cluster with these tables, which the other"
    ));
    report.note("members cannot join with their data. What only they have is lost. Before that:");
    report.note("  - make sure that they stay stopped: a majority of them would go on as a second cluster;");
    report
        .note("  - of several survivors take the one with the highest term, and then the highest revision.");
    Ok(None)
}
