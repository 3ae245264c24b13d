//! `verify`: whether the data directory of a stopped node is whole, and what it holds.

use super::report::Report;
use crate::cli::Failure;
use crate::node::data_directory::{Inspection, LockedDirectory};
use serde_json::Value;
use std::path::PathBuf;

/// Flags of `verify`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The data directory of a node that is stopped, or a copy of one
    dir: PathBuf,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Reads all of the directory.
///
/// # Errors
/// Its node runs, or it is not whole.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let mut report = Report::default();
    describe(&LockedDirectory::existing(&args.dir)?.inspect()?, &mut report);
    report.note(format!("The marker, the log and the snapshots in {} are whole.", args.dir.display()));
    report.print(args.json)
}

/// Adds what a directory holds to a report.
pub(super) fn describe(found: &Inspection, report: &mut Report) {
    let Inspection { marker, log, torn_bytes, snapshots, state } = found;
    let members = state.members().into_iter().map(|(id, address)| (id.to_string(), address));
    let newest = snapshots.last().copied();
    report.add("nodeId", marker.node_id);
    report.add("clusterId", marker.cluster_id.map(|id| format!("{id:032x}")));
    report.add("members", Value::from_iter(members));
    report.add("snapshotRevisions", Value::from_iter(snapshots.iter().map(|id| id.index)));
    report.add("logBytes", log.bytes);
    report.add("committedRevision", log.committed.max(newest).map(|id| id.index));
    report.add_tables(&state.table);
    if log.committed.max(newest) < state.table.revision() {
        report.note("The tables include the entries after the committed revision: the cluster may have acknowledged them.");
    }
    if *torn_bytes > 0 {
        report.note(format!("The log ends in {torn_bytes} bytes of an unfinished write, which are left out. That is no damage."));
    }
    if newest < marker.snapshot {
        report.note("The newest snapshot is missing; the log makes up for it.");
    }
    if marker.outdated.is_some() {
        report.note(
            "Its cluster refuses this directory as an outdated copy (see `raft-namesrv docs data-directory`).",
        );
    }
}
