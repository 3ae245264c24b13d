//! Rolling upgrades to the next cluster version, data written by earlier builds, and refused downgrades.

use super::nodes::{Node, PATIENCE, Stopped, cluster_with, leader, same_revision, until};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command as Program;
use storage::command::{Cause, ClusterEvent};
use storage::command::{DataVersion, Origin, PutKv, QueueConfig, RetireNode};
use storage::controller::GroupPhase;
use storage::files::{Files, SystemFiles};
use storage::outcome::{Event, RemovedBy};
use storage::route_info::{BrokerKey, PermissionOverride, Section};
use storage::user::Role;
use storage::{Change, ClusterVersion, Command, RouteInfo};
use tempfile::TempDir;
use tokio::time::Instant;

const FORMER: ClusterVersion = ClusterVersion::OLDEST_PEER;
const NEXT: ClusterVersion = ClusterVersion::KNOWN;
/// The highest cluster version that has fixtures.
const NEWEST_FIXTURE: u8 = 11;

fn command(change: Change) -> Command {
    Command { origin: Origin::default(), change }
}

fn entry(key: &str) -> PutKv {
    PutKv { namespace: "upgrade".into(), key: key.into(), value: Some("v".into()) }
}

/// Proposes a command that requires cluster version [`NEXT`]. Returns the reason if it is rejected.
async fn put_next_version(node: &Node, key: &str) -> Result<(), String> {
    let new = command(Change::PutKvOfTheNextVersion(entry(key)));
    let deadline = Instant::now() + PATIENCE;
    node.running.node.propose(new, deadline).await.map(|_| ()).map_err(|e| e.to_string())
}

async fn put(node: &Node, key: &str) {
    let old = command(Change::PutKv(entry(key)));
    node.running.node.propose(old, Instant::now() + PATIENCE).await.unwrap();
}

async fn assert_all_reject_next_version(nodes: &[Node]) {
    for node in nodes {
        let why = put_next_version(node, "new").await.unwrap_err();
        assert!(why.contains("needs cluster version 11, and the cluster has version 10"), "{why}");
    }
    same_revision(nodes).await;
    assert!(nodes.iter().all(|node| node.running.node.table().kv("upgrade", "new").is_none()));
}

/// Reads all files under a directory, recursively.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.metadata().is_ok_and(|found| found.is_dir()) {
            found.extend(files(&path));
        } else {
            let bytes = std::fs::read(&path).unwrap();
            found.insert(path, bytes);
        }
    }
    found
}

/// Asserts that an older build refuses the directory with a one-sentence error and leaves it unchanged.
async fn refused_by_an_older_build(stopped: Stopped) -> Stopped {
    // A thread of the stopped node may still be writing a snapshot.
    let locks = [stopped.data().join("lock"), stopped.data().join("snapshots/lock")];
    until("the node's files are closed", async || locks.iter().all(|lock| SystemFiles.lock(lock).is_ok()))
        .await;
    let before = files(stopped.data());
    let stopped = stopped.with_known_version(FORMER);
    let why = stopped.refusal().await;
    let expected = format!(
        "data directory {} is refused: according to its marker file, the cluster has version {NEXT}, and this build knows {FORMER}; run a \
         build of raft-namesrv that knows version {NEXT}, or a later one",
        stopped.data().display()
    );
    assert_eq!(why, expected);
    let after = files(stopped.data());
    assert!(before.keys().eq(after.keys()), "{:?}", after.keys());
    assert!(before == after, "files were changed");
    stopped
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_upgrade_succeeds_and_downgrade_is_refused() {
    let mut nodes = cluster_with(3, |config| {
        config.known_version = FORMER;
        config.snapshots.entries = 8;
    })
    .await;
    until("all nodes have the former version", async || {
        nodes.iter().all(|node| node.running.node.status().cluster_version == FORMER)
    })
    .await;
    put(&nodes[0], "old").await;
    assert_all_reject_next_version(&nodes).await;
    for upgraded in 1..=3 {
        assert_eq!(nodes[0].running.node.status().cluster_version, FORMER);
        let stopped = nodes.remove(0).stop().await;
        let node = stopped.with_known_version(NEXT).start().await;
        node.ready().await;
        nodes.push(node);
        if upgraded < 3 {
            assert_all_reject_next_version(&nodes).await;
        }
    }
    until("all nodes have the new version", async || {
        nodes.iter().all(|node| node.running.node.status().cluster_version == NEXT)
    })
    .await;
    for (number, node) in nodes.iter().enumerate() {
        node.settled().await;
        put_next_version(node, &format!("new-{number}")).await.unwrap();
    }
    // Force a snapshot with the new version on one node. The others may have it only in their logs.
    for number in 0..20 {
        put(&nodes[0], &format!("more-{number}")).await;
    }
    same_revision(&nodes).await;
    for key in ["old", "new-0", "new-1", "new-2", "more-19"] {
        assert!(nodes.iter().all(|node| node.running.node.table().kv("upgrade", key).is_some()), "{key}");
    }

    let follower = (leader(&nodes).await + 1) % 3;
    let refused = refused_by_an_older_build(nodes.remove(follower).stop().await).await;
    let again = refused.with_known_version(NEXT).start().await;
    again.ready().await;
    nodes.push(again);
    put_next_version(&nodes[2], "after").await.unwrap();
    same_revision(&nodes).await;
    let hash = |node: &Node| node.running.node.table().state_hash();
    until("all nodes have the same state", async || nodes.iter().all(|node| hash(node) == hash(&nodes[0])))
        .await;
    for node in nodes {
        node.stop().await;
    }
}

/// A killed node may leave an incomplete write in its log. An older build must not touch that either.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_build_refuses_the_directory_of_a_killed_node() {
    let node = Node::alone_with(|config| config.known_version = NEXT).await;
    until("the node has the new version", async || node.running.node.status().cluster_version == NEXT).await;
    put_next_version(&node, "new").await.unwrap();
    let refused = refused_by_an_older_build(node.kill().await).await;
    let node = refused.with_known_version(NEXT).start().await;
    node.ready().await;
    assert!(node.running.node.table().kv("upgrade", "new").is_some());
    node.stop().await;
}

/// Each fixture has two snapshots and a log, written by a build of its version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_of_each_earlier_version_opens_with_all_its_data() {
    for version in 1..=NEWEST_FIXTURE.max(NEXT.0 - 1) {
        check_fixture(version).await;
    }
}

async fn check_fixture(version: u8) {
    let dir = TempDir::new().unwrap();
    let archive =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/in_process/data/version-{version}.tar.gz"));
    let unpacked = Program::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.unwrap().success());
    let node = Node::on(dir).await;
    assert_fixture_state(&node.running.node.table(), version);
    put(&node, "later").await;
    let stopped = node.stop().await;
    let node = stopped.with_known_version(NEXT).start().await;
    node.ready().await;
    until("the node has the new version", async || node.running.node.status().cluster_version == NEXT).await;
    assert_fixture_state(&node.running.node.table(), version);
    put_next_version(&node, "new").await.unwrap();
    let stopped = node.stop().await;
    refused_by_an_older_build(stopped).await;
}

/// Each backup was taken on the node that produced the directory of its version, after its last write.
#[test]
fn backup_of_each_version_has_all_its_state() {
    for version in 4..=NEWEST_FIXTURE {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join(format!("tests/processes/data/version-{version}.backup"));
        let (head, table) = storage::backup::read(&std::fs::read(path).unwrap()[..]).unwrap();
        assert_eq!((head.node_id, head.stale, table.cluster_version().0), (1, false, version));
        assert_fixture_state(&table, version);
    }
}

#[test]
fn backup_with_directives_and_a_fixed_address_is_read() {
    use storage::directives::Directive::{Drain, Exclude, Pause, Stop};
    const GROUP: &str = "play-broker-0";
    let (_, table) =
        storage::backup::read(&include_bytes!("../processes/data/version-7-directives.backup")[..]).unwrap();
    let given = [("*", Pause), (GROUP, Pause), (GROUP, Exclude(3)), (GROUP, Stop(3)), (GROUP, Drain)];
    let reasons = given.map(|(name, directive)| &table.directive(name, directive).unwrap().reason);
    assert_eq!(reasons, ["all", "one", "far", "patch", "disk"]);
    let view = table.address_view("v").unwrap().clone();
    assert_eq!(view.master(GROUP).unwrap(), "balancer.test:1");
    let set = storage::overrides::SetAddressView { name: "v".into(), view: Some(view) };
    assert_eq!(storage::Change::SetAddressView(set.into()).needs_version().0, 7);
}

#[test]
fn backup_with_a_suspension_is_read() {
    let (_, table) =
        storage::backup::read(&include_bytes!("../processes/data/version-8-suspension.backup")[..]).unwrap();
    assert_eq!(["broker-a", "broker-b"].map(|name| table.suspension(name).is_some()), [true, false]);
    let events =
        table.history_section(Section::Brokers).filter(|record| matches!(record.event, Event::Cluster(_)));
    assert_eq!(events.count(), 3, "suspended, resumed, and suspended again");
}

#[test]
fn backup_with_an_access_policy_and_an_operator_is_read() {
    let (_, table) =
        storage::backup::read(&include_bytes!("../processes/data/version-10-policy.backup")[..]).unwrap();
    let values = table.access_policy().unwrap().properties().map(|(_, value)| value);
    assert_eq!(values, ["enforce", "true", "127.0.0.0/8,fd00::/8"]);
    assert!(table.access_version().index > 1);
    assert_eq!(table.given_to(1).unwrap()["orderMessageEnable"], "true");
    assert_eq!(table.user("ops").unwrap().1.role, Role::Operator);
    let raised = Event::Cluster(Box::new(ClusterEvent::VersionRaised(ClusterVersion::TENTH)));
    assert!(table.history_section(Section::Cluster).any(|record| record.event == raised));
}

/// Node 1 has brought two edits, and only node 3 has restarted since.
#[test]
fn backup_with_missed_edits_is_read() {
    let (_, table) =
        storage::backup::read(&include_bytes!("../processes/data/version-11-missed-edits.backup")[..])
            .unwrap();
    let missed =
        |node| table.edits_missed_by(node).map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>();
    assert_eq!(missed(2), ["waitSecondsForService=2", "waitSecondsForService=3"]);
    assert!(missed(1).is_empty() && missed(3).is_empty());
}

fn assert_fixture_state(table: &RouteInfo, version: u8) {
    for number in 1..=45 {
        let value = table.kv("fixture", &format!("key-{number}"));
        assert_eq!(value.map(|value| &**value), Some(&*format!("value-{number}")));
    }
    assert_eq!(table.kv("fixture", "last").map(|value| &**value), Some("one"));
    assert_eq!((table.topics_len(), table.live_brokers().len()), (3, 2));
    // From version 4 on, a fixture contains every kind of state.
    if version >= 4 {
        assert_brokers(table);
        assert_topics(table);
        assert_admin_state(table, version);
    }
    if version >= 5 {
        assert_controlled_groups(table);
        assert_controller_history(table);
    }
    if version >= 6 {
        assert_overrides(table);
        assert_history_sections(table, version);
    }
    if version >= 7 {
        // The first is in the snapshot, and the second in the log.
        for name in ["broker-m", "broker-n"] {
            let notes = &table.controlled_group(name).notes;
            assert!(notes.elected.is_some() && notes.restarted == [2].into(), "{notes:?}");
        }
        let events: Vec<_> = table.history_section(Section::Topics).map(|record| &record.event).collect();
        assert!(
            events.contains(&&Event::TopicGone { topic: "unlisted".into(), broker: Some("broker-g".into()) })
        );
        assert!(
            events.iter().any(|event| matches!(event, Event::TopicNew { topic, .. } if topic == "single"))
        );
    }
    if version >= 8 {
        // An election before the upgrade, one in the snapshot, and one in the log.
        let offsets = ["broker-b", "broker-p", "broker-q"].map(|name| table.election_offset(name));
        assert_eq!(offsets, [Some(8_589_934_592), Some(0), Some(0)]);
        assert_eq!(table.permission_override(&"broker-a".into()), PermissionOverride::Wiped);
        assert!(table.last_deletion("again").is_some() && table.deleted_at("again") == 0);
        // The snapshot has a suspension, and the log has its end.
        let events = table.history_section(Section::Brokers).map(|record| &record.event);
        let is_suspension = |event: &&Event| matches!(event, Event::Cluster(event) if matches!(**event, ClusterEvent::Suspension(_)));
        assert_eq!(events.filter(is_suspension).count(), 2);
    }
    if version >= 9 {
        assert_events_of_version_9(table);
    }
    if version >= 10 {
        assert_state_of_version_10(table);
    }
}

/// The snapshot has the first operator, drain and access setting, and the log has the second of each.
fn assert_state_of_version_10(table: &RouteInfo) {
    let values = table.access_policy().unwrap().properties().map(|(_, value)| value);
    assert_eq!(values, ["warn", "true", "127.0.0.0/8,::1/128,fd00::/8"]);
    let reasons = table.history().into_iter().filter_map(|record| match &record.event {
        Event::GroupChanged { change, .. } => Some(change.to_string()),
        _ => None,
    });
    let reasons = reasons.collect::<Vec<_>>().join("\n");
    assert!(reasons.contains("disk of olga") && reasons.contains("disk of pete"), "{reasons}");
    let raised = Event::Cluster(Box::new(ClusterEvent::VersionRaised(ClusterVersion::TENTH)));
    assert!(table.history_section(Section::Cluster).any(|record| record.event == raised));
}

/// One of each is in the snapshot, and one in the log. The snapshot also has a broker with its origin.
fn assert_events_of_version_9(table: &RouteInfo) {
    assert_eq!(table.settings().properties()["divertFromFrozenMasters"], "true");
    let mut counts = [0; 3];
    for record in table.history() {
        match &record.event {
            Event::BrokerRemoved { cause: RemovedBy::Removal(Cause::Refused), .. } => counts[0] += 1,
            Event::Cluster(event) => match &**event {
                ClusterEvent::MappingsDropped(dropped) if dropped.topics == ["mapped"] => counts[1] += 1,
                ClusterEvent::MemberChangeAsked { .. } => counts[2] += 1,
                _ => {}
            },
            _ => {}
        }
    }
    assert_eq!(counts, [2; 3]);
}

fn assert_overrides(table: &RouteInfo) {
    assert!(table.drains().map(|(broker, _)| broker).eq(["broker-a", "broker-z"]));
    assert_eq!(table.drain("broker-a").unwrap().unix_ms, 1_798_349_962_759);
    assert!(table.address_views().map(|(name, _)| name).eq(["inside", "outside"]));
    let seen_by = |client: &str| {
        let (_, view) = table.address_view_for(client.parse().unwrap()).unwrap();
        ["a0.test:10911", "a1.test:10911"].map(|address| view.map(&address.into()))
    };
    assert_eq!(seen_by("203.0.113.7"), ["a0.test:10911", "a1.test:10911"]);
    for client in ["203.0.113.8", "2001:db8::1"] {
        assert_eq!(seen_by(client), ["gateway.test:30911", "b.gateway.test:10911"]);
    }
}

fn assert_history_sections(table: &RouteInfo, version: u8) {
    let expected = match version {
        6 => (14, 6),
        7 => (14, 8),
        8 => (15, 11),
        9 => (16, 15),
        10 => (24, 15),
        _ => (26, 15),
    };
    let events = |section| table.history_section(section).map(|record| &record.event);
    assert_eq!((events(Section::Admin).count(), events(Section::Removals).count()), expected);
    let drained = Event::Cluster(Box::new(ClusterEvent::NodeDrained { node: 1, drained: true }));
    assert_eq!(events(Section::Cluster).nth(2), Some(&drained));
    let is_summary =
        |event: &&Event| matches!(event, Event::Registration(summary) if summary.topics_new == 12);
    assert_eq!(events(Section::Brokers).filter(is_summary).count(), 2);
}

fn assert_controlled_groups(table: &RouteInfo) {
    assert!(table.is_controller() && !table.settings().notifies_role_changes());
    let phases: Vec<_> = table.controlled_groups().map(|(name, group)| (&**name, group.phase)).collect();
    assert_eq!(
        phases[..3],
        [
            ("broker-b", GroupPhase::Active),
            ("broker-d", GroupPhase::Imported),
            ("broker-e", GroupPhase::Active)
        ]
    );
    let group = table.controlled_group("broker-b");
    assert_eq!(
        (&*group.cluster, group.last_id, group.master, group.former_master),
        ("C", 3, Some(2), Some(1))
    );
    assert_eq!((group.master_epoch, &group.sync_state_set, group.set_epoch), (2, &[1, 2].into(), 4));
    let moved = &group.replicas[&1];
    assert_eq!((&*moved.address, &*moved.check_code), ("moved.test:10911", "b1.test:10911;1700000000000"));
    let cleaned = table.controlled_group("broker-c");
    assert_eq!((cleaned.is_absent(), cleaned.master_epoch, cleaned.set_epoch), (true, 3, 2));
}

fn assert_controller_history(table: &RouteInfo) {
    let changes = table.change_feed().filter_map(|record| match &record.event {
        Event::GroupChanged { change, .. } => Some(change.to_string()),
        _ => None,
    });
    let changes: Vec<_> = changes.collect();
    for expected in [
        "b3.test:10911 became replica 3",
        "the SyncStateSet is 1, 2 (set epoch 2)",
        "epoch 2: the master closed its connections; candidates: 2 (epoch 1, offset 8589934592), 3 (epoch 1, offset \
         12884901888, not in sync)",
        "replica 1 moved to moved.test:10911",
        "no master in epoch 2",
        "epoch 3: an operator forced the election; unclean",
        "replicas removed: 1, 2",
        "imported with replica 4 as master in epoch 7",
        "replica 4 confirmed as master in epoch 7",
    ] {
        assert!(changes.iter().any(|change| change.contains(expected)), "no '{expected}' in {changes:#?}");
    }
}

fn assert_brokers(table: &RouteInfo) {
    assert_eq!((table.clusters().len(), table.groups().len()), (1, 1));
    let group = table.group("broker-a").unwrap();
    assert_eq!((&*group.cluster, group.zone.as_deref(), group.acting_master), ("C", Some("zone-1"), true));
    for id in [0, 1] {
        let key = BrokerKey { cluster: "C".into(), address: format!("a{id}.test:10911").into() };
        assert_eq!(group.address(id), Some(&key.address));
        let broker = table.live(&key).unwrap();
        assert_eq!((&*broker.broker, broker.id, broker.timeout_ms), ("broker-a", id, 3_600_000));
        assert_eq!(broker.ha_address, Some(format!("a{id}.test:10912").into()));
        assert_eq!(
            broker.data_version,
            DataVersion { state_version: 2, timestamp: 1_700_000_000_000, counter: 2 }
        );
        assert!(broker.body.is_some(), "broker {id} has no body digest");
        let filter_servers = table.filter_servers(&key).map(|servers| servers.join(","));
        assert_eq!(filter_servers.as_deref(), (id == 0).then_some("filter.test:1"));
    }
}

fn assert_topics(table: &RouteInfo) {
    for (topic, read, write) in [("orders", 8, 6), ("payments", 1, 1), ("static", 2, 2)] {
        // The broker's write permission was wiped.
        assert_eq!(table.queue(topic, "broker-a"), Some(QueueConfig { read, write, perm: 4, sys_flag: 0 }));
        assert_eq!(table.topic_row(topic).unwrap().ids.len(), 1, "{topic}");
    }
    let mapping = &table.static_topic("static").unwrap()["broker-a"];
    assert_eq!((mapping.epoch, mapping.total_queues), (7, 2));
    assert_eq!(mapping.current_ids, Some(BTreeMap::from([(0, 0), (1, 1)])));
}

fn assert_admin_state(table: &RouteInfo, version: u8) {
    assert_eq!(table.kv_namespace("fixture").unwrap().len(), 46);
    let settings = table.settings().properties();
    assert_eq!([&settings["orderMessageEnable"], &settings["waitSecondsForService"]], ["true", "7"]);

    let users = table.users().map(|(name, user)| {
        (
            &**name,
            user.role,
            user.secrets.iter().map(|secret| str::from_utf8(secret.expose()).unwrap()).collect::<Vec<_>>(),
        )
    });
    // Version 11 replaces Bob in the snapshot, and Alice in the log.
    let (alice, bob) =
        if version >= 11 { (Role::Operator, Role::Admin) } else { (Role::Admin, Role::Broker) };
    let expected = [
        ("alice", alice, vec!["fixture-one", "fixture-two"]),
        ("bob", bob, vec!["fixture-three"]),
        ("olga", Role::Operator, vec!["fixture-olga"]),
        ("pete", Role::Operator, vec!["fixture-pete"]),
    ];
    assert_eq!(users.collect::<Vec<_>>(), expected[..if version >= 10 { 4 } else { 2 }]);

    assert_eq!(table.retired_nodes().collect::<Vec<_>>(), [RetireNode { node: 2, successor: None }]);
    assert!(table.addresses_of(1).is_some());
    assert_eq!(table.acknowledged_alerts().map(|(key, _)| &**key).collect::<Vec<_>>(), ["fixture-alert"]);
}
