//! A switchover to a replica that is behind.

use super::broker::ask;
use super::{cluster, group, set, state};
use std::time::Duration;
use tokio::time::sleep;

#[tokio::test(start_paused = true)]
async fn winner_must_reach_the_offset_that_the_master_had_at_the_request() {
    let nodes = cluster(3).await;
    let [master, slave] = group(&nodes).await;
    let designate = slave.identity().designate();
    master.update(|me| me.max_offset = 500).await;
    let refused = ask(nodes[0].address(), &designate).await;
    assert!(
        refused.code == 2012 && refused.remark.as_ref().unwrap().contains("500 bytes behind"),
        "{refused:?}"
    );
    assert_eq!(state(&nodes[0]).await.master, Some(1));

    let load = async {
        sleep(Duration::from_secs(1)).await;
        master.update(|me| me.max_offset = 900).await;
        slave.update(|me| me.max_offset = 500).await;
    };
    let (reply, ()) = tokio::join!(ask(nodes[0].address(), &designate), load);
    assert_eq!((reply.code, state(&nodes[0]).await.master), (0, Some(2)));
}

#[tokio::test(start_paused = true)]
async fn unclean_elections_allow_a_winner_that_is_behind() {
    let nodes = cluster(1).await;
    let [master, slave] = group(&nodes).await;
    master.update(|me| me.max_offset = 500).await;
    assert_eq!(set(&nodes[0], "enableElectUncleanMaster=true").await.code, 0);
    assert_eq!(ask(nodes[0].address(), &slave.identity().designate()).await.code, 0);
}
