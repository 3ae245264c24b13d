//! How empty nodes form a cluster, and what an empty node waits for.
//!
//! A cluster is bootstrapped once: when every node of `--members` replies that it is empty and has the same list and the
//! same initial commands, and all reach each other at the addresses of that list, the one with the lowest id draws the cluster's id and writes the first membership, with the data
//! directory of each. An empty node that learns of an existing cluster writes nothing: a member must add it.

use super::addresses::{AddressProof, at_address};
use crate::api::{AlertKey, Member, NodeId};
use crate::consensus::raft::Raft;
use crate::local::{Contact, LocalNode};
use crate::monitor::Monitor;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{BootstrapInfo, Dial, Reply, Request};
use crate::peer::peers::Peers;
use crate::util::blocking;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two rounds of requests.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// For one reply.
const REPLY_MAX: Duration = Duration::from_secs(1);
/// Between two looks at whether this node has contact with a leader.
const CONTACT_PAUSE: Duration = Duration::from_secs(2);
/// Between two handshakes with a member that has an alert.
const RECHECK_PAUSE: Duration = Duration::from_millis(500);
/// An obstacle becomes an alert when it has lasted this long: nodes start one after the other, and for a moment those
/// that are members already meet those that do not know it yet.
const ALERT_AFTER: Duration = Duration::from_secs(2);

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

/// Another node's reply.
struct Answer {
    member: Member,
    directory_id: u128,
    info: BootstrapInfo,
}

impl Bootstrap {
    /// The bootstrap at this node.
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

    /// Waits for the bootstrap, or carries it out; then, until the node stops, looks for a lost cluster.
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
            () = self.ask_when_lost() => {}
            () = self.recheck_members() => {}
            () = stop.cancelled() => {}
        }
    }

    /// What this node tells others before the bootstrap.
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
        let mut obstacle_since = None;
        while !self.monitor.is_initialized() {
            if !is_listed {
                self.local.alerts.raise(
                    AlertKey::Bootstrap,
                    format!("node {me} waits for a cluster: {}", how_to_join(&self.local)),
                );
            }
            match self.round().await {
                Ok(None) => {
                    obstacle_since = None;
                    if is_listed {
                        self.local.alerts.clear(&AlertKey::Bootstrap);
                    }
                }
                Ok(Some(members)) => {
                    obstacle_since = None;
                    self.initialize(members).await;
                }
                // The cluster exists, and that alert says what to do.
                Err(_) if self.local.alerts.is_raised(&AlertKey::OwnDirectory) => {
                    self.local.alerts.clear(&AlertKey::Bootstrap)
                }
                Err(why) => {
                    let since = *obstacle_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= ALERT_AFTER {
                        self.local.alerts.raise(AlertKey::Bootstrap, why);
                    }
                }
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// One round of requests. Gives the first membership if this node is the one to write it.
    async fn round(&self) -> Result<Option<BTreeMap<NodeId, Contact>>, String> {
        let mine = self.info();
        let me = self.local.id();
        // Also where the replies do not matter: the handshakes raise alerts about what is wrong.
        let answers = self.ask_all().await;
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
                Err(reason) => {
                    missing.push(format!("node {} at {}", member.id, at_address(&member.address, &reason)))
                }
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

    /// This node has reached all others; the others reach it and each other too.
    async fn all_reach_each_other(&self, members: &BTreeMap<NodeId, Contact>) -> Result<(), String> {
        let others = members.keys().filter(|id| **id != self.local.id());
        let pairs = others.flat_map(|asked| members.iter().map(move |(id, contact)| (*asked, *id, contact)));
        let dialed = pairs.filter(|(asked, id, _)| asked != id).map(|(asked, id, contact)| async move {
            let (address, directory_id) = (contact.address.clone(), contact.directory_id);
            self.addresses.dialed_by(asked, &Dial { id, address, directory_id }).await
        });
        let failures: Vec<String> = join_all(dialed).await.into_iter().filter_map(Result::err).collect();
        if failures.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the cluster is not bootstrapped yet: {}. Correct --members, the same on all nodes, or the network between them",
            failures.join("; ")
        ))
    }

    async fn ask_all(&self) -> Vec<(Member, Result<Answer, String>)> {
        let me = self.local.id();
        let listed = self.local.options.members.iter().filter(|m| m.id != me).cloned();
        join_all(listed.map(|member| async move {
            let answer = self.ask(&member).await;
            (member, answer)
        }))
        .await
    }

    async fn ask(&self, member: &Member) -> Result<Answer, String> {
        let peer = self.peers.peer(member.id);
        let limit = Limit::Deadline(Instant::now() + REPLY_MAX);
        match peer.call(ChannelKind::Call, &Request::BootstrapInfo, limit).await {
            Ok(Reply::BootstrapInfo(info)) => match peer.info() {
                Some(node) => Ok(Answer { member: member.clone(), directory_id: node.directory_id, info }),
                None => Err("the connection broke".into()),
            },
            Ok(_) => Err("a reply to something else".into()),
            Err(e) => Err(e.to_string()),
        }
    }

    async fn initialize(&self, members: BTreeMap<NodeId, Contact>) {
        let cluster_id = match self.cluster_id().await {
            Ok(cluster_id) => cluster_id,
            Err(e) => {
                self.local
                    .alerts
                    .raise(AlertKey::Bootstrap, format!("the cluster's id cannot be saved: {e}"));
                return;
            }
        };
        match self.raft.initialize(members).await {
            Ok(()) => {
                tracing::info!("cluster {cluster_id:032x} is bootstrapped, members {}", listed(&self.info()))
            }
            Err(e) => {
                self.local
                    .alerts
                    .raise(AlertKey::Bootstrap, format!("the first membership cannot be written: {e}"));
            }
        }
    }

    /// The cluster's id: drawn now and saved, or saved by an attempt before.
    async fn cluster_id(&self) -> std::io::Result<u128> {
        if let Some(saved) = self.local.directory.cluster_id() {
            return Ok(saved);
        }
        let drawn = self.local.runtime.random_id();
        let directory = Arc::clone(&self.local.directory);
        blocking(move || directory.save_cluster_id(drawn)).await?;
        Ok(drawn)
    }

    /// Open connections outlive a change of credentials, and followers do not talk to each other. So only a new handshake
    /// shows that the members reject reloaded credentials, or that a refused member is back with the right data.
    async fn recheck_members(&self) {
        let mut checked = self.local.options.credentials.load_full();
        loop {
            sleep(RECHECK_PAUSE).await;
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

    /// A node without a leader for a while connects to the others: the handshakes raise alerts about what is wrong.
    async fn ask_when_lost(&self) {
        loop {
            sleep(CONTACT_PAUSE).await;
            if self.monitor.since_contact().is_some_and(|since| since < CONTACT_PAUSE) {
                continue;
            }
            for other in self.local.other_nodes() {
                let limit = Limit::Deadline(Instant::now() + REPLY_MAX);
                let peer = self.peers.peer(other.id);
                // Only the handshake matters, and that of an open connection may be older than this node's removal.
                if peer.call(ChannelKind::Call, &Request::BootstrapInfo, limit).await.is_ok() {
                    self.peers.shake_hands(other.id).await;
                }
            }
        }
    }
}

/// What makes this node, which is empty and no member, a voter.
fn how_to_join(local: &LocalNode) -> String {
    let (me, address) = (local.id(), local.address_to_show());
    format!(
        "on a member run `raft-namesrv members add {me}={address}` and then `raft-namesrv members promote {me}`; or, if \
         it takes the place of a node that is gone, `raft-namesrv members replace OLD_ID {me}={address}`"
    )
}

/// Whether another node agrees with this one on the new cluster. Gives its data directory.
fn check_agreement(mine: &BootstrapInfo, answer: &Answer, local: &LocalNode) -> Result<u128, String> {
    let Answer { member, directory_id, info } = answer;
    let other = member.id;
    if info.initialized || (info.cluster_id.is_some() && info.cluster_id != mine.cluster_id) {
        return Err(format!(
            "node {other} belongs to a cluster already, and this node is empty, so no cluster is bootstrapped here: {}",
            how_to_join(local)
        ));
    }
    if info.members != mine.members {
        return Err(format!(
            "node {other} was given other --members than this node ({} there, {} here): give all nodes the same",
            listed(info),
            listed(mine)
        ));
    }
    if info.fingerprint != mine.fingerprint {
        return Err(format!(
            "node {other} has other settings for a new cluster than this node: give all nodes the same"
        ));
    }
    Ok(*directory_id)
}

/// The members as `--members` takes them.
fn listed(info: &BootstrapInfo) -> String {
    info.members.iter().map(|(id, address)| format!("{id}={address}")).collect::<Vec<_>>().join(",")
}
