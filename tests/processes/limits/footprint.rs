//! What an empty node takes in memory and on disk.

use crate::process::{Node, metric, metric_at, until};
use raft_namesrv::LocalCluster;

const DISK_BYTES: &str = "rocketmq_namesrv_data_directory_bytes";

/// Asserts that the nodes at these HTTP addresses need little disk space together.
pub(crate) fn assert_small_on_disk(nodes: [String; 3]) {
    until("the directories are measured", || {
        nodes.iter().all(|http| metric_at::<f64>(http, DISK_BYTES) > 0.0)
    });
    let bytes: f64 = nodes.iter().map(|http| metric_at::<f64>(http, DISK_BYTES)).sum();
    assert!(bytes < f64::from(10 << 20), "{bytes}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn empty_node_allocates_little_and_keeps_its_reserve() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    // Without the program's code, whose size depends on the profile.
    let allocated = node.memory_kib("RssAnon:");
    assert!(allocated < 25 << 10, "{allocated} KiB");
    until("the reserve is allocated", || metric::<f64>(&node, DISK_BYTES) > f64::from(64 << 20));
}

#[tokio::test]
async fn local_cluster_needs_little_disk_space() {
    let cluster = LocalCluster::start(3).await.unwrap();
    assert_small_on_disk([1, 2, 3].map(|id| cluster.node(id).unwrap().http_address().to_string()));
}
