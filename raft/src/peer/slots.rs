//! Connection slots for the peer port. Unauthenticated clients cannot lock out a node: a new connection
//! evicts an old unauthenticated one, and a real handshake takes only milliseconds. Once authenticated, a
//! connection moves to a slot reserved for its node, where unauthenticated clients cannot evict it.

use super::handshake::ChannelKind;
use crate::api::NodeId;
use crate::limits::{
    CONNECTIONS_PER_CHANNEL_MAX, NON_MEMBER_CONNECTIONS_MAX, UNAUTHENTICATED_MAX,
    UNAUTHENTICATED_PER_HOST_MAX,
};
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

#[derive(Debug, Default)]
pub(crate) struct ConnectionSlots(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    next: u64,
    /// Oldest first.
    entries: VecDeque<Entry>,
}

#[derive(Debug)]
struct Entry {
    number: u64,
    holder: Holder,
    evicted: CancellationToken,
}

/// The kind of connection that holds a slot.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Holder {
    Unauthenticated {
        host: String,
    },
    /// An authenticated node.
    Node {
        id: NodeId,
        channel: ChannelKind,
        member: bool,
    },
}

/// A connection's slot, which is released on drop.
#[derive(Debug)]
pub(crate) struct Slot {
    slots: Arc<ConnectionSlots>,
    number: u64,
    evicted: CancellationToken,
}

impl ConnectionSlots {
    /// Acquires a slot for a new connection from `ip:port`. Also returns whether an unauthenticated
    /// connection was evicted.
    pub(crate) fn acquire(self: &Arc<Self>, from: &str) -> (Slot, bool) {
        let host = from.rsplit_once(':').map_or(from, |(host, _)| host).to_owned();
        let holder = Holder::Unauthenticated { host };
        let mut state = self.state();
        let did_evict = state.evict_oldest(UNAUTHENTICATED_PER_HOST_MAX, |entry| entry.holder == holder)
            || state.unauthenticated().count() >= UNAUTHENTICATED_MAX && state.evict_from_busiest_host();
        state.next += 1;
        let (number, evicted) = (state.next, CancellationToken::new());
        state.entries.push_back(Entry { number, holder, evicted: evicted.clone() });
        (Slot { slots: Arc::clone(self), number, evicted }, did_evict)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl State {
    fn unauthenticated(&self) -> impl DoubleEndedIterator<Item = &Holder> {
        self.entries
            .iter()
            .map(|entry| &entry.holder)
            .filter(|holder| matches!(holder, Holder::Unauthenticated { .. }))
    }

    /// Evicts the oldest unauthenticated connection from the host that has the most, so that a flooding host
    /// evicts its own connections.
    fn evict_from_busiest_host(&mut self) -> bool {
        let of_address = |holder: &&Holder| self.unauthenticated().filter(|other| other == holder).count();
        let busiest = self.unauthenticated().rev().max_by_key(of_address).cloned();
        busiest.is_some_and(|busiest| self.evict_oldest(1, |entry| entry.holder == busiest))
    }

    /// Evicts the oldest matching connection if there are at least `max` of them.
    fn evict_oldest(&mut self, max: usize, matches: impl Fn(&Entry) -> bool) -> bool {
        if self.entries.iter().filter(|entry| matches(entry)).count() < max {
            return false;
        }
        let oldest = self.entries.iter().position(matches);
        if let Some(entry) = oldest.and_then(|at| self.entries.remove(at)) {
            entry.evicted.cancel();
        }
        true
    }
}

impl Slot {
    /// Moves the connection to a slot reserved for the node that it authenticated as.
    pub(crate) fn authenticated(&self, id: NodeId, channel: ChannelKind, member: bool) {
        let mut state = self.slots.state();
        // Already evicted: the connection is about to close.
        let Some(at) = state.entries.iter().position(|entry| entry.number == self.number) else { return };
        let Some(mut entry) = state.entries.remove(at) else { return };
        entry.holder = Holder::Node { id, channel, member };
        state.evict_oldest(CONNECTIONS_PER_CHANNEL_MAX, |older| older.holder == entry.holder);
        if !member {
            state.evict_oldest(NON_MEMBER_CONNECTIONS_MAX, |older| {
                matches!(older.holder, Holder::Node { member: false, .. })
            });
        }
        state.entries.push_back(entry);
    }

    /// Resolves when the connection is evicted.
    pub(crate) async fn evicted(&self) {
        self.evicted.cancelled().await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.state().entries.retain(|entry| entry.number != self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evicted(slots: &[Slot]) -> Vec<usize> {
        (0..).zip(slots).filter(|(_, slot)| slot.evicted.is_cancelled()).map(|(at, _)| at).collect()
    }

    #[test]
    fn oldest_unauthenticated_connection_of_the_busiest_host_is_evicted() {
        let slots = Arc::new(ConnectionSlots::default());
        let others_once: Vec<_> = (0..8).map(|n| slots.acquire(&format!("10.0.0.{n}:1")).0).collect();
        let mut same: Vec<_> = (0..16).map(|n| slots.acquire(&format!("[::1]:{n}")).0).collect();
        assert_eq!((evicted(&others_once), evicted(&same)), (vec![], vec![]));
        let (slot, did_evict) = slots.acquire("[::1]:99");
        same.push(slot);
        assert!(did_evict);
        assert_eq!((evicted(&others_once), evicted(&same)), (vec![], vec![0]));
        let (other, did_evict) = slots.acquire("10.0.0.99:1");
        assert!(did_evict);
        assert_eq!((evicted(&others_once), evicted(&same)), (vec![], vec![0, 1]), "all slots are taken");
        drop((same, other));
        let _each_once: Vec<_> = (0..17).map(|n| slots.acquire(&format!("10.0.1.{n}:1")).0).collect();
        assert_eq!(evicted(&others_once), [0], "slots are released, and a tie evicts the oldest");
    }

    #[test]
    fn member_is_not_evicted_by_unauthenticated_clients_or_other_nodes() {
        let slots = Arc::new(ConnectionSlots::default());
        let authenticated = |id, channel, member| {
            let (slot, _) = slots.acquire("10.0.0.1:1");
            slot.authenticated(id, channel, member);
            slot
        };
        let of_member: Vec<_> = ChannelKind::ALL.map(|channel| authenticated(2, channel, true)).into();
        let again: Vec<_> = ChannelKind::ALL.map(|channel| authenticated(2, channel, true)).into();
        let _unauthenticated_peers: Vec<_> =
            (0..200).map(|n| slots.acquire(&format!("10.0.{n}.1:1")).0).collect();
        let others: Vec<_> = (0..30).map(|n| authenticated(100 + n, ChannelKind::Call, false)).collect();
        assert_eq!((evicted(&of_member), evicted(&again)), (vec![], vec![]));
        assert_eq!(evicted(&others), (0..6).collect::<Vec<_>>());
        let _third = authenticated(2, ChannelKind::Append, true);
        assert_eq!((evicted(&of_member), evicted(&again)), (vec![1], vec![]));
        // Authenticating the last connection freed one unauthenticated slot.
        assert_eq!(slots.state().entries.len(), 23 + 24 + 16);
    }
}
