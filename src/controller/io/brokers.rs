//! The controller's questions to brokers. Each returns `None` if the broker refuses it or does not answer in time.

use crate::remoting::protocol::body::{GET_ALL_TOPIC_CONFIG, ListedTopic, listed_topics};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result::SUCCESS;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use raft::BoxedStream;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;
use storage::command::Name;
use tokio::sync::Semaphore;
use tokio::time::timeout;

const GET_BROKER_CONFIG: i32 = 26;
const GET_BROKER_HA_STATUS: i32 = 907;
const GET_BROKER_EPOCH_CACHE: i32 = 1007;
const TIMEOUT: Duration = Duration::from_secs(3);
/// A broker encodes all of its topics before it sends the first byte.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);
/// How many of the nodes' own questions run at once.
const TURNS: usize = 4;
/// A question that takes longer gives its turn to the next, so that silent brokers do not hold up the others.
const TURN: Duration = Duration::from_millis(250);
/// Bounds the questions that have given up their turn.
const OPEN_MAX: usize = 64;

/// How a node reaches brokers.
pub trait Brokers: Send + Sync {
    /// Returns the response to a request, or `None` if the connection fails or no response begins within `patience`. A large
    /// one may take longer, and holds up others until its body is dropped.
    fn call<'a>(
        &'a self,
        address: &'a str,
        request: RemotingCommand,
        patience: Duration,
    ) -> BoxFuture<'a, Option<RemotingCommand>>;

    /// Waits until a broker has closed its clients' connections and its ports. Returns `false` if that cannot be seen.
    fn until_closed<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool>;

    /// Returns whether a broker's port refuses a connection, which shows that its process has ended.
    fn refuses<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool>;

    /// Opens a connection for probes, without TLS. It fails within 4 s once the broker's host cannot be reached.
    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<BoxedStream>>;
}

/// Runs `ask` for each item, a few at a time.
pub(super) async fn ask_each<T, F: Future<Output = ()>>(items: Vec<T>, ask: impl Fn(T) -> F) {
    let (turns, ask) = (&Semaphore::new(TURNS), &ask);
    let in_turn = |item| async move {
        let turn = turns.acquire().await;
        let mut question = pin!(ask(item));
        if timeout(TURN, &mut question).await.is_err() {
            drop(turn);
            question.await;
        }
    };
    stream::iter(items).for_each_concurrent(OPEN_MAX, in_turn).await;
}

#[derive(Debug, Clone, Copy)]
pub(in crate::controller) struct BrokerSettings {
    /// `allAckInSyncStateSet`.
    pub(super) awaits_whole_set: bool,
    /// How many replicas must be in sync for a send to succeed while this broker is the master.
    pub(in crate::controller) needed_in_sync: usize,
    /// `syncBrokerMetadataPeriod` plus `checkSyncStateSetPeriod`.
    pub(in crate::controller) reaction: Duration,
    /// `slaveTimeout`.
    pub(super) sends_wait: Duration,
    /// By its `brokerRole`, which is the first thing that a master changes when it steps down.
    pub(super) is_slave: bool,
    /// `transientStorePoolEnable`. Its offset then lacks the messages that it has acknowledged since its last commit.
    pub(super) buffers_log: bool,
    /// `enableSlaveActingMaster`. Such a slave stops copying once its master has left id 0 in the routes.
    pub(super) may_act_as_master: bool,
}

pub(in crate::controller) async fn settings(brokers: &dyn Brokers, address: &str) -> Option<BrokerSettings> {
    let body = ask(brokers, address, GET_BROKER_CONFIG).await?;
    let text = String::from_utf8_lossy(&body);
    let value =
        |key: &str| text.lines().find_map(|line| Some(line.strip_prefix(key)?.strip_prefix('=')?.trim()));
    let period = |key| Duration::from_millis(value(key).and_then(|text| text.parse().ok()).unwrap_or(0));
    let count = |key| value(key)?.parse::<usize>().ok();
    let flag = |key| Some(value(key)?.eq_ignore_ascii_case("true"));
    let awaits_whole_set = flag("allAckInSyncStateSet")?;
    // `enableAutoInSyncReplicas` has no effect in controller mode.
    let acknowledging = if awaits_whole_set { 1 } else { count("inSyncReplicas")? };
    Some(BrokerSettings {
        reaction: period("syncBrokerMetadataPeriod") + period("checkSyncStateSetPeriod"),
        sends_wait: period("slaveTimeout"),
        is_slave: value("brokerRole") == Some("SLAVE"),
        buffers_log: flag("transientStorePoolEnable") == Some(true),
        may_act_as_master: flag("enableSlaveActingMaster") == Some(true),
        awaits_whole_set,
        needed_in_sync: count("minInSyncReplicas")?.max(acknowledging),
    })
}

/// Returns the size of a master's own copy of the SyncStateSet.
pub(super) async fn set_size(brokers: &dyn Brokers, address: &str) -> Option<usize> {
    let status: Value = serde_json::from_slice(&ask(brokers, address, GET_BROKER_HA_STATUS).await?).ok()?;
    let slaves = status["inSyncSlaveNums"].as_u64().filter(|_| status["master"] == true)?;
    usize::try_from(slaves).ok()?.checked_add(1)
}

pub(in crate::controller) async fn max_offset(brokers: &dyn Brokers, address: &str) -> Option<i64> {
    serde_json::from_slice::<Value>(&ask(brokers, address, GET_BROKER_EPOCH_CACHE).await?).ok()?["maxOffset"]
        .as_i64()
}

pub(super) async fn topics(brokers: &dyn Brokers, address: &str) -> Option<BTreeMap<Name, ListedTopic>> {
    let body = ask_within(LISTING_TIMEOUT, brokers, address, GET_ALL_TOPIC_CONFIG).await?;
    raft::background(move || listed_topics(&body)).await.ok()?.ok()
}

async fn ask(brokers: &dyn Brokers, address: &str, code: i32) -> Option<Bytes> {
    ask_within(TIMEOUT, brokers, address, code).await
}

async fn ask_within(patience: Duration, brokers: &dyn Brokers, address: &str, code: i32) -> Option<Bytes> {
    let response = brokers.call(address, RemotingCommand::request(code, 1), patience).await?;
    (response.code == SUCCESS).then_some(response.body)
}
