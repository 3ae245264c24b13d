use super::*;
use crate::api::StatusView;
use crate::liveness::GuardStatus;
use raft::{LeaderState, Phase};

/// A node whose tables differ from those of nodes 2 and 3.
fn diverged() -> (Status, Readiness) {
    let status = Status {
        cluster_version: storage::ClusterVersion::FIRST,
        known_version: storage::ClusterVersion(2),
        version_max: None,
        node_id: 1,
        cluster_id: None,
        directory_id: 1,
        phase: Phase::Recovered,
        leadership: LeaderState::default(),
        since_leader_contact: None,
        members: Vec::new(),
        last: None,
        committed: None,
        applied: None,
        lag: raft::Lag::default(),
        purged: None,
        snapshot: None,
        log_bytes: 0,
        state_hash: None,
        diverged: vec![2, 3],
        alerts: String::new(),
    };
    (status, Readiness { ready: true, reason: String::new(), stale: false })
}

#[derive(Debug)]
struct NodeCollector(Status, Readiness);

impl Collector for NodeCollector {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        node(&mut out, &self.0, &self.1)?;
        versions(&mut out, &self.0)
    }
}

#[test]
fn divergence_and_versions_are_exported() {
    let (status, readiness) = diverged();
    let view = StatusView::new(&status, &readiness, GuardStatus::default(), &storage::RouteInfo::default());
    let view = serde_json::to_value(view).unwrap();
    assert_eq!(view["divergedFrom"], serde_json::json!([2, 3]));
    assert_eq!([&view["clusterVersion"], &view["knownVersion"]], [1, 2]);

    let mut registry = Registry::with_prefix("rocketmq_namesrv");
    registry.register_collector(Box::new(NodeCollector(status, readiness)));
    let mut text = String::new();
    encode(&mut text, &registry).unwrap();
    for line in ["state_diverged 2", "cluster_version 1", "known_version 2"] {
        assert!(text.contains(&format!("\nrocketmq_namesrv_{line}\n")), "{line}: {text}");
    }
}
