//! A node that was started with another peer address asks the leader to record it. A node that has moved may have no
//! contact with the leader before that: then it asks all nodes that it knows.

use super::addresses::AddressProof;
use super::changes::MemberChanges;
use crate::api::{AlertKey, Phase};
use crate::api::{Member, MemberChange, ProposeError};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::peer::connection::Limit;
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Dial, Reply, Request, WireMemberChange};
use crate::peer::peers::Peers;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two looks at whether the membership has this node's address.
const LOOK_PAUSE: Duration = Duration::from_millis(500);
/// After the leader has refused it: the way to this node may be open later.
const REFUSED_PAUSE: Duration = Duration::from_secs(5);
/// For a node's answer.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// Announces this node's address once after its start.
pub(crate) struct AddressAnnouncement {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) changes: Arc<MemberChanges>,
    pub(crate) addresses: Arc<AddressProof>,
}

impl AddressAnnouncement {
    /// Runs until the membership has had this node's address, or the node stops. Not longer: after it an operator may
    /// record another one.
    pub(crate) async fn run(self) {
        let stop = self.local.lifecycle.stop.clone();
        stop.run_until_cancelled(self.announce()).await;
    }

    async fn announce(&self) {
        let Some((address, listed)) = self.local.own_address() else { return };
        let me = self.local.id();
        loop {
            sleep(LOOK_PAUSE).await;
            // Only a hint: some networks lead no node back to itself, so the other nodes decide.
            let wrong_port = self.wrong_port(&address).await;
            if let Some(text) = wrong_port.clone().filter(|_| self.monitor.state().phase != Phase::Recovered)
            {
                self.local.alerts.raise_expiring(AlertKey::OwnAddress, text);
            }
            let contact = self.local.members.load().contact(me).cloned();
            let Some(contact) = contact.filter(|known| known.directory_id == self.local.directory_id) else {
                continue;
            };
            let recorded = Dial { id: me, address: contact.address, directory_id: contact.directory_id };
            // Where it listens is a guess, and often an IP address: it replaces no name that works.
            if recorded.address == address || (!listed && self.addresses.dial(&recorded).await.is_ok()) {
                if self.monitor.state().phase == Phase::Recovered {
                    self.local.alerts.clear(&AlertKey::OwnAddress);
                    return;
                }
                continue;
            }
            match self.ask(&address).await {
                Ok(()) => {
                    self.local.alerts.clear(&AlertKey::OwnAddress);
                    return;
                }
                Err(Some(reason)) if listed => self.local.alerts.raise_expiring(
                    AlertKey::OwnAddress,
                    wrong_port.unwrap_or_else(|| {
                        format!("cannot record this node's address: {reason}. Correct its --members, or the network")
                    }),
                ),
                Err(Some(reason)) => tracing::debug!("the leader does not record {address}: {reason}"),
                Err(None) => continue,
            }
            sleep(REFUSED_PAUSE).await;
        }
    }

    /// Describes a listed address that does not lead to this node because it listens on another port.
    async fn wrong_port(&self, listed: &str) -> Option<String> {
        let (_, listens) = self.local.options.listen_address.as_ref()?.rsplit_once(':')?;
        let (_, port) = listed.rsplit_once(':').filter(|(_, port)| *port != listens)?;
        // A proxy or NAT may forward that port.
        let (id, directory_id) = (self.local.id(), self.local.directory_id);
        self.addresses.dial(&Dial { id, address: listed.to_owned(), directory_id }).await.err()?;
        Some(format!(
            "node {id} listens on port {listens}, but --members says {port}. Set --peer-listen, or correct --members"
        ))
    }

    /// Asks the leader. `None`: it was not found.
    async fn ask(&self, address: &str) -> Result<(), Option<String>> {
        let me = Member { id: self.local.id(), address: address.to_owned() };
        if self.monitor.leader().is_none() {
            return self.ask_all(me).await;
        }
        let changed = self.changes.change(MemberChange::UpdateAddress(me), Instant::now() + ANSWER_MAX).await;
        changed.map_err(|e| match e {
            ProposeError::Refused(reason) | ProposeError::Unknown(reason) => {
                self.monitor.leader().map(|_| reason)
            }
        })
    }

    /// A learner whose recorded address leads nowhere hears no leader: one of the nodes that it knows may lead.
    async fn ask_all(&self, me: Member) -> Result<(), Option<String>> {
        let request = Request::ChangeMembers {
            change: WireMemberChange::UpdateAddress { id: me.id, address: me.address },
            time_left_ms: u64::try_from(ANSWER_MAX.as_millis()).unwrap_or(u64::MAX),
        };
        for other in self.local.other_nodes() {
            let peer = self.peers.peer(other.id);
            let limit = Limit::Deadline(Instant::now() + ANSWER_MAX);
            match peer.call(ChannelKind::Call, &request, limit).await {
                Ok(Reply::MembersChanged) => return Ok(()),
                Ok(Reply::Refused(reason) | Reply::Unknown(reason)) => return Err(Some(reason)),
                _ => {}
            }
        }
        Err(None)
    }
}
