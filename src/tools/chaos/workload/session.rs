//! A client for one node that records each request with its outcome.

use super::allowance::Allowance;
use crate::cli::client::Client;
use crate::remoting::broker_requests::{BrokerHeader, TopicTable};
use crate::remoting::error_code::{ErrorCode, REPLY_FIELD};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::tools::chaos::cluster::Nodes;
use crate::tools::chaos::history::{Broker, Group, Op, Outcome, Record, Request, Route, Slot};
use crate::tools::chaos::recorder::{Recorder, lock};
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::command::DataVersion;
use tokio::time::Instant;

/// The same timeout as in Java's brokers and clients.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
pub(in crate::tools::chaos) const BROKER_TIMEOUT: Duration = Duration::from_secs(10);

/// All runs share it, because RocketMQ has no request that removes a namespace.
pub(in crate::tools::chaos) const NAMESPACE: &str = "raft-namesrv-chaos";

/// The state shared by all clients of a run.
pub(super) struct RunContext {
    /// The cluster name and the topic, and the prefix of all keys and other names.
    pub(super) name: String,
    pub(super) nodes: Nodes,
    pub(super) recorder: Arc<Recorder>,
    /// Together these add at most about 1,000 records to a section of a user's history, which holds 5,000.
    pub(super) kv_writes: Allowance,
    pub(super) broker_steps: Allowance,
    pub(super) replica_faults: Allowance,
    connections: AtomicU64,
    routes: Mutex<HashMap<String, Route>>,
}

impl RunContext {
    pub(super) fn new(name: String, nodes: Nodes, recorder: Arc<Recorder>, is_attached: bool) -> Self {
        let allowance = |total| Allowance::new(is_attached.then_some(total));
        Self {
            name,
            nodes,
            recorder,
            kv_writes: allowance(1_000),
            broker_steps: allowance(400),
            replica_faults: allowance(30),
            connections: AtomicU64::new(0),
            routes: Mutex::default(),
        }
    }

    /// Adds the fields that name one of the run's keys.
    pub(super) fn with_key(&self, command: RemotingCommand, key: &str) -> RemotingCommand {
        command.with("namespace", NAMESPACE).with("key", &format!("{}-{key}", self.name))
    }

    /// A registration with a single topic is treated as incremental, so the brokers have a second topic.
    pub(super) fn topics(&self) -> [String; 2] {
        [self.name.clone(), format!("{}-constant", self.name)]
    }

    pub(super) fn route(&self, digest: &str) -> Option<Route> {
        lock(&self.routes).get(digest).cloned()
    }

    /// Returns the digest of a route's bytes, and records its content the first time.
    fn intern(&self, body: &[u8]) -> Result<String, String> {
        let digest = format!("{:016x}", twox_hash::XxHash3_64::oneshot(body));
        let mut routes = lock(&self.routes);
        if !routes.contains_key(&digest) {
            let groups = parse_route(body).map_err(|e| format!("invalid route: {e}"))?;
            self.recorder.record(&Record::Route { digest: digest.clone(), groups: groups.clone() });
            routes.insert(digest.clone(), groups);
        }
        Ok(digest)
    }

    fn encode(&self, client: &mut Client, request: &Request) -> RemotingCommand {
        let mut kv = |code, key| self.with_key(client.request(code), key);
        let mode = |linearizable: bool| if linearizable { "linearizable" } else { "local" };
        match request {
            Request::Write { key, value: Some(value) } => {
                kv(request::PUT_KV_CONFIG, key).with("value", value)
            }
            Request::Write { key, value: None } => kv(request::DELETE_KV_CONFIG, key),
            Request::Read { key, linearizable } => {
                kv(request::GET_KV_CONFIG, key).with("__READ_MODE", mode(*linearizable))
            }
            Request::Lookup { linearizable } => client
                .request(request::GET_ROUTEINFO_BY_TOPIC)
                .with("topic", &self.name)
                .with("acceptStandardJsonOnly", "true")
                .with("__READ_MODE", mode(*linearizable)),
            Request::Register { broker, incremental } => {
                let command =
                    self.header(broker).register(&broker.address, &self.topic_table(broker, *incremental));
                client
                    .numbered(command)
                    .with("heartbeatTimeoutMillis", &BROKER_TIMEOUT.as_millis().to_string())
            }
        }
    }

    fn topic_table(&self, broker: &Broker, incremental: bool) -> TopicTable {
        let topics = self.topics().into_iter().zip([broker.queues, 1]).take(if incremental { 1 } else { 2 });
        let counter = (broker.epoch + broker.queues).cast_signed();
        TopicTable::new(
            DataVersion { counter, state_version: broker.epoch.cast_signed(), timestamp: counter },
            topics,
        )
    }

    pub(super) fn header(&self, broker: &Broker) -> BrokerHeader {
        let Broker { group, address, id, .. } = broker.clone();
        BrokerHeader { cluster: self.name.clone(), name: group, address, id }
    }
}

pub(super) fn parse_route(body: &[u8]) -> serde_json::Result<Route> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Body {
        broker_datas: Vec<Entry>,
        queue_datas: Vec<Entry>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Entry {
        broker_name: String,
        #[serde(default)]
        broker_addrs: BTreeMap<u64, String>,
        #[serde(default)]
        read_queue_nums: u64,
        #[serde(default)]
        write_queue_nums: u64,
    }
    let Body { broker_datas, queue_datas } = serde_json::from_slice(body)?;
    let mut route = Route::new();
    for entry in broker_datas {
        route.entry(entry.broker_name).or_default().brokers = entry.broker_addrs;
    }
    for Entry { broker_name, read_queue_nums: read, write_queue_nums: write, .. } in queue_datas {
        let group: &mut Group = route.entry(broker_name).or_default();
        (group.queues, group.write_queues) = (read, (write != read).then_some(write));
    }
    Ok(route)
}

/// A client that sends one request at a time, and reconnects after a request gets no response.
pub(super) struct Session {
    pub(super) context: Arc<RunContext>,
    node: Slot,
    client: Option<Client>,
    connection: u64,
}

/// Records its operation when dropped, so that a request whose task is aborted is in the history too.
struct Pending<'a> {
    recorder: &'a Recorder,
    op: Op,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.recorder.record(&Record::Op(Op { end: self.recorder.now(), ..self.op.clone() }));
    }
}

impl Session {
    pub(super) fn new(context: Arc<RunContext>, node: Slot) -> Self {
        Self { context, node, client: None, connection: 0 }
    }

    pub(super) async fn call(&mut self, request: Request) -> Op {
        let context = &*self.context;
        if self.client.is_none() {
            self.connection = context.connections.fetch_add(1, Relaxed) + 1;
        }
        let (start, node, connection) = (context.recorder.now(), self.node, self.connection);
        let outcome = Outcome::Abandoned;
        let op = Op {
            start,
            end: start,
            node,
            connection,
            request,
            outcome,
            value: None,
            revision: None,
            error: None,
        };
        let mut pending = Pending { recorder: &context.recorder, op };
        let (op, started) = (&mut pending.op, Instant::now());
        let connected = match self.client.take() {
            Some(client) => Ok(client),
            None => Client::connect(context.nodes.address(node), TIMEOUT).await,
        };
        let unanswered = if connected.is_ok() { Outcome::Unknown } else { Outcome::NotSent };
        let exchange = async {
            let mut client = connected?;
            let command = context.encode(&mut client, &op.request);
            client.call(&command).await.map(|answer| (client, answer))
        };
        match exchange.await {
            Ok((client, answer)) => {
                self.client = Some(client);
                interpret(context, op, &answer);
            }
            Err(failure) => {
                op.outcome = if started.elapsed() >= TIMEOUT { Outcome::TimedOut } else { unanswered };
                op.error = Some(failure.message);
            }
        }
        op.clone()
    }

    /// Sends a heartbeat if there is a connection. Heartbeats are one-way and are not recorded.
    pub(super) async fn heartbeat(&mut self, broker: &Broker) {
        let Some(client) = &mut self.client else { return };
        let command = client.numbered(self.context.header(broker).heartbeat());
        if client.send(&command).await.is_err() {
            self.client = None;
        }
    }

    /// Sends a cleanup request, which is not recorded. Returns whether it succeeded.
    pub(super) async fn send(
        &mut self,
        code: i32,
        fields: impl Fn(RemotingCommand) -> RemotingCommand,
    ) -> bool {
        if self.client.is_none() {
            self.client = Client::connect(self.context.nodes.address(self.node), TIMEOUT).await.ok();
        }
        let Some(client) = &mut self.client else { return false };
        let command = fields(client.request(code));
        client.must(&command).await.is_ok()
    }
}

fn interpret(context: &RunContext, op: &mut Op, answer: &RemotingCommand) {
    let value = match (&op.request, answer.code) {
        (Request::Lookup { .. }, result::SUCCESS) => context.intern(&answer.body).map(Some),
        (Request::Read { .. }, result::SUCCESS) => Ok(answer.field("value").map(str::to_owned)),
        (Request::Lookup { .. }, result::TOPIC_NOT_EXIST)
        | (Request::Read { .. }, result::QUERY_NOT_FOUND)
        | (_, result::SUCCESS) => Ok(None),
        (_, code) => Err(format!("code {code}: {}", answer.remark.as_deref().unwrap_or_default())),
    };
    match value {
        Ok(value) => {
            (op.outcome, op.value) = (Outcome::Ok, value);
            op.revision = answer.field("__REVISION").and_then(|revision| revision.parse().ok());
        }
        Err(error) => {
            // A registration has several steps, so the failure of its last one proves nothing about the
            // others.
            let code = answer.field(REPLY_FIELD).and_then(ErrorCode::decode);
            let is_refused = matches!(op.request, Request::Write { .. })
                && matches!(code, Some(ErrorCode::Refused | ErrorCode::NoLeader));
            op.outcome =
                if is_refused { Outcome::Failed } else { outcome_of_error(op.is_write(), answer.code) };
            op.error = Some(error);
        }
    }
}

/// `SYSTEM_ERROR` is also returned for a write that has reached the leader, and `SYSTEM_BUSY` can replace a
/// large response, so neither rules out an effect.
fn outcome_of_error(is_write: bool, code: i32) -> Outcome {
    let is_rejected = matches!(code, result::REQUEST_CODE_NOT_SUPPORTED | result::NO_PERMISSION);
    if is_write && !is_rejected { Outcome::Unknown } else { Outcome::Failed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_fails_only_by_a_code_that_rules_out_an_effect() {
        for (code, outcome) in [
            (result::SYSTEM_ERROR, Outcome::Unknown),
            (result::SYSTEM_BUSY, Outcome::Unknown),
            (9999, Outcome::Unknown),
            (result::REQUEST_CODE_NOT_SUPPORTED, Outcome::Failed),
            (result::NO_PERMISSION, Outcome::Failed),
        ] {
            assert_eq!(outcome_of_error(true, code), outcome, "code {code}");
            assert_eq!(outcome_of_error(false, code), Outcome::Failed, "code {code}");
        }
    }
}
