//! Runs three nodes in this process, stops the leader, and looks up a topic on the others.
//!
//! ```console
//! $ cargo run --example embedded
//! ```
#![allow(clippy::print_stdout, reason = "an example shows its results")]

use raft_namesrv::{Error, LocalCluster};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut cluster = LocalCluster::start(3).await?;
    println!("brokers and clients can use NAMESRV_ADDR='{}'", cluster.namesrv_addr());

    let first = cluster.leader().await?;
    cluster.stop(first).await?;
    println!("node {first} was the leader and has stopped; node {} leads now", cluster.leader().await?);

    cluster.restart(first).await?;
    cluster.ready().await?;
    for node in cluster.nodes() {
        // No broker has registered, so there is no route yet.
        match node.route("orders").await {
            Ok(route) => println!("node {} at revision {}: {route:?}", node.id(), node.revision()),
            Err(error) => println!("node {}: {error}", node.id()),
        }
    }
    cluster.shutdown().await
}
