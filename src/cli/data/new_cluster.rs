//! What `restore` and `recover` share: the first revision of the new cluster, and what to do with it next.

use super::report::Report;
use crate::cli::Failure;
use crate::cli::output::shell_word;
use crate::node::data_directory::LockedDirectory;
use raft::{Member, NewCluster};
use rustix::fs::Mode;
use std::path::PathBuf;
use storage::directory::TOKENS_FILE;
use storage::{LogId, RouteInfo};

/// The highest first revision: half of what readers of JSON take exactly.
const REVISION_MAX: u64 = 1 << 52;

/// Flags of both commands.
#[derive(Debug, clap::Args)]
pub(super) struct NewClusterArgs {
    /// Data directory of the new cluster's first node
    #[arg(long, value_name = "DIR")]
    pub(super) data: PathBuf,
    /// Add this to the revision, so that it is above any that a client has seen of the old cluster
    #[arg(long, value_name = "N", default_value_t = 1_000_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    bump_revision: u64,
    /// Print one JSON document
    #[arg(long)]
    pub(super) json: bool,
}

impl NewClusterArgs {
    /// Works out the new cluster, and adds it to the report. Writes nothing.
    pub(super) fn plan(
        &self,
        table: RouteInfo,
        member: Member,
        report: &mut Report,
    ) -> Result<NewCluster, Failure> {
        let old = table.revision().unwrap_or_default();
        let index = old.index.saturating_add(self.bump_revision);
        if index > REVISION_MAX {
            return Err(Failure::arguments(format!(
                "lower --bump-revision: the new revision is above {REVISION_MAX}"
            )));
        }
        report.add("newMember", format!("{}={}", member.id, member.address));
        report.add("newRevision", index);
        Ok(NewCluster { table, revision: LogId { term: old.term.saturating_add(1), index }, member })
    }

    /// Writes the new cluster, and adds the next steps to the report. Gives its id.
    pub(super) fn write(
        &self,
        directory: &LockedDirectory,
        cluster: NewCluster,
        report: &mut Report,
    ) -> Result<u128, Failure> {
        // As private as the files that a node makes.
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
        let Member { id, address } = cluster.member.clone();
        let data =
            shell_word(&std::path::absolute(&self.data).as_ref().unwrap_or(&self.data).to_string_lossy());
        let cluster_id = directory.begin_cluster(cluster)?;
        report.add("newClusterId", format!("{cluster_id:032x}"));
        report.note(format!(
            "{data} now holds a new cluster of node {id} alone. Start it, with its usual ports and settings:"
        ));
        report.note(format!("  raft-namesrv serve --node-id {id} --data {data} --members {id}={address}"));
        report.note("Do not repeat this command for the other nodes: each would be a cluster of its own. Start them with empty");
        report.note("directories, then run `members add` and `members promote` (`raft-namesrv docs backup`). Those need");
        report.note(format!("a token: `raft-namesrv token NAME --add-to {data}/{TOKENS_FILE}` makes one."));
        Ok(cluster_id)
    }
}
