//! Polls the status of each node, for the history, the nemesis and the display.

use super::cluster::Target;
use super::history::{Micros, Record, Role, Slot, Status};
use super::recorder::{Recorder, lock};
use crate::api::StatusView;
use crate::cli::http;
use raft::AlertKey;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

const PERIOD: Duration = Duration::from_millis(150);
const TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Monitor {
    nodes: Arc<Mutex<BTreeMap<Slot, Observed>>>,
    _polls: JoinSet<()>,
}

struct Observed {
    latest: Status,
    /// When a poll last failed.
    unreachable_at: Option<Micros>,
}

impl Observed {
    fn update(&mut self, status: Status) {
        if status.role == Role::Unreachable {
            self.unreachable_at = Some(status.end);
        }
        self.latest = status;
    }
}

impl Monitor {
    pub(super) fn start(target: &Arc<Target>, recorder: &Arc<Recorder>) -> Self {
        let slots = target.nodes().slots.into_iter();
        let unknown = |node| Observed { latest: Status { node, ..Status::default() }, unreachable_at: None };
        let nodes = Arc::new(Mutex::new(slots.clone().map(|slot| (slot, unknown(slot))).collect()));
        let polls = slots.map(|slot| poll(slot, target.clone(), recorder.clone(), nodes.clone()));
        Self { _polls: polls.collect(), nodes }
    }

    /// The latest status of each node, in slot order.
    pub(super) fn statuses(&self) -> Vec<Status> {
        lock(&self.nodes).values().map(|node| node.latest.clone()).collect()
    }

    /// Whether polling the node has failed after `since`.
    pub(super) fn was_unreachable(&self, node: Slot, since: Micros) -> bool {
        lock(&self.nodes)[&node].unreachable_at >= Some(since)
    }

    /// Returns the leader if every node has reported being ready and having a leader since `since`.
    pub(super) fn healthy_leader(&self, since: Micros) -> Option<Slot> {
        let statuses = self.statuses();
        let is_healthy =
            |status: &Status| status.start >= since && status.ready && status.role != Role::Leaderless;
        let leaders = statuses.iter().filter(|status| status.role == Role::Leader);
        Some(leaders.max_by_key(|status| status.term).filter(|_| statuses.iter().all(is_healthy))?.node)
    }
}

async fn poll(
    node: Slot,
    target: Arc<Target>,
    recorder: Arc<Recorder>,
    nodes: Arc<Mutex<BTreeMap<Slot, Observed>>>,
) {
    let http = loop {
        match target.http_address(node, TIMEOUT).await {
            Some(http) => break http,
            None => sleep(TIMEOUT).await,
        }
    };
    loop {
        let start = recorder.now();
        let answer = http::status_at(http.clone(), TIMEOUT).await;
        let status = answer.map_or_else(|_| Status::default(), |found| summarize(&found.status));
        let status = Status { start, end: recorder.now(), node, ..status };
        recorder.record(&Record::Status(status.clone()));
        lock(&nodes).entry(node).and_modify(|observed| observed.update(status));
        sleep(PERIOD).await;
    }
}

fn summarize(view: &StatusView) -> Status {
    let role = match view.leader {
        _ if view.stale => Role::Leaderless,
        _ if view.leading => Role::Leader,
        Some(_) => Role::Follower,
        None => Role::Leaderless,
    };
    Status {
        role,
        ready: view.ready,
        term: view.term,
        revision: view.revision.unwrap_or(0),
        guard: view.alerts.iter().any(|alert| AlertKey::decode(&alert.key) == AlertKey::EvictionGuard),
        ..Status::default()
    }
}
