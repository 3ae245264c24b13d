//! Verifies an address before it enters the membership. An address that works from one node may be
//! unreachable from another, or loop back to it, so every node that will use the address dials it.

use crate::api::{NodeId, check_peer_address};
use crate::local::{Contact, LocalNode};
use crate::peer::connection::{CallError, Connection, Limit};
use crate::peer::handshake::ChannelKind;
use crate::peer::message::{Dial, Reply, Request};
use crate::peer::peers::Peers;
use crate::util::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long another node may take to dial. A host name can resolve to several addresses.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Verifies that nodes can reach each other.
pub(crate) struct AddressProof {
    local: Arc<LocalNode>,
    peers: Arc<Peers>,
}

impl AddressProof {
    pub(crate) fn new(local: Arc<LocalNode>, peers: Arc<Peers>) -> Self {
        Self { local, peers }
    }

    /// Dials from this node. The error lists the addresses tried and the result of each.
    pub(crate) async fn dial(&self, dial: &Dial) -> Result<(), String> {
        check_peer_address(&dial.address)?;
        let info = self.peers.probe(dial.id, &dial.address).await?;
        if info.directory_id != dial.directory_id {
            let Dial { id, address, .. } = dial;
            return Err(format!(
                "{address}: the process there claims to be node {id} but has a different data directory"
            ));
        }
        Ok(())
    }

    /// Asks another node to dial.
    pub(crate) async fn dialed_by(&self, asked: NodeId, dial: &Dial) -> Result<(), String> {
        let peer = self.peers.peer(asked);
        let limit = Limit::Deadline(Instant::now() + DIAL_TIMEOUT);
        let called = peer.call(ChannelKind::Call, &Request::Dial(dial.clone()), limit).await;
        dial_result(asked, dial, called)
    }

    /// Checks that every responsive voter can reach a current or joining member. Leader only.
    pub(crate) async fn reached_by_voters(
        &self,
        dial: &Dial,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let me = self.local.id();
        let voters = self.voters(dial.id, answering);
        // On some networks a node cannot reach itself, so it dials itself only if no other voter can check.
        if dial.id != me || voters.is_empty() {
            let failure = |why| not_reached(me, dial, why);
            self.dial(dial).await.map_err(failure)?;
        }
        let asked = voters.iter().map(|(id, _)| self.dialed_by(*id, dial));
        combine_errors(join_all(asked).await)
    }

    /// Checks that a member can reach every responsive voter. Leader only.
    pub(crate) async fn reaches_voters(
        &self,
        id: NodeId,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let asked = self.all_voters(id, answering).into_iter().map(|dial| async move {
            self.dialed_by(id, &dial).await.map_err(|why| with_advice(&dial, why))
        });
        combine_errors(join_all(asked).await)
    }

    /// Like [`Self::reaches_voters`], for a node that is not a member yet.
    pub(crate) async fn joining_node_reaches_voters(
        &self,
        id: NodeId,
        connection: &Connection,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let asked = self.all_voters(id, answering).into_iter().map(|dial| async move {
            let limit = Limit::Deadline(Instant::now() + DIAL_TIMEOUT);
            let called = match connection.send(&Request::Dial(dial.clone()), limit).await {
                Ok(pending) => pending.reply(DIAL_TIMEOUT).await,
                Err(e) => Err(e),
            };
            dial_result(id, &dial, called).map_err(|why| with_advice(&dial, why))
        });
        combine_errors(join_all(asked).await)
    }

    /// Returns the responsive voters, excluding this node and `not`.
    fn voters(&self, not: NodeId, answering: &BTreeSet<NodeId>) -> Vec<(NodeId, Contact)> {
        let members = self.local.members.snapshot();
        let others = members.effective.nodes.iter().filter(|(id, _)| **id != self.local.id() && **id != not);
        let voters = others.filter(|(id, _)| members.is_voter(**id) && answering.contains(id));
        voters.map(|(id, contact)| (*id, contact.clone())).collect()
    }

    /// Like [`Self::voters`], but includes this node.
    fn all_voters(&self, not: NodeId, answering: &BTreeSet<NodeId>) -> Vec<Dial> {
        let members = self.local.members.snapshot();
        let own = members.contact(self.local.id()).map(|contact| (self.local.id(), contact.clone()));
        let all = own.into_iter().chain(self.voters(not, answering));
        all.map(|(id, contact)| Dial { id, address: contact.address, directory_id: contact.directory_id })
            .collect()
    }
}

fn dial_result(asked: NodeId, dial: &Dial, called: Result<Reply, CallError>) -> Result<(), String> {
    match called {
        Ok(Reply::Dialed { failure: None }) => Ok(()),
        Ok(Reply::Dialed { failure: Some(why) } | Reply::Unavailable(why)) => {
            Err(not_reached(asked, dial, why))
        }
        Ok(_) => Err(not_reached(asked, dial, "unexpected reply".into())),
        Err(e) => {
            let Dial { id, address, .. } = dial;
            Err(format!("node {asked} did not report whether it can reach node {id} at {address}: {e}"))
        }
    }
}

fn not_reached(asked: NodeId, dial: &Dial, why: String) -> String {
    let Dial { id, address, .. } = dial;
    format!("node {asked} cannot reach node {id} at {}", prefix_with_address(address, &why))
}

/// Prefixes `why` with the address unless it already starts with it. Dial errors do, but timeouts and
/// refusals do not, and a reason that arrives from another node can be either.
pub(super) fn prefix_with_address(address: &str, why: &str) -> String {
    if why.starts_with(address) { why.to_owned() } else { format!("{address}: {why}") }
}

/// Appends advice on fixing a member's address.
fn with_advice(dial: &Dial, why: String) -> String {
    let id = dial.id;
    format!(
        "{why}. Record an address at which all nodes reach node {id} (`raft-namesrv members update \
         {id}=HOST:PEERPORT`), or correct the network between them"
    )
}

fn combine_errors(answers: Vec<Result<(), String>>) -> Result<(), String> {
    let failures: Vec<String> = answers.into_iter().filter_map(Result::err).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("; ")) }
}
