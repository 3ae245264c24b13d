//! Broker names that enter or leave controller mode.

use super::broker::{CLEAN, Identity, Replica, ask};
use super::{NAME, TIMEOUT, addresses, cluster, group, outlast_timeout, state};

#[tokio::test(start_paused = true)]
async fn plain_master_of_a_controlled_name_is_told_why_it_is_refused() {
    let nodes = cluster(1).await;
    let node = nodes[0].address();
    let [master, slave] = group(&nodes).await;
    assert_eq!(
        ask(node, &slave.identity().register_route(true, 0)).await.code,
        0,
        "it may have been deposed"
    );
    slave.kill().await;
    master.kill().await;
    outlast_timeout().await;

    let plain = Identity::new(NAME, 0, "plain.test:10911", TIMEOUT);
    for claimant in [&slave.identity(), &plain] {
        let reply = ask(node, &claimant.register_route(true, 0)).await;
        assert!(reply.code == 1 && reply.remark.unwrap().contains("cleanBrokerMetadata"));
    }
    assert_eq!(ask(node, &plain.request(CLEAN)).await.code, 0);
    assert_eq!(ask(node, &plain.register_route(true, 0)).await.code, 0);
}

#[tokio::test(start_paused = true)]
async fn only_the_plain_master_wins_the_first_election_even_after_it_has_stopped() {
    let nodes = cluster(3).await;
    let slave = Replica::new(&addresses(&nodes), NAME, 1, TIMEOUT).await;
    let master = Replica::new(&addresses(&nodes), NAME, 2, TIMEOUT).await;
    master.done(&master.identity().register_route(true, 0)).await;
    slave.done(&slave.identity().apply_id()).await;
    slave.resume().await;
    for _ in 0..2 {
        for request in [slave.identity().elect(), slave.identity().designate()] {
            let reply = slave.ask(&request).await;
            assert!(reply.code == 2012 && reply.remark.unwrap().contains("plain master"));
        }
        master.kill().await;
        crate::nodes::until("it has left", async || nodes[0].running.node.table().group(NAME).is_none())
            .await;
    }
    master.done(&master.identity().apply_id()).await;
    master.done(&master.identity().elect()).await;
    assert_eq!(state(&nodes[1]).await.master, Some(2));
}
