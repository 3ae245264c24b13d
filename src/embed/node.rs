//! A handle to an embedded node.

use super::{Error, Route, Watch};
use crate::admin::api::{Readiness, StatusView};
use crate::node::{Listeners, RunningNode};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::run::Launch;
use rustix::process::{Resource, getrlimit};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// Readiness has several sources, so it is polled.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A node that runs in this process. [`Node::builder`] starts one.
///
/// Dropping the handle stops the node in the background, and then releases its ports and its data directory.
/// [`Node::shutdown`] waits for that.
pub struct Node {
    running: Arc<RunningNode>,
    /// Stops the node when dropped.
    stop: oneshot::Sender<()>,
    ended: Ended,
}

/// The result of the node's task, once it has finished.
#[derive(Clone)]
struct Ended(watch::Receiver<Option<Result<(), Error>>>);

impl Ended {
    async fn wait(mut self) -> Result<(), Error> {
        let result = self.0.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
        result.unwrap_or_else(|| Err(Error::Failed("the node's task was cancelled or panicked".to_owned())))
    }

    /// The error for a request to a stopped node.
    async fn error(self) -> Error {
        self.wait().await.err().unwrap_or(Error::Stopped)
    }
}

impl Node {
    /// Runs a node in its own task. `guard` is dropped when the node has stopped.
    pub(super) async fn spawn(
        launch: Launch,
        listeners: Listeners,
        guard: impl Send + 'static,
    ) -> Result<Self, Error> {
        launch.log_warnings();
        let (stop, stopped) = oneshot::channel();
        let (started, starting) = oneshot::channel();
        let (end, ended) = watch::channel(None);
        // The host program controls the limit, so do not raise it.
        let open_files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        tokio::spawn(async move {
            let shutdown = async { drop(stopped.await) };
            let run =
                launch.run(listeners, open_files, shutdown, |running| drop(started.send(running.clone())));
            let result = Box::pin(run).await;
            drop(guard);
            end.send_replace(Some(result.map_err(Error::from)));
        });
        match starting.await {
            Ok(running) => Ok(Self { running: Arc::new(running), stop, ended: Ended(ended) }),
            Err(_) => Err(Ended(ended).error().await),
        }
    }

    /// The node's id.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.running.node.status().node_id
    }

    /// The address for brokers and clients. It refuses connections while the node is not ready.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.running.address
    }

    /// The address for the other nodes.
    #[must_use]
    pub fn peer_address(&self) -> SocketAddr {
        self.running.peer_address
    }

    /// The address for probes, metrics, the web page and the HTTP API.
    #[must_use]
    pub fn http_address(&self) -> SocketAddr {
        // Only `run` can start a node without that port.
        self.running.http_address.unwrap_or(self.running.address)
    }

    /// Whether the node is serving clients, as reported by `/readyz`.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        Readiness::of(&self.running).ready
    }

    /// Whether the node is the leader and in contact with a majority.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.running.node.status().leadership.leading
    }

    /// Waits until the node [is ready](Node::is_ready). There is no timeout, because a new cluster must wait
    /// for all its members.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn ready(&self) -> Result<(), Error> {
        while !self.is_ready() {
            tokio::select! {
                biased;
                error = self.ended.clone().error() => return Err(error),
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
        }
        Ok(())
    }

    /// The last applied revision.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.running.service.revision()
    }

    /// Returns the node's role, leader, members and alerts, as reported by `/api/v1/status`.
    pub async fn status(&self) -> StatusView {
        StatusView::of(&self.running, false).await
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
        let reply = self.running.service.read_locally(lookup, self.address()).await;
        match reply.code {
            result::SUCCESS => Route::parse(&reply.body).map(Some),
            result::TOPIC_NOT_EXIST => Ok(None),
            _ => Err(Error::Unavailable(reply.remark.unwrap_or_default().into())),
        }
    }

    /// Returns the changes after `revision`, in order. Read [`Node::revision`] before you read the state that
    /// they update. Revisions are the same on all nodes, so a watch can resume on another one.
    ///
    /// A node that is cut off from the leader reports no changes until it reconnects.
    #[must_use]
    pub fn watch(&self, revision: u64) -> Watch {
        Watch::new(&self.running, revision, self.ended.clone().error())
    }

    /// Waits until the node stops on its own, and returns why. A program should then drop it and start it
    /// again.
    pub async fn failed(&self) -> Error {
        self.ended.clone().error().await
    }

    /// Transfers leadership, lets clients finish, and stops the node. Its ports and data directory are free
    /// afterward.
    ///
    /// # Errors
    /// The node had failed.
    pub async fn shutdown(self) -> Result<(), Error> {
        drop(self.stop);
        self.ended.wait().await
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
