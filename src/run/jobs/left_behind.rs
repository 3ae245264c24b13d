//! Finds out whether the other nodes have gone on without this one.
//!
//! A node without a leader keeps serving, because it may be the last survivor. With proof that it is not, it closes
//! its port: that is the only way to move C++, Python and Go clients.

use crate::namesrv::service::LeftBehind;
use crate::node::RunningNode;
use futures_util::future::join;
use raft::util::join_all;
use raft::{NodeId, Phase};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::command::Name;
use tokio::time::{Instant, sleep};

/// An election is over by then, and so are the effects of the last leader's decisions on brokers.
const SETTLED_AFTER: Duration = Duration::from_secs(3);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for a member's status, beyond its round trip.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until the task is dropped.
pub(in crate::run) async fn watch(running: RunningNode) {
    let mut states = running.node.state();
    // The channel lives as long as the node.
    while states.wait_for(|state| state.leader.is_none()).await.is_ok() {
        tokio::select! {
            biased;
            _ = states.wait_for(|state| state.leader.is_some()) => {}
            () = look_for_proof(&running) => {}
        }
        running.service.set_left_behind(None);
    }
}

async fn look_for_proof(running: &RunningNode) {
    let mut evidence = Evidence::default();
    loop {
        let state = running.node.state().borrow().clone();
        let is_settled = state.leaderless_for >= SETTLED_AFTER;
        // A process that has never had a leader cannot tell how old an epoch is.
        if state.phase == Phase::Recovered && is_settled {
            evidence.note_epochs(running.service.controller.epochs_ahead());
        }
        // A cluster that only holds an election keeps its clients, even beside a restored one.
        let superseded = running.node.superseded().filter(|_| state.phase != Phase::Recovered || is_settled);
        running.service.set_left_behind(superseded.map(LeftBehind::Superseded).or_else(|| evidence.proof()));
        let (members, ()) = join(members_with_a_leader(running), sleep(CHECK_INTERVAL)).await;
        evidence.note_members(&members, Instant::now());
    }
}

async fn members_with_a_leader(running: &RunningNode) -> Vec<NodeId> {
    let status = running.node.status();
    let others = status.members.iter().map(|known| known.member.id).filter(|id| *id != status.node_id);
    let ask =
        |id| running.status_of(id, false, Instant::now() + running.node.round_trip(id) + STATUS_TIMEOUT);
    let answers = join_all(others.map(ask)).await.into_iter().flatten();
    let led = answers.filter(|other| other.leader.is_some_and(|leader| leader != status.node_id));
    led.filter(|other| !other.stale && !other.behind).map(|other| other.node_id).collect()
}

/// What a node has seen during one period without a leader.
#[derive(Debug, Default)]
struct Evidence {
    /// The members that report a working leader, with their first and last report in a row.
    reports: BTreeMap<NodeId, (Instant, Instant)>,
    /// The epochs that a majority may have given just before it died.
    early_epochs: Option<BTreeMap<Name, i32>>,
    later_election: Option<LeftBehind>,
}

impl Evidence {
    fn note_members(&mut self, with_a_leader: &[NodeId], now: Instant) {
        self.reports.retain(|id, _| with_a_leader.contains(id));
        for id in with_a_leader {
            self.reports.entry(*id).or_insert((now, now)).1 = now;
        }
    }

    fn note_epochs(&mut self, ahead: BTreeMap<Name, i32>) {
        let Some(early) = &self.early_epochs else {
            self.early_epochs = Some(ahead);
            return;
        };
        let later = ahead.into_iter().find(|(broker, epoch)| early.get(broker) < Some(epoch));
        if let Some((broker, epoch)) = later {
            self.later_election.get_or_insert(LeftBehind::LaterElection { broker, epoch });
        }
    }

    fn proof(&self) -> Option<LeftBehind> {
        let lasting = self.reports.iter().find(|(_, (first, last))| *last >= *first + SETTLED_AFTER);
        lasting.map(|(id, _)| LeftBehind::MemberHasLeader(*id)).or_else(|| self.later_election.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_of_a_leader_counts_from_three_seconds_on_and_while_it_lasts() {
        let (mut evidence, start) = (Evidence::default(), Instant::now());
        let rounds: [(u64, &[NodeId]); 6] =
            [(0, &[2]), (2, &[3]), (3, &[2]), (5, &[2]), (6, &[2, 3]), (7, &[3])];
        let proofs = rounds.map(|(second, members)| {
            evidence.note_members(members, start + Duration::from_secs(second));
            evidence.proof()
        });
        assert_eq!(proofs, [None, None, None, None, Some(LeftBehind::MemberHasLeader(2)), None]);
    }

    #[test]
    fn only_an_epoch_that_appears_later_is_proof_and_it_outlasts_its_broker() {
        let mut evidence = Evidence::default();
        let proofs = [Some(2), Some(2), None, Some(2), Some(3), None].map(|epoch| {
            evidence.note_epochs(epoch.map(|epoch| ("g".into(), epoch)).into_iter().collect());
            evidence.proof().is_some()
        });
        assert_eq!(proofs, [false, false, false, false, true, true]);
    }
}
