//! Builds this node's status and alerts.

use super::member_watch::MemberWatch;
use super::state_check::StateCheck;
use crate::api::{Alert, AlertKey, LeaderState, Member, MemberStatus, Status};
use crate::consensus::applied_state::AppliedStatePublisher;
use crate::consensus::raft::{Raft, committed, matched};
use crate::local::LocalNode;
use crate::monitor::Monitor;
use crate::monitor::state::NodeState;
use crate::peer::peers::Peers;
use std::sync::Arc;
use std::time::Duration;
use storage::ClusterVersion;
use storage::LogId;
use storage::snapshots::Snapshots;

/// Alert once the tables reach this percentage of their size limit.
const ALERT_STATE_PERCENT: usize = 80;

/// Builds this node's status and alerts.
pub(crate) struct StatusReporter {
    pub(crate) local: Arc<LocalNode>,
    pub(crate) raft: Raft,
    pub(crate) applied: Arc<AppliedStatePublisher>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) state_check: Arc<StateCheck>,
    pub(crate) member_watch: Arc<MemberWatch>,
}

impl StatusReporter {
    /// Returns the node's current status.
    pub(crate) fn status(&self) -> Status {
        let me = self.local.id();
        let log = self.local.log.state();
        let snapshot = self.snapshots.latest();
        let since_leader_contact = self.monitor.since_contact();
        let state = self.monitor.leadership();
        // Report a leader only if it is in recent contact and is backed by a majority, as an operator would
        // expect.
        let is_recent = since_leader_contact.is_some_and(|since| since < self.monitor.peer_timeout());
        let leader = state.leader.filter(|_| is_recent);
        let NodeState { phase, lag, .. } = self.monitor.state();
        let members = self.members();
        Status {
            node_id: me,
            cluster_id: self.local.directory.cluster_id(),
            directory_id: self.local.directory_id,
            phase,
            leadership: LeaderState { leader, leading: state.leading && leader == Some(me), ..state },
            since_leader_contact,
            last: log.last,
            committed: committed(&self.raft),
            applied: self.applied.applied(),
            cluster_version: self.applied.table().cluster_version(),
            known_version: self.own_version(),
            version_max: self.local.options.upgrade.version_max,
            lag,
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

    /// Returns the alerts that components have raised, and those that follow from the node's state.
    pub(crate) fn alerts(&self) -> Vec<Alert> {
        let mut alerts = self.local.alerts.all();
        let size = size_alert(self.applied.table().state_bytes(), self.local.options.state_bytes_max);
        alerts.extend(size.map(|text| Alert::new(&AlertKey::StateLimit, text)));
        let state = self.monitor.state();
        // Only voters raise this alert. A learner is not told of leadership transfers, so it would mistake
        // them for failures of the leader.
        let changing = self.local.leader_changes.alert().filter(|_| state.is_voter);
        alerts.extend(changing.map(|text| Alert::new(&AlertKey::LeaderChanges, text)));
        let members = self.members();
        let missing = if state.is_quorum_lost {
            Some(Alert::new(&AlertKey::NoLeader, no_leader_alert(state.silent_for, &members)))
        } else {
            self.member_watch.alert(&members).map(|text| Alert::new(&AlertKey::Unreached, text))
        };
        if let Some(missing) = missing {
            alerts.push(missing);
            // A slow vote alone is not an incident. It matters when a node is missing, because it delays
            // failover.
            alerts.extend(self.slow_disks(&members).map(|text| Alert::new(&AlertKey::SlowDisks, text)));
        }
        alerts
    }

    /// Returns an alert listing the nodes whose last vote took longer than an election timeout.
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
                "slow disks delay elections and writes: syncing a vote was slow on {slow}; check these disks"
            )
        })
    }

    fn members(&self) -> Vec<MemberStatus> {
        let members = self.local.members.load();
        let matched = matched(&self.raft);
        let matched_of = |id: u64| -> Option<LogId> {
            if id == self.local.id() {
                return self.local.log.state().last.filter(|_| self.monitor.leadership().leading);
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
                    true => Some(self.own_version()),
                    false => self
                        .peers
                        .current_info(*id)
                        .map(|info| self.shown_version(info.offered_version(), info.known_version())),
                },
                matched: matched_of(*id),
            })
            .collect();
        statuses.sort_by_key(|status| (!status.voter, status.member.id));
        statuses
    }

    /// What a node offers, or the cluster's version if that is higher and the node supports it.
    fn shown_version(&self, offered: ClusterVersion, known: ClusterVersion) -> ClusterVersion {
        self.applied.table().cluster_version().min(known).max(offered)
    }

    fn own_version(&self) -> ClusterVersion {
        self.shown_version(self.local.options.offered_version(), self.local.options.known_version)
    }
}

fn no_leader_alert(silent_for: Duration, members: &[MemberStatus]) -> String {
    let unreached: Vec<String> = members
        .iter()
        .filter(|status| status.voter && !status.reachable)
        .map(|status| format!("node {} ({})", status.member.id, status.member.address))
        .collect();
    format!(
        "no leader with a quorum for {} s, so writes are refused; unreachable voters: {}",
        silent_for.as_secs(),
        if unreached.is_empty() { "none".to_owned() } else { unreached.join(", ") }
    )
}

/// Returns an alert if the tables are near or over their size limit.
fn size_alert(bytes: usize, bytes_max: usize) -> Option<String> {
    let consequence = if bytes >= bytes_max {
        "so new data is rejected"
    } else if bytes / ALERT_STATE_PERCENT >= bytes_max / 100 {
        "and new data will be rejected at the limit"
    } else {
        return None;
    };
    Some(format!(
        "the tables use {bytes} of {bytes_max} bytes (stateBytesMax), {consequence}: delete unused topics \
         or KV entries, or raise the limit on all nodes"
    ))
}

#[cfg(test)]
mod tests {
    use super::size_alert;

    #[test]
    fn tables_near_or_over_their_limit_raise_an_alert() {
        assert_eq!(size_alert(79_900, 100_000), None);
        assert!(
            size_alert(80_000, 100_000)
                .unwrap()
                .contains("80000 of 100000 bytes (stateBytesMax), and new data")
        );
        assert!(size_alert(100_000, 100_000).unwrap().contains("(stateBytesMax), so new data is rejected"));
    }
}
