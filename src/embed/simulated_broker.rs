//! A broker for tests, which needs no Java.

use super::nameservers::{self, ATTEMPT_TIMEOUT, TOTAL_TIMEOUT};
use super::node::POLL_INTERVAL;
use super::{Client, Error};
use crate::client::ClientCredentials;
use crate::client::broker::{Broker, Options, Phase, Topics};
use crate::remoting::broker_requests::{BrokerHeader, TopicTable};
use crate::remoting::protocol::registration::parse_registration;
use crate::remoting::protocol::remarks;
use raft::util::spawn;
use std::fmt::{self, Display};
use std::sync::Arc;
use std::time::Duration;
use storage::command::DataVersion;
use storage::limits::BROKER_KEY_BYTES_MAX;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// Java's `registerNameServerPeriod`.
const PERIOD: Duration = Duration::from_secs(30);
const SYSTEM_TOPIC: &str = "SELF_TEST_TOPIC";

/// Registers topics and sends heartbeats like a RocketMQ broker, but stores no messages. It also has two of a
/// real broker's system topics: `SELF_TEST_TOPIC`, and one with its own name.
///
/// Dropping it is a crash: its connections close, and the nodes then remove it.
pub struct SimulatedBroker {
    broker: Arc<Broker>,
    task: AbortOnDropHandle<bool>,
    client: Client,
}

/// A broker that has not started yet. [`SimulatedBroker::builder`] returns one.
#[derive(Debug, Clone)]
#[must_use]
pub struct SimulatedBrokerBuilder {
    header: BrokerHeader,
    topics: Topics,
    credentials: ClientCredentials,
    timeout: Option<Duration>,
}

impl SimulatedBroker {
    /// Returns a builder for the master of the group `name` in `DefaultCluster`.
    pub fn builder(name: &str) -> SimulatedBrokerBuilder {
        let cluster = "DefaultCluster".to_owned();
        SimulatedBrokerBuilder {
            header: BrokerHeader { cluster, name: name.to_owned(), address: String::new(), id: 0 },
            // With only one topic, a registration would count as an update.
            topics: [(name, 1_u64), (SYSTEM_TOPIC, 1)].into_iter().collect(),
            credentials: ClientCredentials::default(),
            timeout: None,
        }
    }

    /// The address that routes show.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.broker.header.address
    }

    /// Adds a topic or changes its queue count, and waits like [`SimulatedBrokerBuilder::start`].
    ///
    /// # Errors
    /// Those of `start`. Unless the name is invalid, the broker keeps trying.
    pub async fn set_topic(&self, topic: &str, queues: u16) -> Result<(), Error> {
        check(&self.broker.header, &Topics::unit(topic.to_owned(), queues.into()))?;
        self.broker.change(|topics| topics.extend([(topic, queues)]));
        self.registered().await
    }

    /// Removes a topic from this broker. Routes follow the master, so a master waits until the route no longer has
    /// its queues.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a system topic, or those of [`Self::set_topic`].
    pub async fn remove_topic(&self, topic: &str) -> Result<(), Error> {
        let BrokerHeader { name, cluster, id, .. } = &self.broker.header;
        if [name, cluster, SYSTEM_TOPIC].contains(&topic) {
            return Err(Error::Invalid(format!("{topic} is a system topic, which a broker cannot remove")));
        }
        // The nodes drop a topic only once several registrations have left it out.
        let removed = async {
            loop {
                self.broker.change(|topics| *topics = topics.without(topic));
                self.registered().await?;
                let route = self.client.route(topic).await?.value;
                if *id != 0
                    || route.is_none_or(|route| route.queues.iter().all(|queues| queues.broker != *name))
                {
                    return Ok(());
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let removed = timeout(TOTAL_TIMEOUT, removed).await;
        removed
            .map_err(|_| Error::Unavailable(format!("no node has confirmed that {topic} has left {name}")))?
    }

    /// Stops sending but keeps its connections open, as in a long garbage collection. It has no port that nodes could
    /// probe, so they remove it after its [timeout](SimulatedBrokerBuilder::timeout).
    pub fn hang(&self) {
        self.broker.set_phase(Phase::Hung);
    }

    /// Ends a [hang](Self::hang), and waits until one node has acknowledged a new registration.
    ///
    /// # Errors
    /// [`Error::Unavailable`]: no node did so within 15 s. The broker keeps trying.
    pub async fn resume(&self) -> Result<(), Error> {
        self.broker.set_phase(Phase::Alive);
        self.registered().await
    }

    /// Leaves the routes, as a broker does when it shuts down.
    ///
    /// # Errors
    /// [`Error::Unavailable`]: no node acknowledged it, so it counts as a crash.
    pub async fn unregister(mut self) -> Result<(), Error> {
        self.broker.set_phase(Phase::Leaving);
        if (&mut self.task).await.unwrap_or(false) { Ok(()) } else { Err(self.failure()) }
    }

    async fn registered(&self) -> Result<(), Error> {
        timeout(TOTAL_TIMEOUT, self.broker.registered())
            .await
            .map_err(|_| self.failure())?
            .map_err(Error::Refused)
    }

    fn failure(&self) -> Error {
        Error::Unavailable(self.broker.progress().last_failure.clone())
    }
}

impl SimulatedBrokerBuilder {
    /// Adds a readable and writable topic.
    pub fn topic(mut self, topic: &str, queues: u16) -> Self {
        self.topics.insert(topic.to_owned(), queues.into());
        self
    }

    /// Sets the RocketMQ cluster.
    pub fn cluster(mut self, cluster: &str) -> Self {
        self.header.cluster = cluster.to_owned();
        self
    }

    /// Sets the broker id. Any other than 0 makes it a slave.
    pub fn id(mut self, id: u32) -> Self {
        self.header.id = id.into();
        self
    }

    /// Sets the address that routes show, by default `NAME-ID.invalid:10911`. The broker does not listen on it.
    pub fn address(mut self, address: impl Display) -> Self {
        self.header.address = address.to_string();
        self
    }

    /// Sets how long it may stay silent before the nodes remove it, by default 120 s. [`start`](Self::start) accepts
    /// from 1 s to a day.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Sets the user and TLS for its connections.
    pub fn credentials(self, credentials: ClientCredentials) -> Self {
        Self { credentials, ..self }
    }

    /// Starts the broker on the current tokio runtime. Waits until one node has acknowledged its registration,
    /// and every other has done so or has failed.
    ///
    /// # Errors
    /// At once, [`Error::Invalid`] for a name that no node accepts, and [`Error::Refused`] for a missing permission.
    /// [`Error::Unavailable`] if no node acknowledged it within 15 s.
    pub async fn start(mut self, namesrv_addr: impl Display) -> Result<SimulatedBroker, Error> {
        let client = Client::with_credentials(&namesrv_addr, &self.credentials)?.linearizable();
        let options = Options {
            nameservers: nameservers::parse(&namesrv_addr)?,
            identity: nameservers::identity(&self.credentials)?,
            timeout: ATTEMPT_TIMEOUT,
            period: PERIOD,
            broker_timeout_ms: self.timeout.map(timeout_ms).transpose()?,
            on_registration: Box::new(|_| ()),
        };
        if self.header.address.is_empty() {
            self.header.address = format!("{}-{}.invalid:10911", self.header.name, self.header.id);
        }
        check(&self.header, &self.topics)?;
        let broker = Arc::new(Broker::new(self.header, self.topics, Arc::new(options)));
        let task = AbortOnDropHandle::new(spawn(Arc::clone(&broker).run()));
        let started = SimulatedBroker { broker, task, client };
        started.registered().await?;
        Ok(started)
    }
}

/// Applies a node's checks in advance, because its refusal has the same code as an error that passes.
fn check(header: &BrokerHeader, topics: &Topics) -> Result<(), Error> {
    let table = TopicTable::new(DataVersion::default(), topics.iter().map(|(name, queues)| (name, *queues)));
    let command = header.register(&header.address, &table);
    nameservers::check_size(&command)?;
    parse_registration(&command).map_err(|reply| Error::Invalid(reply.remark.unwrap_or_default().into()))?;
    match header.cluster.len() + header.address.len() {
        ..=BROKER_KEY_BYTES_MAX => Ok(()),
        bytes => Err(Error::Invalid(remarks::too_many_bytes(
            "the cluster and the address",
            bytes,
            BROKER_KEY_BYTES_MAX,
        ))),
    }
}

fn timeout_ms(timeout: Duration) -> Result<u32, Error> {
    let valid = u32::try_from(timeout.as_millis()).ok().filter(|ms| (1_000..=86_400_000).contains(ms));
    valid.ok_or_else(|| {
        Error::Invalid(format!("a broker's timeout cannot be {timeout:?}; choose from 1 s to a day"))
    })
}

impl fmt::Debug for SimulatedBroker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimulatedBroker").field("address", &self.address()).finish_non_exhaustive()
    }
}
