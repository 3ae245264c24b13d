//! Keeps a restored or recovered cluster from starting beside its former one, if that still has a leader.
//!
//! Only the first start is checked. Once the node has served, it may have the newer data.

use super::bootstrap::LISTEN_FIRST;
use crate::api::OpenError;
use crate::limits::UNAUTHENTICATED_MAX;
use crate::local::LocalNode;
use crate::peer::authorize::replacement;
use crate::peer::callers::refused_caller;
use crate::peer::node_info::NodeInfo;
use crate::peer::server::ACCEPT_PAUSE;
use crate::peer::{PeerNetwork, related_clusters};
use crate::util::blocking;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::sync::Arc;
use storage::Vote;
use tokio::time::{sleep, timeout};

/// Listens for the former cluster's leader, unless Raft has run on this directory before.
pub(crate) async fn check(local: &LocalNode, network: &dyn PeerNetwork) -> Result<(), OpenError> {
    if !has_never_run(local) {
        return Ok(());
    }
    let directory = Arc::clone(&local.directory);
    let is_refused = blocking(move || directory.is_refused()).await;
    if !is_refused.map_err(|error| OpenError::Failed(format!("cannot read the data directory: {error}")))? {
        tracing::info!(
            "this restored or recovered node starts a new cluster, unless a leader of the former one calls it within {} s",
            LISTEN_FIRST.as_secs()
        );
        if timeout(LISTEN_FIRST, call_of_former_leader(local, network)).await.is_err() {
            return Ok(());
        }
        let directory = Arc::clone(&local.directory);
        if let Err(error) = blocking(move || directory.save_refused()).await {
            tracing::warn!(
                "cannot record the refusal in the data directory, so do not restart this node: {error}"
            );
        }
    }
    Err(OpenError::Refused(format!(
        "this node would be a second cluster: at its first start after a restore or recovery, the former cluster still \
         had a majority. It has served nothing. To rejoin that cluster, empty this node's data directory, {}. To go \
         back to this node's data instead, stop all nodes of that cluster, and run `restore` or `recover` again",
        replacement(local.id(), &local.address_to_show())
    )))
}

/// Whether the log is still as [`crate::NewCluster::write`] leaves it. The first election changes the vote.
fn has_never_run(local: &LocalNode) -> bool {
    let log = local.log.state();
    log.purged.is_some_and(|first| {
        log.last <= Some(first)
            && log.vote == Some(Vote { term: first.term, node: local.id(), committed: false })
    })
}

/// Resolves at that call. Old nodes without a leader do not count: they are what a recovery is for.
async fn call_of_former_leader(local: &LocalNode, network: &dyn PeerNetwork) {
    let is_former_leader = |caller: NodeInfo| {
        related_clusters::is_related(local, &caller) && caller.leader() == Some(caller.node_id)
    };
    let mut handshakes = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(caller) = handshakes.next() => {
                if Option::is_some_and(caller, is_former_leader) {
                    return;
                }
            }
            accepted = network.accept(), if handshakes.len() < UNAUTHENTICATED_MAX => match accepted {
                Ok((stream, from)) => handshakes.push(async move { refused_caller(local, stream, &from).await }),
                Err(_) => sleep(ACCEPT_PAUSE).await,
            },
        }
    }
}
