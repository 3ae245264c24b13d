//! What must hold before the leader changes the membership.

use super::{LOOK_PAUSE, MemberChanges};
use crate::api::{MemberChange, NodeId, check_peer_address};
use crate::consensus::raft::{answering, committed, matched};
use crate::local::Contact;
use crate::peer::message::Dial;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A learner that gets all committed entries in this time has caught up (the rounds of Ongaro's thesis, 4.2.1). A count of
/// entries says little: one entry may hold megabytes.
const CATCH_UP_ROUND_MAX: Duration = Duration::from_secs(1);

impl MemberChanges {
    /// Connects to a node that is to join, and checks that it may.
    pub(super) async fn check_new(&self, id: NodeId, address: &str) -> Result<Contact, String> {
        if self.local.members.load().contact(id).is_some() || id == self.local.id() {
            return Err(format!(
                "node {id} is a member already, with another address or not yet committed: `raft-namesrv members update \
                 {id}=HOST:PEERPORT` changes its address"
            ));
        }
        if self.is_retired(id) {
            return Err(format!(
                "node {id} was removed, and its id is spent: start the node with an id that was never used"
            ));
        }
        check_peer_address(address)?;
        let connection = self.peers.connect_at(id, address).await;
        let connection = connection.map_err(|e| format!("node {id} is not reached at {address}: {e}"))?;
        let info = &connection.info;
        let ours = self.local.directory.cluster_id();
        if info.cluster_id.is_some() && info.cluster_id != ours {
            return Err(format!("node {id} at {address} belongs to another cluster"));
        }
        if info.cluster_id.is_none() && info.last.is_some() {
            return Err(format!("node {id} at {address} has a log, but belongs to no cluster"));
        }
        let (known, version) = (info.known_version(), self.applied.table().cluster_version());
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

    pub(super) async fn check_promotion(&self, id: NodeId) -> Result<(), String> {
        let members = self.local.members.snapshot();
        if members.contact(id).is_none() {
            return Err(format!("node {id} is not a member: add it first"));
        }
        if !self.has_caught_up(id).await {
            return Err(format!("node {id} {}: try again later", MemberChange::NOT_CAUGHT_UP));
        }
        let mut voters = members.effective.voters.clone();
        voters.insert(id);
        self.check_majority(&voters)
    }

    /// A voter may lead: all others must reach it, and it must reach them.
    pub(super) async fn check_addresses(&self, id: NodeId) -> Result<(), String> {
        let Some(contact) = self.local.members.load().contact(id).cloned() else { return Ok(()) };
        let dial = Dial { id, address: contact.address, directory_id: contact.directory_id };
        let answering = self.answering();
        self.addresses.reached_by_voters(&dial, &answering).await?;
        self.addresses.reaches_voters(id, &answering).await
    }

    pub(super) fn check_removal(&self, id: NodeId) -> Result<(), String> {
        if id == self.local.id() {
            return Err(format!("node {id} leads: transfer leadership first (`raft-namesrv transfer`)"));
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

    /// On the leader: whether a member gets what is committed now within [`CATCH_UP_ROUND_MAX`].
    pub(super) async fn has_caught_up(&self, id: NodeId) -> bool {
        let wanted = committed(&self.raft).map_or(0, |at| at.index);
        let until = Instant::now() + CATCH_UP_ROUND_MAX;
        let has_it = || {
            let mut members = matched(&self.raft).into_iter();
            members.any(|(member, at)| member == id && at.is_some_and(|at| at.index >= wanted))
        };
        while !has_it() && Instant::now() < until {
            sleep(LOOK_PAUSE).await;
        }
        has_it()
    }

    /// The other members that answer this node, the leader, now.
    pub(super) fn answering(&self) -> BTreeSet<NodeId> {
        let mut members = answering(&self.raft, self.monitor.peer_timeout());
        // A connection that ended tells of a process that ended before a missing answer does.
        members.retain(|id| self.peers.is_reachable(*id));
        members
    }

    /// Refuses voters of which no majority answers now.
    fn check_majority(&self, voters: &BTreeSet<NodeId>) -> Result<(), String> {
        let answering = self.answering();
        let answers = |id: &&NodeId| **id == self.local.id() || answering.contains(*id);
        let count = voters.iter().filter(answers).count();
        if count * 2 > voters.len() {
            return Ok(());
        }
        Err(format!("of the voters {voters:?} only {count} would answer: the cluster would have no majority"))
    }
}
