//! Shared by `restore` and `recover`: picks the new cluster's first revision and explains the next steps.

use super::report::Report;
use crate::cli::Failure;
use crate::node::data_directory::{LockedDirectory, plan_cluster};
use crate::util::advice::shell_word;
use crate::util::paths;
use raft::{Member, NewCluster};
use rustix::fs::Mode;
use std::path::PathBuf;
use storage::RouteInfo;
use storage::directory::TOKENS_FILE;

/// Flags shared by `restore` and `recover`.
#[derive(Debug, clap::Args)]
pub(super) struct NewClusterArgs {
    /// Data directory of the new cluster's first node
    #[arg(long, value_name = "DIR")]
    pub(super) data: PathBuf,
    /// Add this to the revision, so that it exceeds any that clients saw in the old cluster [default: the Unix time in milliseconds]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    bump_revision: Option<u64>,
    /// Print one JSON document
    #[arg(long)]
    pub(super) json: bool,
}

impl NewClusterArgs {
    /// Plans the new cluster and adds it to the report, without writing anything.
    pub(super) fn plan(
        &self,
        former_id: u128,
        table: RouteInfo,
        member: Member,
        report: &mut Report,
    ) -> Result<NewCluster, Failure> {
        let cluster = plan_cluster(former_id, table, member, self.bump_revision)
            .map_err(|why| Failure::arguments(format!("{why}; lower --bump-revision")))?;
        report.add("newMember", format!("{}={}", cluster.member.id, cluster.member.address));
        report.add("newRevision", cluster.revision.index);
        Ok(cluster)
    }

    /// Writes the new cluster, adds the next steps to the report, and returns the cluster ID.
    pub(super) fn write(
        &self,
        directory: &LockedDirectory,
        cluster: NewCluster,
        report: &mut Report,
    ) -> Result<u128, Failure> {
        // Use the same permissions as a running node.
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
        let Member { id, address } = cluster.member.clone();
        let address = shell_word(&address);
        let data = shell_word(&paths::absolute(&self.data).to_string_lossy());
        let cluster_id = directory.begin_cluster(cluster)?;
        report.add("newClusterId", format!("{cluster_id:032x}"));
        report.note(format!(
            "{data} now holds a new cluster with node {id} as its only member. Start it with its usual ports and settings:"
        ));
        report.note(format!("  raft-namesrv serve --node-id {id} --data {data} --members {id}={address}"));
        report.note("Do not repeat this command for the other nodes: each would form a separate cluster. Start them with their");
        report.note("usual settings on empty directories, then run `members add --promote` (`raft-namesrv docs backup`). That needs");
        report.note(format!(
            "an operator's token, or one from `raft-namesrv token NAME --add-to {data}/{TOKENS_FILE}`."
        ));
        Ok(cluster_id)
    }
}
