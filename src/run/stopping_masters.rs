//! Tells the controller when a master that has unregistered closes its clients' connections.

use crate::node::RunningNode;
use crate::util::dns;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use storage::command::Cause;
use storage::outcome::{Event, RemovedBy};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Longer than a graceful shutdown of both ports, and shorter than a broker's limit for idle connections.
const WATCH_FOR: Duration = Duration::from_secs(90);
const WATCHED_MAX: usize = 64;
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// A broker also takes sends this far below its port.
const VIP_PORT_OFFSET: u16 = 2;

/// A master that this misses is replaced when its heartbeats end.
pub(super) async fn watch(running: RunningNode) {
    let (mut entries, mut watches) = (running.node.entries(), JoinSet::new());
    loop {
        let entry = match entries.recv().await {
            Ok(entry) => entry,
            Err(RecvError::Lagged(_)) => continue,
            Err(RecvError::Closed) => return,
        };
        for event in &entry.events {
            let Event::BrokerRemoved { broker, address, cause: RemovedBy::Removal(Cause::Asked), .. } = event
            else {
                continue;
            };
            while watches.try_join_next().is_some() {}
            let table = running.node.table();
            let group = table.controlled_group(broker);
            let decides = table.is_controller() && running.node.is_leader_with_lease().is_some();
            if decides && group.master_address() == Some(address) && watches.len() < WATCHED_MAX {
                let (running, broker, address) = (running.clone(), broker.clone(), address.clone());
                watches.spawn(async move {
                    if timeout(WATCH_FOR, until_closed(&address)).await == Ok(Some(())) {
                        running.service.controller.master_closed(broker, group.master_epoch);
                    }
                });
            }
        }
    }
}

/// A closed port alone proves nothing: in a BrokerContainer, the connections outlive it.
async fn until_closed(address: &str) -> Option<()> {
    let mut stream = dns::connect(address).await.ok()?;
    let main = stream.peer_addr().ok()?;
    // A reset can mean that the port closed before this connection was accepted.
    stream.read(&mut [0]).await.ok().filter(|bytes| *bytes == 0)?;
    for port in [main, SocketAddr::new(main.ip(), main.port().checked_sub(VIP_PORT_OFFSET)?)] {
        while !TcpStream::connect(port).await.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            sleep(RETRY_DELAY).await;
        }
    }
    Some(())
}
