//! Operates three embedded nodes without the command line: moves the leadership, replaces a node that has lost its disk,
//! takes a backup, loses all nodes, and restores the backup.
//!
//! ```console
//! $ cargo run --example operations
//! ```
#![allow(clippy::print_stdout, reason = "an example shows its results")]

use raft_namesrv::{Client, Node, NodeBuilder, SimulatedBroker};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

/// The ports are `FIRST_PORT + id` for clients, and 10 more for the other nodes.
const FIRST_PORT: u16 = 31_870;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = std::env::temp_dir().join(format!("raft-namesrv-example-{}", std::process::id()));
    fs::create_dir(&directory)?;
    let result = run(&directory, FIRST_PORT).await;
    fs::remove_dir_all(&directory)?;
    result
}

/// Stands for the machines of a real cluster, each of which runs the program with one node.
struct Machines<'a> {
    directory: &'a Path,
    first_port: u16,
}

impl Machines<'_> {
    fn peer_address(&self, id: u64) -> String {
        format!("127.0.0.1:{}", u64::from(self.first_port) + 10 + id)
    }

    fn disk(&self, id: u64) -> PathBuf {
        self.directory.join(format!("node-{id}"))
    }

    /// The founders of a cluster list each other. A later node lists itself and a running member.
    fn builder(&self, id: u64, members: &[u64]) -> NodeBuilder {
        Node::builder(id, self.disk(id))
            .listen(format!("127.0.0.1:{}", u64::from(self.first_port) + id))
            .peer_listen(self.peer_address(id))
            .http_listen("127.0.0.1:0")
            // This program repeats no call, so a busy machine must not cause an election.
            .set("electionTimeoutMinMillis", 1_500)
            .set("electionTimeoutMaxMillis", 3_000)
            .members(members.iter().map(|id| (*id, self.peer_address(*id))))
    }

    async fn lose(&self, node: Node) -> Result<(), Box<dyn Error>> {
        let disk = self.disk(node.id());
        node.shutdown().await?;
        Ok(fs::remove_dir_all(disk)?)
    }
}

pub(crate) async fn run(directory: &Path, first_port: u16) -> Result<(), Box<dyn Error>> {
    let machines = Machines { directory, first_port };
    let one = machines.builder(1, &[1, 2, 3]).start().await?;
    let two = machines.builder(2, &[1, 2, 3]).start().await?;
    let three = machines.builder(3, &[1, 2, 3]).start().await?;
    tokio::try_join!(one.ready(), two.ready(), three.ready())?;
    let broker = SimulatedBroker::builder("broker-a").topic("orders", 8).start(one.address()).await?;

    let client = Client::new(one.address())?;
    let mut changes = client.watch(one.revision());
    client.put_kv("shop", "currency", "EUR").await?;
    println!("{:?}", changes.recv().await?.events);
    drop(changes);

    let leader = one.transfer_leadership(Some(2)).await?;
    println!("node {leader} leads");

    machines.lose(three).await?;
    let four = machines.builder(4, &[1, 4]).start().await?;
    one.replace_member(3, 4, four.peer_address()).await?;
    println!("node 4 has replaced node 3");

    let file = directory.join("namesrv.backup");
    four.backup(&file).await?;
    for node in [one, two, four] {
        machines.lose(node).await?;
    }
    drop(broker);
    println!("all nodes are lost, but there is a backup");

    let five = machines.builder(5, &[5]).restore(&file).await?.start().await?;
    five.ready().await?;
    let six = machines.builder(6, &[5, 6]).start().await?;
    five.add_member(6, six.peer_address()).await?;
    let seven = machines.builder(7, &[5, 7]).start().await?;
    five.add_member(7, seven.peer_address()).await?;

    for node in [&five, &six, &seven] {
        node.ready().await?;
        let currency = Client::new(node.address())?.get_kv("shop", "currency").await?.value;
        let currency = currency.ok_or("the KV entry is gone")?;
        let route = node.route("orders").await?.ok_or("the route is gone")?;
        println!(
            "node {}: the currency is {currency}, and orders is on {}",
            node.id(),
            route.brokers[0].name
        );
    }
    tokio::try_join!(five.shutdown(), six.shutdown(), seven.shutdown())?;
    Ok(())
}
