//! Forms a cluster from empty nodes.
//!
//! A cluster is bootstrapped once. Every node in `--members` must report that it is empty and has the same
//! member list and initial commands, and all must reach each other at the listed addresses. The node with the
//! lowest ID then generates the cluster ID and writes the first membership, which includes each node's data
//! directory ID. An empty node that finds an existing cluster writes nothing and waits to be added.
//!
//! A node that lists only itself has nobody to ask, although a cluster may have grown from it before it lost its disk.
//! The members of that cluster keep calling it, so it listens for them first.

use super::addresses::{AddressProof, prefix_with_address};
use super::member_list;
use crate::api::{AlertKey, Member, NodeId};
use crate::consensus::membership_codec;
use crate::consensus::raft::Raft;
use crate::local::{Contact, LocalNode};
use crate::monitor::Monitor;
use crate::peer::authorize::member_argument;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{BootstrapInfo, Dial, Reply, Request};
use crate::peer::peers::Peers;
use crate::util::{blocking, join_all};
use futures_util::future::join;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::log::{Entry, Payload};
use storage::runtime::Runtime;
use tokio::time::{Instant, sleep};

/// Delay between rounds of requests.
const ROUND_INTERVAL: Duration = Duration::from_millis(200);
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// How often to check whether this node is in contact with a leader.
const CONTACT_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How often to repeat the handshake with a member that has an alert.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a problem must last before it raises an alert. Nodes start one at a time, and some briefly do not
/// know that they are already members.
const ALERT_DELAY: Duration = Duration::from_secs(2);
/// How long a lone empty node listens for calls. A member repeats a failed call within a second and a half, and its
/// handshake can take another second.
pub(super) const LISTEN_FIRST: Duration = Duration::from_secs(3);

/// Bootstraps the cluster.
pub(crate) struct Bootstrap {
    local: Arc<LocalNode>,
    raft: Raft,
    monitor: Arc<Monitor>,
    peers: Arc<Peers>,
    addresses: Arc<AddressProof>,
    /// Hash of the initial commands of a new cluster.
    fingerprint: u128,
}

/// Another node's reply to a bootstrap request.
struct PeerInfo {
    member: Member,
    directory_id: u128,
    info: BootstrapInfo,
}

/// Why a node has not replied to a bootstrap request.
enum NoInfo {
    /// Its cluster has removed a member with this node's ID.
    SpentId,
    Failed(String),
}

impl Bootstrap {
    pub(crate) fn new(
        local: Arc<LocalNode>,
        raft: Raft,
        monitor: Arc<Monitor>,
        peers: Arc<Peers>,
        addresses: Arc<AddressProof>,
        fingerprint: u128,
    ) -> Self {
        Self { local, raft, monitor, peers, addresses, fingerprint }
    }

    /// Performs or awaits the bootstrap, then diagnoses lost contact with the cluster until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let stop = self.local.lifecycle.stop.clone();
        tokio::select! {
            biased;
            () = self.wait_until_initialized() => {}
            () = stop.cancelled() => return,
        }
        self.local.alerts.clear(&AlertKey::Bootstrap);
        tokio::select! {
            biased;
            () = self.probe_while_leaderless() => {}
            () = self.recheck_members() => {}
            _ = join(
                member_list::watch(&self.local, &self.monitor, &self.peers),
                member_list::warn_if_outgrown(&self.local),
            ) => {}
            () = stop.cancelled() => {}
        }
    }

    /// Returns this node's reply to a bootstrap request.
    pub(crate) fn info(&self) -> BootstrapInfo {
        let listed = self.local.options.members.iter();
        let mut members: Vec<(u64, String)> = listed.map(|m| (m.id, m.address.clone())).collect();
        members.sort();
        BootstrapInfo {
            cluster_id: self.local.directory.cluster_id(),
            initialized: self.monitor.is_initialized(),
            members,
            fingerprint: self.fingerprint,
        }
    }

    async fn wait_until_initialized(&self) {
        let me = self.local.id();
        let is_listed = self.local.options.members.iter().any(|m| m.id == me);
        // An interrupted bootstrap leaves an ID behind, so only one that another node brings shows an existing cluster.
        let mut own_cluster_id = self.local.directory.cluster_id();
        if !self.monitor.is_initialized() && self.local.options.may_have_unlisted_peers() {
            tracing::info!(
                "this empty node starts a new cluster, unless the members of an existing one call it within {} s",
                LISTEN_FIRST.as_secs()
            );
            sleep(LISTEN_FIRST).await;
        }
        let mut obstacle_since = None;
        let show_no_obstacle = || match is_listed {
            true => self.local.alerts.clear(&AlertKey::Bootstrap),
            false => {
                let text = format!("node {me} is waiting for a cluster: {}", how_to_join(&self.local));
                self.local.alerts.raise(AlertKey::Bootstrap, text);
            }
        };
        show_no_obstacle();
        while !self.monitor.is_initialized() {
            match self.round().await {
                Ok(None) => {
                    obstacle_since = None;
                    show_no_obstacle();
                }
                // The cluster already exists, and the other alert has the instructions.
                _ if self.local.alerts.is_raised(&AlertKey::OwnDirectory) => {
                    self.local.alerts.clear(&AlertKey::Bootstrap)
                }
                // A cluster has added this node meanwhile.
                Ok(Some(_)) if self.local.directory.cluster_id() != own_cluster_id => {}
                Ok(Some(members)) => {
                    obstacle_since = None;
                    self.initialize(members).await;
                    own_cluster_id = self.local.directory.cluster_id();
                }
                Err(why) => {
                    let since = *obstacle_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= ALERT_DELAY {
                        self.local.alerts.raise(AlertKey::Bootstrap, why);
                    }
                }
            }
            sleep(ROUND_INTERVAL).await;
        }
    }

    /// Runs one round of requests. Returns the first membership if this node should write it.
    async fn round(&self) -> Result<Option<BTreeMap<NodeId, Contact>>, String> {
        let mine = self.info();
        let me = self.local.id();
        // Ask even if the replies are not needed: the handshakes raise alerts about misconfiguration.
        let answers = self.ask_all().await;
        if answers.iter().any(|(_, answer)| matches!(answer, Err(NoInfo::SpentId))) {
            return Err(spent_id(&self.local));
        }
        if !mine.members.iter().any(|(id, _)| *id == me) {
            return Ok(None);
        }
        let mut missing = Vec::new();
        let mut members = BTreeMap::new();
        for (member, answer) in answers {
            match answer {
                Ok(answer) => {
                    let directory_id = check_agreement(&mine, &answer, &self.local)?;
                    members.insert(member.id, Contact { address: member.address, directory_id });
                }
                Err(NoInfo::SpentId) => {}
                Err(NoInfo::Failed(reason)) => missing.push(format!(
                    "node {} at {}",
                    member.id,
                    prefix_with_address(&member.address, &reason)
                )),
            }
        }
        if !missing.is_empty() {
            return Err(format!(
                "the cluster is not bootstrapped yet: it needs all of --members. Missing: {}",
                missing.join(", ")
            ));
        }
        if mine.members.iter().any(|(id, _)| *id < me) {
            return Ok(None);
        }
        let address = mine.members.iter().find(|(id, _)| *id == me).map(|(_, address)| address.clone());
        let directory_id = self.local.directory_id;
        members.insert(me, Contact { address: address.unwrap_or_default(), directory_id });
        self.all_reach_each_other(&members).await?;
        Ok(Some(members))
    }

    /// Checks that the other nodes can reach this node and each other. This node has already reached them.
    async fn all_reach_each_other(&self, members: &BTreeMap<NodeId, Contact>) -> Result<(), String> {
        let others = members.keys().filter(|id| **id != self.local.id());
        let pairs = others.flat_map(|asked| members.iter().map(move |(id, contact)| (*asked, *id, contact)));
        let dialed = pairs.filter(|(asked, id, _)| asked != id).map(|(asked, id, contact)| async move {
            let address = contact.address.clone();
            let directory_id = contact.directory_id;
            self.addresses.dialed_by(asked, &Dial { id, address, directory_id }).await
        });
        let failures: Vec<String> = join_all(dialed).await.into_iter().filter_map(Result::err).collect();
        if failures.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the cluster is not bootstrapped yet: {}. Correct --members on all nodes, or fix the network",
            failures.join("; ")
        ))
    }

    async fn ask_all(&self) -> Vec<(Member, Result<PeerInfo, NoInfo>)> {
        let me = self.local.id();
        let listed = self.local.options.members.iter().filter(|m| m.id != me).cloned();
        join_all(listed.map(|member| async move {
            let answer = self.ask(&member).await;
            (member, answer)
        }))
        .await
    }

    async fn ask(&self, member: &Member) -> Result<PeerInfo, NoInfo> {
        let peer = self.peers.peer(member.id);
        let limit = Limit::Deadline(Instant::now() + REPLY_TIMEOUT);
        match peer.call(ChannelKind::Call, &Request::BootstrapInfo, limit).await {
            Ok(Reply::BootstrapInfo(info)) => match peer.info() {
                Some(node) => Ok(PeerInfo { member: member.clone(), directory_id: node.directory_id, info }),
                None => Err(NoInfo::Failed("the connection broke".into())),
            },
            Ok(Reply::Refused(_)) => Err(NoInfo::SpentId),
            Ok(_) => Err(NoInfo::Failed("unexpected reply".into())),
            Err(e) => Err(NoInfo::Failed(e.to_string())),
        }
    }

    async fn initialize(&self, members: BTreeMap<NodeId, Contact>) {
        let cluster_id = match self.cluster_id().await {
            Ok(cluster_id) => cluster_id,
            Err(e) => {
                self.local.alerts.raise(AlertKey::Bootstrap, format!("failed to save the cluster id: {e}"));
                return;
            }
        };
        match self.raft.initialize(members).await {
            Ok(()) => {
                tracing::info!("cluster {cluster_id:032x} bootstrapped with members {}", listed(&self.info()))
            }
            Err(e) => {
                self.local
                    .alerts
                    .raise(AlertKey::Bootstrap, format!("failed to write the first membership: {e}"));
            }
        }
    }

    /// Returns the cluster ID saved by an earlier attempt, or generates and saves one.
    async fn cluster_id(&self) -> std::io::Result<u128> {
        if let Some(saved) = self.local.directory.cluster_id() {
            return Ok(saved);
        }
        let generated = self.local.runtime.random_id();
        self.local.save_cluster_id(generated).await?;
        Ok(generated)
    }

    /// Repeats handshakes. Open connections outlive a credential change, and followers do not talk to each
    /// other, so only a new handshake reveals that members reject reloaded credentials, or that a refused
    /// member is back with the right data.
    async fn recheck_members(&self) {
        let mut checked = self.local.options.credentials.load_full();
        loop {
            sleep(RECHECK_INTERVAL).await;
            let previous = std::mem::replace(&mut checked, self.local.options.credentials.load_full());
            let has_alert = |id| {
                AlertKey::identity_of(id)
                    .iter()
                    .chain([&AlertKey::Peer(id)])
                    .any(|key| self.local.alerts.is_raised(key))
            };
            let members = self.local.members.snapshot();
            let others = members.effective.nodes.keys().copied().filter(|id| *id != self.local.id());
            let due = others.filter(|id| !Arc::ptr_eq(&previous, &checked) || has_alert(*id));
            join_all(due.map(|id| self.peers.shake_hands(id))).await;
        }
    }

    /// Contacts the other nodes while there is no leader, so that the handshakes raise alerts about the
    /// cause.
    async fn probe_while_leaderless(&self) {
        loop {
            sleep(CONTACT_CHECK_INTERVAL).await;
            if self.monitor.since_contact().is_some_and(|since| since < CONTACT_CHECK_INTERVAL) {
                continue;
            }
            for other in self.local.other_nodes() {
                let limit = Limit::Deadline(Instant::now() + REPLY_TIMEOUT);
                let peer = self.peers.peer(other.id);
                // Only the handshake matters, and an open connection's handshake may predate this node's
                // removal.
                if peer.call(ChannelKind::Call, &Request::BootstrapInfo, limit).await.is_ok() {
                    self.peers.shake_hands(other.id).await;
                }
            }
        }
    }
}

/// See [`crate::Node::is_founder`].
pub(crate) async fn is_founder(local: &LocalNode) -> bool {
    let log = Arc::clone(&local.log);
    let entries = match log.read_cached(0..1, usize::MAX) {
        Some(entries) => entries,
        None => blocking(move || log.read(0..1, usize::MAX)).await.unwrap_or_default(),
    };
    let Some(Entry { payload: Payload::Membership(bytes), .. }) = entries.first() else { return false };
    membership_codec::decode(bytes).is_ok_and(|first| {
        first.get_node(&local.id()).is_some_and(|contact| contact.directory_id == local.directory_id)
    })
}

/// Returns instructions for making this empty non-member a voter.
fn how_to_join(local: &LocalNode) -> String {
    let me = local.id();
    let member = member_argument(me, &local.address_to_show());
    format!(
        "on a member run `raft-namesrv members add {member}` and then `raft-namesrv members promote \
         {me}`; or, if it replaces a node that is gone, `raft-namesrv members replace OLD_ID {member}`"
    )
}

fn spent_id(local: &LocalNode) -> String {
    format!(
        "the cluster has removed a member with the ID {}, which can never be used again. Restart this node with an unused \
         `--node-id NEW_ID`, also in its own entry of --members, and run `raft-namesrv members add {} --promote`. If it had \
         replaced itself before and has lost its data again, restart it with replaceLostData=true instead",
        local.id(),
        member_argument("NEW_ID", &local.address_to_show())
    )
}

/// Checks that another node agrees on the new cluster's configuration. Returns its data directory ID.
fn check_agreement(mine: &BootstrapInfo, answer: &PeerInfo, local: &LocalNode) -> Result<u128, String> {
    let PeerInfo { member, directory_id, info } = answer;
    let other = member.id;
    if info.initialized || (info.cluster_id.is_some() && info.cluster_id != mine.cluster_id) {
        return Err(format!(
            "node {other} already belongs to a cluster, so this empty node will not bootstrap one: {}",
            how_to_join(local)
        ));
    }
    if info.members != mine.members {
        return Err(format!(
            "node {other} has different --members ({} there, {} here): use the same list on all nodes",
            listed(info),
            listed(mine)
        ));
    }
    if info.fingerprint != mine.fingerprint {
        return Err(format!(
            "node {other} has different settings for a new cluster: use the same settings on all nodes"
        ));
    }
    Ok(*directory_id)
}

/// Formats the members in `--members` syntax.
fn listed(info: &BootstrapInfo) -> String {
    info.members.iter().map(|(id, address)| format!("{id}={address}")).collect::<Vec<_>>().join(",")
}
