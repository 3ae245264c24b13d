//! Tracks members that the leader cannot reach. Logs once when a member is lost and once when it returns,
//! with an alert in between. It goes by heartbeats, which show a lost member sooner than probes do.

use crate::api::{Member, MemberStatus, NodeId};
use crate::consensus::raft::{Raft, answered};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Shorter outages are not reported, because a new leader may still be connecting.
const REPORT_DELAY: Duration = Duration::from_secs(2);

/// Tracks which members respond to the leader.
pub(crate) struct MemberWatch {
    local: Arc<LocalNode>,
    raft: Raft,
    monitor: Arc<Monitor>,
    unreached: Mutex<Unreached>,
}

impl MemberWatch {
    pub(crate) fn new(local: Arc<LocalNode>, raft: Raft, monitor: Arc<Monitor>) -> Self {
        Self { local, raft, monitor, unreached: Mutex::default() }
    }

    /// Returns an alert listing the members that this leader has been unable to reach for a while.
    pub(crate) fn alert(&self, members: &[MemberStatus]) -> Option<String> {
        let unreached = self.unreached.lock();
        alert(members, |id| unreached.lost_for(id, Instant::now()))
    }

    /// Runs until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            tokio::select! {
                biased;
                () = self.local.lifecycle.stop.cancelled() => return,
                () = sleep(POLL_INTERVAL) => {}
            }
            let mut unreached = self.unreached.lock();
            // A leader with a hung disk eventually stops its heartbeats, so the members have nothing to reply
            // to.
            if !self.monitor.leadership().leading || self.local.disk.is_hung() {
                *unreached = Unreached::default();
                continue;
            }
            // A hung process keeps its connections open, so only a reply counts.
            let answered = answered(&self.raft);
            let recent = self.monitor.peer_timeout();
            let is_reached = |id| answered.get(&id).is_some_and(|since| *since < recent);
            let members = self.local.members.snapshot();
            let others = members.effective.nodes.iter().filter(|(id, _)| **id != self.local.id());
            let observed = others
                .map(|(id, contact)| (is_reached(*id), Member { id: *id, address: contact.address.clone() }));
            for change in unreached.observe(observed.collect(), Instant::now()) {
                match change {
                    Change::Lost(Member { id, address }) => {
                        tracing::warn!("node {id} at {address} cannot be reached");
                    }
                    Change::Back(Member { id, address }, time) => {
                        tracing::info!(
                            "node {id} at {address} is reachable again after {} s",
                            time.as_secs()
                        );
                    }
                }
            }
        }
    }
}

/// The members that are currently unreachable.
#[derive(Default)]
struct Unreached(BTreeMap<NodeId, Since>);

/// When a member became unreachable.
struct Since {
    at: Instant,
    logged: bool,
}

/// A change in reachability that should be logged.
#[derive(Debug, PartialEq)]
enum Change {
    Lost(Member),
    Back(Member, Duration),
}

/// Formats the alert: which members are unreachable, for how long, and how many more voters may fail.
fn alert(members: &[MemberStatus], lost_for: impl Fn(NodeId) -> Option<Duration>) -> Option<String> {
    let lost = members.iter().filter_map(|status| Some((status, lost_for(status.member.id)?)));
    let texts: Vec<String> = lost
        .map(|(status, time)| {
            let role = if status.voter { "voter" } else { "learner" };
            format!("{role} {} unreachable for {} s", status.member.id, time.as_secs())
        })
        .collect();
    let voters = members.iter().filter(|status| status.voter);
    let (all, left) = voters.fold((0, 0), |(all, left), status| {
        (all + 1, left + usize::from(lost_for(status.member.id).is_none()))
    });
    let consequence = match left.checked_sub(all / 2 + 1) {
        None => "writes wait for a majority".to_owned(),
        Some(0) => "no further failure is tolerated".to_owned(),
        Some(1) => "one further failure is tolerated".to_owned(),
        Some(more) => format!("{more} further failures are tolerated"),
    };
    (!texts.is_empty()).then(|| format!("{}; {consequence}", texts.join(", ")))
}

impl Unreached {
    /// Returns how long a member has been unreachable, once that has been logged.
    fn lost_for(&self, id: NodeId, now: Instant) -> Option<Duration> {
        self.0.get(&id).filter(|since| since.logged).map(|since| now - since.at)
    }

    /// Records whether each member is reachable, and returns the changes to log.
    fn observe(&mut self, members: Vec<(bool, Member)>, now: Instant) -> Vec<Change> {
        // Forget removed members.
        self.0.retain(|id, _| members.iter().any(|(_, member)| member.id == *id));
        let mut changes = Vec::new();
        for (reached, member) in members {
            if reached {
                let since = self.0.remove(&member.id).filter(|since| since.logged);
                changes.extend(since.map(|since| Change::Back(member, now - since.at)));
                continue;
            }
            let since = self.0.entry(member.id).or_insert(Since { at: now, logged: false });
            if !since.logged && now - since.at >= REPORT_DELAY {
                since.logged = true;
                changes.push(Change::Lost(member));
            }
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: NodeId) -> Member {
        Member { id, address: format!("h{id}:9976") }
    }

    #[test]
    fn loss_and_return_of_a_member_are_each_logged_once() {
        let mut unreached = Unreached::default();
        let begun = Instant::now();
        let mut observe = |ms: u64, reached: [bool; 2]| {
            let members = vec![(reached[0], member(2)), (reached[1], member(3))];
            unreached.observe(members, begun + Duration::from_millis(ms))
        };
        assert_eq!(observe(0, [true, false]), []);
        assert_eq!(observe(1_900, [true, true]), [], "it was only connecting");
        assert_eq!(observe(2_000, [true, false]), []);
        assert_eq!(observe(4_000, [true, false]), [Change::Lost(member(3))]);
        assert_eq!(observe(60_000, [false, false]), [], "once");
        assert_eq!(observe(62_000, [true, true]), [Change::Back(member(3), Duration::from_secs(60))]);
        assert_eq!(observe(63_000, [true, true]), []);
    }

    #[test]
    fn alert_reports_duration_and_remaining_fault_tolerance() {
        let status = |id: NodeId| MemberStatus {
            member: member(id),
            directory_id: 0,
            voter: id <= 5,
            reachable: true,
            known_version: None,
            matched: None,
        };
        let members: Vec<_> = (1..=6).map(status).collect();
        let of = |voters: usize, lost: &[NodeId]| {
            let seconds = |id| lost.contains(&id).then(|| Duration::from_secs(id + 6));
            let learner = lost.contains(&6).then(|| members[5].clone());
            let members: Vec<_> = members[..voters].iter().cloned().chain(learner).collect();
            alert(&members, seconds).unwrap_or_default()
        };
        assert_eq!(of(3, &[]), "");
        assert_eq!(of(3, &[2]), "voter 2 unreachable for 8 s; no further failure is tolerated");
        assert_eq!(of(5, &[2]), "voter 2 unreachable for 8 s; one further failure is tolerated");
        let two = "voter 2 unreachable for 8 s, voter 3 unreachable for 9 s; ";
        assert_eq!(of(5, &[2, 3]), format!("{two}no further failure is tolerated"));
        assert_eq!(of(3, &[2, 3]), format!("{two}writes wait for a majority"));
        assert_eq!(of(3, &[6]), "learner 6 unreachable for 12 s; one further failure is tolerated");
    }

    #[test]
    fn a_removed_member_is_forgotten() {
        let mut unreached = Unreached::default();
        let begun = Instant::now();
        assert_eq!(unreached.observe(vec![(false, member(2))], begun), []);
        let later = begun + REPORT_DELAY;
        assert_eq!(unreached.observe(vec![(false, member(2))], later), [Change::Lost(member(2))]);
        assert_eq!(unreached.observe(vec![], later), []);
        assert_eq!(unreached.observe(vec![(true, member(2))], later), []);
    }
}
