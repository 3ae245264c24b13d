//! Finds the leader's HTTP port for a node that is no member yet, and sends its requests there.

use crate::api::{HashQuery, MemberChangeRequest, StatusView, routes};
use crate::client::{Identity, http};
use crate::config::Config;
use crate::security::credentials::{Credentials, Current};
use crate::util::address::{canonical_host, is_loopback};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::{Introduction, Member, PeerCredentials, ask_introduction};
use std::sync::Arc;
use std::time::Duration;
use storage::HostPort;

/// Timeout for fetching a member's status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for one membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Finder {
    source: Source,
    identity: Identity,
}

/// Where the members' HTTP addresses come from.
enum Source {
    /// Pods come from one template, so they have the same ports. This includes the pod itself.
    Pods(Vec<String>),
    /// The other nodes in `members` tell them at their peer ports.
    Peers { others: Vec<Member>, own_host: String, credentials: Current<PeerCredentials> },
}

impl Finder {
    pub(super) fn new(
        config: &Config,
        listed: &Member,
        identity: Identity,
        credentials: &Credentials,
    ) -> Self {
        let members = config.node.members.iter();
        let source = if config.node.pod_name.is_empty() {
            Source::Peers {
                others: members.filter(|member| *member != listed).cloned().collect(),
                own_host: host(&listed.address),
                credentials: Arc::clone(&credentials.peers),
            }
        } else {
            let http = |member: &Member| {
                format!("{}:{}", HostPort::or_host(&member.address).host, config.http_listen.port())
            };
            Source::Pods(members.map(http).collect())
        };
        Self { source, identity }
    }

    pub(super) fn is_for_pod(&self) -> bool {
        matches!(self.source, Source::Pods(_))
    }

    /// Returns the leader's HTTP address and status, or `None` if there may be no cluster yet.
    ///
    /// # Errors
    /// There is a cluster, but its leader was not found.
    pub(super) async fn leader(&self) -> Result<Option<(String, StatusView)>, String> {
        let (others, own_host, credentials) = match &self.source {
            // Stale DNS may resolve to a pod of another cluster.
            Source::Pods(addresses) => return Ok(self.leader_among(addresses, is_at).await.ok()),
            Source::Peers { others, own_host, credentials } => (others, own_host, credentials.load_full()),
        };
        let Some(Introduction { cluster_id, addresses }) = introduction(others, &credentials).await? else {
            return Ok(None);
        };
        // On another host's loopback address, any local program could pose as a member and get the token.
        let (usable, hidden): (Vec<_>, Vec<_>) = addresses
            .into_iter()
            .partition(|(peer, http)| !is_loopback(http) || is_loopback(peer) || host(peer) == *own_host);
        let usable: Vec<_> = usable.into_iter().map(|(_, http)| http).collect();
        let cluster_id = Some(format!("{cluster_id:032x}"));
        let found = self.leader_among(&usable, |status, _| status.cluster_id == cluster_id).await;
        found.map(Some).map_err(|mut reasons| {
            reasons.extend(hidden.iter().map(|(peer, _)| format!("{peer} has its httpListen on loopback")));
            format!(
                "no leader answers at an HTTP port ({}). If there is one, open its port to this host, or replace this \
                 node as `raft-namesrv docs members` says",
                reasons.join("; ")
            )
        })
    }

    /// The error has a reason for each address.
    async fn leader_among(
        &self,
        addresses: &[String],
        is_ours: impl Fn(&StatusView, &str) -> bool,
    ) -> Result<(String, StatusView), Vec<String>> {
        let request = routes::STATUS.request(&HashQuery::default());
        let mut asked = FuturesUnordered::new();
        for address in addresses {
            let status = http::call(address, &self.identity, &request, STATUS_TIMEOUT);
            asked.push(async move { (address, status.await) });
        }
        let mut reasons = Vec::new();
        while let Some((address, status)) = asked.next().await {
            match status {
                Ok(status) if status.leading && is_ours(&status, address) => {
                    return Ok((address.clone(), status));
                }
                Ok(_) => reasons.push(format!("{address} does not lead")),
                Err(error) => reasons.push(error.message),
            }
        }
        Err(reasons)
    }

    pub(super) async fn request(&self, leader: &str, change: &MemberChangeRequest) -> Result<(), String> {
        let request = routes::CHANGE_MEMBERS.request(change);
        // An operator may have corrected the file while the node waited.
        let identity = self.identity.clone();
        let identity = raft::util::on_thread(|| identity.with_current_token())
            .await
            .map_err(|error| error.to_string())??;
        http::call(leader, &identity, &request, CHANGE_TIMEOUT).await.map_err(|error| error.message)?;
        tracing::info!("the leader changed the members as this node asked: {}", request.body);
        Ok(())
    }
}

/// Merges what the members say, since one that lags may lack the leader's address. Fails if none answers.
async fn introduction(
    others: &[Member],
    credentials: &PeerCredentials,
) -> Result<Option<Introduction>, String> {
    let answers =
        raft::util::join_all(others.iter().map(|member| ask_introduction(credentials, member))).await;
    if answers.iter().all(Result::is_err) {
        let reasons = others
            .iter()
            .zip(answers)
            .filter_map(|(member, answer)| Some(format!("{}: {}", member.address, answer.err()?)));
        return Err(format!("no other member answers ({})", reasons.collect::<Vec<_>>().join("; ")));
    }
    let mut all = answers.into_iter().flatten().flatten();
    let Some(mut merged) = all.next() else { return Ok(None) };
    for other in all {
        if other.cluster_id != merged.cluster_id {
            return Err("the nodes in `members` belong to different clusters; correct the list".to_owned());
        }
        merged.addresses.extend(other.addresses);
    }
    merged.addresses.sort();
    merged.addresses.dedup();
    Ok(Some(merged))
}

fn host(address: &str) -> String {
    canonical_host(HostPort::or_host(address).host)
}

/// Whether the responding node's own membership entry has the host that was queried.
fn is_at(status: &StatusView, asked: &str) -> bool {
    status.members.iter().any(|member| member.id == status.node_id && host(&member.address) == host(asked))
}
