//! Checks the disk and wire encoding of every kind of value against `golden.txt`.
//!
//! A failure here means that existing logs or snapshots would be read differently. Raise the format number
//! and add an upgrade step. Only a new variant may add lines.

use super::world::{Reg, World, asked, command, queues};
use crate::command::*;
use crate::outcome::*;
use crate::route_info::{Loader, RouteInfo, StateHash};
use crate::{Change, ClusterVersion, Position, format};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

const GOLDEN: &str = include_str!("golden.txt");

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = (0..text.len()).step_by(2);
    digits.map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

/// Returns the golden bytes with this name.
pub(in crate::route_info) fn stored(name: &str) -> Vec<u8> {
    unhex(golden(name))
}

/// Returns encoded entries: one per kind of command, and one batch.
pub(in crate::route_info) fn entries() -> Vec<Vec<u8>> {
    let one = |(name, _): &(&str, Change)| [&[format::FORMAT, 1], &stored(name)[1..]].concat();
    changes().iter().map(one).chain([stored("batch")]).collect()
}

fn golden(name: &str) -> &'static str {
    let mut lines = GOLDEN.lines().filter_map(|line| line.split_once(' '));
    lines.find(|(key, _)| *key == name).map_or("", |(_, hex)| hex)
}

/// Compares all values before failing, so that one run shows every missing or wrong line.
pub(super) fn compare<T: Serialize + DeserializeOwned + Debug + PartialEq>(values: Vec<(&str, T)>) {
    let mut wrong = String::new();
    for (name, value) in values {
        let bytes = format::encode("golden value", &value).unwrap();
        if hex(&bytes) == golden(name) {
            assert_eq!(format::decode::<T>("golden value", &bytes).unwrap(), value, "{name}");
        } else {
            wrong += &format!("{name} {}\n", hex(&bytes));
        }
    }
    assert!(wrong.is_empty(), "these lines are missing or different in golden.txt:\n{wrong}");
}

const AT: Position = Position { index: 300, number: 2 };

fn whole() -> Registration {
    let mut reg = Reg::new("c", "b", 0, "1.2.3.4:10911").topics(&[("t1", 4), ("t2", 8)]).acting(true);
    reg = reg.filters(&["f"]).static_info("t1", "b", 1);
    reg.0.zone = Some("z".into());
    reg.0.heartbeat_timeout_ms = Some(10_000);
    reg.0
}

fn changes() -> Vec<(&'static str, Change)> {
    let difference = Registration {
        id: -1,
        filter_servers: None,
        ha_address: None,
        basis: Basis::Difference { group_version: AT, topic_count: 10_000, absent: vec!["gone".into()] },
        ..Reg::new("c", "b", 0, "a").topics(&[("t", 4)]).0
    };
    let removals = RemoveBrokers {
        brokers: vec![
            Removal {
                cluster: "c".into(),
                broker: "b".into(),
                address: "a".into(),
                incarnation: Some(AT),
                cause: Cause::Expired { idle_ms: 120_000 },
            },
            Removal {
                cluster: "c".into(),
                broker: "b".into(),
                address: "x".into(),
                incarnation: None,
                cause: Cause::Disconnected,
            },
        ],
        decided_in_term: Some(7),
    };
    vec![
        ("register_broker.whole", Change::RegisterBroker(Box::new(whole()))),
        ("register_broker.difference", Change::RegisterBroker(Box::new(difference))),
        ("remove_brokers.decided", Change::RemoveBrokers(removals)),
        ("remove_brokers.asked", asked("c", "b", "a")),
        (
            "register_topic",
            Change::RegisterTopic(RegisterTopic { topic: "t".into(), queues: vec![("b".into(), queues(4))] }),
        ),
        ("delete_topic.all", Change::DeleteTopic(DeleteTopic { topic: "t".into(), cluster: None })),
        (
            "delete_topic.one",
            Change::DeleteTopic(DeleteTopic { topic: "t".into(), cluster: Some("c".into()) }),
        ),
        (
            "set_write_permission",
            Change::SetWritePermission(SetWritePermission { broker: "b".into(), writable: true }),
        ),
        ("put_kv", Change::PutKv(PutKv { namespace: "n".into(), key: "k".into(), value: Some("v".into()) })),
        ("put_kv.null", Change::PutKv(PutKv { namespace: "n".into(), key: "k".into(), value: None })),
        ("delete_kv", Change::DeleteKv(DeleteKv { namespace: "n".into(), key: "k".into() })),
        (
            "update_settings",
            Change::UpdateSettings(UpdateSettings {
                properties: vec![("orderMessageEnable".into(), "true".into())],
            }),
        ),
    ]
}

#[test]
fn changes_and_batches_match_golden() {
    compare(changes().into_iter().map(|(name, change)| (name, command(change))).collect());
    let batch: Vec<Command> = changes().into_iter().map(|(_, change)| command(change)).collect();
    compare(vec![("batch", batch), ("batch.empty", vec![])]);
    let guard = Change::SetEvictionGuard(SetEvictionGuard { active: true });
    let raise = Change::RaiseClusterVersion(ClusterVersion(2));
    compare(vec![("set_eviction_guard", command(guard)), ("raise_cluster_version", command(raise))]);
}

#[test]
fn version_2_changes_match_golden_and_survive_a_snapshot() {
    let addresses = MemberAddresses { client: "a:1".into(), http: Some("a:2".into()) };
    let publish = Change::PublishAddresses(PublishAddresses { node: 4, addresses, former_members: vec![3] });
    let alert = Change::AcknowledgeAlert(AcknowledgeAlert { key: "k".into(), until_unix_ms: Some(9) });
    let retire = Change::RetireNode(crate::command::RetireNode { node: 3, successor: Some(4) });
    compare(vec![
        ("retire_node", command(retire.clone())),
        ("publish_addresses", command(publish.clone())),
        ("acknowledge_alert", command(alert.clone())),
    ]);
    let mut w = world();
    for change in [Change::RaiseClusterVersion(ClusterVersion::SECOND), publish, alert, retire] {
        let before = w.table.state_hash();
        w.entry(vec![change]);
        assert_ne!(w.table.state_hash(), before);
    }
    let mut loader = Loader::new();
    loader.chunk(&w.table.chunks().next().unwrap().unwrap()).unwrap();
    assert_eq!(loader.finish().unwrap().state_hash(), w.table.state_hash());
}

#[test]
fn replacement_of_a_user_is_encoded_stably_and_brings_nothing_back() {
    use crate::command::{ReplaceUser, SetUser};
    use crate::user::{Role, Secret, User};
    let user = |role, secret| User { role, secrets: vec![Secret::new(secret)] };
    let (before, after) = (user(Role::Broker, "s"), user(Role::Admin, "s"));
    let replace = ReplaceUser { access_key: "k".into(), before: before.clone(), after: after.clone() };
    let replace = Change::ReplaceUser(Box::new(replace));
    assert_eq!(replace.needs_version(), ClusterVersion::ELEVENTH);
    let encoded = crate::format::encode("change", &replace).unwrap();
    assert_eq!(encoded, [1, 24, 1, b'k', 1, 1, 1, b's', 2, 1, 1, b's']);
    let (empty, _) = RouteInfo::default().with(Change::RaiseClusterVersion(ClusterVersion::ELEVENTH));
    let replaced = |user| {
        let (table, _) = empty.with(Change::SetUser(SetUser { access_key: "k".into(), user, force: true }));
        let (table, outcome) = table.with(replace.clone());
        (table.user("k").map(|(_, user)| user.clone()), outcome)
    };
    assert_eq!(replaced(Some(before)), (Some(after), Outcome::Done { changed: true }));
    for meanwhile in [None, Some(user(Role::Broker, "other")), Some(user(Role::Client, "s"))] {
        assert_eq!(replaced(meanwhile.clone()), (meanwhile, Outcome::Outdated));
    }
}

#[test]
fn user_encoding_is_stable_and_secret_survives_a_snapshot() {
    use crate::user::{Role, Secret, User};
    let user = User { role: Role::Broker, secrets: vec![Secret::new("s")] };
    let set = Change::SetUser(crate::command::SetUser {
        access_key: "k".into(),
        user: Some(user.clone()),
        force: false,
    });
    assert_eq!(crate::format::encode("change", &set).unwrap(), [1, 13, 1, b'k', 1, 1, 1, 1, b's', 0]);
    assert!(format!("{set:?}").contains("secrets: [(hidden)]"));
    let mut w = world();
    w.entry(vec![Change::RaiseClusterVersion(ClusterVersion::SECOND)]);
    assert!(w.table.check_version(&set).is_err());
    w.entry(vec![Change::RaiseClusterVersion(ClusterVersion::THIRD), set]);
    let mut loader = Loader::new();
    loader.chunk(&w.table.chunks().next().unwrap().unwrap()).unwrap();
    assert_eq!(loader.finish().unwrap().user("k").unwrap().1, &user);
}

#[test]
fn outcomes_match_golden() {
    compare(vec![
        ("outcome.done", Outcome::Done { changed: true }),
        ("outcome.outdated", Outcome::Outdated),
        ("outcome.single_topic", Outcome::SingleTopic),
        ("outcome.conflict", Outcome::Conflict { group_version: AT }),
        ("outcome.unknown_broker", Outcome::UnknownBroker { broker: "b".into() }),
        ("outcome.topics", Outcome::Topics { count: 300 }),
        ("outcome.removed", Outcome::Removed { count: 2 }),
    ]);
}

/// Events are part of the history and therefore of snapshots.
#[test]
fn events_match_golden() {
    let name = |text: &str| Name::from(text);
    let (cluster, broker, topic, address) = (name("c"), name("b"), name("t"), name("a"));
    let id = -1;
    let registered = Event::BrokerRegistered {
        cluster: cluster.clone(),
        broker: broker.clone(),
        id,
        address: address.clone(),
        ha_address: Some(name("h")),
        first: true,
    };
    let removed = |cause| Event::BrokerRemoved {
        cluster: cluster.clone(),
        broker: broker.clone(),
        id,
        address: address.clone(),
        incarnation: AT,
        cause,
    };
    let permission =
        |why| Event::PermissionChanged { broker: broker.clone(), writable: false, why, topics: 3 };
    let conflict = |kind| Event::Conflict {
        kind,
        broker: broker.clone(),
        id,
        holder: address.clone(),
        claimant: name("x"),
    };
    let new = Event::TopicNew {
        topic: topic.clone(),
        broker: broker.clone(),
        queues: queues(4),
        resurrected: true,
    };
    let changed =
        Event::TopicChanged { topic: topic.clone(), broker: broker.clone(), old: queues(4), new: queues(8) };
    let lowest = Event::MinBrokerIdChanged {
        broker: broker.clone(),
        min_id: 1,
        min_address: address.clone(),
        ha_address: None,
        offline_address: Some(name("x")),
        targets: vec![address.clone()],
    };
    compare(vec![
        ("event.broker_registered", registered),
        ("event.broker_removed.asked", removed(RemovedBy::Removal(Cause::Asked))),
        ("event.broker_removed.expired", removed(RemovedBy::Removal(Cause::Expired { idle_ms: 9 }))),
        ("event.broker_removed.moved", removed(RemovedBy::Moved)),
        ("event.broker_removed.replaced", removed(RemovedBy::Replaced)),
        ("event.name_gone", Event::NameGone { cluster: cluster.clone(), broker: broker.clone() }),
        ("event.cluster_gone", Event::ClusterGone { cluster: cluster.clone() }),
        ("event.topic_new", new),
        ("event.topic_changed", changed),
        ("event.topic_gone", Event::TopicGone { topic: topic.clone(), broker: Some(broker.clone()) }),
        ("event.permission_changed.asked", permission(PermissionCause::Asked)),
        ("event.permission_changed.master_gone", permission(PermissionCause::MasterGone)),
        ("event.min_broker_id_changed", lowest),
        ("event.conflict.address", conflict(ConflictKind::Address)),
        ("event.conflict.cluster", conflict(ConflictKind::Cluster)),
        ("event.conflict.state_version", conflict(ConflictKind::StateVersion)),
        ("event.kv_changed", Event::KvChanged { namespace: name("n"), key: name("k"), deleted: true }),
        (
            "event.settings_changed",
            Event::SettingsChanged { changes: vec![(name("clusterTest"), name("false"), name("true"))] },
        ),
        ("event.eviction_guard_changed", Event::EvictionGuardChanged { active: true }),
    ]);
}

fn world() -> World {
    let mut w = World { term: 3, next: 40, ..World::default() };
    w.entry(vec![
        Change::RegisterBroker(Box::new(whole())),
        Reg::new("c", "b", 1, "s").topics(&[("t1", 4), ("t2", 8)]).acting(true).change(),
        Change::PutKv(PutKv { namespace: "n".into(), key: "k".into(), value: None }),
        Change::UpdateSettings(UpdateSettings { properties: vec![("clusterTest".into(), "true".into())] }),
        Change::DeleteTopic(DeleteTopic { topic: "t2".into(), cluster: None }),
    ]);
    w
}

/// Decompresses a chunk. Tests compare the result because lz4's output may vary between versions.
pub(in crate::route_info) fn plain(chunk: &[u8]) -> Vec<u8> {
    let (head, packed) = chunk.split_first_chunk::<5>().unwrap();
    let length = u32::from_le_bytes(head[1..].try_into().unwrap());
    lz4_flex::block::decompress(packed, length as usize).unwrap()
}

#[test]
fn snapshot_matches_golden() {
    assert_snapshot("snapshot.chunk", &world().table);
}

#[test]
fn snapshot_of_version_7_matches_golden() {
    let mut w = world();
    w.run(Change::RaiseClusterVersion(ClusterVersion::SEVENTH));
    w.reg(Reg::new("c", "a", 0, "a").topics(&[("t1", 8), ("t3", 4)]));
    assert_snapshot("snapshot.chunk.7", &w.table);
}

pub(super) fn assert_snapshot(name: &str, table: &RouteInfo) {
    let chunk = table.chunks().next().unwrap().unwrap();
    let stored = unhex(golden(name));
    assert!(!stored.is_empty(), "{name} {}", hex(&chunk));
    assert_eq!(hex(&plain(&chunk)), hex(&plain(&stored)), "{name} {}", hex(&chunk));
    let mut loader = Loader::new();
    loader.chunk(&stored).unwrap();
    assert_eq!(loader.finish().unwrap().state_hash(), table.state_hash());
}

#[test]
fn state_hash_matches_golden() {
    let hash = world().table.state_hash();
    assert_eq!(format!("{hash}"), golden("state_hash.shown"), "state_hash.shown {hash}");
    compare::<StateHash>(vec![("state_hash", hash)]);
}
