//! Cluster membership and leadership transfer.
//!
//! - [`addresses`]: verifies that an address is reachable before it enters the membership.
//! - [`announcement`]: a node that has moved asks the leader to record its address.
//! - [`bootstrap`]: forms a cluster from empty nodes.
//! - [`changes`]: adds, promotes, removes and replaces members, and updates addresses.
//! - [`first_start`]: keeps a restored cluster from starting beside its former one.
//! - [`joint`]: completes abandoned joint configurations.
//! - [`member_list`]: reports entries of `--members` that have no effect.
//! - [`succession`]: replaces a leader whose process has ended.
//! - [`transfer`]: transfers leadership to another voter.
//! - [`version_raise`]: raises the cluster version to the highest that all members support.

pub(crate) mod addresses;
pub(crate) mod announcement;
pub(crate) mod bootstrap;
pub(crate) mod changes;
pub(crate) mod first_start;
pub(crate) mod joint;
pub(crate) mod member_list;
pub(crate) mod succession;
pub(crate) mod transfer;
pub(crate) mod version_raise;

use crate::local::LocalNode;
use crate::proposals::outcome::ProposalOutcome;
use std::future::Future;

/// Runs `work` in its own task, so that a cancelled caller cannot leave the cluster between two steps of a
/// change.
async fn run_to_completion<T: Send + 'static>(
    local: &LocalNode,
    work: impl Future<Output = ProposalOutcome<T>> + Send + 'static,
) -> ProposalOutcome<T> {
    let ended = local.lifecycle.tasks.spawn(work).await;
    ended.unwrap_or_else(|error| ProposalOutcome::Unknown(error.to_string()))
}
