//! Brokers that answer probes, freeze and wake, one after another. They have Java's timeout of 120 s and register only
//! once, so only probes can tell. Each shares its topic with one other master, and no other rule looks at those.

use super::session::{RunContext, TIMEOUT};
use crate::cli::client::Client;
use crate::remoting::broker_requests::{BrokerHeader, TopicTable};
use crate::remoting::wire::codes::{request, result};
use crate::remoting::wire::{Decoder, FLAG_RESPONSE, RemotingCommand, Serialization, encode};
use crate::tools::chaos::history::{Freeze, Micros, Record, Waking};
use bytes::BytesMut;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, stream};
use raft::util::{join_all, spawn};
use serde_json::Value;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use storage::command::{DataVersion, PERM_WRITE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// Shorter than the probe timeout, since the broker is already silent toward the nodes that were first.
const PROBED_WITHIN: Duration = Duration::from_secs(6);
/// Longer than the checker needs for a violation.
const WATCHED_FOR: Duration = Duration::from_secs(35);
const LOOKUP_PERIOD: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const ATTEMPTS_WHEN_HEALED: u32 = 3;

pub(super) struct Freezes {
    healed: CancellationToken,
    task: AbortOnDropHandle<()>,
}

impl Freezes {
    pub(super) fn start(context: Arc<RunContext>) -> Self {
        let healed = CancellationToken::new();
        Self { task: AbortOnDropHandle::new(spawn(run(context, healed.clone()))), healed }
    }

    /// Returns once a broker has been suspended, or has had the time to do so without a fault.
    pub(super) async fn settle(self) {
        self.healed.cancel();
        drop(self.task.await);
    }
}

async fn run(context: Arc<RunContext>, healed: CancellationToken) {
    let (mut number, mut has_left) = (0, false);
    while !healed.is_cancelled() {
        number += 1;
        has_left |= round(&context, number, &healed).await == Some(true);
        healed.run_until_cancelled(sleep(RETRY_DELAY)).await;
    }
    for attempt in 1..=ATTEMPTS_WHEN_HEALED {
        if has_left || round(&context, number + attempt, &CancellationToken::new()).await.is_some() {
            return;
        }
        sleep(RETRY_DELAY).await;
    }
    let problem =
        "no broker could be frozen, because not every node probes brokers. Check brokerProbeTimeoutSeconds";
    context.recorder.problem(problem.to_owned());
}

/// Returns whether the broker stopped being writable, or `None` if it did not get to freeze.
async fn round(context: &RunContext, number: u32, stop: &CancellationToken) -> Option<bool> {
    let started = context.recorder.now();
    // Connections to any loopback address come from this one.
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.ok()?;
    let address = port.local_addr().ok()?.to_string();
    let name = format!("{}-frozen-{number}", context.name);
    let broker = BrokerHeader { cluster: name.clone(), name: name.clone(), address: address.clone(), id: 0 };
    // Routes divert producers only if they have a choice. No node probes a broker that registers a host name.
    let other = BrokerHeader {
        name: format!("{name}-other"),
        address: format!("{name}.invalid:1"),
        ..broker.clone()
    };
    let topics =
        TopicTable::new(DataVersion::default(), [(name.clone(), 1), (format!("{name}-constant"), 1)]);
    let at_all = async |command: RemotingCommand| {
        join_all(context.nodes.addresses.iter().map(|node| call(node, command.clone()))).await
    };

    let to_other = at_all(other.register(&other.address, &topics)).await;
    let connections = at_all(broker.register(&address, &topics)).await;
    let mut has_left = None;
    if connections
        .iter()
        .chain(&to_other)
        .all(|reply| matches!(reply, Some((_, reply)) if reply.code == result::SUCCESS))
        && let Ok(probed) = timeout(PROBED_WITHIN, answer_nodes(&port, connections.len())).await
    {
        let (at, mut shown) = (context.recorder.now(), Vec::new());
        let left = stop.run_until_cancelled(watch(context, &name, false, &mut shown)).await == Some(true);
        let waking = if left { Some(wake(context, &name, port, probed).await) } else { None };
        has_left = Some(left);
        context.recorder.record(&Record::Freeze(Freeze { address, started, at, shown, left, waking }));
    }
    at_all(broker.unregister()).await;
    at_all(other.unregister()).await;
    has_left
}

/// Answers the probes that have been waiting, and all later ones, until the broker is writable again.
async fn wake(context: &RunContext, name: &str, port: TcpListener, probed: Vec<TcpStream>) -> Waking {
    let (at, mut missed) = (context.recorder.now(), Vec::new());
    let accepted = stream::unfold(port, async |port| Some((port.accept().await.ok()?.0, port)));
    let answering = stream::iter(probed)
        .chain(accepted)
        .for_each_concurrent(None, async |mut stream| while answer(&mut stream).await.is_some() {});
    let _answering = AbortOnDropHandle::new(spawn(answering));
    let returned = watch(context, name, true, &mut missed).await;
    Waking { at, missed, returned }
}

/// Returns the connection and the response.
async fn call(node: &str, command: RemotingCommand) -> Option<(Client, RemotingCommand)> {
    let mut client = Client::connect(node, TIMEOUT).await.ok()?;
    let command = client.numbered(command);
    let response = client.call(&command).await.ok()?;
    Some((client, response))
}

/// Answers until that many nodes have each read an answer, and returns their connections.
async fn answer_nodes(port: &TcpListener, nodes: usize) -> Vec<TcpStream> {
    let (mut answering, mut answered) = (FuturesUnordered::new(), Vec::new());
    while answered.len() < nodes {
        tokio::select! {
            biased;
            Some(stream) = answering.next() => answered.extend(stream),
            // A further connection would be a node's second.
            Ok((stream, _)) = port.accept(), if answering.len() + answered.len() < nodes => answering.push(answer_once(stream)),
            else => sleep(LOOKUP_PERIOD).await,
        }
    }
    answered
}

/// Returns when a second probe shows that the node has read the answer to its first.
async fn answer_once(mut stream: TcpStream) -> Option<TcpStream> {
    answer(&mut stream).await?;
    stream.peek(&mut [0]).await.ok().filter(|count| *count > 0).map(|_| stream)
}

/// Answers one probe. A node sends the next one only after that.
async fn answer(stream: &mut TcpStream) -> Option<()> {
    let (mut decoder, mut bytes) = (Decoder::for_client(), BytesMut::new());
    let probe = loop {
        stream.read_buf(&mut bytes).await.ok().filter(|count| *count > 0)?;
        if let Some(probe) = decoder.next(&mut bytes).ok()? {
            break probe;
        }
    };
    let answer =
        RemotingCommand { flag: FLAG_RESPONSE, ..RemotingCommand::request(result::SUCCESS, probe.opaque) };
    encode(&answer.head(), &answer.body, Serialization::Json, &mut bytes);
    stream.write_all(&bytes).await.ok()
}

/// Looks up the topic of a broker's name until the broker's writability is as `wanted`, and returns whether it came to
/// that. Adds the starts of the lookups before that to `otherwise`.
async fn watch(context: &RunContext, name: &str, wanted: bool, otherwise: &mut Vec<Micros>) -> bool {
    let lookup = RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC, 0)
        .with("topic", name)
        .with("acceptStandardJsonOnly", "true")
        .with("__READ_MODE", "linearizable");
    let end = Instant::now() + WATCHED_FOR;
    for node in context.nodes.addresses.iter().cycle().take_while(|_| Instant::now() < end) {
        let start = context.recorder.now();
        match call(node, lookup.clone()).await.and_then(|(_, response)| is_writable(&response, name)) {
            Some(is_writable) if is_writable == wanted => return true,
            Some(_) => otherwise.push(start),
            None => {}
        }
        sleep(LOOKUP_PERIOD).await;
    }
    false
}

/// Returns `None` if the lookup has failed.
fn is_writable(response: &RemotingCommand, broker: &str) -> Option<bool> {
    if response.code == result::TOPIC_NOT_EXIST {
        return Some(false);
    }
    let route: Value = serde_json::from_slice(&response.body).ok()?;
    let mut own = route.get("queueDatas")?.as_array()?.iter().filter(|queues| queues["brokerName"] == broker);
    Some(own.any(|queues| queues["perm"].as_i64().is_some_and(|perm| perm & i64::from(PERM_WRITE) != 0)))
}
