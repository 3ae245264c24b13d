use super::*;
use crate::namesrv::handlers::route::route;
use crate::namesrv::handlers::{ClusterInfoCache, View};
use crate::remoting::protocol::{GetRoute, body};
use proptest::prelude::*;
use storage::LogId;
use storage::command::{
    Basis, Cause, Change, ClusterEvent, Command, DataVersion, DeleteTopic, Origin, PutKv, QueueConfig,
    Registration, Removal, RemoveBrokers, SetWritePermission, StaticTopicInfo, Suspension, SuspensionCause,
    TopicConfig, UpdateSettings,
};
use storage::overrides::{AddressView, SetAddressView, SetDrain};
use storage::route_info::Prepared;
use storage::testing::snapshots::reloaded;

const TOPICS: [&str; 4] = ["t0", "t1", "t2", "rmq_sys_SYNC_BROKER_MEMBER_b0"];

fn ask(topic: &str, style: JsonStyle) -> GetRoute<'_> {
    GetRoute { topic: Some(topic), style, zone: None }
}

fn register(broker: u8, id: i64, topics: u8, queues: i32, counter: i64) -> Change {
    let topics =
        TOPICS.iter().zip(0..).filter(|(_, n)| topics & (1 << n) != 0).map(|(topic, _)| TopicConfig {
            topic: (*topic).into(),
            queues: QueueConfig { read: queues, write: queues, perm: 6, sys_flag: 0 },
        });
    Change::RegisterBroker(Box::new(Registration {
        cluster: "c".into(),
        broker: format!("b{broker}").into(),
        id,
        address: format!("10.0.{broker}.{id}:10911").into(),
        ha_address: None,
        zone: [None, Some("East"), Some("west"), Some("west")][counter as usize].map(Into::into),
        acting_master: Some(broker == 0),
        heartbeat_timeout_ms: None,
        data_version: DataVersion { state_version: 0, timestamp: 0, counter },
        filter_servers: (counter % 2 == 0).then(|| vec![format!("10.0.{broker}.{id}:{counter}").into()]),
        topics: topics.collect(),
        basis: Basis::Whole,
        static_infos: Vec::new(),
    }))
}

fn in_other_cluster(mut change: Change) -> Change {
    if let Change::RegisterBroker(registration) = &mut change {
        registration.cluster = "other".into();
    }
    change
}

fn unregister(broker: u8, id: i64) -> Change {
    let removal = Removal {
        cluster: "c".into(),
        broker: format!("b{broker}").into(),
        address: format!("10.0.{broker}.{id}:10911").into(),
        incarnation: None,
        cause: Cause::Asked,
    };
    Change::RemoveBrokers(RemoveBrokers { brokers: vec![removal], decided_in_term: None })
}

/// Maps the master of one group, or deletes the view.
fn set_view(name: &str, broker: Option<u8>) -> Change {
    let view = broker.map(|broker| AddressView {
        networks: Vec::new(),
        addresses: [(format!("10.0.{broker}.0").into(), name.into())].into(),
    });
    Change::SetAddressView(Box::new(SetAddressView { name: name.into(), view }))
}

fn drain(broker: u8, drained: bool) -> Change {
    Change::SetDrain(SetDrain { broker: format!("b{broker}").into(), drained })
}

/// [`apply`] fills in the incarnation.
fn suspend(broker: u8, is_frozen: bool) -> Change {
    let cause = if is_frozen { SuspensionCause::Frozen } else { SuspensionCause::Woken };
    let (broker, address) = (format!("b{broker}").into(), format!("10.0.{broker}.0:10911").into());
    let suspension =
        Suspension { broker, address, incarnation: Position::default(), decided_in_term: None, cause };
    ClusterEvent::Suspension(suspension).into_change()
}

/// Returns a topic's route for every kind of client.
fn all_routes(cache: &RouteCache, table: &RouteInfo, topic: &str) -> Vec<Option<Bytes>> {
    let views =
        table.address_views().zip(0..).map(|((_, addresses), number)| Some(View { number, addresses }));
    let mut routes = Vec::new();
    for view in views.chain([None]) {
        routes.push(cache.route(table, &ask(topic, JsonStyle::Old), view));
        for zone in [None, Some("east"), Some("WEST")] {
            routes.push(cache.route(table, &GetRoute { zone, ..ask(topic, JsonStyle::Standard) }, view));
        }
    }
    routes
}

fn change() -> impl Strategy<Value = Change> {
    let broker = 0u8..3;
    let flag =
        prop_oneof![Just("orderMessageEnable"), Just("supportActingMaster"), Just("divertFromFrozenMasters")];
    prop_oneof![
        6 => (broker.clone(), 0i64..2, any::<u8>(), 1i32..4, 0i64..4)
            .prop_map(|(broker, id, topics, queues, counter)| register(broker, id, topics, queues, counter)),
        2 => (broker.clone(), 0i64..2).prop_map(|(broker, id)| unregister(broker, id)),
        1 => (broker.clone(), 0i64..2).prop_map(|(broker, id)| in_other_cluster(register(broker, id, 3, 1, 0))),
        2 => ("[xy]", prop::option::of(broker.clone())).prop_map(|(name, broker)| set_view(&name, broker)),
        4 => (broker.clone(), prop::bool::weighted(0.7)).prop_map(|(broker, is_frozen)| suspend(broker, is_frozen)),
        1 => (broker.clone(), any::<bool>()).prop_map(|(broker, drained)| drain(broker, drained)),
        1 => (0usize..4).prop_map(|n| Change::DeleteTopic(DeleteTopic { topic: TOPICS[n].into(), cluster: None })),
        1 => (broker, any::<bool>()).prop_map(|(broker, writable)| Change::SetWritePermission(SetWritePermission {
            broker: format!("b{broker}").into(),
            writable,
        })),
        1 => (0usize..4, 0u8..3).prop_map(|(n, value)| Change::PutKv(PutKv {
            namespace: "ORDER_TOPIC_CONFIG".into(),
            key: TOPICS[n].into(),
            value: Some(format!("b{value}:4").into()),
        })),
        1 => (flag, any::<bool>()).prop_map(|(key, on)| Change::UpdateSettings(UpdateSettings {
            properties: vec![(key.into(), on.to_string().into())],
        })),
    ]
}

fn apply(table: &mut RouteInfo, index: u64, mut change: Change) {
    if let Change::ClusterAction(event) = &mut change
        && let ClusterEvent::Suspension(asked) = &mut **event
        && let Some(live) = table.registered_at(&asked.broker, &asked.address)
    {
        asked.incarnation = live.incarnation;
    }
    let command = match table.prepare(Command { origin: Origin::default(), change }) {
        Prepared::Propose(command) | Prepared::Completed(command) => command,
        Prepared::Done(_) => return,
    };
    table.apply_entry(LogId { term: 1, index }, &[command]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Holds after any history, and for any cache size.
    #[test]
    fn cached_body_equals_a_freshly_encoded_one(
        changes in prop::collection::vec(change(), 1..40),
        bytes_max in prop_oneof![Just(0), Just(3_000), Just(1 << 20)],
    ) {
        let (cache, cluster_info) = (RouteCache::new(bytes_max), ClusterInfoCache::new(bytes_max));
        let mut table = table_with_views();
        let mut versions = Vec::new();
        for (index, change) in (5..).zip(changes) {
            apply(&mut table, index, change);
            versions.push(table.clone());
            // A slow reader may still use older tables, and a snapshot assigns other ids.
            for table in [&table, &versions[versions.len() / 2], &reloaded(&table), &table] {
                for topic in TOPICS {
                    let fresh = all_routes(&RouteCache::new(0), table, topic);
                    prop_assert_eq!(all_routes(&cache, table, topic), fresh, "{}, command {}", topic, index);
                }
                let views = table.address_views().zip(0..).map(|((_, addresses), number)| View { number, addresses });
                for view in views.map(Some).chain([None]) {
                    let fresh = body::cluster_info(table, view.map(|view| view.addresses));
                    prop_assert_eq!(cluster_info.get(table, view), fresh, "command {}", index);
                }
            }
            prop_assert!(cache.bytes() <= bytes_max);
        }
    }
}

fn cached(cache: &RouteCache, table: &RouteInfo, topic: &str, style: JsonStyle) -> Option<Bytes> {
    cache.route(table, &ask(topic, style), None)
}

fn table_with_a_route() -> RouteInfo {
    let mut table = RouteInfo::default();
    apply(&mut table, 1, register(0, 0, 0b1111, 4, 1));
    table
}

#[test]
fn unrelated_changes_invalidate_nothing() {
    let cache = RouteCache::new(1 << 20);
    let mut table = table_with_a_route();
    let look_up = |table: &RouteInfo| cached(&cache, table, "t0", JsonStyle::Standard).unwrap();
    look_up(&table);
    apply(&mut table, 2, register(0, 0, 0b1111, 4, 1));
    look_up(&table);
    let kv = PutKv { namespace: "n".into(), key: "k".into(), value: None };
    apply(&mut table, 3, Change::PutKv(kv));
    look_up(&table);
    assert_eq!((cache.hits.get(), cache.misses.get()), (2, 1));
}

#[test]
fn cluster_info_is_encoded_again_only_when_a_broker_changes() {
    let (cache, mut table) = (ClusterInfoCache::new(1 << 20), RouteInfo::default());
    apply(&mut table, 1, register(0, 0, 0b011, 4, 0));
    let first = cache.get(&table, None);
    apply(&mut table, 2, register(0, 0, 0b111, 4, 0));
    assert_eq!(cache.get(&table, None).as_ptr(), first.as_ptr());
    apply(&mut table, 3, register(1, 0, 0b111, 4, 0));
    assert_eq!(cache.cached(&table, None), None);
}

#[test]
fn unknown_topic_is_not_cached() {
    let cache = RouteCache::new(1 << 20);
    let table = table_with_a_route();
    assert_eq!(cached(&cache, &table, "none", JsonStyle::Old), None);
    assert_eq!(cache.bytes(), 0);
}

#[test]
fn a_broker_that_joins_or_leaves_invalidates_only_its_own_topics() {
    let cache = RouteCache::new(1 << 20);
    let mut table = table_with_a_route();
    let look_up = |table: &RouteInfo, topic| cached(&cache, table, topic, JsonStyle::Old).unwrap();
    look_up(&table, "t0");
    let stored = look_up(&table, "t0");
    for (index, change) in (2..).zip([register(1, 0, 0b0110, 4, 1), unregister(1, 0)]) {
        let before = look_up(&table, "t1");
        apply(&mut table, index, change);
        let misses = cache.misses.get();
        assert_eq!(look_up(&table, "t0").as_ptr(), stored.as_ptr());
        assert_eq!(cache.misses.get(), misses);
        assert_ne!(look_up(&table, "t1"), before);
    }
}

#[test]
fn topics_with_the_same_queues_share_one_body() {
    let cache = RouteCache::new(1 << 20);
    let table = table_with_a_route();
    let [_, second, third] =
        ["t0", "t1", "t2"].map(|topic| cached(&cache, &table, topic, JsonStyle::Old).unwrap());
    assert_eq!(second.as_ptr(), third.as_ptr());
    assert_eq!((cache.hits.get(), cache.misses.get()), (2, 1));
}

#[test]
fn a_changed_fragment_counts_as_a_miss() {
    let cache = RouteCache::new(1 << 20);
    let mut table = table_with_a_route();
    for _ in 0..2 {
        cached(&cache, &table, "t0", JsonStyle::Old);
    }
    apply(&mut table, 2, register(0, 1, 0b1111, 4, 1));
    cached(&cache, &table, "t0", JsonStyle::Old);
    assert_eq!((cache.hits.get(), cache.misses.get()), (1, 2));
}

#[test]
fn a_busy_cache_falls_back_to_encoding() {
    let cache = RouteCache::new(1 << 20);
    let table = table_with_a_route();
    let _held = cache.shards.each_ref().map(Mutex::lock);
    assert_eq!(cached(&cache, &table, "t0", JsonStyle::Old), route(&table, &ask("t0", JsonStyle::Old), None));
}

fn table_with_views() -> RouteInfo {
    let mut table = table_with_a_route();
    let raise = Change::RaiseClusterVersion(storage::ClusterVersion::KNOWN);
    for (index, change) in (2..).zip([raise, set_view("x", Some(0)), set_view("y", Some(0))]) {
        apply(&mut table, index, change);
    }
    assert_eq!(table.address_views().len(), 2);
    table
}

#[test]
fn views_and_zones_are_served_from_the_cache() {
    let (cache, table) = (RouteCache::new(1 << 20), table_with_views());
    let routes = all_routes(&cache, &table, "t0");
    let hits = cache.hits.get();
    assert_eq!(all_routes(&cache, &table, "t0"), routes);
    assert_eq!(cache.hits.get() - hits, routes.len() as u64);
}

#[test]
fn invented_zones_displace_no_fragment() {
    let (cache, table) = (RouteCache::new(3_000), table_with_a_route());
    for length in 2..400 {
        let zone = "z".repeat(length / 2 * 20);
        cache.route(&table, &GetRoute { zone: Some(&zone), ..ask("t0", JsonStyle::Old) }, None).unwrap();
    }
    assert_eq!(cache.misses.get(), 1);
}

fn divert(is_on: bool) -> Change {
    let properties = vec![("divertFromFrozenMasters".into(), is_on.to_string().into())];
    Change::UpdateSettings(UpdateSettings { properties })
}

/// Masters `b0` in the east and `b1` in the west, with diversion switched on, after `changes`.
fn two_masters(changes: impl IntoIterator<Item = Change>) -> RouteInfo {
    let mut table = table_with_views();
    for (index, change) in (5..).zip([divert(true), register(1, 0, 0b0011, 4, 2)].into_iter().chain(changes))
    {
        apply(&mut table, index, change);
    }
    table
}

/// Returns the permissions in a route, which must be the same with and without the cache.
fn permissions(table: &RouteInfo, topic: &str, zone: Option<&str>) -> Vec<i64> {
    let ask = GetRoute { zone, ..ask(topic, JsonStyle::Old) };
    let body = route(table, &ask, None).unwrap();
    assert_eq!(RouteCache::new(1 << 20).route(table, &ask, None).unwrap(), body);
    let text = String::from_utf8_lossy(&body);
    text.split("\"perm\":").skip(1).map(|rest| rest[..1].parse().unwrap()).collect()
}

#[test]
fn suspended_master_is_closed_only_if_the_answer_has_another_writable_queue() {
    let table = two_masters([suspend(0, true)]);
    assert_eq!(permissions(&table, "t0", None), [4, 6]);
    assert_eq!(permissions(&table, "t2", None), [6], "only it has the topic");
    assert_eq!(permissions(&table, "t0", Some("east")), [6], "the other is in another zone");
    let same_zone = two_masters([register(1, 0, 0b0011, 4, 1), suspend(0, true)]);
    assert_eq!(permissions(&same_zone, "t0", Some("east")), [4, 6]);

    let wipe = Change::SetWritePermission(SetWritePermission { broker: "b1".into(), writable: false });
    for (other, changes, expected) in [
        ("is suspended", vec![suspend(1, true)], [6, 6]),
        ("is drained", vec![drain(1, true)], [6, 4]),
        ("is wiped", vec![wipe], [6, 4]),
        ("has no write queue", vec![register(1, 0, 0b0011, 0, 3)], [6, 6]),
        ("has only a slave", vec![register(1, 1, 0b0011, 4, 2), unregister(1, 0)], [6, 6]),
    ] {
        let table = two_masters(changes.into_iter().chain([suspend(0, true)]));
        assert_eq!(permissions(&table, "t0", None), expected, "the other {other}");
    }
    let drained_last_resort = two_masters([suspend(0, true), drain(0, true)]);
    assert_eq!(permissions(&drained_last_resort, "t2", None), [4]);
}

#[test]
fn suspension_changes_routes_only_while_the_setting_is_on() {
    let (cache, mut table) = (RouteCache::new(1 << 20), two_masters([divert(false)]));
    let before = all_routes(&cache, &table, "t0");
    for (index, (change, is_diverted)) in
        (10..).zip([(suspend(0, true), false), (divert(true), true), (divert(false), false)])
    {
        // A route is kept whole from its second lookup on.
        all_routes(&cache, &table, "t0");
        apply(&mut table, index, change);
        assert_eq!(all_routes(&cache, &table, "t0") != before, is_diverted);
        assert_eq!(permissions(&table, "t0", None), if is_diverted { [4, 6] } else { [6, 6] });
        let mut listed = crate::namesrv::suspensions::routed_queues(&table, "t0");
        assert_eq!(listed.any(|(.., is_open)| !is_open), is_diverted);
    }
}

#[test]
fn static_topic_ignores_a_suspension() {
    let Change::RegisterBroker(mut registration) = register(1, 0, 0b0011, 4, 3) else { unreachable!() };
    let info = StaticTopicInfo {
        topic: Some("t0".into()),
        broker: Some("b1".into()),
        total_queues: 8,
        epoch: 1,
        scope: None,
        dirty: false,
        current_ids: None,
    };
    registration.static_infos.push(("t0".into(), info));
    let table = two_masters([Change::RegisterBroker(registration), suspend(0, true)]);
    assert_eq!([permissions(&table, "t0", None), permissions(&table, "t1", None)], [[6, 6], [4, 6]]);
}

#[test]
fn ordered_topic_ignores_a_suspension_for_as_long_as_it_is_declared() {
    let (namespace, key) = (storage::route_info::ORDER_TOPIC_CONFIG, "t0");
    let declare = PutKv { namespace: namespace.into(), key: key.into(), value: Some("b0:4;b1:4".into()) };
    let enable = |on: &str| UpdateSettings { properties: vec![("orderMessageEnable".into(), on.into())] };
    let withdraw = storage::command::DeleteKv { namespace: namespace.into(), key: key.into() };
    let (cache, mut table) = (RouteCache::new(1 << 20), two_masters([]));
    for (index, (change, expected)) in (10..).zip([
        (suspend(0, true), [4, 6]),
        (Change::PutKv(declare), [6, 6]),
        (Change::UpdateSettings(enable("true")), [6, 6]),
        (Change::UpdateSettings(enable("false")), [6, 6]),
        (Change::DeleteKv(withdraw), [4, 6]),
    ]) {
        apply(&mut table, index, change);
        assert_eq!([permissions(&table, "t0", None), permissions(&table, "t1", None)], [expected, [4, 6]]);
        let listed = crate::namesrv::suspensions::routed_queues(&table, "t0");
        assert_eq!(listed.map(|(_, queues, _)| i64::from(queues.perm)).collect::<Vec<_>>(), expected);
        // Both have the same queues, and a route is kept whole from its second lookup on.
        for topic in ["t0", "t0", "t1", "t1", "t0"] {
            assert_eq!(all_routes(&cache, &table, topic), all_routes(&RouteCache::new(0), &table, topic));
        }
    }
}

#[test]
fn routes_after_a_suspension_are_those_before_it() {
    let (cache, mut table) = (RouteCache::new(1 << 20), two_masters([]));
    let mut seen = Vec::new();
    for (index, change) in (10..).zip([suspend(0, true), suspend(0, false), suspend(0, false)]) {
        // A route is kept whole from its second lookup on.
        all_routes(&cache, &table, "t0");
        seen.push(all_routes(&cache, &table, "t0"));
        apply(&mut table, index, change);
    }
    assert!(seen[0] != seen[1] && seen[0] == seen[2]);
}
