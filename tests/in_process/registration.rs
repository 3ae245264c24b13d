//! Unchanged, rejected, superseded and large registrations.

use super::client::{Broker, Client, bytes_of, request};
use super::nodes::{self, Node, simulated};
use raft_namesrv::LocalCluster;
use raft_namesrv::test_kit::wire::codes::request as code;
use serde_json::{Value, json};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unchanged_registration_is_recognized_by_digest_and_writes_no_entry() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    let broker = Broker::new("b", 1_000);
    client.done(&broker.register()).await;
    let revision = node.revision();
    for _ in 0..10 {
        client.done(&broker.register()).await;
    }
    assert_eq!(node.revision(), revision);
    let counted = &node.running.service.registrations;
    assert_eq!((counted.differences.get(), counted.known_digest.get()), (1, 10));

    // A different encoding of the same registration is parsed once, then recognized by its digest.
    let mut body: Value = serde_json::from_slice(&broker.body()).unwrap();
    body["somethingNew"] = json!(1);
    for _ in 0..3 {
        client.done(&broker.register_with(body.to_string().into_bytes())).await;
    }
    assert_eq!((counted.unchanged.get(), counted.known_digest.get()), (1, 12));
    assert_eq!(node.revision(), revision);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_changed_topic_is_proposed_as_a_diff() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    let mut broker = Broker::new("b", 1_000);
    client.done(&broker.register()).await;
    broker.topics[500].1 = 9;
    broker.counter += 1;
    let bytes_before = node.running.node.status().log_bytes;
    client.done(&broker.register()).await;
    let grown = node.running.node.status().log_bytes - bytes_before;
    assert!(grown < 2_048, "{grown} bytes of log for one topic");
    assert_eq!(client.route("b_t500").await.unwrap()["queueDatas"][0]["readQueueNums"], json!(9));
    assert_eq!(client.route("b_t501").await.unwrap()["queueDatas"][0]["readQueueNums"], json!(4));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn known_digest_is_invalidated_by_a_change_to_the_group() {
    let cluster = LocalCluster::start(1).await.unwrap();
    let mut client = Client::at(&cluster, 1).await;
    let broker = Broker::new("b", 3);
    client.done(&broker.register()).await;
    client.done(&broker.register()).await;
    client.done(&request(code::DELETE_TOPIC_IN_NAMESRV, &[("topic", "b_t1")])).await;
    assert_eq!(client.route("b_t1").await, Err(17));
    client.done(&broker.register()).await;
    assert!(client.route("b_t1").await.is_ok(), "a missing topic is registered again, as in Java");
    client.done(&broker.unregister()).await;
    client.done(&broker.register()).await;
    assert!(client.route("b_t0").await.is_ok());
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_checksum_is_rejected_first() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    let broker = Broker::new("b", 3);
    client.done(&broker.register()).await;
    client.done(&broker.register()).await;
    let mut damaged = broker.register();
    damaged.body = broker.body().iter().map(|byte| if *byte == b'4' { b'5' } else { *byte }).collect();
    let revision = node.revision();
    let answer = client.ask(&damaged).await;
    assert_eq!((answer.code, answer.remark.as_deref()), (1, Some("crc32 not match")));
    let answer = client.ask(&damaged).await;
    assert_eq!(answer.code, 1, "a rejected body must not be cached");
    let answer = client.ask(&broker.register().with("bodyCrc32", "7")).await;
    assert_eq!(answer.code, 1, "the checksum of a known body must still be verified");
    assert_eq!(node.revision(), revision);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_registration_with_one_topic_is_rejected_without_effect() {
    let cluster = LocalCluster::start(1).await.unwrap();
    let mut client = Client::at(&cluster, 1).await;
    let whole = Broker::new("b", 5);
    let single = Broker { topics: whole.topics[..1].to_vec(), ..whole.clone() };
    let answer = client.ask(&single.register()).await;
    assert_eq!((answer.code, answer.remark.as_deref()), (1, Some("register broker failed")));
    assert_eq!(client.route("b_t0").await, Err(17));
    client.done(&whole.register()).await;
    client.done(&single.register()).await;
    for topic in 0..5 {
        assert!(client.route(&format!("b_t{topic}")).await.is_ok());
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn superseded_registration_opens_no_session() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    let winner = Broker { state_version: 2, ..Broker::new("b", 3) };
    client.done(&winner.register()).await;
    let loser = Broker { state_version: 1, address: "late.test:10911".into(), ..winner.clone() };
    let mut late = Client::connect(node.address()).await;
    late.done(&loser.register()).await;
    assert_eq!(node.running.service.registrations.outdated.get(), 1);
    drop(late);
    let route = client.route("b_t0").await.unwrap();
    assert_eq!(route["brokerDatas"][0]["brokerAddrs"], json!({"0": "b.test:10911"}));
    node.stop().await;
}

/// A malformed body is accepted or rejected as a whole, and the connection stays open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_registration_is_all_or_nothing() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    let broker = Broker::new("b", 3);
    client.done(&broker.register()).await;
    let whole: Value = serde_json::from_slice(&broker.body()).unwrap();
    let odd =
        [Value::Null, json!([]), json!({}), json!(""), json!(-1), json!("x"), json!(true), json!(1e300)];
    let pointers = [
        "/topicConfigSerializeWrapper",
        "/topicConfigSerializeWrapper/dataVersion",
        "/topicConfigSerializeWrapper/dataVersion/counter",
        "/topicConfigSerializeWrapper/topicConfigTable",
        "/topicConfigSerializeWrapper/topicConfigTable/b_t0",
        "/topicConfigSerializeWrapper/topicConfigTable/b_t0/perm",
        "/topicConfigSerializeWrapper/topicConfigTable/b_t0/topicName",
        "/topicConfigSerializeWrapper/topicQueueMappingInfoMap",
        "/filterServerList",
    ];
    for pointer in pointers {
        for value in &odd {
            let mut body = whole.clone();
            *body.pointer_mut(pointer).unwrap() = value.clone();
            let before = node.revision();
            let answer = client.ask(&broker.register_with(body.to_string().into_bytes())).await;
            assert!([0, 1].contains(&answer.code), "{pointer} = {value}: code {}", answer.code);
            if answer.code == 1 {
                assert!(answer.remark.is_some());
                assert_eq!(node.revision(), before, "{pointer} = {value} was rejected but written");
            }
            client.done(&broker.register()).await;
        }
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn three_copies_of_a_registration_are_one_change() {
    let nodes = simulated::cluster(3).await;
    let mut clients = Vec::new();
    for node in &nodes {
        clients.push(Client::connect(node.address()).await);
    }
    let broker = Broker::new("b", 50);
    let copies = clients.iter_mut().map(|client| {
        let command = broker.register();
        async move { client.done(&command).await }
    });
    futures_util::future::join_all(copies).await;
    nodes::same_revision(&nodes).await;
    let table = nodes[0].running.node.table();
    let registered = table
        .change_feed()
        .filter(|record| matches!(record.event, storage::outcome::Event::BrokerRegistered { .. }))
        .count();
    assert_eq!(registered, 1, "{:?}", table.change_feed().collect::<Vec<_>>());
    let revision = nodes::same_revision(&nodes).await;
    for client in &mut clients {
        client.done(&broker.register()).await;
    }
    assert_eq!(nodes::same_revision(&nodes).await, revision);
    for node in nodes {
        node.stop().await;
    }
}

/// Two registrations from one broker are in flight through different nodes. The older one is rejected if the
/// newer one has already been applied.
#[tokio::test(start_paused = true)]
async fn delayed_registration_never_overwrites_a_newer_one() {
    const ROUNDS: i64 = 20;
    let nodes = simulated::cluster(3).await;
    let mut early = Client::connect(nodes[0].address()).await;
    let mut late = Client::connect(nodes[1].address()).await;
    let state = |counter: i64| Broker {
        counter,
        topics: vec![("b_t0".to_owned(), i32::try_from(counter).unwrap()), ("b_t1".to_owned(), 4)],
        ..Broker::new("b", 0)
    };
    early.done(&state(1).register()).await;
    let mut rejected = 0;
    for round in 1..=ROUNDS {
        let older = state(round * 2).register();
        let newer = state(round * 2 + 1).register();
        // With some of these delays, the older registration arrives after the newer one is proposed but
        // before it is applied.
        let delayed = async {
            tokio::time::sleep(Duration::from_millis(round.unsigned_abs() % 10)).await;
            early.ask(&older).await
        };
        let (_, answer) = tokio::join!(late.done(&newer), delayed);
        nodes::same_revision(&nodes).await;
        let route = late.route("b_t0").await.unwrap();
        let queues = route["queueDatas"][0]["readQueueNums"].as_i64();
        assert_eq!(
            queues,
            Some(round * 2 + 1),
            "round {round}: the older registration overwrote the newer one"
        );
        rejected += answer.code;
    }
    assert!(rejected > 0, "the older registration never came second in {ROUNDS} rounds");
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_broker_may_register_a_lower_version() {
    let cluster = LocalCluster::start(1).await.unwrap();
    let mut client = Client::at(&cluster, 1).await;
    let broker = Broker { counter: 9, ..Broker::new("b", 2) };
    client.done(&broker.register()).await;
    let topics = vec![("b_t0".to_owned(), 7), ("b_t1".to_owned(), 4)];
    let restarted = Broker { counter: 1, topics, ..broker };
    client.done(&restarted.register()).await;
    let route = client.route("b_t0").await.unwrap();
    assert_eq!(route["queueDatas"][0]["readQueueNums"].as_i64(), Some(7));
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn registration_is_visible_at_the_node_that_acknowledged_it() {
    let nodes = nodes::stable_cluster().await;
    for (at, node) in (1..).zip(&nodes) {
        let mut client = Client::connect(node.address()).await;
        let broker = Broker::new(&format!("b{at}"), 3);
        client.done(&broker.register()).await;
        assert!(client.route(&format!("b{at}_t0")).await.is_ok(), "node {at} must read its own write");
        // Keep the connection open, because closing it would remove the broker.
        std::mem::forget(client);
    }
    for node in nodes {
        node.stop().await;
    }
}

/// Long topic names fill a frame almost to its limit, which produces a large log entry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn largest_registration_replicates_and_an_oversized_one_is_rejected() {
    const FRAME: usize = 16 << 20;
    let nodes = nodes::stable_cluster().await;
    let mut client = Client::connect(nodes[0].address()).await;
    let name = |number: usize| format!("{number:04000}");
    let with_topics = |count: usize| {
        let mut broker = Broker::new("b", 2);
        broker.topics = (0..count).map(|number| (name(number), 4)).collect();
        broker.register()
    };
    let [two, three] = [2, 3].map(|count| super::client::bytes_of(&with_topics(count)).len());
    // Leave slack for the header's checksum field, which varies in length.
    let largest = 2 + (FRAME - two - 16) / (three - two);
    client.done(&with_topics(largest)).await;
    let revision = nodes::same_revision(&nodes).await;
    for node in &nodes {
        let mut client = Client::connect(node.address()).await;
        assert!(client.route(&name(largest - 1)).await.is_ok());
    }
    let mut other = Client::connect(nodes[0].address()).await;
    let too_large = super::client::bytes_of(&with_topics(largest + 1));
    // The connection may be reset before the whole frame is sent.
    let _ = tokio::io::AsyncWriteExt::write_all(&mut other.stream, &too_large).await;
    assert!(other.is_closed().await);
    assert_eq!(nodes[0].running.server.counters().closed_broken_frame.get(), 1);
    assert_eq!(nodes::same_revision(&nodes).await, revision);
    for node in nodes {
        node.stop().await;
    }
}

/// One copy may still be waiting to be compared with the old table when the other is applied.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn registration_overtaken_by_its_own_copy_succeeds() {
    let node = Node::alone().await;
    let frames: Vec<_> =
        (0..32).map(|n| bytes_of(&Broker::new(&format!("b{n}"), 1_000).register())).collect();
    let mut clients = Vec::new();
    for _ in 0..2 * frames.len() {
        clients.push(Client::connect(node.address()).await);
    }
    for (client, frame) in clients.iter_mut().zip(frames.iter().cycle()) {
        client.send_bytes(frame).await;
    }
    for client in &mut clients {
        // A loaded machine may cause timeouts, but nothing here is late.
        let answer = client.next().await.unwrap();
        assert!(!answer.remark.as_deref().unwrap_or_default().contains("overtaken"), "{answer:?}");
    }
    node.stop().await;
}

/// A broker may split its topic table across registrations, with increasing or equal versions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn split_registration_routes_all_topics() {
    let node = Node::alone().await;
    let mut client = Client::connect(node.address()).await;
    let whole = Broker::new("b", 60);
    for rising in [true, false] {
        for round in 0..3 {
            for (at, piece) in whole.topics.chunks(20).enumerate() {
                let counter = if rising { round * 3 + at as i64 } else { 100 };
                let part = Broker { topics: piece.to_vec(), counter, ..whole.clone() };
                client.done(&part.register()).await;
            }
        }
        for topic in 0..60 {
            assert!(client.route(&format!("b_t{topic}")).await.is_ok(), "topic {topic}, rising {rising}");
        }
    }
    let counted = &node.running.service.registrations;
    assert!(counted.known_digest.get() >= 3, "parts with the same version must be recognized by digest");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slowly_parsed_registration_never_overwrites_a_newer_one() {
    let node = Node::alone().await;
    let mut early = Client::connect(node.address()).await;
    let mut late = Client::connect(node.address()).await;
    late.done(&Broker::new("b", 2).register()).await;
    let (service, revision) = (&node.running.service, node.revision());
    early.send(&Broker { counter: 8, ..Broker::new("b", 30_000) }.register()).await;
    let has_started = async || service.budgets().registrations.bytes() > 0 || node.revision() > revision;
    nodes::until("the node is parsing the older registration", has_started).await;
    let topics = vec![("b_t0".to_owned(), 7), ("b_t1".to_owned(), 4)];
    late.done(&Broker { counter: 9, topics, ..Broker::new("b", 0) }.register()).await;
    let is_acknowledged = early.next().await.unwrap().code == 0;
    assert_eq!(late.route("b_t29999").await.is_ok(), is_acknowledged);
    assert_eq!(late.route("b_t0").await.unwrap()["queueDatas"][0]["readQueueNums"], json!(7));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn registration_rejected_as_busy_still_counts_as_a_heartbeat() {
    let node = Node::alone_with(|config| config.server.limits.in_flight_bytes = 16 << 10).await;
    let mut client = Client::connect(node.address()).await;
    client.done(&Broker::new("b", 2).register()).await;
    let heartbeats = || node.running.liveness.totals().counters.heartbeats;
    let before = heartbeats();
    assert_eq!(client.ask(&Broker::new("b", 1_000).register()).await.code, 2);
    assert_eq!(heartbeats(), before + 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slowly_received_registration_never_overwrites_a_newer_one() {
    let node = Node::alone().await;
    let mut early = Client::connect(node.address()).await;
    let mut late = Client::connect(node.address()).await;
    let frame = bytes_of(&Broker { counter: 8, ..Broker::new("b", 3_000) }.register());
    let bodies = &node.running.service.budgets().bodies;
    early.send_bytes(&frame[..100_000]).await;
    nodes::until("the whole frame is charged", async || bodies.bytes() >= frame.len() as u64).await;
    late.done(&Broker { counter: 9, ..Broker::new("b", 2) }.register()).await;
    early.send_bytes(&frame[100_000..]).await;
    assert_eq!(early.next().await.unwrap().code, 1);
    assert!(late.route("b_t2").await.is_err(), "the older registration was applied");
    nodes::until("the budget is released", async || bodies.bytes() == 0).await;
}
