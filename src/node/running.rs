//! Handles to the components of a running node.

use super::Advertised;
use super::acknowledgments::{Acknowledgments, TroubledGroups};
use super::replacing::Replacing;
use crate::controller::Brokers;
use crate::liveness::{GuardStatus, Liveness};
use crate::namesrv::event_log::ConflictCounters;
use crate::namesrv::health::{LastScans, LostTopicsMemory, Routeless};
use crate::namesrv::min_broker_id::NoticeCounters;
use crate::namesrv::service::{Conditions, NotReady, Service};
use crate::rocketmq_port::{Listening, Server};
use crate::security::access::AclMode;
use crate::security::credentials::Credentials;
use raft::{Alert, AlertKey, Phase, Proposed, RequestError};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::{Change, Command, MemberAddresses, Name, Origin};
use storage::runtime::Runtime;
use storage::snapshots::Snapshots;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::{Instant, sleep};

/// A running node. Cheap to clone.
#[derive(Clone)]
pub struct RunningNode {
    /// Address for brokers and clients.
    pub address: SocketAddr,
    /// Address for the other nodes.
    pub peer_address: SocketAddr,
    /// Address for operators, if the node serves HTTP.
    pub http_address: Option<SocketAddr>,
    /// The configured addresses to publish.
    pub(crate) advertised: Arc<Advertised>,
    pub(crate) credentials: Arc<Credentials>,
    /// The file of this node's own tokens for the HTTP port.
    pub(crate) token_file: Arc<str>,
    /// `httpTrustLoopback`.
    pub(crate) trusts_loopback: bool,
    pub(crate) brokers: Arc<dyn Brokers>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
    pub(crate) runtime: Arc<dyn Runtime>,
    /// Held during a leadership transfer, so that only one successor is chosen.
    pub(crate) resigning: Arc<Mutex<()>>,
    /// One permit for each backup that the node may send at a time.
    pub(crate) backups: Arc<Semaphore>,
    /// Whether the node runs as a Kubernetes pod.
    pub(crate) is_pod: bool,
    /// The Raft node.
    pub node: raft::Node,
    /// Executes requests.
    pub service: Arc<Service>,
    /// The RocketMQ port.
    pub server: Server,
    /// Tracks which brokers are alive.
    pub liveness: Liveness,
    /// What this node has sent and applied.
    pub counters: Arc<NodeCounters>,
    pub(crate) reported: Arc<Reported>,
}

/// The counters that belong to no single component.
#[derive(Debug, Default)]
pub struct NodeCounters {
    /// The min-broker-id notifications that this node sent.
    pub notices: Arc<NoticeCounters>,
    /// The controller's notifications that this node sent.
    pub(crate) role_notices: Arc<NoticeCounters>,
    /// The conflicts between brokers that this node applied.
    pub(crate) conflicts: Arc<ConflictCounters>,
}

/// What reports read.
pub(crate) struct Reported {
    /// The most recent sample of free disk space.
    pub(crate) disk_free_bytes: watch::Receiver<Option<u64>>,
    /// The settings of this node, as `serve -p` prints them.
    pub(crate) shown_settings: BTreeMap<&'static str, String>,
    pub(crate) scans: LastScans,
    pub(crate) lost_topics: Arc<LostTopicsMemory>,
    pub(crate) replacing: Replacing,
}

impl RunningNode {
    /// Proposes a change of an `operator`, or with an empty name, of the node itself.
    pub(crate) async fn commit(
        &self,
        operator: Name,
        change: Change,
        deadline: Instant,
    ) -> Result<Proposed, RequestError> {
        let origin =
            Origin { node: self.node.status().node_id, peer: operator, unix_ms: self.runtime.unix_ms() };
        self.node.propose(Command { origin, change }, deadline).await
    }

    /// Waits until this node is a member that has applied all acknowledged writes.
    pub(crate) async fn catch_up(&self) {
        const TIMEOUT: Duration = Duration::from_secs(5);
        const RETRY_DELAY: Duration = Duration::from_millis(100);
        // The channel lives as long as the node.
        drop(self.node.state().wait_for(|state| state.phase == Phase::Recovered).await);
        while self.node.read_barrier(Instant::now() + TIMEOUT).await.is_err() {
            sleep(RETRY_DELAY).await;
        }
    }

    /// Collects the conditions that readiness depends on, and returns the verdict.
    pub(crate) fn readiness(&self) -> Result<(), NotReady> {
        let listening = self.server.listening().borrow().clone();
        let members = self.node.status().members.into_iter();
        self.service.readiness(&Conditions {
            is_drained: self.server.is_drained(),
            is_adopting: self.service.adoption().is_waiting(),
            first_wait: self.service.first_wait(),
            is_port_closed: listening != Listening::Yes,
            listen_error: if let Listening::Failed(error) = listening { Some(error) } else { None },
            pod_uptime: self.is_pod.then(|| self.service.uptime()),
            voters: members.filter(|known| known.voter).map(|known| known.member).collect(),
        })
    }

    /// Returns all alerts of this node.
    pub(crate) fn alerts(&self) -> Vec<Alert> {
        let mut alerts = self.node.alerts();
        if let Some(replacing) = self.reported.replacing.alert(|| self.node.status()) {
            // Under the id that the node has chosen, that alert would advise the changes that it asks for itself.
            if self.node.status().node_id >= raft::ID_STEP {
                alerts.retain(|alert| AlertKey::decode(&alert.key) != AlertKey::Bootstrap);
            }
            alerts.push(replacing);
        }
        alerts.extend(self.credentials.alerts());
        alerts.extend(guard_alert(self.liveness.totals().guard));
        alerts.extend(self.service.adoption().alert().map(|text| Alert::new(&AlertKey::Adoption, text)));
        if self.node.is_current() {
            let table = self.node.table();
            let acknowledged = Acknowledgments::at(&table, self.runtime.unix_ms());
            let summary = self.service.controller.summary();
            alerts.extend(
                summary.alerts(|key, broker| acknowledged.leave_out(&key.code().to_string(), broker)),
            );
        }
        let table = self.node.table();
        let is_enforcing = self.server.access().policy(&table).mode == AclMode::Enforce;
        if is_enforcing && table.user_count() == 0 && self.node.is_current() {
            let effect = match table.access_policy() {
                Some(_) => "refuses every broker and client",
                None => "has no effect, and keeps the cluster version from rising,",
            };
            let text = format!(
                "aclMode=enforce {effect} while there is no user. Add one with `raft-namesrv users put`"
            );
            alerts.push(Alert::new(&AlertKey::NoUsers, text));
        }
        alerts
    }

    /// Returns the groups that this node's alerts are about.
    pub(crate) fn troubled_groups(&self) -> TroubledGroups {
        let summary = self.service.controller.summary();
        let troubled = summary.troubled().filter(|_| self.node.is_current());
        troubled.map(|(key, groups)| (key.code().to_string(), groups.iter().cloned().collect())).collect()
    }

    /// Returns the topics that have lost their last route with a broker.
    pub(crate) fn routeless(&self, table: &RouteInfo) -> Arc<Routeless> {
        self.reported.lost_topics.current(table, self.runtime.unix_ms())
    }

    /// Where clients and operators reach this node.
    #[must_use]
    pub fn addresses(&self) -> MemberAddresses {
        let status = self.node.status();
        let recorded = status.members.iter().find(|known| known.member.id == status.node_id);
        self.advertised.or_else(self.address, self.http_address, recorded.map(|known| &*known.member.address))
    }
}

/// Returns an alert if the mass eviction guard is retaining brokers.
pub(super) fn guard_alert(guard: GuardStatus) -> Option<Alert> {
    let active_for = guard.active_for.filter(|_| guard.held > 0)?;
    let text = format!(
        "the mass eviction guard has kept {} brokers that appear dead for {} s. Check the network between them and the \
         nodes, or remove them with `raft-namesrv brokers release`",
        guard.held,
        active_for.as_secs()
    );
    Some(Alert::new(&AlertKey::EvictionGuard, text))
}
