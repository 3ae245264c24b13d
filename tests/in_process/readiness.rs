//! Readiness: whether a node may answer look-ups, in each of its states. `/livez` is another question.

use super::client::{Broker, Client, bytes_of, request};
use super::liveness::{assert_stays, let_another_pass};
use super::nodes::{self, Node, PATIENCE, Stopped, simulated};
use raft::{MemberChange, Phase, SnapshotPolicy};
use raft_namesrv::service::Ready;
use raft_namesrv::wire::RemotingCommand;
use raft_namesrv::wire::codes::request as code;
use std::time::Duration;
use storage::command::{Change, Command, Origin, PutKv};
use storage::route_info::BrokerKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Differences by rounding between two clocks.
const SLACK_MS: u64 = 500;

/// Status code of a GET on the HTTP port.
async fn http(node: &Node, path: &str) -> u16 {
    let mut stream = TcpStream::connect(node.running.http_address.unwrap()).await.unwrap();
    let get = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    stream.write_all(get.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer.split(' ').nth(1).unwrap().parse().unwrap()
}

/// Status codes of `/livez` and `/readyz`.
async fn probes(node: &Node) -> (u16, u16) {
    (http(node, "/livez").await, http(node, "/readyz").await)
}

/// The smoke test in real time of the states that the tests on paused time go through.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probes_follow_readiness() {
    let mut nodes = nodes::cluster_with(5, |config| {
        config.service.readiness.staleness_max = (config.node_id == 2).then_some(Duration::from_secs(3));
    })
    .await;
    nodes::let_lead(&nodes[0]).await;
    let removed = nodes.pop().unwrap();
    nodes[0].running.node.change_members(MemberChange::Remove(5), Instant::now() + PATIENCE).await.unwrap();
    removed.becomes(Ready::No).await;
    assert_eq!(probes(&removed).await, (200, 503));

    // Two of four voters are no quorum.
    let mut stopped = futures_util::future::join_all(nodes.drain(2..).map(Node::stop)).await;
    nodes[0].becomes(Ready::Stale).await;
    assert_eq!(probes(&nodes[0]).await, (200, 200));
    nodes::until("it is beyond its staleness limit", async || probes(&nodes[1]).await == (200, 503)).await;

    nodes.push(stopped.remove(0).start().await);
    for node in &nodes {
        nodes::until("it is ready again", async || probes(node).await == (200, 200)).await;
    }
}

/// A connection to the first node, of a broker `b` that all nodes know.
async fn with_a_broker(nodes: &[Node]) -> Client {
    let mut client = Client::connect(nodes[0].address()).await;
    client.done(&Broker::new("b", 3).register()).await;
    nodes::same_revision(nodes).await;
    client
}

/// Stops all nodes but the first.
async fn all_but_one_stopped(mut nodes: Vec<Node>) -> (Node, Vec<Stopped>) {
    let mut stopped = Vec::new();
    while nodes.len() > 1 {
        stopped.push(nodes.pop().unwrap().stop().await);
    }
    (nodes.pop().unwrap(), stopped)
}

async fn put(client: &mut Client, key: &str, value: &str) {
    client.done(&request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", key), ("value", value)])).await;
}

/// The entries that it lacks are purged, so it gets a snapshot. Until it has caught up it answers "not ready", and never
/// with the old table.
#[tokio::test(start_paused = true)]
async fn a_node_that_was_away_for_long_answers_nothing_from_before() {
    let mut nodes = simulated::cluster_with(3, |config| {
        config.snapshots = SnapshotPolicy { entries: 20, log_bytes_max: 1, ..SnapshotPolicy::default() };
    })
    .await;
    let (old, new) = (Broker::new("old", 3), Broker::new("new", 3));
    let mut client = Client::connect(nodes[0].address()).await;
    client.done(&old.register()).await;
    nodes::same_revision(&nodes).await;
    let away = nodes.pop().unwrap();
    let before = away.revision();
    let away = away.stop().await;

    client.done(&old.unregister()).await;
    client.done(&new.register()).await;
    let begun = Instant::now();
    let mut n = 0u64;
    while !nodes.iter().all(|node| node.running.node.status().purged.is_some_and(|id| id.index > before)) {
        assert!(begun.elapsed() < PATIENCE, "nothing is purged");
        put(&mut client, "k", &n.to_string()).await;
        n += 1;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // The broker has registered and sent nothing since.
    let key = BrokerKey { cluster: new.cluster.as_str().into(), address: new.address.as_str().into() };
    let idle_ms = |node: &Node| node.running.liveness.idle_ms(&key);
    while !nodes.iter().any(|node| idle_ms(node).is_some_and(|ms| ms >= 2 * SLACK_MS)) {
        assert!(begun.elapsed() < PATIENCE, "its registration still counts");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let back = away.start().await;
    let mut client = Client::once_it_listens(back.address()).await;
    let begun = Instant::now();
    loop {
        let (route_old, route_new) = (client.route("old_t0").await, client.route("new_t0").await);
        assert!(matches!(route_old, Err(1 | 17)), "{route_old:?}");
        match route_new {
            Ok(_) => break,
            Err(code) => assert_eq!(code, 1, "'not exist' by a node that was not entitled"),
        }
        assert!(begun.elapsed() < PATIENCE, "never ready again");
    }
    assert_eq!(client.route("old_t0").await, Err(17));
    back.becomes(Ready::Yes).await;
    // The broker came with the snapshot, not by an entry. When this node leads, it has a lease for it, with the idle time
    // that the other nodes report.
    let elected = Instant::now();
    nodes::let_lead(&back).await;
    loop {
        let led_ms = u64::try_from(elected.elapsed().as_millis()).unwrap();
        if idle_ms(&back).is_some_and(|idle| idle >= led_ms + SLACK_MS) {
            break;
        }
        assert!(elected.elapsed() < PATIENCE, "the broker has no lease, or one that began with the leader");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    for node in nodes.into_iter().chain([back]) {
        node.stop().await;
    }
}

/// Proposes that many entries at the leader, without the wire.
async fn put_entries(nodes: &[Node], count: usize) {
    /// As many as a leader lets be under way at once.
    const AT_A_TIME: usize = 4;
    let node = &nodes[nodes::leader(nodes).await].running.node;
    let putting = (0..AT_A_TIME).map(|at| async move {
        for n in 0..count / AT_A_TIME {
            let value = Some(n.to_string().into());
            let change = Change::PutKv(PutKv { namespace: "n".into(), key: at.to_string().into(), value });
            let command = Command { origin: Origin::default(), change };
            node.propose(command, Instant::now() + PATIENCE).await.unwrap();
        }
    });
    futures_util::future::join_all(putting).await;
}

/// Only the log can bring it up to date, and that takes a while.
#[tokio::test(start_paused = true)]
async fn a_node_that_is_far_behind_answers_nothing_from_between() {
    /// More than the 1,024 that fit one append.
    const ENTRIES: usize = 1_200;
    let mut nodes = simulated::cluster_with(3, |config| {
        config.batch_commands_max = 1;
        config.service.readiness.recovery_wait = None;
    })
    .await;
    let (old, new) = (Broker::new("old", 3), Broker::new("new", 3));
    let mut client = Client::connect(nodes[0].address()).await;
    client.done(&old.register()).await;
    nodes::same_revision(&nodes).await;
    let away = nodes.pop().unwrap().stop().await;
    put_entries(&nodes, ENTRIES).await;
    // As the last entry.
    client.done(&old.unregister()).await;
    client.done(&new.register()).await;
    let level = nodes::same_revision(&nodes).await;
    let purged = |node: &Node| node.running.node.status().purged.is_some();
    assert!(!nodes.iter().any(purged), "it would get a snapshot");

    let stopped = futures_util::future::join_all(nodes.into_iter().map(Node::stop)).await;
    let back = away.start().await;
    assert!(back.revision() + ENTRIES as u64 <= level, "{} of {level}", back.revision());
    assert!(Client::is_refused(back.address()).await, "it answers from a table that is too old");
    let starting = futures_util::future::join_all(stopped.into_iter().map(|node| node.start()));
    let watching = async {
        let mut client = Client::once_it_listens(back.address()).await;
        assert!(client.route("new_t0").await.is_ok(), "a part of the table");
        nodes::until("it says that the topic is gone", async || match client.route("old_t0").await {
            Ok(route) => panic!("from before: {route}"),
            Err(code) => code == 17,
        })
        .await;
    };
    let (others, ()) = tokio::join!(starting, watching);
    assert!(back.revision() >= level);
    for node in others.into_iter().chain([back]) {
        node.stop().await;
    }
}

/// One node runs when it is removed, and one is down and learns it later from the others. Neither serves again, and both
/// close their connections: clients would stay with them as long as they answer anything.
#[tokio::test(start_paused = true)]
async fn removed_nodes_answer_nothing_also_when_they_were_away() {
    let mut nodes = simulated::cluster_with(5, |config| {
        config.service.readiness.recovery_wait = Some(Duration::from_millis(500));
    })
    .await;
    let _broker = with_a_broker(&nodes).await;
    let second = Broker::new("second", 2);
    let first = &nodes[0].running.node;
    first.transfer(Some(1), Instant::now() + PATIENCE).await.unwrap();
    let away = nodes.pop().unwrap().stop().await;
    let here = nodes.pop().unwrap();
    let (mut client, mut of_broker) =
        (Client::connect(here.address()).await, Client::connect(here.address()).await);
    of_broker.done(&second.register()).await;
    assert!(client.route("second_t0").await.is_ok());
    let first = &nodes[0].running.node;
    for id in [5, 4] {
        first.change_members(MemberChange::Remove(id), Instant::now() + PATIENCE).await.unwrap();
    }
    here.becomes(Ready::No).await;
    assert!(client.is_closed().await && of_broker.is_closed().await);
    assert!(here.running.server.counters().closed_not_ready.get() >= 2);
    assert!(Client::is_refused(here.address()).await);
    let_another_pass(&nodes, "other").await;
    assert_stays(&nodes, &second).await;

    let away = away.start().await;
    let begun = Instant::now();
    while away.running.node.status().phase != Phase::Removed {
        assert!(Client::is_refused(away.address()).await);
        assert!(begun.elapsed() < PATIENCE, "it never learned that it was removed");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(Client::is_refused(away.address()).await);
    for node in nodes.into_iter().chain([here, away]) {
        node.stop().await;
    }
}

/// What it answers when it is not ready, over a connection that it may close at any time.
async fn denies(client: &mut Client, look_up: &RemotingCommand) {
    let _ = client.stream.write_all(&bytes_of(look_up)).await;
    if let Some(answer) = client.next().await {
        let not_ready = (1, Some("name server not ready"));
        assert_eq!((answer.code, answer.remark.as_deref()), not_ready, "code {}", look_up.code);
    }
}

/// Beyond `max_staleness` it stops answering look-ups, sends its clients on, and later goes on by itself.
/// Closing the connections of its brokers removes none.
#[tokio::test(start_paused = true)]
async fn a_node_without_its_quorum_is_not_ready_beyond_max_staleness() {
    let nodes = simulated::cluster_with(3, |config| {
        config.service.readiness.staleness_max = Some(Duration::from_secs(5));
    })
    .await;
    let mut of_broker = with_a_broker(&nodes).await;
    let mut client = Client::connect(nodes[0].address()).await;
    let (left, mut stopped) = all_but_one_stopped(nodes).await;
    assert!(client.route("b_t0").await.is_ok(), "it does not stop at once");
    left.becomes(Ready::No).await;
    let lost = Instant::now();
    for look_up in [
        request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "b_t0")]),
        request(code::GET_BROKER_CLUSTER_INFO, &[]),
        request(code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, &[]),
        request(code::GET_NAMESRV_CONFIG, &[]),
    ] {
        denies(&mut of_broker, &look_up).await;
    }
    let version = of_broker.done(&Broker::new("b", 3).query_data_version()).await;
    assert_eq!(version.field("changed"), Some("true"), "a broker would read an error as unchanged");
    assert!(client.is_closed().await && of_broker.is_closed().await);
    assert!(lost.elapsed() < Duration::from_secs(3), "{:?}", lost.elapsed());
    left.listens(false).await;
    assert!(Client::is_refused(left.address()).await);

    let back = stopped.pop().unwrap().start().await;
    let nodes = [left, back];
    for node in &nodes {
        node.ready().await;
    }
    assert_stays(&nodes, &Broker::new("b", 3)).await;
    for node in nodes {
        node.stop().await;
    }
}

/// A node that serves what it has, though another node knows more.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn when_clients_are_sent_on_the_connections_of_brokers_stay() {
    let node = Node::alone().await;
    let (mut client, mut of_broker) =
        (Client::connect(node.address()).await, Client::connect(node.address()).await);
    of_broker.done(&Broker::new("b", 3).register()).await;
    assert!(client.route("b_t0").await.is_ok());
    node.running.server.close_clients();
    assert!(client.is_closed().await);
    assert!(of_broker.route("b_t0").await.is_ok());
    assert_eq!(node.running.server.counters().closed_not_ready.get(), 1);
    node.stop().await;
}

/// By default a running node goes on, marks its answers as stale, and stops doing so once a leader is there.
#[tokio::test(start_paused = true)]
async fn a_running_node_that_loses_its_leader_goes_on_marked_stale() {
    let nodes = simulated::cluster(3).await;
    let mut client = with_a_broker(&nodes).await;
    let (left, mut stopped) = all_but_one_stopped(nodes).await;
    left.becomes(Ready::Stale).await;
    nodes::until("without a leader for longer than a node that is not ready keeps its clients", async || {
        left.running.node.status().since_leader_contact.is_none_or(|since| since > Duration::from_secs(3))
    })
    .await;
    assert!(client.route("b_t0").await.is_ok());
    denies_nothing(&mut client).await;
    assert!(Client::connect(left.address()).await.route("b_t0").await.is_ok());
    let back = stopped.pop().unwrap().start().await;
    left.becomes(Ready::Yes).await;
    for node in [left, back] {
        node.stop().await;
    }
}

/// What is not in the table of a node without a leader may exist: the others may have acknowledged it.
async fn denies_nothing(client: &mut Client) {
    let key = [("namespace", "n"), ("key", "k")];
    for look_up in [
        request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", "new_t0")]),
        request(code::GET_KV_CONFIG, &key),
        request(code::GET_KVLIST_BY_NAMESPACE, &key[..1]),
    ] {
        nodes::until("it denies nothing", async || client.ask(&look_up).await.code == 1).await;
        let remark = client.ask(&look_up).await.remark.unwrap();
        assert!(remark.contains("may lack the latest changes"), "{remark}");
    }
}

/// Its log does not say what the majority has acknowledged after it ended.
#[tokio::test(start_paused = true)]
async fn a_restarted_node_without_a_leader_shows_what_it_has_and_denies_nothing() {
    let nodes = simulated::cluster_with(3, |config| {
        config.service.readiness.recovery_wait = Some(Duration::from_millis(500));
    })
    .await;
    let _broker = with_a_broker(&nodes).await;
    let (left, others) = all_but_one_stopped(nodes).await;
    let alone = left.stop().await.start().await;
    alone.becomes(Ready::Stale).await;
    let mut client = Client::once_it_listens(alone.address()).await;
    assert!(client.route("b_t0").await.is_ok());
    denies_nothing(&mut client).await;
    drop(others);
    alone.stop().await;
}

/// A learner that joins a table with content serves it whole, or not at all.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_joining_node_answers_nothing_before_it_has_caught_up() {
    let first = Node::alone().await;
    let mut client = Client::connect(first.address()).await;
    for n in 0..50 {
        client.done(&Broker::new(&format!("b{n}"), 3).register()).await;
    }
    let joining = Node::joining(2, &first).await;
    assert!(Client::is_refused(joining.address()).await);
    assert_eq!(probes(&joining).await, (200, 503));
    let member = raft::Member { id: 2, address: joining.running.peer_address.to_string() };
    let deadline = Instant::now() + PATIENCE;
    let adding = first.running.node.change_members(MemberChange::AddLearner(member), deadline);
    let watching = async {
        let mut client = Client::once_it_listens(joining.address()).await;
        for n in 0..50 {
            assert!(client.route(&format!("b{n}_t0")).await.is_ok(), "a part of the table");
        }
    };
    let (added, ()) = tokio::join!(adding, watching);
    added.unwrap();
    joining.becomes(Ready::Yes).await;
    for node in [joining, first] {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_begins_to_stop_refuses_writes_and_answers_look_ups() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    client.done(&Broker::new("b", 3).register()).await;
    node.running.server.set_drained(true);
    node.running.service.stop();
    assert!(client.route("b_t0").await.is_ok());
    assert_eq!(client.ask(&Broker::new("c", 3).register()).await.code, 1);
    assert_eq!(probes(&node).await, (200, 503));
    node.stop().await;
}
