//! Brokers that answer probes and then freeze, one after another. They have Java's timeout of 120 s, so only probes
//! remove them in time. Each has its own topics, which no other rule looks at.

use super::session::{RunContext, TIMEOUT};
use crate::cli::chaos::history::{Freeze, Record};
use crate::cli::client::Client;
use crate::remoting::broker_requests::{BrokerHeader, TopicTable};
use crate::remoting::wire::codes::{request, result};
use crate::remoting::wire::{Decoder, FLAG_RESPONSE, RemotingCommand, Serialization, encode};
use bytes::BytesMut;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use storage::command::DataVersion;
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
        Self { task: AbortOnDropHandle::new(tokio::spawn(run(context, healed.clone()))), healed }
    }

    /// Returns once a broker has left, or has had the time to do so without a fault.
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

/// Returns whether the broker left the routes, or `None` if it did not get to freeze.
async fn round(context: &RunContext, number: u32, stop: &CancellationToken) -> Option<bool> {
    let started = context.recorder.now();
    // Connections to any loopback address come from this one.
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.ok()?;
    let address = port.local_addr().ok()?.to_string();
    let name = format!("{}-frozen-{number}", context.name);
    let broker = BrokerHeader { cluster: name.clone(), name: name.clone(), address: address.clone(), id: 0 };
    let topics =
        TopicTable::new(DataVersion::default(), [(name.clone(), 1), (format!("{name}-constant"), 1)]);
    let at_all = async |command: RemotingCommand| {
        join_all(context.addresses.iter().map(|node| call(node, command.clone()))).await
    };

    let connections = at_all(broker.register(&address, &topics)).await;
    let mut has_left = None;
    if connections.iter().all(|reply| matches!(reply, Some((_, result::SUCCESS))))
        && let Ok(_still_open) = timeout(PROBED_WITHIN, answer_nodes(&port, connections.len())).await
    {
        let mut freeze =
            Freeze { address, started, at: context.recorder.now(), shown: Vec::new(), left: false };
        stop.run_until_cancelled(watch(context, &name, &mut freeze)).await;
        has_left = Some(freeze.left);
        context.recorder.record(&Record::Freeze(freeze));
    }
    at_all(broker.unregister()).await;
    has_left
}

/// Returns the connection and the result code.
async fn call(node: &str, command: RemotingCommand) -> Option<(Client, i32)> {
    let mut client = Client::connect(node, TIMEOUT).await.ok()?;
    let command = client.numbered(command);
    let code = client.call(&command).await.ok()?.code;
    Some((client, code))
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
    stream.write_all(&bytes).await.ok()?;
    stream.read_u8().await.ok().map(|_| stream)
}

async fn watch(context: &RunContext, topic: &str, freeze: &mut Freeze) {
    let lookup = RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC, 0)
        .with("topic", topic)
        .with("__READ_MODE", "linearizable");
    let end = Instant::now() + WATCHED_FOR;
    for node in context.addresses.iter().cycle().take_while(|_| Instant::now() < end) {
        let start = context.recorder.now();
        match call(node, lookup.clone()).await {
            Some((_, result::SUCCESS)) => freeze.shown.push(start),
            Some((_, result::TOPIC_NOT_EXIST)) => {
                freeze.left = true;
                return;
            }
            _ => {}
        }
        sleep(LOOKUP_PERIOD).await;
    }
}
