//! Decides which notices this node must send.

use super::MinBrokerIdNotice;
use raft::AppliedEntry;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;
use storage::Position;
use storage::command::Name;
use storage::outcome::Event;
use tokio::time::Instant;

/// A new leader resends notices up to this age, because its predecessor may have died before sending them.
const RESEND_WINDOW: Duration = Duration::from_secs(10);

/// The latest notice for each broker group. Every node tracks them, but only the leader sends them.
#[derive(Debug, Default)]
pub(super) struct DueNotices {
    recent: HashMap<Name, (Instant, MinBrokerIdNotice, Sent)>,
    leading_term: Option<u64>,
}

/// Whether this process has sent a notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sent {
    Yes,
    No,
}

impl DueNotices {
    /// Records an applied entry and returns the notices to send, in order.
    pub(super) fn applied(
        &mut self,
        now: Instant,
        entry: &AppliedEntry,
        is_leader: bool,
    ) -> Vec<MinBrokerIdNotice> {
        let mut due = Vec::new();
        if entry.replay {
            return due;
        }
        let notices = (0u32..)
            .zip(&entry.events)
            .filter_map(|(number, event)| notice(Position { index: entry.id.index, number }, event));
        let notices: Vec<_> = notices.collect();
        if !notices.is_empty() {
            self.forget_old(now);
        }
        for notice in notices {
            let sent = if is_leader { Sent::Yes } else { Sent::No };
            if is_leader {
                due.push(notice.clone());
            }
            self.recent.insert(notice.broker.clone(), (now, notice, sent));
        }
        due
    }

    /// Records a leadership change. `term` is `Some` while this node leads. Returns the notices that a new
    /// leader must resend.
    pub(super) fn leadership_changed(&mut self, now: Instant, term: Option<u64>) -> Vec<MinBrokerIdNotice> {
        self.forget_old(now);
        let is_new_leader = term.is_some() && term != self.leading_term;
        self.leading_term = term;
        if !is_new_leader {
            return Vec::new();
        }
        let mut due = BTreeMap::new();
        for (_, notice, sent) in self.recent.values_mut() {
            if *sent == Sent::No {
                *sent = Sent::Yes;
                due.insert(notice.at, notice.clone());
            }
        }
        due.into_values().collect()
    }

    fn forget_old(&mut self, now: Instant) {
        self.recent.retain(|_, (at, ..)| now < *at + RESEND_WINDOW);
    }
}

fn notice(at: Position, event: &Event) -> Option<MinBrokerIdNotice> {
    let Event::MinBrokerIdChanged { broker, min_id, min_address, ha_address, offline_address, targets } =
        event
    else {
        return None;
    };
    Some(MinBrokerIdNotice {
        at,
        broker: broker.clone(),
        min_id: *min_id,
        min_address: min_address.clone(),
        ha_address: ha_address.clone(),
        offline_address: offline_address.clone(),
        targets: targets.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::LogId;

    fn entry(index: u64, replay: bool) -> AppliedEntry {
        let event = Event::MinBrokerIdChanged {
            broker: "b".into(),
            min_id: 1,
            min_address: "a:1".into(),
            ha_address: None,
            offline_address: Some("a:0".into()),
            targets: vec!["a:1".into()],
        };
        AppliedEntry {
            id: LogId { term: 1, index },
            events: vec![event],
            origins: Vec::new(),
            replay,
            replaced: false,
        }
    }

    fn indexes(notices: &[MinBrokerIdNotice]) -> Vec<u64> {
        notices.iter().map(|notice| notice.at.index).collect()
    }

    #[test]
    fn leader_sends_each_notice_once_and_never_on_replay() {
        let mut notices = DueNotices::default();
        let now = Instant::now();
        assert!(notices.leadership_changed(now, Some(1)).is_empty());
        assert_eq!(indexes(&notices.applied(now, &entry(4, false), true)), [4]);
        assert!(notices.applied(now, &entry(5, true), true).is_empty());
        assert!(notices.leadership_changed(now, Some(1)).is_empty());
        assert!(notices.leadership_changed(now, None).is_empty());
        assert!(notices.leadership_changed(now, Some(3)).is_empty(), "already sent by this process");
    }

    #[test]
    fn new_leader_resends_the_latest_notice_per_broker_name() {
        let mut notices = DueNotices::default();
        let now = Instant::now();
        assert!(notices.applied(now, &entry(4, false), false).is_empty());
        assert!(notices.applied(now, &entry(6, false), false).is_empty());
        assert_eq!(indexes(&notices.leadership_changed(now + Duration::from_secs(9), Some(2))), [6]);
        assert!(notices.leadership_changed(now + Duration::from_secs(9), Some(2)).is_empty());

        notices.applied(now, &entry(7, false), false);
        assert!(
            notices.leadership_changed(now + Duration::from_secs(10), Some(3)).is_empty(),
            "outside the resend window"
        );
    }
}
