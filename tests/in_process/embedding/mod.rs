//! Tests the embedding API through its public interface.

mod client_watch;
mod faults;
mod host;
mod manual;
mod operations;
mod simulated_broker;
mod typed_client;
mod watch;
mod watch_endings;

use crate::client::{Broker, Client, request};
use crate::nodes::{PATIENCE, until};
use crate::ports::free_address;
use raft_namesrv::test_kit::wire::codes::request as code;
use raft_namesrv::{Error, Event, LocalCluster, Node, NodeBuilder, Watch};
use std::path::Path;
use tokio::time::timeout;

fn on_free_ports(data: &Path) -> NodeBuilder {
    Node::builder(1, data).listen("127.0.0.1:0")
}

async fn alone(builder: NodeBuilder) -> Node {
    let node = builder.start().await.unwrap();
    timeout(PATIENCE, node.ready()).await.unwrap().unwrap();
    node
}

/// Registers a broker, which stays registered while the returned connection is open.
async fn register(node: &Node, broker: &Broker) -> Client {
    let mut client = Client::connect(node.address()).await;
    until("the broker is registered", async || client.ask(&broker.register()).await.code == 0).await;
    client
}

/// Returns the revision of the next event that matches.
async fn await_event(watch: &mut Watch, matches: impl Fn(&Event) -> bool) -> u64 {
    loop {
        let changes = timeout(PATIENCE, watch.recv()).await.unwrap().unwrap();
        if changes.events.iter().any(&matches) {
            return changes.revision;
        }
    }
}

#[tokio::test]
async fn routes_and_changes_are_typed() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone(on_free_ports(dir.path())).await;
    let mut watch = node.watch(node.revision());
    let broker = Broker::new("b", 2);
    until("the topic is known to be missing", async || node.route("b_t0").await == Ok(None)).await;

    let connection = register(&node, &broker).await;
    await_event(&mut watch, |event| *event == Event::TopicAdded { topic: "b_t0".into(), broker: "b".into() })
        .await;
    let route = node.route("b_t0").await.unwrap().unwrap();
    assert_eq!((&*route.brokers[0].name, route.brokers[0].master()), ("b", Some(&*broker.address)));
    assert!(route.queues[0].is_writable() && route.queues[0].write > 0, "{route:?}");
    assert_eq!(node.status().await.counts.brokers, 1);

    drop(connection);
    await_event(&mut watch, |event| matches!(event, Event::BrokerRemoved { id: 0, .. })).await;
    node.shutdown().await.unwrap();
    assert_eq!(watch.recv().await, Err(Error::Stopped));
}

#[tokio::test]
async fn route_has_all_that_a_client_gets() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone(on_free_ports(dir.path())).await;
    let body = serde_json::json!({"filterServerList": ["10.0.0.9:1"], "topicConfigSerializeWrapper": {
        "topicConfigTable": {"t": {"topicName": "t", "topicSysFlag": 1}, "u": {"topicName": "u"}},
        "topicQueueMappingInfoMap": {"t": {"bname": "b", "topic": "t", "currIdMap": {"2": 0}, "totalQueues": 4, "epoch": 7}},
    }});
    let broker = Broker::new("b", 0);
    let mut client = Client::connect(node.address()).await;
    client.done(&broker.register_with(body.to_string().into()).with("enableActingMaster", "true")).await;

    let route = node.route("t").await.unwrap().unwrap();
    assert_eq!(route.filter_servers[&*broker.address], ["10.0.0.9:1"]);
    assert_eq!((route.static_mappings["b"].queue_ids[&2], route.static_mappings["b"].epoch), (0, 7));
    let listed = raft_namesrv::Client::new(node.address()).unwrap().brokers().await.unwrap().value;
    assert!(listed == route.brokers && listed[0].allows_acting_master, "{listed:?}");

    let mut sent = client.route("t").await.unwrap();
    // They repeat the topic and the key of the mapping.
    let mapping = sent["topicQueueMappingByBroker"]["b"].as_object_mut().unwrap();
    mapping.retain(|key, _| key != "topic" && key != "bname");
    let mut kept = serde_json::to_value(&route).unwrap();
    for object in ["", "/brokerDatas/0"] {
        kept.pointer_mut(object).unwrap().as_object_mut().unwrap().retain(|_, value| !value.is_null());
    }
    assert_eq!(kept, sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_or_dropped_node_releases_its_directory_despite_a_watch() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone(on_free_ports(dir.path())).await;
    let put = request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", "k"), ("value", "v")]);
    Client::connect(node.address()).await.done(&put).await;
    assert!(matches!(on_free_ports(dir.path()).start().await, Err(Error::Invalid(_))));
    let _watch = node.watch(0);
    node.shutdown().await.unwrap();

    let node = alone(on_free_ports(dir.path())).await;
    let mut watch = node.watch(0);
    await_event(&mut watch, |event| matches!(event, Event::KvChanged { deleted: false, .. })).await;
    drop(node);
    until("the node has stopped", async || match on_free_ports(dir.path()).start().await {
        Ok(node) => node.shutdown().await.is_ok(),
        Err(_) => false,
    })
    .await;
}

#[tokio::test]
async fn invalid_settings_are_reported_before_anything_is_created() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    for (builder, why) in [
        (on_free_ports(&data).set("noSuchKey", 1), "no setting is named noSuchKey"),
        (on_free_ports(&data).set("orderMessageEnable", "ture"), "is not true or false"),
        (on_free_ports(&data).members([(1, "nowhere")]), "is not host:port"),
        (on_free_ports(&data).peer_listen("0.0.0.0:0"), "insecurePeers"),
        (on_free_ports(&data).set("listenPort", 1234), "listenPort=1234 contradicts"),
        (on_free_ports(&data).set("nodeId", 2), "nodeId=2 contradicts"),
        (on_free_ports(&data).set("dataDirectory", dir.path().display()), "contradicts"),
        (Node::builder(0, &data), "node id 0"),
    ] {
        let error = builder.start().await.unwrap_err();
        assert!(matches!(&error, Error::Invalid(text) if text.contains(why)), "{error}");
    }
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let on_taken = on_free_ports(&data).http_listen(taken.local_addr().unwrap());
    assert!(matches!(on_taken.start().await, Err(Error::Listen(_))));
    assert!(!data.try_exists().unwrap());
}

#[tokio::test]
async fn an_embedded_node_adopts_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let old = alone(on_free_ports(&dir.path().join("old"))).await;
    let broker = Broker::new("b", 2);
    let _at_old = register(&old, &broker).await;
    let new = on_free_ports(&dir.path().join("new")).adopt_from([old.address()]).start().await.unwrap();
    until("an alert names the broker", async || {
        new.status().await.alerts.iter().any(|alert| alert.text.contains(&broker.address))
    })
    .await;
    assert!(!new.is_ready() && matches!(new.route("b_t0").await, Err(Error::Unavailable(_))));
    Client::connect_when_listening(new.address()).await;
    let _at_new = register(&new, &broker).await;
    timeout(PATIENCE, new.ready()).await.unwrap().unwrap();
    assert!(new.route("b_t0").await.unwrap().is_some());
}

#[tokio::test]
async fn an_embedded_pod_gets_its_id_from_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let builder = on_free_ports(dir.path()).members([(1, "127.0.0.1:1"), (2, "127.0.0.1:2")]);
    assert_eq!(builder.pod_name("namesrv-1").start().await.unwrap().id(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_cluster_survives_restarts_and_a_watch_resumes_elsewhere() {
    let mut cluster = LocalCluster::start_with(3, |node| node.set("orderMessageEnable", true)).await.unwrap();
    let addresses = cluster.namesrv_addr();
    let leader = cluster.leader().await.unwrap();
    let follower = leader % 3 + 1;
    let mut watch = cluster.node(leader).unwrap().watch(0);
    let seen = await_event(&mut watch, |event| matches!(event, Event::SettingsChanged { .. })).await;

    cluster.stop(leader).await.unwrap();
    assert!(cluster.node(leader).is_none());
    assert_ne!(cluster.leader().await.unwrap(), leader);
    let _connection = register(cluster.node(follower).unwrap(), &Broker::new("b", 2)).await;
    cluster.restart(leader).await.unwrap();
    cluster.ready().await.unwrap();
    let back = cluster.node(leader).unwrap();
    await_event(&mut back.watch(seen), |event| matches!(event, Event::BrokerRegistered { .. })).await;
    assert!(back.route("b_t1").await.unwrap().is_some());

    assert_eq!(cluster.namesrv_addr(), addresses);
    assert!(matches!(cluster.stop(4).await, Err(Error::Invalid(_))));
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn local_cluster_listens_where_it_is_told() {
    let [first, peer, second, http, both] = [(); 5].map(|()| free_address());
    let (host, port) = second.split_once(':').unwrap();
    let cluster = LocalCluster::start_with(2, |node| match node.id() {
        1 => node.listen(&first).peer_listen(&peer),
        _ => node.set("bindAddress", host).set("listenPort", port).http_listen(&http),
    });
    let cluster = cluster.await.unwrap();
    assert_eq!(cluster.namesrv_addr(), format!("{first};{second}"));
    assert_eq!(cluster.node(1).unwrap().peer_address().to_string(), peer);
    assert_eq!(cluster.node(2).unwrap().http_address().to_string(), http);
    cluster.shutdown().await.unwrap();

    let shared = LocalCluster::start_with(2, |node| node.listen(&both)).await;
    assert!(matches!(&shared, Err(Error::Listen(why)) if why.starts_with("node 2 on")), "{shared:?}");
}
