//! Broker names that enter or leave controller mode.

use super::broker::{CLEAN, Identity, ask};
use super::{NAME, TIMEOUT, cluster, group, outlast_timeout};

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
