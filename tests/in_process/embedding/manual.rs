//! The test that opens `docs/embedding.md`.

use raft_namesrv::{Client, Error, LocalCluster, SimulatedBroker};
use std::time::Duration;

#[tokio::test]
async fn silent_broker_expires_after_the_leader_is_killed() -> Result<(), Error> {
    let patience = Duration::from_secs(60);
    let mut cluster = LocalCluster::start(3).await?;
    let client = Client::new(cluster.namesrv_addr())?;
    let broker = SimulatedBroker::builder("broker-a")
        .topic("orders", 8)
        .timeout(Duration::from_secs(3))
        .start(cluster.namesrv_addr())
        .await?;

    // The other two nodes still have the route.
    let leader = cluster.leader().await?;
    cluster.kill(leader)?;
    let found = client.wait_for_route("orders", patience, |route| route.is_some()).await?;
    assert_eq!(found.value.unwrap().brokers[0].master(), Some(broker.address()));

    // Without heartbeats, the broker is removed after its timeout.
    broker.hang();
    client.wait_for_route("orders", patience, |route| route.is_none()).await?;
    Ok(())
}
