//! Runs three nodes in this process, registers a topic, stops the leader, and looks up the topic on the others.
//!
//! ```console
//! $ cargo run --example embedded
//! ```
#![allow(clippy::print_stdout, reason = "an example shows its results")]

use raft_namesrv::{Error, LocalCluster, SimulatedBroker};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut cluster = LocalCluster::start(3).await?;
    println!("brokers and clients can use NAMESRV_ADDR='{}'", cluster.namesrv_addr());

    let broker =
        SimulatedBroker::builder("broker-a").topic("orders", 8).start(cluster.namesrv_addr()).await?;
    println!("broker-a has registered the topic orders");

    let first = cluster.leader().await?;
    cluster.stop(first).await?;
    println!("node {first} was the leader and has stopped; node {} leads now", cluster.leader().await?);

    for node in cluster.nodes() {
        for group in node.route("orders").await?.map(|route| route.brokers).unwrap_or_default() {
            println!("node {}: orders is on {} at {:?}", node.id(), group.name, group.addresses);
        }
    }
    broker.unregister().await?;
    cluster.shutdown().await
}
