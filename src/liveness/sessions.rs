//! This node's sessions: which brokers use which connections, and when each broker last sent a heartbeat.

use super::clock::Now;
use super::messages::{End, FullReport, LeaderAnswer, Report, SessionChange, TableStatus};
use super::{Close, ClosedBy, SessionId, SessionsFull, Strength};
use crate::limits::{BROKERS_PER_CONNECTION_MAX, DEPARTED_SESSIONS_MAX, SESSION_NAMES_BYTES_MAX};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, DefaultHasher, Hasher};
use std::time::Duration;
use storage::Position;
use storage::route_info::BrokerKey;

/// A randomly keyed hasher, because peers choose broker names and must not be able to force collisions. The
/// caller supplies the key, so that a simulation is determined by its seed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct KeyedHasher(pub(super) u64);

impl BuildHasher for KeyedHasher {
    type Hasher = DefaultHasher;

    fn build_hasher(&self) -> DefaultHasher {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.0);
        hasher
    }
}

/// A map keyed by broker, bounded by [`DEPARTED_SESSIONS_MAX`] and [`SESSION_NAMES_BYTES_MAX`]. Entries that
/// do not fit are dropped.
#[derive(Debug, Default)]
pub(super) struct BoundedBrokerMap<V> {
    values: BTreeMap<BrokerKey, V>,
    names_bytes: usize,
}

impl<V> BoundedBrokerMap<V> {
    fn insert(&mut self, key: &BrokerKey, value: V) {
        if let Some(kept) = self.values.get_mut(key) {
            *kept = value;
        } else if self.values.len() < DEPARTED_SESSIONS_MAX
            && self.names_bytes + key.name_bytes() <= SESSION_NAMES_BYTES_MAX
        {
            self.names_bytes += key.name_bytes();
            self.values.insert(key.clone(), value);
        }
    }

    pub(super) fn get(&self, key: &BrokerKey) -> Option<&V> {
        self.values.get(key)
    }

    pub(super) fn remove(&mut self, key: &BrokerKey) {
        if self.values.remove(key).is_some() {
            self.names_bytes -= key.name_bytes();
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&BrokerKey, &V) -> bool) {
        let dropped = self.values.extract_if(.., |key, value| !keep(key, value));
        self.names_bytes -= dropped.map(|(key, _)| key.name_bytes()).sum::<usize>();
    }
}

#[derive(Debug, Default)]
pub(super) struct Sessions {
    connections: HashMap<SessionId, BTreeSet<BrokerKey>>,
    brokers: HashMap<BrokerKey, BrokerSessions, KeyedHasher>,
    /// Heartbeats since the last report, with their times. `None` while the next report is a full one.
    pub(super) unreported: Option<Vec<(BrokerKey, Duration)>>,
    /// Brokers that no longer have a session here, each with its last heartbeat and whether the peer closed
    /// the last session. For brokers that do not fit in the map, the next leader starts the idle time at
    /// zero.
    pub(super) departed: BoundedBrokerMap<(Duration, bool)>,
    /// Disconnects that the leader has not dismissed yet, with the registration that each session belonged to.
    /// A disconnect that does not fit is reported only as a change; if that report is lost, the broker
    /// expires by timeout.
    pub(super) disconnects: BoundedBrokerMap<Position>,
    /// Brokers with a session here that the leader last reported as not registered, with no REGISTER since.
    pub(super) not_registered: BTreeSet<BrokerKey>,
    /// The number of (connection, broker) pairs.
    sessions: usize,
    names_bytes: usize,
    sessions_max: usize,
}

/// A broker with a session here.
#[derive(Debug, Default)]
struct BrokerSessions {
    over: BTreeMap<SessionId, Strength>,
    /// The newest registration accepted here while sessions were open. Disconnects carry this rather than the
    /// table's registration, so that a close that is noticed late does not remove a successor.
    incarnation: Option<Position>,
    /// In-service time of the last heartbeat here.
    last_heartbeat: Duration,
    /// Its running time, which also advances without a leader.
    heard_at: Duration,
    /// The broker's index in [`Sessions::unreported`], valid only if its key is still there. This lets a
    /// report be built without any broker lookups.
    unreported_index: usize,
}

impl BrokerSessions {
    fn strength(&self) -> Option<Strength> {
        self.over.values().copied().max()
    }
}

impl Sessions {
    /// Creates an empty table for at most `sessions_max` (connection, broker) pairs.
    pub(super) fn new(keyed: KeyedHasher, sessions_max: usize) -> Self {
        Self { brokers: HashMap::with_hasher(keyed), sessions_max, ..Self::default() }
    }

    /// Records a heartbeat. After a REGISTER, `incarnation` is the registration in this node's table. Returns
    /// the change if a session opened or became strong.
    pub(super) fn heartbeat(
        &mut self,
        now: Now,
        session: SessionId,
        key: &BrokerKey,
        strength: Strength,
        incarnation: Option<Position>,
    ) -> Result<Option<SessionChange>, SessionsFull> {
        let broker = match self.brokers.get_mut(key) {
            Some(broker) if broker.over.contains_key(&session) => broker,
            _ => {
                self.open(session, key)?;
                self.brokers.entry(key.clone()).or_default()
            }
        };
        let at = now.in_service;
        (broker.last_heartbeat, broker.heard_at) = (at, now.running);
        broker.incarnation = broker.incarnation.max(incarnation);
        if let Some(unreported) = &mut self.unreported {
            match unreported.get_mut(broker.unreported_index) {
                Some((listed, heartbeat)) if listed == key => *heartbeat = at,
                _ => {
                    broker.unreported_index = unreported.len();
                    unreported.push((key.clone(), at));
                }
            }
        }
        if strength == Strength::Strong {
            self.not_registered.remove(key);
        }
        if broker.over.get(&session) >= Some(&strength) {
            return Ok(None);
        }
        broker.over.insert(session, strength);
        if strength == Strength::Strong {
            self.disconnects.remove(key);
        }
        Ok(broker.strength().map(|strongest| SessionChange::Opened(key.clone(), strongest)))
    }

    /// Opens a session for a broker's first request on a connection.
    fn open(&mut self, session: SessionId, key: &BrokerKey) -> Result<(), SessionsFull> {
        let over_connection = self.connections.get(&session).map_or(0, BTreeSet::len);
        if self.sessions >= self.sessions_max
            || self.names_bytes + key.name_bytes() > SESSION_NAMES_BYTES_MAX
            || over_connection >= BROKERS_PER_CONNECTION_MAX
        {
            return Err(SessionsFull);
        }
        self.sessions += 1;
        self.names_bytes += key.name_bytes();
        self.connections.entry(session).or_default().insert(key.clone());
        self.departed.remove(key);
        Ok(())
    }

    /// Closes a connection, and returns one change for each broker that used it.
    ///
    /// A close counts as the peer's only if the broker sent a heartbeat at or after `trust_after`. See
    /// [`InServiceClock::trust_disconnects_after`](super::clock::InServiceClock::trust_disconnects_after).
    pub(super) fn close(
        &mut self,
        session: SessionId,
        close: Close,
        trust_after: Duration,
    ) -> Vec<SessionChange> {
        let brokers = self.connections.remove(&session).unwrap_or_default();
        brokers.into_iter().filter_map(|key| self.end(session, key, close, trust_after)).collect()
    }

    fn end(
        &mut self,
        session: SessionId,
        key: BrokerKey,
        close: Close,
        trust_after: Duration,
    ) -> Option<SessionChange> {
        let broker = self.brokers.get_mut(&key)?;
        let ended = broker.over.remove(&session)?;
        self.sessions -= 1;
        self.names_bytes -= key.name_bytes();
        let left = broker.strength();
        let was_last_strong = ended == Strength::Strong && left != Some(Strength::Strong);
        let registration = broker.incarnation.filter(|_| was_last_strong && close != Close::AfterLongWait);
        let by_peer = close != Close::By(ClosedBy::ThisNode) && broker.last_heartbeat >= trust_after;
        let end = if by_peer { registration.map_or(End::ByPeer, End::Disconnect) } else { End::ByNode };
        if left.is_none() {
            if !self.not_registered.remove(&key) {
                self.departed.insert(&key, (broker.last_heartbeat, by_peer));
            }
            self.brokers.remove(&key);
        }
        if let End::Disconnect(incarnation) = end {
            let newest = self.disconnects.get(&key).copied().max(Some(incarnation));
            self.disconnects.insert(&key, newest.unwrap_or(incarnation));
        }
        Some(SessionChange::Ended(key, left, end))
    }

    /// Returns the time of a broker's last heartbeat on any connection, if it has this session.
    pub(super) fn last_heartbeat(&self, session: SessionId, key: &BrokerKey) -> Option<Duration> {
        self.brokers
            .get(key)
            .filter(|broker| broker.over.contains_key(&session))
            .map(|broker| broker.last_heartbeat)
    }

    /// Builds a report of all sessions and idle times, and clears the unreported heartbeats.
    pub(super) fn full_report(&mut self, now: Now) -> FullReport {
        self.unreported = Some(Vec::new());
        let sessions = self.brokers.iter().filter_map(|(key, broker)| {
            Some((key.clone(), broker.strength()?, now.idle_ms(broker.last_heartbeat)))
        });
        let mut sessions: Vec<_> = sessions.collect();
        // Sort, because `HashMap` order is not deterministic.
        sessions.sort_unstable();
        let departed = self.departed.values.iter();
        let departed = departed.map(|(key, (at, by_peer))| (key.clone(), now.idle_ms(*at), *by_peer));
        let disconnects = self.disconnects.values.clone().into_iter().collect();
        FullReport { sessions, departed: departed.collect(), disconnects }
    }

    /// Applies the leader's reply to a report.
    pub(super) fn answered(&mut self, report: &Report, answer: &LeaderAnswer) {
        // Brokers that the reply omits are registered.
        for (key, _) in &report.heartbeats {
            self.not_registered.remove(key);
        }
        for (key, status) in &answer.statuses {
            if matches!(status, TableStatus::Registered(_)) {
                self.not_registered.remove(key);
            } else if self.brokers.contains_key(key) {
                self.not_registered.insert(key.clone());
            }
        }
        for key in &answer.dismissed {
            self.disconnects.remove(key);
        }
    }

    /// Returns a broker's strongest session.
    pub(super) fn strength(&self, key: &BrokerKey) -> Option<Strength> {
        self.brokers.get(key)?.strength()
    }

    /// Returns the connections that a broker uses.
    pub(super) fn connections_of(&self, key: &BrokerKey) -> impl Iterator<Item = SessionId> {
        self.brokers.get(key).into_iter().flat_map(|broker| broker.over.keys().copied())
    }

    /// Iterates over the connected brokers in arbitrary order, each with the running time since its last heartbeat.
    pub(super) fn silences(&self, now: Now) -> impl Iterator<Item = (&BrokerKey, Duration)> {
        self.brokers.iter().map(move |(key, broker)| (key, now.running.saturating_sub(broker.heard_at)))
    }

    /// Iterates over all connected and departed brokers in arbitrary order, each with the in-service time of
    /// its last heartbeat.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&BrokerKey, Duration)> {
        let here = self.brokers.iter().map(|(key, broker)| (key, broker.last_heartbeat));
        here.chain(self.departed.values.iter().map(|(key, (at, _))| (key, *at)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::key;
    use super::*;

    const AT: Duration = Duration::from_secs(1);

    fn hear(
        sessions: &mut Sessions,
        session: u64,
        broker: &BrokerKey,
    ) -> Result<Option<SessionChange>, SessionsFull> {
        let incarnation = Some(Position { index: 7, number: 0 });
        sessions.heartbeat(Now::at(AT), SessionId(session), broker, Strength::Strong, incarnation)
    }

    fn close(sessions: &mut Sessions, session: u64) -> Vec<SessionChange> {
        sessions.close(SessionId(session), ClosedBy::Peer.into(), AT)
    }

    #[test]
    fn full_table_refuses_new_sessions_without_partial_tracking() {
        let mut sessions = Sessions::new(KeyedHasher::default(), 2);
        assert!(hear(&mut sessions, 1, &key(1)).is_ok() && hear(&mut sessions, 2, &key(2)).is_ok());
        assert_eq!(hear(&mut sessions, 3, &key(1)), Err(SessionsFull));
        assert_eq!(hear(&mut sessions, 3, &key(3)), Err(SessionsFull));
        assert_eq!(hear(&mut sessions, 1, &key(1)), Ok(None), "an existing session should continue");
        assert!(sessions.iter().all(|(broker, _)| *broker != key(3)));
        assert_eq!(close(&mut sessions, 3), []);
        let ended = close(&mut sessions, 1);
        assert!(matches!(ended[..], [SessionChange::Ended(_, None, End::Disconnect(_))]), "{ended:?}");
        assert!(hear(&mut sessions, 3, &key(3)).is_ok(), "the close should free a slot");
    }

    #[test]
    fn one_connection_cannot_take_all_slots() {
        let mut sessions = Sessions::new(KeyedHasher::default(), 10 * BROKERS_PER_CONNECTION_MAX);
        let taken = (0..2 * BROKERS_PER_CONNECTION_MAX).filter(|n| hear(&mut sessions, 1, &key(*n)).is_ok());
        assert_eq!(taken.count(), BROKERS_PER_CONNECTION_MAX);
        assert!(hear(&mut sessions, 2, &key(0)).is_ok());
        assert_eq!(close(&mut sessions, 1).len(), BROKERS_PER_CONNECTION_MAX);
        assert_eq!((sessions.sessions, sessions.names_bytes), (1, key(0).name_bytes()));
    }

    #[test]
    fn full_report_is_bounded_in_bytes() {
        let mut sessions = Sessions::new(KeyedHasher::default(), usize::MAX);
        let long = |n| BrokerKey { cluster: "c".repeat(1_000).into(), address: format!("{n}").into() };
        let taken = (0..20_000).filter(|n| hear(&mut sessions, n / 100, &long(*n)).is_ok()).count();
        assert!(taken < 20_000, "the limit was never reached");
        let names = |keys: Vec<&BrokerKey>| keys.into_iter().map(BrokerKey::name_bytes).sum::<usize>();
        let full = sessions.full_report(Now { running: AT, in_service: AT });
        assert!(names(full.sessions.iter().map(|(key, ..)| key).collect()) <= SESSION_NAMES_BYTES_MAX);
        for session in 0..200 {
            close(&mut sessions, session);
        }
        let full = sessions.full_report(Now { running: AT, in_service: AT });
        assert!(!full.disconnects.is_empty() && full.sessions.is_empty());
        assert!(names(full.disconnects.iter().map(|(key, _)| key).collect()) <= SESSION_NAMES_BYTES_MAX);
    }

    #[test]
    fn disconnects_are_bounded_and_cleared_by_a_strong_session() {
        let mut sessions = Sessions::new(KeyedHasher::default(), usize::MAX);
        for n in 0..DEPARTED_SESSIONS_MAX + 10 {
            hear(&mut sessions, 1, &key(n)).unwrap();
            assert_eq!(close(&mut sessions, 1).len(), 1, "reported as a change");
        }
        assert_eq!(sessions.disconnects.values.len(), DEPARTED_SESSIONS_MAX);
        sessions.heartbeat(Now::at(AT), SessionId(2), &key(0), Strength::Weak, None).unwrap();
        assert_eq!(
            sessions.disconnects.values.len(),
            DEPARTED_SESSIONS_MAX,
            "a weak session must not clear a disconnect"
        );
        hear(&mut sessions, 2, &key(0)).unwrap();
        assert_eq!(sessions.disconnects.values.len(), DEPARTED_SESSIONS_MAX - 1);
        sessions.disconnects.retain(|broker, _| *broker == key(5));
        assert_eq!(
            (sessions.disconnects.values.len(), sessions.disconnects.names_bytes),
            (1, key(5).name_bytes())
        );
    }

    #[test]
    fn close_reports_the_cause_and_the_remaining_strength() {
        let mut sessions = Sessions::new(KeyedHasher::default(), 100);
        let ends = |changes: Vec<SessionChange>| -> Vec<_> {
            let end = |change| match change {
                SessionChange::Ended(_, left, end) => (left, end),
                SessionChange::Opened(..) => panic!("a close must not open a session"),
            };
            changes.into_iter().map(end).collect()
        };
        for session in 1..=4 {
            hear(&mut sessions, session, &key(1)).unwrap();
        }
        sessions.heartbeat(Now::at(AT), SessionId(5), &key(1), Strength::Weak, None).unwrap();
        assert_eq!(ends(close(&mut sessions, 1)), [(Some(Strength::Strong), End::ByPeer)]);
        let by_us = sessions.close(SessionId(2), ClosedBy::ThisNode.into(), AT);
        assert_eq!(ends(by_us), [(Some(Strength::Strong), End::ByNode)]);
        let distrusted = sessions.close(SessionId(3), ClosedBy::Peer.into(), AT + Duration::from_millis(1));
        assert_eq!(ends(distrusted), [(Some(Strength::Strong), End::ByNode)], "no recent heartbeat");
        let at = Position { index: 7, number: 0 };
        assert_eq!(ends(close(&mut sessions, 4)), [(Some(Strength::Weak), End::Disconnect(at))]);
        assert_eq!(ends(close(&mut sessions, 5)), [(None, End::ByPeer)]);
    }
}
