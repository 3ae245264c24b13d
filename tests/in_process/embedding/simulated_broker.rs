//! The library's simulated broker.

use super::await_event;
use crate::nodes::{PATIENCE, until};
use raft_namesrv::{Client, Error, Event, LocalCluster, SimulatedBroker};
use std::time::Duration;

#[tokio::test]
async fn registers_changes_and_leaves_with_a_node_down() {
    let mut cluster = LocalCluster::start(3).await.unwrap();
    let builder = SimulatedBroker::builder("a").cluster("C").topic("orders", 8);
    let master = builder.clone().start(cluster.namesrv_addr()).await.unwrap();
    cluster.stop(cluster.leader().await.unwrap()).await.unwrap();
    let slave = builder.id(1).address("slave.test:1").start(cluster.namesrv_addr()).await.unwrap();
    master.set_topic("orders", 16).await.unwrap();

    let node = cluster.nodes().next().unwrap();
    let route = async || node.route("orders").await.unwrap().unwrap();
    until("the change is visible", async || route().await.queues[0].write == 16).await;
    let group = route().await.brokers.remove(0);
    assert_eq!(
        (&*group.cluster, group.master(), &*group.addresses[&1]),
        ("C", Some(master.address()), "slave.test:1")
    );

    drop(slave);
    until("the crashed slave is removed", async || route().await.brokers[0].addresses.len() == 1).await;
    master.unregister().await.unwrap();
    until("the topic is gone", async || node.route("orders").await == Ok(None)).await;
}

#[tokio::test(start_paused = true)]
async fn start_fails_without_a_nameserver() {
    let builder = SimulatedBroker::builder("a");
    assert!(matches!(builder.clone().start("").await, Err(Error::Invalid(_))));
    let closed = crate::ports::free_address();
    let error = builder.start(&closed).await.unwrap_err();
    assert!(matches!(&error, Error::Unavailable(why) if why.contains(&closed)), "{error}");
}

#[tokio::test]
async fn unregisters_right_after_every_node_restarted() {
    let mut cluster = LocalCluster::start(1).await.unwrap();
    let broker =
        SimulatedBroker::builder("a").topic("orders", 8).start(cluster.namesrv_addr()).await.unwrap();
    cluster.stop(1).await.unwrap();
    cluster.restart(1).await.unwrap();
    cluster.ready().await.unwrap();
    broker.unregister().await.unwrap();
    assert_eq!(cluster.node(1).unwrap().route("orders").await, Ok(None));
}

#[tokio::test]
async fn hangs_until_it_expires_and_resumes() {
    let cluster = LocalCluster::start(1).await.unwrap();
    let node = cluster.node(1).unwrap();
    let start = |timeout| {
        SimulatedBroker::builder("a").topic("orders", 8).timeout(timeout).start(cluster.namesrv_addr())
    };
    for invalid in [Duration::from_millis(999), Duration::MAX] {
        assert!(matches!(start(invalid).await, Err(Error::Invalid(_))));
    }
    let broker = start(Duration::from_secs(3)).await.unwrap();
    let mut watch = node.watch(node.revision());
    broker.hang();
    await_event(&mut watch, |event| matches!(event, Event::BrokerRemoved { .. })).await;
    assert_eq!(node.route("orders").await, Ok(None));
    broker.resume().await.unwrap();
    assert!(node.route("orders").await.unwrap().is_some());
    broker.hang();
    broker.unregister().await.unwrap();
}

#[tokio::test]
async fn request_that_cannot_succeed_fails_with_its_reason() {
    let cluster = LocalCluster::start(1).await.unwrap();
    let (valid, long) = (SimulatedBroker::builder("a"), "x".repeat(5000));
    for (builder, reason) in [
        (SimulatedBroker::builder(""), "brokerName"),
        (valid.clone().cluster(""), "clusterName"),
        (valid.clone().cluster(&long), "the limit is"),
        (valid.clone().topic(&long, 1), "the limit is"),
    ] {
        let error = builder.start(cluster.namesrv_addr()).await.unwrap_err();
        assert!(matches!(&error, Error::Invalid(why) if why.contains(reason)), "{error}");
    }
    let broker = valid.start(cluster.namesrv_addr()).await.unwrap();
    assert!(matches!(broker.set_topic(&long, 1).await, Err(Error::Invalid(_))));
    broker.set_topic("orders", 1).await.unwrap();

    let (client, huge) = (Client::new(cluster.namesrv_addr()).unwrap(), "x".repeat(17 << 20));
    assert!(matches!(client.route(&huge).await, Err(Error::Invalid(_))));
    assert!(matches!(client.put_kv("n", "k", &huge).await, Err(Error::Invalid(_))));
}

#[tokio::test]
async fn broker_without_permission_is_refused() {
    let cluster =
        LocalCluster::start_with(1, |node| node.set("writeNetworks", "192.0.2.0/24")).await.unwrap();
    let error = SimulatedBroker::builder("a").start(cluster.namesrv_addr()).await.unwrap_err();
    assert!(matches!(&error, Error::Refused(why) if why.contains("code 16")), "{error}");
}

#[tokio::test]
async fn removes_a_topic_from_itself_only() {
    let cluster = LocalCluster::start(3).await.unwrap();
    let client = Client::new(cluster.namesrv_addr()).unwrap().linearizable();
    let start = |name| SimulatedBroker::builder(name).topic("orders", 8).start(cluster.namesrv_addr());
    let (a, b) = tokio::try_join!(start("a"), start("b")).unwrap();
    assert!(matches!(a.remove_topic("a").await, Err(Error::Invalid(_))));
    a.remove_topic("never").await.unwrap();
    a.remove_topic("orders").await.unwrap();
    let route = client.route("orders").await.unwrap().value.unwrap();
    assert!(route.queues.iter().map(|queues| &queues.broker).eq(["b"]));

    let gone = |limit| client.wait_for_route("orders", limit, |route| route.is_none());
    assert!(matches!(gone(Duration::from_millis(100)).await, Err(Error::TimedOut { .. })));
    assert_eq!(tokio::try_join!(gone(PATIENCE), b.remove_topic("orders")).unwrap().0.value, None);
    a.set_topic("orders", 2).await.unwrap();
    client.wait_for_route("orders", PATIENCE, |route| route.is_some()).await.unwrap();
}
