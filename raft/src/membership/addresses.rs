//! Proof of addresses: nodes dial each other at an address before the membership names it. An address that one node
//! reaches may lead another one nowhere, or to itself: so each node that will use it is asked.

use crate::api::{NodeId, check_peer_address};
use crate::local::{Contact, LocalNode};
use crate::peer::connection::{CallError, Connection, Limit};
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Dial, Reply, Request};
use crate::peer::peers::Peers;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// For another node to dial: a name may have several addresses.
const DIALED_MAX: Duration = Duration::from_secs(5);

/// Proves addresses.
pub(crate) struct AddressProof {
    local: Arc<LocalNode>,
    peers: Arc<Peers>,
}

impl AddressProof {
    /// For this node.
    pub(crate) fn new(local: Arc<LocalNode>, peers: Arc<Peers>) -> Self {
        Self { local, peers }
    }

    /// Dials from this node. The error says which addresses were tried and what answered.
    pub(crate) async fn dial(&self, dial: &Dial) -> Result<(), String> {
        check_peer_address(&dial.address)?;
        let info = self.peers.probe(dial.id, &dial.address).await?;
        if info.directory_id != dial.directory_id {
            let Dial { id, address, .. } = dial;
            return Err(format!("{address}: node {id} with another data directory than node {id} has"));
        }
        Ok(())
    }

    /// Asks another node to dial.
    pub(crate) async fn dialed_by(&self, asked: NodeId, dial: &Dial) -> Result<(), String> {
        let peer = self.peers.peer(asked);
        let limit = Limit::Deadline(Instant::now() + DIALED_MAX);
        let called = peer.call(ChannelKind::Call, &Request::Dial(dial.clone()), limit).await;
        answer(asked, dial, called)
    }

    /// A member, or a node that is to be one, is reached at an address by all voters that answer this node, the leader.
    pub(crate) async fn reached_by_voters(
        &self,
        dial: &Dial,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let (me, voters) = (self.local.id(), self.voters(dial.id, answering));
        // Some networks lead no node back to itself, so a node dials itself only where no other one can.
        if dial.id != me || voters.is_empty() {
            let failure = |why| not_reached(me, dial, why);
            self.dial(dial).await.map_err(failure)?;
        }
        let asked = voters.iter().map(|(id, _)| self.dialed_by(*id, dial));
        all_agree(join_all(asked).await)
    }

    /// A member reaches all voters that answer this node, the leader.
    pub(crate) async fn reaches_voters(
        &self,
        id: NodeId,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let asked = self
            .all_voters(id, answering)
            .into_iter()
            .map(|dial| async move { self.dialed_by(id, &dial).await.map_err(|why| correct(&dial, why)) });
        all_agree(join_all(asked).await)
    }

    /// The same of a joining node, which is no member yet.
    pub(crate) async fn joining_node_reaches_voters(
        &self,
        id: NodeId,
        connection: &Connection,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let asked = self.all_voters(id, answering).into_iter().map(|dial| async move {
            let limit = Limit::Deadline(Instant::now() + DIALED_MAX);
            let called = match connection.send(&Request::Dial(dial.clone()), limit).await {
                Ok(pending) => pending.reply(DIALED_MAX).await,
                Err(e) => Err(e),
            };
            answer(id, &dial, called).map_err(|why| correct(&dial, why))
        });
        all_agree(join_all(asked).await)
    }

    /// The voters that answer, but for this node and `not`.
    fn voters(&self, not: NodeId, answering: &BTreeSet<NodeId>) -> Vec<(NodeId, Contact)> {
        let members = self.local.members.snapshot();
        let others = members.effective.nodes.iter().filter(|(id, _)| **id != self.local.id() && **id != not);
        let voters = others.filter(|(id, _)| members.is_voter(**id) && answering.contains(id));
        voters.map(|(id, contact)| (*id, contact.clone())).collect()
    }

    /// The same with this node.
    fn all_voters(&self, not: NodeId, answering: &BTreeSet<NodeId>) -> Vec<Dial> {
        let members = self.local.members.snapshot();
        let own = members.contact(self.local.id()).map(|contact| (self.local.id(), contact.clone()));
        let all = own.into_iter().chain(self.voters(not, answering));
        all.map(|(id, contact)| Dial { id, address: contact.address, directory_id: contact.directory_id })
            .collect()
    }
}

fn answer(asked: NodeId, dial: &Dial, called: Result<Reply, CallError>) -> Result<(), String> {
    match called {
        Ok(Reply::Dialed { failure: None }) => Ok(()),
        Ok(Reply::Dialed { failure: Some(why) } | Reply::Unavailable(why)) => {
            Err(not_reached(asked, dial, why))
        }
        Ok(_) => Err(not_reached(asked, dial, "a reply to something else".into())),
        Err(e) => {
            let Dial { id, address, .. } = dial;
            Err(format!("node {asked} does not say whether it reaches node {id} at {address}: {e}"))
        }
    }
}

fn not_reached(asked: NodeId, dial: &Dial, why: String) -> String {
    let Dial { id, address, .. } = dial;
    format!("node {asked} does not reach node {id} at {}", at_address(address, &why))
}

/// Names the address once: the dialer's reasons start with it.
pub(super) fn at_address(address: &str, why: &str) -> String {
    if why.starts_with(address) { why.to_owned() } else { format!("{address}: {why}") }
}

/// What to do about the address of a member.
fn correct(dial: &Dial, why: String) -> String {
    let id = dial.id;
    format!(
        "{why}. Record an address at which all nodes reach node {id} (`raft-namesrv members update {id}=HOST:PEERPORT`), or \
         correct the network between them"
    )
}

fn all_agree(answers: Vec<Result<(), String>>) -> Result<(), String> {
    let failures: Vec<String> = answers.into_iter().filter_map(Result::err).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("; ")) }
}
