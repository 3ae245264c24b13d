//! Probes of brokers, over real sockets and in real time.

use super::{registered, removals, until};
use crate::client::{Broker, Client, bytes_of, request};
use crate::nodes::{Node, assert_hashes_agree, cluster_with};
use raft_namesrv::test_kit::wire::RemotingCommand;
use raft_namesrv::test_kit::wire::codes::request::{GET_ROUTEINFO_BY_TOPIC, UPDATE_NAMESRV_CONFIG};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use storage::command::Cause;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::time::{Duration, sleep};

/// The topic that every broker here has.
const SHARED: &str = "shared";

#[derive(Debug, Clone, Copy, PartialEq)]
enum State {
    Running,
    /// It answers with code 1, as with ACL 1.0.
    Failing,
    Frozen,
    /// Old connections are silent, and new ones are closed.
    BehindFirewall,
    /// It accepts nothing, and its answers on the old connection are overdue.
    SlowAndOutOfFiles,
}

/// A broker's port, which refuses every probe as a broker with ACL 2.0 does.
struct Listening {
    broker: Broker,
    state: watch::Sender<State>,
    answers: Arc<AtomicUsize>,
}

impl Listening {
    async fn on(host: &str, name: &str) -> Self {
        let listener = TcpListener::bind((host, 0)).await.unwrap();
        let mut broker =
            Broker { address: listener.local_addr().unwrap().to_string(), ..Broker::new(name, 2) };
        broker.topics[1].0 = SHARED.into();
        let (state, states) = watch::channel(State::Running);
        let answers = Arc::<AtomicUsize>::default();
        let counter = Arc::clone(&answers);
        tokio::spawn(async move {
            let mut backlog = Vec::new();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                match *states.borrow() {
                    State::BehindFirewall => {}
                    State::SlowAndOutOfFiles => backlog.push(stream),
                    _ => drop(tokio::spawn(answer(stream, states.clone(), Arc::clone(&counter)))),
                }
            }
        });
        Self { broker, state, answers }
    }

    fn answers(&self) -> usize {
        self.answers.load(Ordering::Relaxed)
    }

    /// Registers, and changes to `state` once the node has read an answer.
    async fn register_and_become(&self, connection: &mut Client, state: State) {
        self.state.send_replace(State::Running);
        connection.done(&self.broker.register()).await;
        let before = self.answers();
        // Two answers may be for the probes of an earlier freeze.
        until("the broker is probed", async || self.answers() > before + 3).await;
        self.state.send_replace(state);
    }
}

async fn answer(
    mut stream: TcpStream,
    mut states: watch::Receiver<State>,
    answers: Arc<AtomicUsize>,
) -> Option<()> {
    loop {
        let mut frame = vec![0; stream.read_u32().await.ok()? as usize];
        stream.read_exact(&mut frame).await.ok()?;
        assert!(String::from_utf8_lossy(&frame).contains(r#""code":46"#) && frame.ends_with(b"}{}"));
        let state =
            *states.wait_for(|state| !matches!(state, State::Frozen | State::BehindFirewall)).await.ok()?;
        let code = if state == State::Failing { 1 } else { 16 };
        if state == State::SlowAndOutOfFiles {
            sleep(Duration::from_millis(700)).await;
        }
        stream
            .write_all(&bytes_of(&RemotingCommand { flag: 1, ..RemotingCommand::request(code, 1) }))
            .await
            .ok()?;
        answers.fetch_add(1, Ordering::Relaxed);
    }
}

async fn probing_for(seconds: u64) -> Node {
    Node::alone_with(|config| config.probe_timeout = Duration::from_secs(seconds)).await
}

fn divert() -> RemotingCommand {
    request(UPDATE_NAMESRV_CONFIG, &[]).with_body("divertFromFrozenMasters=true")
}

/// Returns the brokers to which producers send the topic that all of them have.
async fn writable(node: &Node) -> Vec<String> {
    let route = Client::connect_when_listening(node.address()).await.route(SHARED).await.unwrap_or_default();
    let queues = route["queueDatas"].as_array().into_iter().flatten();
    queues
        .filter(|queues| queues["perm"] == 6)
        .map(|queues| queues["brokerName"].as_str().unwrap().into())
        .collect()
}

async fn until_writable(nodes: &[Node], expected: &[&str]) {
    for node in nodes {
        until(&format!("only {expected:?} are writable"), async || writable(node).await == expected).await;
    }
}

async fn route_bytes(node: &Node, topic: &str) -> bytes::Bytes {
    let lookup = request(GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)]);
    Client::connect(node.address()).await.done(&lookup).await.body
}

#[tokio::test]
async fn of_the_brokers_on_a_connection_only_the_frozen_one_is_suspended_until_it_answers() {
    let nodes = [probing_for(3).await];
    let mut connection = Client::connect(nodes[0].address()).await;
    connection.done(&divert()).await;
    let mut others = Vec::new();
    for state in [State::BehindFirewall, State::SlowAndOutOfFiles] {
        let other = Listening::on("127.0.0.1", &format!("{state:?}")).await;
        other.register_and_become(&mut connection, state).await;
        others.push(other);
    }
    let frozen = Listening::on("127.0.0.1", "frozen").await;
    frozen.register_and_become(&mut connection, State::Running).await;
    let own_topic = &frozen.broker.topics[0].0;
    let before = [route_bytes(&nodes[0], SHARED).await, route_bytes(&nodes[0], own_topic).await];
    for _ in 0..2 {
        frozen.state.send_replace(State::Frozen);
        until_writable(&nodes, &["BehindFirewall", "SlowAndOutOfFiles"]).await;
        assert_eq!(route_bytes(&nodes[0], own_topic).await, before[1], "no other broker has this topic");
        // It does not register again.
        frozen.state.send_replace(State::Running);
        until("its route is as before", async || route_bytes(&nodes[0], SHARED).await == before[0]).await;
    }
    assert_eq!(removals(&nodes[0], &frozen.broker), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diversions_start_with_their_setting_and_end_without_a_witness() {
    let mut nodes = cluster_with(3, |config| config.probe_timeout = Duration::from_secs(2)).await;
    let (frozen, other) =
        (Listening::on("127.0.0.1", "frozen").await, Listening::on("127.0.0.1", "other").await);
    let mut connection = registered(&nodes[0], &other.broker).await;
    frozen.register_and_become(&mut connection, State::Frozen).await;
    until("it is suspended", async || nodes[0].running.node.table().has_suspensions()).await;
    until_writable(&nodes[..1], &["frozen", "other"]).await;
    Client::connect(nodes[0].address()).await.done(&divert()).await;
    until_writable(&nodes, &["other"]).await;
    assert_hashes_agree(&nodes).await;
    let witness = nodes.remove(0).stop().await;
    until_writable(&nodes, &["frozen", "other"]).await;
    nodes.push(witness.start().await);
    until_writable(&nodes, &["frozen", "other"]).await;
    assert_eq!(removals(&nodes[0], &frozen.broker), []);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
async fn third_host_is_not_called_and_zero_switches_probing_off() {
    let (on, off) = (probing_for(2).await, probing_for(0).await);
    let (third, unprobed) =
        (Listening::on("127.0.0.2", "third").await, Listening::on("127.0.0.1", "off").await);
    let _open = registered(&off, &unprobed.broker).await;
    let mut connection = registered(&on, &third.broker).await;
    Listening::on("127.0.0.1", "later").await.register_and_become(&mut connection, State::Running).await;
    assert_eq!((third.answers(), unprobed.answers()), (0, 0));
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
async fn broker_on_the_nodes_host_is_probed_although_it_connects_from_another_address() {
    let node = probing_for(2).await;
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    let mut connection = Client::over(socket.connect(node.address()).await.unwrap());
    let own = Listening::on("127.0.0.1", "own").await;
    connection.done(&own.broker.register()).await;
    until("it is probed", async || own.answers() > 0).await;
}

/// The IPv6 form of 127.0.0.1 needs no IPv6 address on this host.
#[tokio::test]
async fn broker_whose_address_has_a_zone_is_probed() {
    let node = probing_for(2).await;
    let mut zoned = Listening::on("127.0.0.1", "zoned").await;
    zoned.broker.address = zoned.broker.address.replace("127.0.0.1", "[0:0:0:0:0:ffff:7f00:1%eth7]");
    let _open = registered(&node, &zoned.broker).await;
    until("it is probed", async || zoned.answers() > 0).await;
}

#[tokio::test]
async fn broker_that_logs_an_error_for_each_probe_gets_few() {
    let node = probing_for(2).await;
    let (failing, other) =
        (Listening::on("127.0.0.1", "failing").await, Listening::on("127.0.0.1", "other").await);
    failing.state.send_replace(State::Failing);
    let _open = (registered(&node, &failing.broker).await, registered(&node, &other.broker).await);
    until("the other is far ahead", async || {
        failing.answers() > 0 && other.answers() > failing.answers() + 6
    })
    .await;
}

/// Registers a broker whose port is closed, at an address that the node may dial.
async fn with_closed_port(node: &Node, name: &str, host: &str) -> (Broker, Client, TcpSocket) {
    let reserved = TcpSocket::new_v4().unwrap();
    reserved.bind(format!("{host}:0").parse().unwrap()).unwrap();
    let broker = Broker { address: reserved.local_addr().unwrap().to_string(), ..Broker::new(name, 2) };
    let connection = registered(node, &broker).await;
    (broker, connection, reserved)
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
async fn broker_that_died_while_the_node_was_down_leaves_and_no_other() {
    let node = Node::alone().await;
    let (dead, _session, _port) = with_closed_port(&node, "dead", "127.0.0.1").await;
    let (third, _session, _port) = with_closed_port(&node, "third", "127.0.0.2").await;
    let running = Listening::on("127.0.0.1", "running").await;
    let _session = registered(&node, &running.broker).await;

    let node = node.stop().await.start().await;
    until("it is removed", async || removals(&node, &dead).contains(&Cause::Refused)).await;
    assert_eq!([removals(&node, &third), removals(&node, &running.broker)], [[], []]);
}
