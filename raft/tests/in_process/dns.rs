//! DNS that is slow or down.

use crate::common::Cluster;
use crate::common::partitions::Dns;
use crate::member_addresses::{all_propose, cluster_at};
use std::time::Duration;
use tokio::time::{Instant, sleep};

async fn named_cluster(dns: Dns) -> Cluster {
    let mut cluster = cluster_at(3, |cluster, id| {
        let name = cluster.address(id).replace("127.0.0.1", &format!("ns{id}.test"));
        cluster.partitions.name(&name, &[&cluster.address(id)]);
        name
    });
    *cluster.partitions.dns.lock().unwrap() = dns;
    for id in 1..=3 {
        cluster.start(id).await;
    }
    cluster.leader().await;
    cluster
}

async fn restart_a_follower(cluster: &mut Cluster) {
    let follower = cluster.follower_of(cluster.leader().await);
    cluster.kill(follower);
    cluster.start(follower).await;
    cluster.leader().await;
    all_propose(cluster).await;
}

#[tokio::test(start_paused = true)]
async fn nodes_form_a_cluster_and_rejoin_if_every_lookup_takes_five_seconds() {
    let mut cluster = named_cluster(Dns { delay: Duration::from_secs(5), ..Dns::default() }).await;
    restart_a_follower(&mut cluster).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn nodes_that_have_met_work_without_dns_and_pace_their_queries() {
    for delay in [0, 20].map(Duration::from_secs) {
        let mut cluster = named_cluster(Dns::default()).await;
        // Neither follower has dialed the other since it started.
        let leader = cluster.leader().await;
        for id in (1..=3).filter(|id| *id != leader) {
            cluster.kill(id);
            cluster.start(id).await;
            sleep(Duration::from_secs(5)).await;
        }
        *cluster.partitions.dns.lock().unwrap() = Dns { delay, fails: true, queries: 0 };
        let failed = Instant::now();
        cluster.kill(leader);
        cluster.leader().await;
        assert!(failed.elapsed() < Duration::from_secs(3), "the election waited for DNS");
        sleep(Duration::from_secs(10)).await;
        let queries = cluster.partitions.dns.lock().unwrap().queries;
        // Both survivors keep dialing the dead node, and now and then each other.
        assert!(queries <= 3 * failed.elapsed().as_secs(), "{queries}");
        cluster.start(leader).await;
        cluster.leader().await;
        all_propose(&cluster).await;
        cluster.stop().await;
    }
}
