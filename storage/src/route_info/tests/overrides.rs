//! Drains and address views.

use super::golden::compare;
use super::world::{Reg, World, command, queues, removal};
use crate::command::{Cause, ClusterEvent};
use crate::outcome::{Event, RegistrationSummary};
use crate::overrides::{AddressView, Network, SetAddressView, SetDrain, VIEWS_MAX};
use crate::route_info::{Loader, RouteInfo};
use crate::{Change, ClusterVersion, Outcome, Position};

pub(super) fn at_version_6() -> World {
    let mut w = World::default();
    w.run(Change::RaiseClusterVersion(ClusterVersion::SIXTH));
    w
}

pub(super) fn reloaded(table: &RouteInfo) -> RouteInfo {
    let mut loader = Loader::new();
    table.chunks().for_each(|chunk| loader.chunk(&chunk.unwrap()).unwrap());
    loader.finish().unwrap()
}

pub(super) fn drain(broker: &str, drained: bool) -> Change {
    Change::SetDrain(SetDrain { broker: broker.into(), drained })
}

fn view(name: &str, address: &str, prefix: u8) -> Change {
    let networks = vec![Network { address: address.parse().unwrap(), prefix }];
    let view = AddressView { networks, addresses: [("a:1".into(), "x:2".into())].into() };
    Change::SetAddressView(Box::new(SetAddressView { name: name.into(), view: Some(view) }))
}

#[test]
fn drain_outlasts_registrations_removals_and_snapshots() {
    let mut w = at_version_6();
    let broker = |version| Reg::new("c", "b", 0, "a:1").topics(&[("t", 4), ("u", 4)]).version(version);
    w.reg(broker(1));
    let (version, hash) = (w.table.brokers_version(), w.table.state_hash());
    assert_eq!(w.run(drain("b", true)), Outcome::Done { changed: true });
    assert!(w.table.brokers_version() > version, "cached routes must be checked again");
    assert!(w.table.state_hash().differing(&hash).contains(&"overrides"));
    assert_eq!(w.run(drain("b", true)), Outcome::Done { changed: false });
    w.reg(broker(2));
    w.write_permission("b", true);
    w.unreg("c", "b", "a:1");
    w.reg(broker(3));
    w.table = reloaded(&w.table);
    assert_eq!(w.route("t"), "b:4/6", "the registered queues are untouched");
    assert_eq!(
        [w.table.served_queues("b", queues(4)).perm, w.table.served_queues("c", queues(4)).perm],
        [4, 6]
    );
    w.run(drain("b", false));
    assert_eq!(w.table.served_queues("b", queues(4)).perm, 6);
}

#[test]
fn most_specific_view_applies() {
    let mut w = at_version_6();
    w.entry(vec![view("all", "0.0.0.0", 0), view("office", "10.1.0.0", 16), view("ten", "10.0.0.0", 8)]);
    let table = reloaded(&w.table);
    let name = |client: &str| table.address_view_for(client.parse().unwrap()).map(|(name, _)| name.as_str());
    let names = ["10.1.2.3", "10.2.2.3", "11.0.0.1", "::1"].map(name);
    assert_eq!(names, [Some("office"), Some("ten"), Some("all"), None]);
}

#[test]
fn views_can_be_replaced_but_not_added_at_the_limit() {
    let mut w = at_version_6();
    w.entry((0..VIEWS_MAX).map(|number| view(&number.to_string(), "10.0.0.0", 8)).collect());
    assert!(w.table.check_growth(&view("new", "::", 0), 0, usize::MAX).is_err());
    assert_eq!(w.table.check_growth(&view("0", "::", 0), 0, usize::MAX), Ok(()));
}

#[test]
fn version_6_values_match_golden_and_need_version_6() {
    let cluster = |event| Change::ClusterAction(Box::new(event));
    let removed = |cause| removal("c", "b", "a", Some(Position { index: 3, number: 0 }), cause, None);
    let changes = vec![
        ("set_drain", drain("b", true)),
        ("set_view.v4", view("v", "10.0.0.0", 8)),
        ("set_view.v6", view("v", "fd00::", 8)),
        ("remove_brokers.evicted", removed(Cause::Evicted)),
        ("remove_brokers.released", removed(Cause::Released)),
        ("cluster_event.leader", cluster(ClusterEvent::LeaderElected { node: 2, term: 7 })),
        (
            "cluster_event.members",
            cluster(ClusterEvent::MembersChanged { voters: vec![1], learners: vec![2] }),
        ),
        ("cluster_event.drained", cluster(ClusterEvent::NodeDrained { node: 2, drained: true })),
        ("cluster_event.restored", cluster(ClusterEvent::Restored { revision: 9 })),
    ];
    assert!(changes.iter().all(|(_, change)| change.needs_version() == ClusterVersion::SIXTH));
    compare(changes.into_iter().map(|(name, change)| (name, command(change))).collect());
    let summary = RegistrationSummary {
        cluster: "c".into(),
        broker: "b".into(),
        id: 1,
        address: "a".into(),
        joined: true,
        topics_new: 2,
        topics_changed: 3,
        topics_gone: 4,
        examples: vec!["t".into()],
    };
    compare(vec![
        ("event.drain_changed", Event::DrainChanged { broker: "b".into(), drained: true }),
        ("event.view_changed", Event::ViewChanged { name: "v".into(), size: Some((1, 2)) }),
        ("event.cluster", Event::Cluster(Box::new(ClusterEvent::Restored { revision: 9 }))),
        ("event.registration", Event::Registration(Box::new(summary))),
    ]);
}
