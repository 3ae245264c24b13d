//! A node that has lost its data replaces itself: a pod always, and another node with `replaceLostData`. It keeps its
//! address, but cannot reuse its id. So it picks a new one, and asks the leader for the membership changes that an
//! operator would make.
//!
//! Each step is derived from the leader's membership, so a node that restarts halfway resumes where it left off.

mod leader;

use crate::api::{MemberChangeRequest, MemberView, StatusView};
use crate::client::Identity;
use crate::config::Config;
use crate::node::data_directory::{REPLACEMENT_FILE, replace_file};
use crate::node::replacing::Replacing;
use crate::node::{RunError, RunningNode};
use crate::security::credentials::Credentials;
use crate::util::address;
use crate::util::paths;
use leader::Finder;
use raft::{ID_STEP, Member, NodeId, Phase, WarnLimit};
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::files::SystemFiles;
use storage::marker::{Marker, MarkerFile};

/// Delay between steps.
const STEP_DELAY: Duration = Duration::from_millis(250);
/// The contents of the [`REPLACEMENT_FILE`].
const VOTER: &str = "voter";
const LEARNER: &str = "learner";

/// Gives the node the id in its data directory, if it has taken that in place of the one in its settings.
pub(in crate::run) fn keep_id(config: &mut Config) {
    let node = &config.node;
    // Without the file, an id such as 103 is an operator's choice, and the directory is another node's.
    let has_replaced =
        !node.pod_name.is_empty() || paths::exists(&node.data.join(REPLACEMENT_FILE)).unwrap_or(true);
    let marker = marker_in(&node.data).filter(|marker| has_replaced && marker.cluster_id.is_some());
    if let Some(id) = marker.map(|marker| marker.node_id).filter(|id| id % ID_STEP == node.node_id) {
        change_id(config, id);
    }
    let role = std::fs::read(config.node.data.join(REPLACEMENT_FILE));
    config.node.has_replaced_a_voter = role.is_ok_and(|role| role == VOTER.as_bytes());
}

fn change_id(config: &mut Config, id: NodeId) {
    let listed = config.node.node_id;
    config.set_node_id(id);
    if config.node.members.iter().all(|member| member.id != id) {
        config.node.members.iter_mut().filter(|member| member.id == listed).for_each(|member| member.id = id);
    }
}

/// What a node needs to replace itself.
pub(in crate::run) struct Replacement {
    /// This node's entry in `members`: its initial id and its peer address.
    listed: Member,
    data: PathBuf,
    finder: Finder,
}

impl Replacement {
    /// Returns `None` unless the settings ask for it.
    ///
    /// # Errors
    /// With these settings it would fail, which would otherwise surface only when a disk is lost.
    pub(in crate::run) fn of(
        config: &Config,
        identity: &Identity,
        credentials: &Credentials,
    ) -> Result<Option<Self>, String> {
        let node = &config.node;
        let is_pod = !node.pod_name.is_empty();
        if !is_pod && !config.replaces_lost_data {
            return Ok(None);
        }
        let listed = node.members.iter().find(|member| member.id == node.node_id);
        let on_one_host = config.peer_listen.ip().is_loopback();
        let needed = match listed {
            _ if node.node_id >= ID_STEP => "a nodeId below 100",
            _ if !is_pod && node.members.len() < 2 => "members with the other nodes",
            None => "members with this node",
            _ if is_pod && !on_one_host && config.http_listen.ip().is_loopback() => {
                "httpListen beyond loopback"
            }
            _ if !on_one_host && identity.token.is_none() => "--token-file",
            _ if !node.credentials.http.certificate.is_empty() && identity.http_tls.is_none() => {
                "--https and --cacert"
            }
            Some(listed) => {
                let finder = Finder::new(config, listed, identity.clone(), credentials);
                return Ok(Some(Self { listed: listed.clone(), data: node.data.clone(), finder }));
            }
        };
        Err(match is_pod {
            true => {
                format!("podName needs {needed}: a pod replaces its node through the other pods' HTTP ports")
            }
            false => format!("replaceLostData needs {needed}; see `raft-namesrv docs members`"),
        })
    }

    /// Gives an empty node its id. If no leader responds, it keeps its initial one. That is correct for a bootstrap,
    /// and an existing cluster rejects the node because its directory id differs.
    pub(in crate::run) async fn choose_id(&self, config: &mut Config) {
        let marker = marker_in(&self.data);
        if marker.as_ref().is_some_and(|marker| marker.cluster_id.is_some()) {
            return;
        }
        let Ok(Some((_, leader))) = self.finder.leader().await else { return };
        if let Some(id) = marker.and_then(|marker| id_of_directory(&leader.members, marker.directory_id)) {
            change_id(config, id);
        } else if self.check_cluster(&leader).is_ok() {
            let last_index = leader.last_index.unwrap_or_default();
            change_id(config, self.new_id(&leader.members, &leader.spent_node_ids, last_index));
        }
    }

    /// Returns once the node has its predecessor's role and the earlier ids are gone, or there is nothing to replace.
    ///
    /// # Errors
    /// The cluster will never accept the node's id. A restart picks another one.
    pub(in crate::run) async fn finish(&self, running: &RunningNode) -> Result<(), RunError> {
        let (warnings, progress) = (WarnLimit::new(), &running.reported.replacing);
        progress.set_obstacle(Some(String::new()));
        loop {
            tokio::time::sleep(STEP_DELAY).await;
            let own = running.node.status();
            let members: Vec<_> = own.members.iter().map(MemberView::new).collect();
            let is_ordinary = !self.finder.is_for_pod() && own.node_id == self.listed.id;
            if own.phase == Phase::Removed
                || is_ordinary && own.cluster_id.is_some()
                || self.next_change(own.node_id, &members, progress).is_none()
            {
                progress.set_obstacle(None);
                return Ok(());
            }
            let why = self.step(&own, progress).await?.err().unwrap_or_default();
            if !why.is_empty() && warnings.allow().is_some() {
                tracing::warn!("this node has not taken its place in the cluster yet; retrying: {why}");
            }
            progress.set_obstacle(Some(why));
        }
    }

    /// The inner error may pass.
    async fn step(&self, own: &raft::Status, progress: &Replacing) -> Result<Result<(), String>, RunError> {
        let (address, leader) = match self.finder.leader().await {
            Ok(Some(found)) => found,
            none => return Ok(none.map(drop)),
        };
        match id_of_directory(&leader.members, own.directory_id) {
            Some(id) if id == own.node_id => {}
            // A former member that an operator removed must not rejoin.
            _ if own.cluster_id.is_some() => return Ok(Ok(())),
            None if let Err(why) = self.check_cluster(&leader) => return Ok(Err(why)),
            None if own.node_id != self.listed.id => {
                if let Err(error) = self.record(&leader, progress).await {
                    return Ok(Err(format!("cannot write in {}: {error}", self.data.display())));
                }
            }
            _ => {
                return Err(RunError::NeedsNewId(format!(
                    "the cluster at {address} does not know this data directory as that of node {}; it joins under a \
                     new id when it starts again",
                    own.node_id
                )));
            }
        }
        Ok(match self.next_change(own.node_id, &leader.members, progress) {
            Some(change) => self.finder.request(&address, &change).await,
            None => Ok(()),
        })
    }

    /// A pod always belongs in its cluster. Another node takes only the place of a member at its own address, so that
    /// settings that were copied to a new machine retire nobody.
    fn check_cluster(&self, leader: &StatusView) -> Result<(), String> {
        let Member { id, address } = &self.listed;
        if self.finder.is_for_pod() || self.predecessors(&leader.members).next().is_some() {
            return Ok(());
        }
        Err(format!(
            "the cluster has no node {id} at {address}; add or replace this node as `raft-namesrv docs members` says"
        ))
    }

    fn predecessors<'a>(&'a self, members: &'a [MemberView]) -> impl Iterator<Item = &'a MemberView> {
        members.iter().filter(|member| self.owns(member.id) && self.is_here(member))
    }

    /// Notes the role to take. This precedes the first change, because the cluster forgets it with the predecessor.
    async fn record(&self, leader: &StatusView, progress: &Replacing) -> std::io::Result<()> {
        if self.finder.is_for_pod() {
            return Ok(());
        }
        let was_voter = self.predecessors(&leader.members).any(|member| member.voter);
        progress.set_role(was_voter);
        replace_file(&self.data, REPLACEMENT_FILE, if was_voter { VOTER } else { LEARNER }.into()).await
    }

    fn owns(&self, id: NodeId) -> bool {
        id % ID_STEP == self.listed.id
    }

    fn is_here(&self, member: &MemberView) -> bool {
        address::is_same(&member.address, &self.listed.address)
    }

    /// Returns an id higher than any that this node has used. If the membership lists none of them, the log
    /// length is an upper bound, because adding each one required a log entry.
    fn new_id(&self, members: &[MemberView], spent: &[NodeId], last_index: u64) -> NodeId {
        let newest = members.iter().map(|member| member.id).filter(|id| self.owns(*id)).max();
        let earlier = newest.map_or(last_index, |id| id / ID_STEP);
        let spent = spent.iter().filter(|id| self.owns(**id)).map(|id| id / ID_STEP);
        spent.fold(earlier, u64::max).saturating_add(1).saturating_mul(ID_STEP).saturating_add(self.listed.id)
    }

    /// Returns the next membership change. Add comes first, because it proves that the address reaches this
    /// node. Remove comes before promote: if one node had two votes, losing its disk again would break the
    /// quorum.
    fn next_change(
        &self,
        id: NodeId,
        members: &[MemberView],
        progress: &Replacing,
    ) -> Option<MemberChangeRequest> {
        let Some(this) = members.iter().find(|member| member.id == id) else {
            return Some(MemberChangeRequest::Add { id, address: self.listed.address.clone() });
        };
        match members.iter().find(|member| member.id < id && self.is_here(member)) {
            Some(earlier) => {
                Some(MemberChangeRequest::Remove { id: earlier.id, force: false, dry_run: false })
            }
            None => (!this.voter && progress.becomes_voter()).then_some(MemberChangeRequest::Promote { id }),
        }
    }
}

/// An unreadable marker, or another node's, is reported when the directory is opened.
fn marker_in(data: &Path) -> Option<Marker> {
    Marker::decode(&MarkerFile::read(&SystemFiles, data).ok()??).ok()
}

fn id_of_directory(members: &[MemberView], directory_id: u128) -> Option<NodeId> {
    let directory_id = format!("{directory_id:032x}");
    members.iter().find(|member| member.directory_id == directory_id).map(|member| member.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use MemberChangeRequest::{Add, Promote, Remove};

    fn third_pod() -> Replacement {
        let mut file = crate::config::PropertiesFile::default();
        for (key, value) in [("podName", "ns-2"), ("members", "3=pod3:1"), ("bindAddress", "127.0.0.1")] {
            file.put(key, value, String::new());
        }
        let config = Config::new(file).unwrap();
        Replacement::of(&config, &Identity::default(), &Credentials::unencrypted()).unwrap().unwrap()
    }

    fn members(voters: &[NodeId], learners: &[NodeId]) -> Vec<MemberView> {
        let view = |id: &NodeId| {
            let address = format!("pod{}:1", id % ID_STEP);
            let view = serde_json::json!({"id": id, "address": address, "directoryId": "", "voter": voters.contains(id), "reachable": true});
            serde_json::from_value(view).unwrap()
        };
        voters.iter().chain(learners).map(view).collect()
    }

    #[test]
    fn new_id_exceeds_all_earlier_ids_of_the_pod() {
        assert_eq!(third_pod().new_id(&members(&[501, 2, 3], &[]), &[], 70), 103);
        assert_eq!(third_pod().new_id(&members(&[1, 2, 3], &[103]), &[], 70), 203);
        assert_eq!(third_pod().new_id(&members(&[1, 2, 3], &[]), &[103, 501], 70), 203);
        assert_eq!(third_pod().new_id(&members(&[1, 2], &[]), &[], 70), 7103);
    }

    #[test]
    fn a_pod_never_has_two_votes_and_never_removes_its_successor() {
        let next = |voters, learners| {
            third_pod().next_change(203, &members(voters, learners), &Replacing::new(true))
        };
        assert_eq!(next(&[1, 2, 3], &[103]), Some(Add { id: 203, address: "pod3:1".into() }));
        assert_eq!(next(&[1, 2, 3], &[103, 203]), Some(Remove { id: 3, force: false, dry_run: false }));
        assert_eq!(next(&[1, 2], &[103, 203]), Some(Remove { id: 103, force: false, dry_run: false }));
        assert_eq!(next(&[1, 2], &[203]), Some(Promote { id: 203 }));
        assert_eq!(next(&[1, 2, 203], &[303]), None);
    }
}
