//! The handles of a node's parts while it runs.

use super::Advertised;
use crate::credentials::Credentials;
use crate::event_log::ConflictCounters;
use crate::liveness::Liveness;
use crate::min_broker_id::NoticeCounters;
use crate::server::Server;
use crate::service::Service;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use storage::command::MemberAddresses;
use storage::snapshots::Snapshots;
use tokio::sync::{Mutex, watch};

/// A node that runs. Cheap to clone.
#[derive(Clone)]
pub struct RunningNode {
    /// Address for brokers and clients.
    pub address: SocketAddr,
    /// Address for the other nodes.
    pub peer_address: SocketAddr,
    /// Address for operators, if the node serves HTTP.
    pub http_address: Option<SocketAddr>,
    /// The addresses that its settings name.
    pub(crate) advertised: Arc<Advertised>,
    /// The last sample of the free space on its disk.
    pub(crate) disk_free_bytes: watch::Receiver<Option<u64>>,
    /// Its certificates and secrets.
    pub(crate) credentials: Arc<Credentials>,
    /// Its snapshots.
    pub(crate) snapshots: Arc<dyn Snapshots>,
    /// Held while it gives its leadership away, so that it chooses one successor.
    pub(crate) resigning: Arc<Mutex<()>>,
    /// The settings of this node, as `serve -p` prints them.
    pub shown_settings: Arc<BTreeMap<&'static str, String>>,
    /// Consensus.
    pub node: raft::Node,
    /// Requests.
    pub service: Arc<Service>,
    /// The RocketMQ port.
    pub server: Server,
    /// Which brokers are alive.
    pub liveness: Liveness,
    /// Min-broker-id notices that this node sent.
    pub notices: Arc<NoticeCounters>,
    /// Conflicts between brokers that this node applied.
    pub conflicts: Arc<ConflictCounters>,
}

impl RunningNode {
    /// Where clients and operators reach this node.
    #[must_use]
    pub fn addresses(&self) -> MemberAddresses {
        let status = self.node.status();
        let recorded = status.members.iter().find(|known| known.member.id == status.node_id);
        self.advertised.or_else(self.address, self.http_address, recorded.map(|known| &*known.member.address))
    }
}
