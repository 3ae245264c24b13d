//! Finds the topics that a master no longer has.
//!
//! A broker that restarts while no node runs is never removed, so its old topics would stay. The restart shows only
//! as a new connection, and nothing marks a registration as partial. But every complete round lists the *marker*:
//! the topic that has the broker's name. So a *census* follows a master's first registrations on a connection.

use super::session::Session;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use storage::RouteInfo;
use storage::command::{Name, Registration};

/// The marker can move between the parts of a split registration, so only three of them enclose a whole round.
const MARKERS_NEEDED: u32 = 3;

/// The running censuses by broker name. With one per name, the table bounds their size.
#[derive(Debug, Default)]
pub(super) struct Censuses(Mutex<HashMap<Name, Arc<Census>>>);

#[derive(Debug, Default)]
struct Census {
    session: Weak<Session>,
    arrivals: AtomicU64,
    is_over: AtomicBool,
    tally: Mutex<Tally>,
}

#[derive(Debug, Default)]
struct Tally {
    /// Sorted. `None` before the first registration.
    unlisted: Option<Vec<Name>>,
    markers: u32,
    /// The number and digest of the last registration that was counted.
    last: (u64, u128),
}

/// One registration's place in a census.
#[derive(Debug, Clone)]
pub(super) struct Ticket {
    census: Arc<Census>,
    number: u64,
}

impl Censuses {
    /// Starts a census, unless this connection has one or the table lacks the marker.
    pub(super) fn start(&self, table: &RouteInfo, session: &Arc<Session>, broker: &Name) {
        if table.queue(broker, broker).is_none() {
            self.0.lock().remove(broker);
        } else if !self.is_running(session, broker) {
            let mut all = self.0.lock();
            all.retain(|name, census| table.group(name).is_some() && !census.is_over.load(Ordering::Relaxed));
            all.insert(
                broker.clone(),
                Arc::new(Census { session: Arc::downgrade(session), ..Census::default() }),
            );
        }
    }

    pub(super) fn is_running(&self, session: &Session, broker: &Name) -> bool {
        self.running(session, broker).is_some()
    }

    /// Returns whether a census has lost its connection before its end, so that another must start over.
    pub(super) fn is_abandoned(&self, broker: &Name) -> bool {
        self.0.lock().get(broker).is_some_and(|census| {
            census.session.strong_count() == 0 && !census.is_over.load(Ordering::Relaxed)
        })
    }

    /// Returns the ticket for a registration that has just arrived, if its connection has a census.
    pub(super) fn ticket(&self, session: &Session, broker: &Name) -> Option<Ticket> {
        let census = self.running(session, broker)?;
        Some(Ticket { number: census.arrivals.fetch_add(1, Ordering::Relaxed) + 1, census })
    }

    fn running(&self, session: &Session, broker: &Name) -> Option<Arc<Census>> {
        let census = self.0.lock().get(broker).cloned()?;
        (std::ptr::eq(census.session.as_ptr(), session) && !census.is_over.load(Ordering::Relaxed))
            .then_some(census)
    }
}

impl Ticket {
    /// Counts a registration that was parsed in full. Returns the topics that are now due to be dropped.
    pub(super) fn count(&self, table: &RouteInfo, sent: &Registration, digest: u128) -> Vec<Name> {
        let lists = |topic: &Name| sent.topics.binary_search_by(|config| config.topic.cmp(topic)).is_ok();
        let Tally { unlisted, markers, last } = &mut *self.census.tally.lock();
        if self.number <= last.0 {
            return Vec::new();
        }
        // A registration that this node could not parse may have listed any topic.
        if self.number > last.0 + 1 {
            *markers = 0;
        }
        // An update of the marker itself is no round.
        let has_marker = lists(&sent.broker) && sent.topics.len() > 1;
        *markers += u32::from(has_marker);
        let never_lists_marker = *markers == 0 && last.1 == digest;
        *last = (self.number, digest);
        let unlisted =
            unlisted.get_or_insert_with(|| table.topics_of([&sent.broker]).into_iter().cloned().collect());
        unlisted.retain(|topic| {
            !never_lists_marker && !lists(topic) && table.queue(topic, &sent.broker).is_some()
        });
        unlisted.shrink_to_fit();
        if unlisted.is_empty() {
            self.end();
        }
        if *markers >= MARKERS_NEEDED { unlisted.clone() } else { Vec::new() }
    }

    pub(super) fn end(&self) {
        self.census.is_over.store(true, Ordering::Relaxed);
    }
}
