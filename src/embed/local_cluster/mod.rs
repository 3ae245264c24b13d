//! A cluster on loopback, for tests.

mod member;
mod partition;

use super::node::POLL_INTERVAL;
use super::{Error, Node, NodeBuilder};
use crate::run::open_files::raise_low_open_files;
use member::Member;
use partition::Partition;
use raft::util::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

/// How long to wait for readiness or a leader. Only a cluster without a majority takes that long.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// How long a leader has to get an answer from a majority.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(500);

/// An in-process cluster with node ids 1 to `size`, free loopback ports and temporary directories. Dropping
/// it kills the nodes, and blocks until their ports are free and their data is deleted.
///
/// ```
/// use raft_namesrv::LocalCluster;
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), raft_namesrv::Error> {
/// let mut cluster = LocalCluster::start(3).await?;
/// println!("NAMESRV_ADDR={}", cluster.namesrv_addr());
///
/// let leader = cluster.leader().await?;
/// cluster.stop(leader).await?;
/// assert_ne!(cluster.leader().await?, leader);
/// cluster.restart(leader).await?;
/// # cluster.shutdown().await
/// # }
/// ```
#[derive(Debug)]
pub struct LocalCluster {
    members: BTreeMap<u64, Member>,
    /// Shared with each running node, so that the data outlives a node that is still stopping.
    directory: Arc<TempDir>,
    partition: Partition,
}

impl LocalCluster {
    /// Starts `size` nodes, and waits until all are ready. Raises the process's open-file limit if that is
    /// below 1,024, because tests run many clusters at once.
    ///
    /// # Errors
    /// `size` is 0, or a node does not start.
    pub async fn start(size: u64) -> Result<Self, Error> {
        Self::start_with(size, |builder| builder).await
    }

    /// Like [`LocalCluster::start`], but calls `configure` on each node's builder. For a fixed port,
    /// pass one that depends on [`NodeBuilder::id`] to [`NodeBuilder::listen`].
    ///
    /// # Errors
    /// See [`LocalCluster::start`].
    pub async fn start_with(
        size: u64,
        configure: impl Fn(NodeBuilder) -> NodeBuilder,
    ) -> Result<Self, Error> {
        if size == 0 {
            return Err(Error::Invalid("a cluster needs at least one node".to_owned()));
        }
        raise_low_open_files();
        let directory = TempDir::with_prefix("raft-namesrv-");
        let directory = directory
            .map_err(|error| Error::Invalid(format!("cannot create a temporary directory: {error}")))?;
        let mut members = BTreeMap::new();
        for id in 1..=size {
            let builder = Node::builder(id, directory.path().join(id.to_string()));
            let builder = Member::on_free_ports(builder).set("httpTrustLoopback", true);
            members.insert(id, Member::reserve(id, configure(builder))?);
        }
        let peers: Vec<_> = members.iter().map(|(id, member)| (*id, member.peer_address())).collect();
        members.values_mut().for_each(|member| member.default_members(&peers));
        let mut cluster = Self { members, directory: Arc::new(directory), partition: Partition::default() };
        let directory = &cluster.directory;
        join_all(cluster.members.values_mut().map(|member| member.start(directory, &cluster.partition)))
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        cluster.ready().await?;
        Ok(cluster)
    }

    /// The RocketMQ addresses of all nodes, running or not, in the format of `namesrvAddr`.
    #[must_use]
    pub fn namesrv_addr(&self) -> String {
        let address = |member: &Member| member.address().to_string();
        self.members.values().map(address).collect::<Vec<_>>().join(";")
    }

    /// Returns a node, or `None` if it is stopped or the id is unknown.
    #[must_use]
    pub fn node(&self, id: u64) -> Option<&Node> {
        self.members.get(&id)?.node.as_ref()
    }

    /// The running nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.members.values().filter_map(|member| member.node.as_ref())
    }

    /// Waits until all running nodes are ready.
    ///
    /// # Errors
    /// A node has failed, or is not ready after a minute.
    pub async fn ready(&self) -> Result<(), Error> {
        for node in self.nodes() {
            await_ready(node).await?;
        }
        Ok(())
    }

    /// Waits for a leader that a majority confirms, and returns its id.
    ///
    /// # Errors
    /// No leader is elected within a minute.
    pub async fn leader(&self) -> Result<u64, Error> {
        let elected = async {
            loop {
                for node in self.nodes().filter(|node| node.is_leader()) {
                    // A leader that was just cut off does not know it yet.
                    let confirmed = node.access.call(async |running| {
                        running.node.confirm_leadership(Instant::now() + CONFIRM_TIMEOUT).await
                    });
                    if let Ok(Some(_)) = confirmed.await {
                        return node.id();
                    }
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(WAIT_MAX, elected)
            .await
            .map_err(|_| Error::Unavailable("no leader; is a majority running?".to_owned()))
    }

    /// Stops a node gracefully, if it is running. The node keeps its data and its ports.
    ///
    /// # Errors
    /// There is no such id, or the node had failed.
    pub async fn stop(&mut self, id: u64) -> Result<(), Error> {
        self.members.get_mut(&id).ok_or_else(|| unknown(id))?.stop().await
    }

    /// Restarts a node, stopping it first if it is running. Waits until it is ready if a majority runs on its
    /// side of any partition. It does not wait if the program has set `members`, and so controls the links.
    ///
    /// # Errors
    /// There is no such id, or the node does not start or is not ready after a minute.
    pub async fn restart(&mut self, id: u64) -> Result<(), Error> {
        let member = self.members.get_mut(&id).ok_or_else(|| unknown(id))?;
        member.stop().await?;
        member.start(&self.directory, &self.partition).await?;
        if self.reaches_majority(id) {
            await_ready(self.node(id).ok_or(Error::Stopped)?).await
        } else {
            Ok(())
        }
    }

    fn reaches_majority(&self, id: u64) -> bool {
        let side = |member: &Member| self.partition.has(&member.peer_address().to_string());
        let own = self.members.get(&id).filter(|member| !member.has_member_list).map(side);
        let reached =
            self.members.values().filter(|member| member.node.is_some() && Some(side(member)) == own);
        2 * reached.count() > self.members.len()
    }

    /// Ends a node like SIGKILL: it hands nothing over and finishes no request. Blocks until its files are
    /// closed. The node keeps its data and its ports.
    ///
    /// # Errors
    /// There is no such id.
    pub fn kill(&mut self, id: u64) -> Result<(), Error> {
        self.members.get_mut(&id).map(Member::kill).ok_or_else(|| unknown(id))
    }

    /// Cuts these nodes off from the others, in place of any earlier partition. Brokers and clients still reach
    /// both sides.
    ///
    /// # Errors
    /// There is no such id, or the program has set the members' addresses.
    pub fn partition(&self, side: impl IntoIterator<Item = u64>) -> Result<(), Error> {
        if self.members.values().any(|member| member.has_member_list) {
            return Err(Error::Invalid(
                "partitions need the default member list; do not set `members`".to_owned(),
            ));
        }
        let address = |id| Ok(self.members.get(&id).ok_or_else(|| unknown(id))?.peer_address().to_string());
        self.partition.set(side.into_iter().map(address).collect::<Result<_, Error>>()?);
        Ok(())
    }

    /// Ends the partition.
    pub fn heal(&self) {
        self.partition.set(BTreeSet::new());
    }

    /// Starts a node with the next id, free ports and otherwise the settings of node 1. Returns its id once it
    /// is a voter and ready.
    ///
    /// # Errors
    /// The node does not start, or has not joined after a minute. It then stays in [`LocalCluster::nodes`].
    pub async fn add_node(&mut self) -> Result<u64, Error> {
        let id = self.members.len() as u64 + 1;
        let first = &self.members.get(&1).ok_or_else(|| unknown(1))?.builder;
        let builder = first.for_node(id, self.directory.path().join(id.to_string()));
        let mut member = Member::reserve(id, Member::on_free_ports(builder))?;
        let all = self.members.iter().chain([(&id, &member)]);
        let peers: Vec<_> = all.map(|(id, member)| (*id, member.peer_address())).collect();
        member.default_members(&peers);
        member.start(&self.directory, &self.partition).await?;
        let peer_address = member.peer_address().to_string();
        self.members.insert(id, member);
        let mut why = "no leader".to_owned();
        let joined = async {
            while let Err(error) = self.make_voter(id, &peer_address).await {
                why = error.to_string();
                sleep(POLL_INTERVAL).await;
            }
            why = "it is not ready".to_owned();
            self.node(id).ok_or(Error::Stopped)?.ready().await
        };
        let joined = timeout(WAIT_MAX, joined).await;
        joined.map_err(|_| Error::Unavailable(format!("node {id} has not joined: {why}")))?.map(|()| id)
    }

    /// Can be repeated.
    async fn make_voter(&self, id: u64, peer_address: &str) -> Result<(), Error> {
        self.node(self.leader().await?).ok_or(Error::Stopped)?.add_member(id, peer_address).await
    }

    /// Stops all nodes, and deletes their data.
    ///
    /// # Errors
    /// A node had failed.
    pub async fn shutdown(mut self) -> Result<(), Error> {
        join_all(self.members.values_mut().map(Member::stop)).await.into_iter().collect()
    }
}

async fn await_ready(node: &Node) -> Result<(), Error> {
    let Ok(result) = timeout(WAIT_MAX, node.ready()).await else {
        let why = node.status().await.not_ready_because;
        return Err(Error::Unavailable(format!("node {} is not ready: {why}", node.id())));
    };
    result
}

fn unknown(id: u64) -> Error {
    Error::Invalid(format!("the cluster has no node {id}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::{Identity, http};
    use hyper::Method;

    #[tokio::test]
    async fn each_node_has_its_own_backup_limit() {
        let cluster = LocalCluster::start(2).await.unwrap();
        cluster.node(1).unwrap().access.read(|running| running.backups.forget_permits(usize::MAX)).unwrap();
        for (node, status) in cluster.nodes().zip([503, 200]) {
            let (address, identity) = (node.http_address().to_string(), Identity::default());
            let stream = http::connect(&address, &identity).await.unwrap();
            let path = "/api/v1/backup?stale=true";
            let sent = http::request(stream, &identity, &address, Method::GET, path, String::new());
            assert_eq!(sent.await.unwrap().0.status(), status);
        }
    }
}
