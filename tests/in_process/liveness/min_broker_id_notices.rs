//! The leader sends `NOTIFY_MIN_BROKER_ID_CHANGE` to the affected brokers, once per change.

use super::{Broker, gone, until};
use crate::client::{Client, request};
use crate::nodes::{self, Node, PATIENCE, simulated};
use bytes::BytesMut;
use raft_namesrv::test_kit::wire::{Decoder, RemotingCommand, codes::request as code};
use std::net::SocketAddr;
use std::time::Duration;
use storage::route_info::BrokerKey;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

/// The maximum delay between a change and its notice.
const AT_ONCE: Duration = Duration::from_secs(1);

/// A broker's listening port, which collects the requests that nameservers send to it.
struct Port {
    address: SocketAddr,
    received: mpsc::UnboundedReceiver<RemotingCommand>,
}

impl Port {
    async fn open() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (sender, received) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(forward_requests(stream, sender.clone()));
            }
        });
        Self { address, received }
    }

    async fn next(&mut self) -> RemotingCommand {
        timeout(PATIENCE, self.received.recv()).await.expect("timed out waiting for a notice").unwrap()
    }

    fn is_empty(&mut self) -> bool {
        self.received.try_recv().is_err()
    }
}

async fn forward_requests(mut stream: TcpStream, to: mpsc::UnboundedSender<RemotingCommand>) {
    let mut decoder = Decoder::for_client();
    let mut bytes = BytesMut::new();
    while stream.read_buf(&mut bytes).await.is_ok_and(|read| read > 0) {
        while let Some(command) = decoder.next(&mut bytes).unwrap() {
            // Probes are not oneway. Some tests ignore what this port receives.
            if command.is_oneway() {
                let _ = to.send(command);
            }
        }
    }
}

/// A port that neither accepts nor refuses connections.
struct BlackHole {
    address: SocketAddr,
    _socket: tokio::net::TcpListener,
    _waiting: Vec<TcpStream>,
}

impl BlackHole {
    async fn open() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        let mut waiting = Vec::new();
        while let Ok(connected) = timeout(Duration::from_millis(500), TcpStream::connect(address)).await {
            waiting.push(connected.unwrap());
        }
        Self { address, _socket: listener, _waiting: waiting }
    }
}

fn member(id: i64, address: SocketAddr) -> Broker {
    Broker { id, address: address.to_string(), ..Broker::new("g", 2) }
}

/// Registers on a new connection, with acting master enabled.
async fn join(node: &Node, broker: &Broker) -> Client {
    let mut client = Client::connect(node.address()).await;
    client.done(&broker.register().with("enableActingMaster", "true")).await;
    client
}

async fn enable_notices(node: &Node) {
    let text = b"notifyMinBrokerIdChanged=true".to_vec();
    let mut client = Client::connect(node.address()).await;
    let change = request(code::UPDATE_NAMESRV_CONFIG, &[]).with_body(text);
    until("notices are enabled", async || client.ask(&change).await.code == 0).await;
}

/// Returns the number of notices that the nodes have queued since they started.
fn notices_queued(nodes: &[Node]) -> u64 {
    nodes.iter().map(|node| node.running.counters.notices.due.get()).sum()
}

/// Returns the time at which any node first applies the broker's removal.
async fn removal_time(nodes: &[Node], broker: &Broker) -> Instant {
    let key = BrokerKey { cluster: broker.cluster.as_str().into(), address: broker.address.as_str().into() };
    let has_left = |node: &Node| node.running.node.table().live(&key).is_none();
    until("the broker is removed", async || nodes.iter().any(has_left)).await;
    Instant::now()
}

fn notice_fields(notice: &RemotingCommand) -> (i32, i64, Option<&str>) {
    let id = notice.field("minBrokerId").unwrap().parse().unwrap();
    (notice.code, id, notice.field("offlineBrokerAddr"))
}

#[tokio::test(start_paused = true)]
async fn each_change_causes_one_notice_to_the_brokers_that_were_heard() {
    let mut nodes = simulated::cluster(3).await;
    let (mut one, mut two) = (Port::open().await, Port::open().await);
    let lowest = member(0, Port::open().await.address);
    let first = member(1, one.address);
    let second = member(2, two.address);
    let mut stay = Vec::new();
    for node in &nodes {
        stay.push(join(node, &first).await);
        stay.push(join(node, &second).await);
    }
    enable_notices(&nodes[0]).await;
    nodes::same_revision(&nodes).await;
    let mut notified = 0;
    for round in 0..4 {
        let mut connection = join(&nodes[round % 3], &lowest).await;
        for port in [&mut one, &mut two] {
            let notice = port.next().await;
            assert_eq!(notice_fields(&notice), (code::NOTIFY_MIN_BROKER_ID_CHANGE, 0, None), "round {round}");
            assert_eq!(notice.field("minBrokerAddr"), Some(&*lowest.address));
        }
        // Alternate between unregistering and disconnecting.
        if round % 2 == 0 {
            assert!(
                connection.ask(&lowest.unregister()).await.code <= 1,
                "the request must succeed or have an unknown outcome"
            );
        } else {
            drop(connection);
        }
        for port in [&mut one, &mut two] {
            let notice = port.next().await;
            let expected = (code::NOTIFY_MIN_BROKER_ID_CHANGE, 1, Some(&*lowest.address));
            assert_eq!(notice_fields(&notice), expected, "round {round}");
        }
        notified += 2;
        nodes::same_revision(&nodes).await;
        assert_eq!(notices_queued(&nodes), notified);
    }
    assert!(one.is_empty() && two.is_empty());

    // The leader stops last: a successor would send the last notice again.
    nodes.sort_by_key(|node| node.running.node.status().leadership.leading);
    let mut stopped = Vec::new();
    for node in nodes {
        stopped.push(node.stop().await);
    }
    let nodes = futures_util::future::join_all(stopped.into_iter().map(|node| node.start())).await;
    for node in &nodes {
        node.ready().await;
    }
    // Only a follower hears the first slave. The second is known from the stored data alone, as after a restore.
    let follower = &nodes[(nodes::leader(&nodes).await + 1) % 3];
    let _first = join(follower, &first).await;
    let connection = join(&nodes[0], &lowest).await;
    assert_eq!(notice_fields(&one.next().await).1, 0);
    nodes::same_revision(&nodes).await;
    assert_eq!(notices_queued(&nodes), 1, "only the change after the restart may cause a notice");

    let _second = join(follower, &second).await;
    drop(connection);
    for port in [&mut one, &mut two] {
        assert_eq!(notice_fields(&port.next().await).1, 1, "a broker that no node had heard got a notice");
    }
    assert!(one.is_empty() && two.is_empty());
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a full backlog to drop connections")]
async fn unresponsive_brokers_block_neither_writes_nor_other_notices() {
    let nodes = simulated::cluster(3).await;
    let (hole, mut two) = (BlackHole::open().await, Port::open().await);
    // The kernel accepts connections on this port, but nothing reads from them.
    let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let lowest = member(0, Port::open().await.address);
    let mut stay = Vec::new();
    for member in [member(1, hole.address), member(2, mute.local_addr().unwrap()), member(3, two.address)] {
        stay.push(join(&nodes[0], &member).await);
    }
    enable_notices(&nodes[0]).await;
    let failed = || nodes.iter().map(|node| node.running.counters.notices.failed.get()).sum::<u64>();
    let connection = join(&nodes[1], &lowest).await;
    let joined = Instant::now();
    assert_eq!(notice_fields(&two.next().await).1, 0);
    assert!(joined.elapsed() < AT_ONCE, "{:?}", joined.elapsed());
    nodes::same_revision(&nodes).await;
    drop(connection);
    let (applied, (notice, notified)) =
        tokio::join!(removal_time(&nodes, &lowest), async { (two.next().await, Instant::now()) });
    assert_eq!(notice_fields(&notice).1, 1);
    let took = notified.saturating_duration_since(applied);
    assert!(took < AT_ONCE, "{took:?}");
    gone(&nodes, &Broker { topics: vec![("g_t0".into(), 4)], ..lowest.clone() }).await;
    assert_eq!(failed(), 0, "the notices to the unresponsive broker must still be in flight");
    until("both notices have failed", async || failed() == 2).await;
    for node in nodes {
        node.stop().await;
    }
}

/// After the leader dies, its successor may repeat the last notice, and must send the later ones.
#[tokio::test(start_paused = true)]
async fn change_right_after_the_leader_dies_still_causes_a_notice() {
    let mut nodes = simulated::cluster(3).await;
    let mut two = Port::open().await;
    let former = nodes.remove(nodes::leader(&nodes).await);
    let lowest = member(1, Port::open().await.address);
    let _stays = join(&nodes[0], &member(2, two.address)).await;
    let connection = join(&nodes[1], &lowest).await;
    enable_notices(&nodes[0]).await;
    nodes::same_revision(&nodes).await;
    let (_dead, leaderless) = nodes::kill_leader(former, &nodes).await;
    drop(connection);
    nodes::assert_elected(leaderless).await;
    let notice = two.next().await;
    assert_eq!(notice_fields(&notice), (code::NOTIFY_MIN_BROKER_ID_CHANGE, 2, Some(&*lowest.address)));
    nodes::same_revision(&nodes).await;
    for node in &nodes {
        assert!(notices_queued(std::slice::from_ref(node)) <= 1, "one leader sent the notice more than once");
    }
    for node in nodes {
        node.stop().await;
    }
}
