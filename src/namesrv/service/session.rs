//! The service's per-connection state.

use super::accepted::{AcceptedRegistration, AcceptedRegistrations};
use super::tally::Tally;
use crate::liveness::SessionId;
use parking_lot::{Mutex, MutexGuard};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use storage::Position;
use storage::command::Name;
use storage::route_info::BrokerKey;
use tokio::sync::Semaphore;

const NO_VIEW: u16 = u16::MAX;

/// A client connection.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) id: SessionId,
    /// The peer's address.
    pub(crate) peer: Name,
    pub(super) ip: IpAddr,
    unregister_count: AtomicU64,
    write_count: AtomicU64,
    /// A single permit, so that a large reply is built only after the previous one has been sent.
    pub(super) large_reply: Arc<Semaphore>,
    /// The revision when the last write was answered, or when the connection opened if there was none.
    answered_at: AtomicU64,
    closed_by_peer: AtomicBool,
    has_heartbeats: AtomicBool,
    is_exempt: AtomicBool,
    is_asked_to_register: AtomicBool,
    /// The result of [`Session::view`] in the lowest 16 bits, and above them the revision that it holds for.
    view: AtomicU64,
    accepted: Mutex<AcceptedRegistrations>,
    /// Permits for lookups that wait for the upstream. The first of them creates it.
    pub(super) forwarded: OnceLock<Arc<Semaphore>>,
}

impl Session {
    /// `opened_at` is the revision at which the connection was accepted.
    pub(crate) fn new(id: SessionId, peer: SocketAddr, opened_at: u64) -> Self {
        Self {
            id,
            peer: peer.to_string().into(),
            ip: peer.ip(),
            unregister_count: AtomicU64::new(0),
            write_count: AtomicU64::new(0),
            large_reply: Arc::new(Semaphore::new(1)),
            answered_at: AtomicU64::new(opened_at),
            closed_by_peer: AtomicBool::new(false),
            has_heartbeats: AtomicBool::new(false),
            is_exempt: AtomicBool::new(false),
            is_asked_to_register: AtomicBool::new(false),
            view: AtomicU64::new(0),
            accepted: Mutex::default(),
            forwarded: OnceLock::new(),
        }
    }

    /// Returns the number of UNREGISTER requests received. A registration must not undo a later UNREGISTER.
    pub(super) fn unregister_count(&self) -> u64 {
        self.unregister_count.load(Ordering::Relaxed)
    }

    pub(super) fn count_unregister(&self) {
        self.unregister_count.fetch_add(1, Ordering::Relaxed);
    }

    /// Assigns a write its sequence number. Writes can complete out of order.
    pub(super) fn count_write(&self) -> u64 {
        self.write_count.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn answered_at(&self) -> u64 {
        self.answered_at.load(Ordering::Relaxed)
    }

    pub(super) fn record_answer(&self, revision: u64) {
        self.answered_at.fetch_max(revision, Ordering::Relaxed);
    }

    /// Returns whether the connection has carried a heartbeat, and so belongs to a running broker rather than
    /// a tool.
    pub(super) fn has_heartbeats(&self) -> bool {
        self.has_heartbeats.load(Ordering::Relaxed)
    }

    /// Returns whether the connection has carried a heartbeat or an accepted registration.
    pub(super) fn is_from_broker(&self) -> bool {
        self.has_heartbeats() || !self.accepted().is_empty()
    }

    pub(super) fn record_heartbeat(&self) {
        self.has_heartbeats.store(true, Ordering::Relaxed);
    }

    pub(super) fn exempt_from_views(&self) {
        self.is_exempt.store(true, Ordering::Relaxed);
    }

    /// Returns whether the peer always gets the registered addresses, as a broker does.
    pub(super) fn is_exempt_from_views(&self) -> bool {
        self.has_heartbeats() || self.is_exempt.load(Ordering::Relaxed)
    }

    /// Returns the number of the address view that covers the peer. Calls `find` only once per version of the
    /// brokers and views, so that lookups cost the same however many views there are.
    pub(super) fn view(&self, version: Position, find: impl FnOnce() -> Option<u16>) -> Option<u16> {
        let mut view = self.view.load(Ordering::Relaxed);
        if view >> u16::BITS != version.index {
            view = version.index << u16::BITS | u64::from(find().unwrap_or(NO_VIEW));
            self.view.store(view, Ordering::Relaxed);
        }
        Some(view as u16).filter(|number| *number != NO_VIEW)
    }

    pub(super) fn is_closed_by_peer(&self) -> bool {
        self.closed_by_peer.load(Ordering::Relaxed)
    }

    pub(crate) fn record_close_by_peer(&self) {
        self.closed_by_peer.store(true, Ordering::Relaxed);
    }

    pub(super) fn record_ask_to_register(&self) {
        self.is_asked_to_register.store(true, Ordering::Relaxed);
    }

    /// Returns whether a registration was asked for since the last call.
    pub(super) fn take_ask_to_register(&self) -> bool {
        self.is_asked_to_register.swap(false, Ordering::Relaxed)
    }

    pub(super) fn record_accepted(
        &self,
        broker: &BrokerKey,
        last: AcceptedRegistration,
        tally: Option<Tally>,
    ) {
        // Read under the lock, so that a registration that arrives now is either counted or finds this one.
        let mut accepted = self.accepted();
        accepted.record(broker, last, tally, self.write_count.load(Ordering::Relaxed).saturating_sub(1));
    }

    pub(super) fn accepted(&self) -> MutexGuard<'_, AcceptedRegistrations> {
        self.accepted.lock()
    }
}
