//! The checks that the leader performs before changing the membership.

use super::{MemberChanges, POLL_INTERVAL};
use crate::api::{NodeId, Refusal, check_peer_address};
use crate::consensus::raft::{answering, committed, matched};
use crate::local::Contact;
use crate::peer::message::Dial;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A learner has caught up if it replicates all committed entries within this time (the rounds in Ongaro's
/// thesis, 4.2.1). An entry count would be a poor measure, since one entry can hold megabytes.
const CATCH_UP_ROUND_TIMEOUT: Duration = Duration::from_secs(1);

impl MemberChanges {
    /// Connects to a new node and checks that it may join.
    pub(super) async fn check_new(&self, id: NodeId, address: &str) -> Result<Contact, String> {
        if self.local.members.load().contact(id).is_some() || id == self.local.id() {
            return Err(format!(
                "node {id} is already a member, with a different address or not yet committed: \
                 `raft-namesrv members update {id}=HOST:PEERPORT` changes its address"
            ));
        }
        if self.is_retired(id) {
            return Err(format!(
                "node {id} was removed, and its id cannot be reused: start the node with an id that was never used"
            ));
        }
        check_peer_address(address)?;
        let connection = self.peers.connect_at(id, address).await;
        let connection = connection.map_err(|e| format!("node {id} is unreachable at {address}: {e}"))?;
        let info = &connection.info;
        let ours = self.local.directory.cluster_id();
        if info.cluster_id.is_some() && info.cluster_id != ours {
            return Err(format!("node {id} at {address} belongs to another cluster"));
        }
        if info.cluster_id.is_none() && info.last.is_some() {
            return Err(format!("node {id} at {address} has a log, but belongs to no cluster"));
        }
        let known = info.known_version();
        let version = self.applied.table().cluster_version();
        if known < version {
            let advice = version.build_needed();
            return Err(format!(
                "node {id} at {address} knows cluster version {known}, and the cluster has version {version}: {advice}"
            ));
        }
        let directory_id = info.directory_id;
        let address = address.to_owned();
        let answering = self.answering();
        self.addresses.joining_node_reaches_voters(id, &connection, &answering).await?;
        let dial = Dial { id, address: address.clone(), directory_id };
        self.addresses.reached_by_voters(&dial, &answering).await?;
        Ok(Contact { address, directory_id })
    }

    pub(super) async fn check_promotion(&self, id: NodeId) -> Result<(), Refusal> {
        let members = self.local.members.snapshot();
        if members.contact(id).is_none() {
            return Err(Refusal::Other(format!("node {id} is not a member: add it first")));
        }
        if !self.has_caught_up(id).await {
            return Err(Refusal::NotCaughtUp(id));
        }
        let mut voters = members.effective.voters.clone();
        voters.insert(id);
        self.check_majority(&voters).map_err(Refusal::Other)
    }

    /// Checks connectivity in both directions between `id` and the voters, since any voter may become leader.
    pub(super) async fn check_addresses(&self, id: NodeId) -> Result<(), String> {
        let Some(contact) = self.local.members.load().contact(id).cloned() else { return Ok(()) };
        let dial = Dial { id, address: contact.address, directory_id: contact.directory_id };
        let answering = self.answering();
        self.addresses.reached_by_voters(&dial, &answering).await?;
        self.addresses.reaches_voters(id, &answering).await
    }

    pub(super) fn check_removal(&self, id: NodeId) -> Result<(), String> {
        if id == self.local.id() {
            return Err(format!(
                "node {id} is the leader: transfer leadership first (`raft-namesrv transfer`)"
            ));
        }
        let members = self.local.members.load();
        if members.contact(id).is_none() {
            return Err(format!("node {id} is not a member"));
        }
        if !members.is_voter(id) {
            return Ok(());
        }
        let mut voters = members.effective.voters.clone();
        voters.remove(&id);
        self.check_majority(&voters)
    }

    /// Returns whether a member reaches the current commit index within [`CATCH_UP_ROUND_TIMEOUT`]. Leader
    /// only.
    pub(super) async fn has_caught_up(&self, id: NodeId) -> bool {
        let wanted = committed(&self.raft).map_or(0, |at| at.index);
        let until = Instant::now() + CATCH_UP_ROUND_TIMEOUT;
        let has_it = || {
            let mut members = matched(&self.raft).into_iter();
            members.any(|(member, at)| member == id && at.is_some_and(|at| at.index >= wanted))
        };
        while !has_it() && Instant::now() < until {
            sleep(POLL_INTERVAL).await;
        }
        has_it()
    }

    /// Returns the other members that are currently responding. Leader only.
    pub(super) fn answering(&self) -> BTreeSet<NodeId> {
        let mut members = answering(&self.raft, self.monitor.peer_timeout());
        // A closed connection reveals a dead process sooner than a missing reply does.
        members.retain(|id| self.peers.is_reachable(*id));
        members
    }

    /// Fails unless a majority of `voters` is currently responding.
    fn check_majority(&self, voters: &BTreeSet<NodeId>) -> Result<(), String> {
        let answering = self.answering();
        let answers = |id: &&NodeId| **id == self.local.id() || answering.contains(*id);
        let count = voters.iter().filter(answers).count();
        if count * 2 > voters.len() {
            return Ok(());
        }
        Err(format!(
            "only {count} of the voters {voters:?} are responding: the cluster would have no majority"
        ))
    }
}
