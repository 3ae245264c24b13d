//! The report of this node.

use super::member_watch::MemberWatch;
use super::state_check::StateCheck;
use crate::api::{Alert, LeaderState, Member, MemberStatus, Phase, Status};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::{Raft, committed, matched};
use crate::leader::lag::LagWatch;
use crate::leader::leadership::Leadership;
use crate::leader::recovery::Recovery;
use crate::local::LocalNode;
use crate::peer::peers::Peers;
use std::sync::Arc;
use std::time::Duration;
use storage::LogId;
use storage::snapshots::Snapshots;
use tokio::time::Instant;

/// An operator learns of a lost leader after so many of the longest election timeouts: an election alone is no alert.
const ALERT_ELECTIONS: u32 = 8;

/// An operator learns that the tables near their limit from so many percent on.
const ALERT_STATE_PERCENT: usize = 80;

/// Alert key.
const SLOW_DISKS: &str = "slow disks";

/// Reports on this node.
pub(crate) struct StatusReporter {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
    pub(crate) leadership: Arc<Leadership>,
    pub(crate) recovery: Arc<Recovery>,
    pub(crate) lag: Arc<LagWatch>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) state_check: Arc<StateCheck>,
    pub(crate) member_watch: Arc<MemberWatch>,
    /// When this node began.
    pub(crate) begun: Instant,
}

impl StatusReporter {
    /// The node as of now.
    pub(crate) fn status(&self) -> Status {
        let me = self.local.id();
        let log = self.local.log.state();
        let snapshot = self.snapshots.latest();
        let since_leader_contact = self.leadership.since_contact();
        let state = self.leadership.state();
        // As an operator understands it: of recent contact, and with its majority.
        let is_recent = since_leader_contact.is_some_and(|since| since < self.leadership.recent());
        let leader = state.leader.filter(|_| is_recent);
        let members = self.members();
        Status {
            node_id: me,
            cluster_id: self.local.directory.cluster_id(),
            directory_id: self.local.directory_id,
            phase: self.recovery.phase(),
            leadership: LeaderState { leader, leading: state.leading && leader == Some(me), ..state },
            since_leader_contact,
            last: log.last,
            committed: committed(&self.raft),
            applied: self.applied.applied(),
            cluster_version: self.applied.table().cluster_version(),
            known_version: self.local.options.known_version,
            lag: self.lag.lag(),
            purged: log.purged,
            snapshot: snapshot.as_ref().map(|meta| meta.last),
            log_bytes: log.bytes,
            state_hash: snapshot.map(|meta| (meta.last, meta.state_hash)),
            diverged: self
                .state_check
                .diverged()
                .into_iter()
                .chain(self.local.is_diverged().then_some(me))
                .collect(),
            alerts: self.alerts().into_iter().map(|alert| alert.text).collect::<Vec<_>>().join("; "),
            members,
        }
    }

    /// The alerts, and the loss of the leader or of other members.
    pub(crate) fn alerts(&self) -> Vec<Alert> {
        let (since_contact, members) = (self.leadership.since_contact(), self.members());
        let mut alerts = self.local.alerts.all();
        let of_size = size_alert(self.applied.table().state_bytes(), self.local.options.state_bytes_max);
        alerts.extend(of_size.map(|text| Alert::new(Alert::STATE_LIMIT, text)));
        let patience = ALERT_ELECTIONS * self.leadership.election_timeout_max();
        // A node that is no member waits for no leader.
        let expects_one = matches!(self.recovery.phase(), Phase::Recovering | Phase::Recovered);
        let since = since_contact.unwrap_or_else(|| self.begun.elapsed());
        if expects_one && since > patience {
            let unreached: Vec<String> = members
                .iter()
                .filter(|status| status.voter && !status.reachable)
                .map(|status| format!("node {} ({})", status.member.id, status.member.address))
                .collect();
            let seconds = since.as_secs();
            let text = format!(
                "no leader with a majority was heard for {seconds} s, so writes are refused; voters not reached: {}",
                if unreached.is_empty() { "none".to_owned() } else { unreached.join(", ") }
            );
            alerts.push(Alert::new(Alert::NO_LEADER, text));
        } else {
            alerts.extend(self.member_watch.alert(&members).map(|text| Alert::new(Alert::UNREACHED, text)));
        }
        // One slow vote is no incident. It is reported when the leader or a voter is missing, as it delays failover.
        if alerts.iter().any(|alert| [Alert::NO_LEADER, Alert::UNREACHED].contains(&&*alert.key)) {
            alerts.extend(self.slow_disks(&members).map(|text| Alert::new(SLOW_DISKS, text)));
        }
        alerts
    }

    /// The alert about nodes whose last vote took longer than an election timeout.
    fn slow_disks(&self, members: &[MemberStatus]) -> Option<String> {
        let limit = Duration::from_millis(self.local.options.timing.election_min_ms);
        let slow = members.iter().filter_map(|status| {
            let id = status.member.id;
            let latency = if id == self.local.id() {
                self.local.vote_sync.above(limit)
            } else {
                self.peers.peer(id).vote_latency.above(limit)
            };
            Some(format!("node {id} ({} ms)", latency?.as_millis()))
        });
        let slow = slow.collect::<Vec<_>>().join(", ");
        (!slow.is_empty()).then(|| {
            format!(
                "slow disks delay elections and writes: syncing a vote was slow at {slow}; check these disks"
            )
        })
    }

    fn members(&self) -> Vec<MemberStatus> {
        let members = self.local.members.load();
        let matched = matched(&self.raft);
        let matched_of = |id: u64| -> Option<LogId> {
            if id == self.local.id() {
                return self.local.log.state().last.filter(|_| self.leadership.state().leading);
            }
            matched.iter().find(|(member, _)| *member == id).and_then(|(_, at)| *at)
        };
        let mut statuses: Vec<MemberStatus> = members
            .effective
            .nodes
            .iter()
            .map(|(id, contact)| MemberStatus {
                member: Member { id: *id, address: contact.address.clone() },
                directory_id: contact.directory_id,
                voter: members.is_voter(*id),
                reachable: *id == self.local.id() || self.peers.is_reachable(*id),
                known_version: match *id == self.local.id() {
                    true => Some(self.local.options.known_version),
                    false => self.peers.known_version(*id),
                },
                matched: matched_of(*id),
            })
            .collect();
        statuses.sort_by_key(|status| (!status.voter, status.member.id));
        statuses
    }
}

/// The alert about tables that are too large, or soon will be.
fn size_alert(bytes: usize, bytes_max: usize) -> Option<String> {
    let consequence = if bytes >= bytes_max {
        "nothing is added to them"
    } else if bytes / ALERT_STATE_PERCENT >= bytes_max / 100 {
        "beyond that nothing is added to them"
    } else {
        return None;
    };
    Some(format!(
        "the tables take {bytes} of {bytes_max} bytes (stateBytesMax), {consequence}: delete topics or KV entries that \
         nobody needs, or raise the limit at all nodes"
    ))
}

#[cfg(test)]
mod tests {
    use super::size_alert;

    #[test]
    fn tables_near_their_limit_and_beyond_are_an_alert() {
        assert_eq!(size_alert(79_900, 100_000), None);
        assert!(
            size_alert(80_000, 100_000)
                .unwrap()
                .contains("80000 of 100000 bytes (stateBytesMax), beyond that")
        );
        assert!(size_alert(100_000, 100_000).unwrap().contains("(stateBytesMax), nothing is added"));
    }
}
