//! A typed client for the RocketMQ port.

mod failover;
mod watch;

use super::node::POLL_INTERVAL;
use super::{BrokerGroup, Error, Route, nameservers};
use crate::client::ClientCredentials;
use crate::remoting::protocol::body::read_groups;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use failover::{Failover, is_stale};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A client of a cluster, in this process or elsewhere. An answer includes everything that this client or one
/// of its clones has read or written before, even after it has moved to another node.
///
/// # Errors
/// A request fails with [`Error::Unavailable`] after it has tried the nodes for 15 s, or at once with
/// [`Error::Refused`] or [`Error::Invalid`]. A write that may have arrived is not repeated, and
/// fails with [`Error::OutcomeUnknown`].
#[derive(Clone)]
pub struct Client {
    nodes: Arc<Failover>,
    /// The highest revision of any reply.
    seen: Arc<AtomicU64>,
    is_linearizable: bool,
}

/// The result of a read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Answer<T> {
    /// What was read.
    pub value: T,
    /// The revision that it was read at. A [watch](Client::watch) from there has every later change.
    pub revision: u64,
    /// Whether it may be out of date: each node that the client reached has no leader, or lags.
    pub stale: bool,
}

impl Client {
    /// Takes `host:port;host:port`. The first request connects.
    pub fn new(namesrv_addr: impl Display) -> Result<Self, Error> {
        Self::with_credentials(namesrv_addr, &ClientCredentials::default())
    }

    /// Like [`Client::new`], with a user or TLS.
    pub fn with_credentials(
        namesrv_addr: impl Display,
        credentials: &ClientCredentials,
    ) -> Result<Self, Error> {
        let nodes = Failover::new(nameservers::parse(namesrv_addr)?, nameservers::identity(credentials)?);
        Ok(Self { nodes: Arc::new(nodes), seen: Arc::default(), is_linearizable: false })
    }

    /// Returns a clone whose reads include every write acknowledged to anyone before. They need a majority.
    #[must_use]
    pub fn linearizable(&self) -> Self {
        Self { is_linearizable: true, ..self.clone() }
    }

    /// Returns a topic's route, or `None` if the topic does not exist.
    pub async fn route(&self, topic: &str) -> Result<Answer<Option<Route>>, Error> {
        let lookup = command(request::GET_ROUTEINFO_BY_TOPIC).with("topic", topic);
        self.read(lookup.with("acceptStandardJsonOnly", "true"), |reply| Route::parse(&reply.body).map(Some))
            .await
    }

    /// Looks up a topic until its route, or `None` for a missing topic, meets a condition. Returns that answer.
    ///
    /// # Errors
    /// After `limit`, [`Error::TimedOut`] with the last answer. A refusal ends the wait at once.
    pub async fn wait_for_route(
        &self,
        topic: &str,
        limit: Duration,
        mut condition: impl FnMut(Option<&Route>) -> bool,
    ) -> Result<Answer<Option<Route>>, Error> {
        let mut last = "no node has answered".to_owned();
        let met = async {
            loop {
                last = match self.route(topic).await {
                    Ok(answer) if !condition(answer.value.as_ref()) => format!("the last was {answer:?}"),
                    Err(Error::Unavailable(why)) => why,
                    done => return done,
                };
                sleep(POLL_INTERVAL).await;
            }
        };
        let met = timeout(limit, met).await;
        met.map_err(|_| {
            Error::TimedOut(format!("no route of {topic} met the condition within {limit:?}; {last}"))
        })?
    }

    /// Lists the topics.
    pub async fn topics(&self) -> Result<Answer<BTreeSet<String>>, Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Body {
            topic_list: BTreeSet<String>,
        }
        let list = command(request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER);
        self.read(list, |reply| {
            Ok(serde_json::from_slice::<Body>(&reply.body).map_err(unreadable)?.topic_list)
        })
        .await
    }

    /// Lists the broker groups.
    pub async fn brokers(&self) -> Result<Answer<Vec<BrokerGroup>>, Error> {
        let parse = |reply: &RemotingCommand| {
            let groups = read_groups(&String::from_utf8_lossy(&reply.body)).map_err(unreadable)?;
            let groups = groups.into_iter().map(|group| BrokerGroup {
                name: group.broker.into(),
                cluster: group.cluster.into(),
                addresses: group.addresses.into_iter().map(|(id, address)| (id, address.into())).collect(),
                zone: group.zone.map(Into::into),
                allows_acting_master: group.acting_master,
            });
            Ok(groups.collect())
        };
        self.read(command(request::GET_BROKER_CLUSTER_INFO), parse).await
    }

    /// Returns the value of a KV entry, or `None` if it has none.
    pub async fn get_kv(&self, namespace: &str, key: &str) -> Result<Answer<Option<String>>, Error> {
        let get = kv_command(request::GET_KV_CONFIG, namespace, key);
        // A binary header cannot carry an empty value.
        self.read(get, |reply| Ok(Some(reply.field("value").unwrap_or_default().to_owned()))).await
    }

    /// Lists the KV entries of a namespace.
    pub async fn list_kv(&self, namespace: &str) -> Result<Answer<BTreeMap<String, String>>, Error> {
        #[derive(Deserialize)]
        struct Body {
            table: BTreeMap<String, Option<String>>,
        }
        let parse = |reply: &RemotingCommand| {
            let Body { table } = serde_json::from_slice(&reply.body).map_err(unreadable)?;
            Ok(table.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
        };
        self.read(command(request::GET_KVLIST_BY_NAMESPACE).with("namespace", namespace), parse).await
    }

    /// Sets a KV entry, and returns a revision that has it.
    pub async fn put_kv(&self, namespace: &str, key: &str, value: &str) -> Result<u64, Error> {
        self.write(kv_command(request::PUT_KV_CONFIG, namespace, key).with("value", value)).await
    }

    /// Deletes a KV entry if it exists, and returns a revision without it.
    pub async fn delete_kv(&self, namespace: &str, key: &str) -> Result<u64, Error> {
        self.write(kv_command(request::DELETE_KV_CONFIG, namespace, key)).await
    }

    /// A miss gives the default value.
    async fn read<T: Default>(
        &self,
        command: RemotingCommand,
        parse: fn(&RemotingCommand) -> Result<T, Error>,
    ) -> Result<Answer<T>, Error> {
        let command = if self.is_linearizable {
            command.with("__READ_MODE", "linearizable")
        } else {
            command.with("__MIN_REVISION", &self.seen.load(Relaxed).to_string())
        };
        let reply = self.nodes.read(&command).await?;
        let value = if reply.code == result::SUCCESS { parse(&reply)? } else { T::default() };
        Ok(Answer { value, revision: self.revision_of(&reply), stale: is_stale(&reply) })
    }

    async fn write(&self, command: RemotingCommand) -> Result<u64, Error> {
        // A failed write cannot be retried safely, so a read first checks that the connection and the leader are alive.
        let check = kv_command(request::GET_KV_CONFIG, "-", "-").with("__READ_MODE", "linearizable");
        let reply = self.nodes.call(Some(&check), &command.with("__READ_MODE", "local")).await?;
        Ok(self.revision_of(&reply))
    }

    fn revision_of(&self, reply: &RemotingCommand) -> u64 {
        let revision = reply.field("__REVISION").and_then(|text| text.parse().ok()).unwrap_or(0);
        self.seen.fetch_max(revision, Relaxed);
        revision
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("addresses", &self.nodes.addresses).finish_non_exhaustive()
    }
}

fn command(code: i32) -> RemotingCommand {
    RemotingCommand::request(code, 0)
}

fn kv_command(code: i32, namespace: &str, key: &str) -> RemotingCommand {
    command(code).with("namespace", namespace).with("key", key)
}

fn unreadable(why: impl Display) -> Error {
    Error::Unavailable(format!("invalid reply: {why}"))
}
