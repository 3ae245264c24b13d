//! Membership management for a pod in a StatefulSet. A pod that loses its volume keeps its name, but cannot
//! reuse its node id. So an empty pod that finds a running cluster picks a new id, and asks the leader for
//! the membership changes that an operator would make.
//!
//! Each step is derived from the leader's membership alone, so a pod that restarts halfway resumes where it
//! left off.

use crate::api::{HashQuery, MemberChangeRequest, MemberView, StatusView, routes};
use crate::client::{Identity, http};
use crate::config::{Config, POD_ID_STEP};
use crate::node::RunError;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::WarnLimit;
use raft::{Member, Node, NodeId, Phase};
use std::path::Path;
use std::time::Duration;
use storage::HostPort;
use storage::files::SystemFiles;
use storage::marker::{Marker, MarkerFile};

/// Delay between steps.
const STEP_DELAY: Duration = Duration::from_millis(250);
/// Timeout for fetching another pod's status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for one membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// This pod, and how to reach the others.
pub(in crate::run) struct Pod {
    /// This pod's entry in `members`: its initial id and its peer address.
    listed: Member,
    /// The HTTP addresses of all pods, including this one, which may become leader before its last step.
    http_addresses: Vec<String>,
    identity: Identity,
}

impl Pod {
    /// Returns `None` unless `podName` is set.
    pub(in crate::run) fn of(config: &Config, identity: Identity) -> Option<Self> {
        let members = &config.node.members;
        let listed = members.iter().find(|member| member.id == config.node.node_id)?.clone();
        // The pods come from one template, so they have the same ports.
        let hosts = members.iter().filter_map(|member| HostPort::parse(&member.address));
        let http_addresses =
            hosts.map(|HostPort { host, .. }| format!("{host}:{}", config.http_listen.port())).collect();
        (!config.node.pod_name.is_empty()).then_some(Self { listed, http_addresses, identity })
    }

    /// Gives the node the id in its data directory, if that is one of this pod's.
    pub(in crate::run) fn keep_id(&self, config: &mut Config) {
        let marker = marker_in(&config.node.data).filter(|marker| marker.cluster_id.is_some());
        if let Some(id) = marker.map(|marker| marker.node_id).filter(|id| self.owns(*id)) {
            self.set_id(config, id);
        }
    }

    /// Gives an empty pod its id. If no leader responds, it uses its initial id. That is correct for a
    /// bootstrap, and an existing cluster rejects the node because its directory id differs.
    pub(in crate::run) async fn choose_id(&self, config: &mut Config) {
        let marker = marker_in(&config.node.data);
        if marker.as_ref().is_some_and(|marker| marker.cluster_id.is_some()) {
            return;
        }
        let Some((_, leader)) = self.leader().await else { return };
        let known = marker.and_then(|marker| id_of_directory(&leader.members, marker.directory_id));
        let new =
            || self.new_id(&leader.members, &leader.spent_node_ids, leader.last_index.unwrap_or_default());
        self.set_id(config, known.unwrap_or_else(new));
    }

    fn set_id(&self, config: &mut Config, id: NodeId) {
        config.set_node_id(id);
        for member in config.node.members.iter_mut().filter(|member| member.id == self.listed.id) {
            member.id = id;
        }
    }

    /// Returns once the node is a voter and the pod's earlier ids are gone, or an operator has removed the
    /// node.
    ///
    /// # Errors
    /// The cluster will never accept the node's id. A restart picks another one.
    pub(in crate::run) async fn become_voter(&self, node: &Node) -> Result<(), RunError> {
        let warnings = WarnLimit::new();
        loop {
            tokio::time::sleep(STEP_DELAY).await;
            let own = node.status();
            let members: Vec<_> = own.members.iter().map(MemberView::new).collect();
            if own.phase == Phase::Removed || self.next_change(own.node_id, &members).is_none() {
                return Ok(());
            }
            let Some((address, leader)) = self.leader().await else { continue };
            match id_of_directory(&leader.members, own.directory_id) {
                Some(id) if id == own.node_id => {}
                // A former member that an operator removed must not rejoin.
                _ if own.cluster_id.is_some() => continue,
                None if own.node_id != self.listed.id => {}
                _ => {
                    return Err(RunError::Failed(format!(
                        "the cluster at {address} does not know this data directory as that of node {}; this pod \
                         exits, and joins under a new id when it restarts",
                        own.node_id
                    )));
                }
            }
            let Some(change) = self.next_change(own.node_id, &leader.members) else { continue };
            if let Err(why) = self.request(address, &change).await
                && warnings.allow().is_some()
            {
                tracing::warn!("this pod is not a voter yet; retrying: {why}");
            }
        }
    }

    /// Returns the HTTP address and status of the leader's pod.
    async fn leader(&self) -> Option<(&str, StatusView)> {
        let request = routes::STATUS.request(&HashQuery::default());
        let mut asked = FuturesUnordered::new();
        for address in &self.http_addresses {
            let status = http::call(address, &self.identity, &request, STATUS_TIMEOUT);
            asked.push(async move { (address, status.await.ok()) });
        }
        while let Some((address, status)) = asked.next().await {
            // Stale DNS may resolve to a pod of another cluster.
            if let Some(status) = status.filter(|status| status.leading && is_at(status, address)) {
                return Some((address, status));
            }
        }
        None
    }

    async fn request(&self, leader: &str, change: &MemberChangeRequest) -> Result<(), String> {
        let request = routes::CHANGE_MEMBERS.request(change);
        http::call(leader, &self.identity, &request, CHANGE_TIMEOUT).await.map_err(|error| error.message)?;
        tracing::info!("the leader changed the members as this pod asked: {}", request.body);
        Ok(())
    }

    fn owns(&self, id: NodeId) -> bool {
        id % POD_ID_STEP == self.listed.id
    }

    /// Returns an id higher than any that this pod has used. If the membership lists none of them, the log
    /// length is an upper bound, because adding each one required a log entry.
    fn new_id(&self, members: &[MemberView], spent: &[NodeId], last_index: u64) -> NodeId {
        let newest = members.iter().map(|member| member.id).filter(|id| self.owns(*id)).max();
        let earlier = newest.map_or(last_index, |id| id / POD_ID_STEP);
        let spent = spent.iter().filter(|id| self.owns(**id)).map(|id| id / POD_ID_STEP);
        spent
            .fold(earlier, u64::max)
            .saturating_add(1)
            .saturating_mul(POD_ID_STEP)
            .saturating_add(self.listed.id)
    }

    /// Returns the next membership change. Add comes first, because it proves that the address reaches this
    /// node. Remove comes before promote: if one pod had two votes, losing its volume again would break the
    /// quorum.
    fn next_change(&self, id: NodeId, members: &[MemberView]) -> Option<MemberChangeRequest> {
        let address = &self.listed.address;
        let Some(this) = members.iter().find(|member| member.id == id) else {
            return Some(MemberChangeRequest::Add { id, address: address.clone() });
        };
        match members.iter().find(|member| member.id < id && member.address == *address) {
            Some(earlier) => {
                Some(MemberChangeRequest::Remove { id: earlier.id, force: false, dry_run: false })
            }
            None => (!this.voter).then_some(MemberChangeRequest::Promote { id }),
        }
    }
}

/// Checks that the pods can call each other's HTTP API. Otherwise the mistake would surface only when a
/// volume is lost.
pub(in crate::run) fn check_http(config: &Config, own: &Identity) -> Result<(), String> {
    let credentials = &config.node.credentials;
    let on_one_host = config.peer_listen.ip().is_loopback();
    let needed = if !on_one_host && config.http_listen.ip().is_loopback() {
        "httpListen beyond loopback"
    } else if !on_one_host && own.token.is_none() {
        "--token-file"
    } else if !credentials.http.certificate.is_empty() && own.http_tls.is_none() {
        "--https and --cacert"
    } else {
        return Ok(());
    };
    Err(format!("podName needs {needed}: a pod replaces its node through the other pods' HTTP ports"))
}

/// Whether the responding node's own membership entry has the host that was queried.
fn is_at(status: &StatusView, asked: &str) -> bool {
    let host = HostPort::or_host(asked).host;
    status
        .members
        .iter()
        .any(|member| member.id == status.node_id && HostPort::or_host(&member.address).host == host)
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

    fn third_pod() -> Pod {
        Pod {
            listed: Member { id: 3, address: "pod3:1".into() },
            http_addresses: Vec::new(),
            identity: Identity::default(),
        }
    }

    fn members(voters: &[NodeId], learners: &[NodeId]) -> Vec<MemberView> {
        let view = |id: &NodeId| {
            let address = format!("pod{}:1", id % POD_ID_STEP);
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
        let next = |voters, learners| third_pod().next_change(203, &members(voters, learners));
        assert_eq!(next(&[1, 2, 3], &[103]), Some(Add { id: 203, address: "pod3:1".into() }));
        assert_eq!(next(&[1, 2, 3], &[103, 203]), Some(Remove { id: 3, force: false, dry_run: false }));
        assert_eq!(next(&[1, 2], &[103, 203]), Some(Remove { id: 103, force: false, dry_run: false }));
        assert_eq!(next(&[1, 2], &[203]), Some(Promote { id: 203 }));
        assert_eq!(next(&[1, 2, 203], &[303]), None);
    }
}
