//! A handle to an embedded node.

use super::access::{Access, is_removed};
use super::threads::{Resources, Threads};
use super::{Error, Route, Watch};
use crate::api::StatusView;
use crate::node::status::Readiness;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::run::Launch;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Readiness has several sources, so it is polled.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A node that runs in this process. [`Node::builder`] starts one.
///
/// Clones refer to the same node. Dropping the last one stops the node in the background, and then releases
/// its ports and its data directory. [`Node::shutdown`] waits for that.
#[derive(Clone)]
pub struct Node {
    id: u64,
    /// The RocketMQ, peer and HTTP addresses.
    addresses: [SocketAddr; 3],
    pub(super) access: Access,
    pub(super) threads: Arc<Threads>,
}

impl Node {
    pub(super) async fn spawn(launch: Launch, resources: Resources) -> Result<Self, Error> {
        let id = launch.config.node.node_id;
        let (started, starting) = oneshot::channel();
        let (threads, access) = Threads::spawn(launch, resources, |running| {
            // Only tests start a node without an HTTP port.
            let http = running.http_address.unwrap_or(running.address);
            let _cancelled = started.send([running.address, running.peer_address, http]);
        })?;
        match starting.await {
            Ok(addresses) => Ok(Self { id, addresses, access, threads: Arc::new(threads) }),
            Err(_) => Err(access.error().await),
        }
    }

    /// The node's id.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The address for brokers and clients. It refuses connections while the node is not ready.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses[0]
    }

    /// The address for the other nodes.
    #[must_use]
    pub fn peer_address(&self) -> SocketAddr {
        self.addresses[1]
    }

    /// The address for probes, metrics, the web page and the HTTP API.
    #[must_use]
    pub fn http_address(&self) -> SocketAddr {
        self.addresses[2]
    }

    /// Whether the node is serving clients, as reported by `/readyz`.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.access.read(|running| Readiness::of(running).ready).unwrap_or(false)
    }

    /// Whether the node is the leader and in contact with a majority.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.access.read(|running| running.node.status().leadership.leading).unwrap_or(false)
    }

    /// The leader that this node is in contact with, which may be itself.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        self.access.read(|running| running.node.state().borrow().leader).flatten()
    }

    /// Waits until [`Node::leader`] differs from `known`, and returns it. `None` means that the node has lost
    /// its leader.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn leader_changed(&self, known: Option<u64>) -> Result<Option<u64>, Error> {
        let changed = self.access.call(async move |running| {
            running.node.state().wait_for(|state| state.leader != known).await.map(|state| state.leader)
        });
        changed.await?.map_err(|_| Error::Stopped)
    }

    /// Waits until the node [is ready](Node::is_ready). There is no timeout, because a new cluster must wait
    /// for all its members.
    ///
    /// # Errors
    /// [`Error::Removed`], or the node has stopped.
    pub async fn ready(&self) -> Result<(), Error> {
        while !self.is_ready() {
            if self.access.read(is_removed) == Some(true) {
                return Err(Error::Removed);
            }
            tokio::select! {
                biased;
                error = self.access.error() => return Err(error),
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
        }
        Ok(())
    }

    /// The last applied revision.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.access
            .read(|running| running.service.revision())
            .unwrap_or_else(|| self.access.last_status().revision.unwrap_or(0))
    }

    /// Returns the node's role, leader, members and alerts, as reported by `/api/v1/status`.
    pub async fn status(&self) -> StatusView {
        let status = self.access.call(async |running| running.status(false).await);
        status.await.unwrap_or_else(|_| self.access.last_status())
    }

    /// Returns the route that a client of this node would get, or `None` if the topic does not exist. An
    /// existing route is returned immediately from local memory. Before returning `None`, the node applies
    /// all entries known to be committed.
    ///
    /// # Errors
    /// [`Error::Unavailable`]: the node is not ready, or has no leader and so cannot know that the topic does
    /// not exist.
    pub async fn route(&self, topic: &str) -> Result<Option<Route>, Error> {
        let lookup = RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC, 0);
        let lookup = lookup.with("topic", topic).with("acceptStandardJsonOnly", "true");
        let reply = self
            .access
            .call(async |running| running.service.execute_locally(lookup, running.address, None).await);
        let reply = reply.await.map_err(|stopped| Error::Unavailable(stopped.to_string()))?;
        match reply.code {
            result::SUCCESS => Route::parse(&reply.body).map(Some),
            result::TOPIC_NOT_EXIST => Ok(None),
            _ => Err(Error::Unavailable(reply.remark.unwrap_or_default().into())),
        }
    }

    /// Returns the changes after `revision`, in order. Read [`Node::revision`] before you read the state that
    /// they update. Revisions are the same on all nodes, so a watch can resume on another one.
    ///
    /// A node that is cut off from the leader reports no changes until it reconnects; see
    /// [`Watch::require_leader`].
    #[must_use]
    pub fn watch(&self, revision: u64) -> Watch {
        Watch::of_node(self.access.clone(), revision)
    }

    /// Waits until the node stops on its own, and returns why. A program should then drop it and start it
    /// again. A node that was removed from the cluster keeps running; [`Node::status`] then has the role `removed`.
    pub async fn failed(&self) -> Error {
        self.access.error().await
    }

    /// Transfers leadership, lets clients finish, and stops the node for all clones. Its ports and data directory
    /// are free afterward.
    ///
    /// # Errors
    /// The node had failed.
    pub async fn shutdown(self) -> Result<(), Error> {
        self.threads.stop();
        self.access.ended().await
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.id())
            .field("address", &self.address())
            .finish_non_exhaustive()
    }
}
