//! The sessions of this node: which brokers speak over which of its connections, and when each was last heard here.

use super::clock::Now;
use super::messages::{End, FullReport, LeaderAnswer, Report, SessionChange, TableStatus};
use super::{ClosedBy, SessionId, SessionsFull, Strength};
use crate::limits::{BROKERS_PER_CONNECTION_MAX, DEPARTED_SESSIONS_MAX, SESSION_NAMES_BYTES_MAX};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, DefaultHasher, Hasher};
use std::time::Duration;
use storage::Position;
use storage::route_info::BrokerKey;

/// Hashes under a random key: peers choose the names of brokers and must not be able to choose their hashes. The key is
/// given, since a simulated run must follow from its seed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Keyed(pub(super) u64);

impl BuildHasher for Keyed {
    type Hasher = DefaultHasher;

    fn build_hasher(&self) -> DefaultHasher {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.0);
        hasher
    }
}

/// A value for each of some brokers, bounded by [`DEPARTED_SESSIONS_MAX`] and [`SESSION_NAMES_BYTES_MAX`]: what does not fit is not kept.
#[derive(Debug, Default)]
pub(super) struct Bounded<V> {
    values: BTreeMap<BrokerKey, V>,
    names_bytes: usize,
}

impl<V> Bounded<V> {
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
    brokers: HashMap<BrokerKey, BrokerSessions, Keyed>,
    /// Brokers that were heard since the last report, and when. `None` while the next report is a full one.
    pub(super) unreported: Option<Vec<(BrokerKey, Duration)>>,
    /// Brokers without a session here, when each was last heard here, and whether the peer ended the last session.
    /// Beyond the limits the next leader begins to count at zero.
    pub(super) departed: Bounded<(Duration, bool)>,
    /// Disconnects that the leader has not settled yet, with the registration that each session stood for. Beyond the
    /// limits a disconnect is reported as a change only: when that is lost, the broker leaves by its timeout.
    pub(super) disconnects: Bounded<Position>,
    /// Brokers with a session here that are not registered, by the leader's last answer; no REGISTER came since.
    pub(super) not_registered: BTreeSet<BrokerKey>,
    /// Pairs of a connection and a broker.
    sessions: usize,
    names_bytes: usize,
    sessions_max: usize,
}

/// A broker with a session here.
#[derive(Debug, Default)]
struct BrokerSessions {
    over: BTreeMap<SessionId, Strength>,
    /// The newest registration that was accepted here while sessions were open. A disconnect is reported with this one,
    /// not with the table's: a node that learns late of a close must not take it for the end of a successor.
    incarnation: Option<Position>,
    /// In-service time of the last heartbeat here.
    last_heartbeat: Duration,
    /// Its place in [`Sessions::unreported`], if its key still stands there. So a report looks no broker up.
    place: usize,
}

impl BrokerSessions {
    fn strength(&self) -> Option<Strength> {
        self.over.values().copied().max()
    }
}

impl Sessions {
    /// None yet; at most so many pairs of a connection and a broker.
    pub(super) fn new(keyed: Keyed, sessions_max: usize) -> Self {
        Self { brokers: HashMap::with_hasher(keyed), sessions_max, ..Self::default() }
    }

    /// A broker was heard on a connection; after a REGISTER, `incarnation` is what this node's table has. Gives the change
    /// when a session opened or became strong.
    pub(super) fn heartbeat(
        &mut self,
        at: Duration,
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
        broker.last_heartbeat = at;
        broker.incarnation = broker.incarnation.max(incarnation);
        if let Some(unreported) = &mut self.unreported {
            match unreported.get_mut(broker.place) {
                Some((listed, heartbeat)) if listed == key => *heartbeat = at,
                _ => {
                    broker.place = unreported.len();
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

    /// A broker speaks over a connection for the first time.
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

    /// A connection is over. Gives one change for each broker that spoke over it.
    ///
    /// An end counts as the peer's only if the broker was heard from `trust_after` on: see
    /// [`InServiceClock::trust_disconnects_after`](super::clock::InServiceClock::trust_disconnects_after).
    pub(super) fn close(
        &mut self,
        session: SessionId,
        by: ClosedBy,
        trust_after: Duration,
    ) -> Vec<SessionChange> {
        let mut changes = Vec::new();
        for key in self.connections.remove(&session).unwrap_or_default() {
            let Some(broker) = self.brokers.get_mut(&key) else { continue };
            let Some(ended) = broker.over.remove(&session) else { continue };
            self.sessions -= 1;
            self.names_bytes -= key.name_bytes();
            let left = broker.strength();
            let was_last_strong = ended == Strength::Strong && left != Some(Strength::Strong);
            let stood_for = broker.incarnation.filter(|_| was_last_strong);
            let by_peer = by == ClosedBy::Peer && broker.last_heartbeat >= trust_after;
            let end = if by_peer { stood_for.map_or(End::ByPeer, End::Disconnect) } else { End::ByNode };
            if left.is_none() {
                if !self.not_registered.remove(&key) {
                    self.departed.insert(&key, (broker.last_heartbeat, by_peer));
                }
                self.brokers.remove(&key);
            }
            if let End::Disconnect(incarnation) = end {
                let newest = self.disconnects.values.get(&key).copied().max(Some(incarnation));
                self.disconnects.insert(&key, newest.unwrap_or(incarnation));
            }
            changes.push(SessionChange::Ended(key, left, end));
        }
        changes
    }

    /// All sessions, and when each broker was heard: nothing is unreported after it.
    pub(super) fn full_report(&mut self, now: Now) -> FullReport {
        self.unreported = Some(Vec::new());
        let sessions = self.brokers.iter().filter_map(|(key, broker)| {
            Some((key.clone(), broker.strength()?, now.idle_ms(broker.last_heartbeat)))
        });
        let mut sessions: Vec<_> = sessions.collect();
        // The order of a hash map follows from more than what is in it.
        sessions.sort_unstable();
        let departed = self.departed.values.iter();
        let departed = departed.map(|(key, (at, by_peer))| (key.clone(), now.idle_ms(*at), *by_peer));
        let disconnects = self.disconnects.values.clone().into_iter().collect();
        FullReport { sessions, departed: departed.collect(), disconnects }
    }

    /// Follows the leader's answer to a report.
    pub(super) fn answered(&mut self, report: &Report, answer: &LeaderAnswer) {
        // Brokers that the answer does not mention are registered.
        report.heartbeats.iter().for_each(|(key, _)| _ = self.not_registered.remove(key));
        for (key, status) in &answer.statuses {
            if matches!(status, TableStatus::Registered(_)) {
                self.not_registered.remove(key);
            } else if self.brokers.contains_key(key) {
                self.not_registered.insert(key.clone());
            }
        }
        answer.settled.iter().for_each(|key| self.disconnects.remove(key));
    }

    /// The strongest session of a broker.
    pub(super) fn strength(&self, key: &BrokerKey) -> Option<Strength> {
        self.brokers.get(key)?.strength()
    }

    /// The connections over which a broker speaks.
    pub(super) fn connections_of(&self, key: &BrokerKey) -> impl Iterator<Item = SessionId> {
        self.brokers.get(key).into_iter().flat_map(|broker| broker.over.keys().copied())
    }

    /// All brokers that were heard here, in no order: key and in-service time of the last heartbeat.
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
        sessions.heartbeat(AT, SessionId(session), broker, Strength::Strong, incarnation)
    }

    fn close(sessions: &mut Sessions, session: u64) -> Vec<SessionChange> {
        sessions.close(SessionId(session), ClosedBy::Peer, AT)
    }

    #[test]
    fn a_full_table_refuses_further_sessions_and_tracks_no_half_of_a_broker() {
        let mut sessions = Sessions::new(Keyed::default(), 2);
        assert!(hear(&mut sessions, 1, &key(1)).is_ok() && hear(&mut sessions, 2, &key(2)).is_ok());
        assert_eq!(hear(&mut sessions, 3, &key(1)), Err(SessionsFull));
        assert_eq!(hear(&mut sessions, 3, &key(3)), Err(SessionsFull));
        assert_eq!(hear(&mut sessions, 1, &key(1)), Ok(None), "a known one goes on");
        assert!(sessions.iter().all(|(broker, _)| *broker != key(3)));
        assert_eq!(close(&mut sessions, 3), []);
        let ended = close(&mut sessions, 1);
        assert!(matches!(ended[..], [SessionChange::Ended(_, None, End::Disconnect(_))]), "{ended:?}");
        assert!(hear(&mut sessions, 3, &key(3)).is_ok(), "there is room again");
    }

    #[test]
    fn one_connection_cannot_take_all_places() {
        let mut sessions = Sessions::new(Keyed::default(), 10 * BROKERS_PER_CONNECTION_MAX);
        let taken = (0..2 * BROKERS_PER_CONNECTION_MAX).filter(|n| hear(&mut sessions, 1, &key(*n)).is_ok());
        assert_eq!(taken.count(), BROKERS_PER_CONNECTION_MAX);
        assert!(hear(&mut sessions, 2, &key(0)).is_ok());
        assert_eq!(close(&mut sessions, 1).len(), BROKERS_PER_CONNECTION_MAX);
        assert_eq!((sessions.sessions, sessions.names_bytes), (1, key(0).name_bytes()));
    }

    #[test]
    fn a_full_report_is_bounded_in_bytes() {
        let mut sessions = Sessions::new(Keyed::default(), usize::MAX);
        let long = |n| BrokerKey { cluster: "c".repeat(1_000).into(), address: format!("{n}").into() };
        let taken = (0..20_000).filter(|n| hear(&mut sessions, n / 100, &long(*n)).is_ok()).count();
        assert!(taken < 20_000, "all were taken");
        let names = |keys: Vec<&BrokerKey>| keys.into_iter().map(BrokerKey::name_bytes).sum::<usize>();
        let full = sessions.full_report(Now { running: AT, in_service: AT });
        assert!(names(full.sessions.iter().map(|(key, ..)| key).collect()) <= SESSION_NAMES_BYTES_MAX);
        (0..200).for_each(|session| drop(close(&mut sessions, session)));
        let full = sessions.full_report(Now { running: AT, in_service: AT });
        assert!(!full.disconnects.is_empty() && full.sessions.is_empty());
        assert!(names(full.disconnects.iter().map(|(key, _)| key).collect()) <= SESSION_NAMES_BYTES_MAX);
    }

    #[test]
    fn pending_disconnects_are_bounded_and_end_with_a_strong_session() {
        let mut sessions = Sessions::new(Keyed::default(), usize::MAX);
        for n in 0..DEPARTED_SESSIONS_MAX + 10 {
            hear(&mut sessions, 1, &key(n)).unwrap();
            assert_eq!(close(&mut sessions, 1).len(), 1, "reported as a change");
        }
        assert_eq!(sessions.disconnects.values.len(), DEPARTED_SESSIONS_MAX);
        sessions.heartbeat(AT, SessionId(2), &key(0), Strength::Weak, None).unwrap();
        assert_eq!(
            sessions.disconnects.values.len(),
            DEPARTED_SESSIONS_MAX,
            "a weak session only holds the broker"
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
    fn how_a_session_ended() {
        let mut sessions = Sessions::new(Keyed::default(), 100);
        let ends = |changes: Vec<SessionChange>| -> Vec<_> {
            let end = |change| match change {
                SessionChange::Ended(_, left, end) => (left, end),
                SessionChange::Opened(..) => panic!("a close opens nothing"),
            };
            changes.into_iter().map(end).collect()
        };
        for session in 1..=4 {
            hear(&mut sessions, session, &key(1)).unwrap();
        }
        sessions.heartbeat(AT, SessionId(5), &key(1), Strength::Weak, None).unwrap();
        assert_eq!(ends(close(&mut sessions, 1)), [(Some(Strength::Strong), End::ByPeer)]);
        let by_us = sessions.close(SessionId(2), ClosedBy::ThisNode, AT);
        assert_eq!(ends(by_us), [(Some(Strength::Strong), End::ByNode)]);
        let distrusted = sessions.close(SessionId(3), ClosedBy::Peer, AT + Duration::from_millis(1));
        assert_eq!(ends(distrusted), [(Some(Strength::Strong), End::ByNode)], "not heard since then");
        let at = Position { index: 7, number: 0 };
        assert_eq!(ends(close(&mut sessions, 4)), [(Some(Strength::Weak), End::Disconnect(at))]);
        assert_eq!(ends(close(&mut sessions, 5)), [(None, End::ByPeer)]);
    }
}
