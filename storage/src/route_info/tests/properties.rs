//! Properties that must hold after any sequence of commands.

use super::hostile::{TOPICS, change, resolve};
use super::world::{Reg, TWO, World, applied, bytes, key};
use crate::command::Name;
use crate::outcome::{Event, Outcome};
use crate::route_info::{BrokerKey, Prepared, RouteInfo};
use crate::testing::snapshots::reloaded;
use crate::{At, Change, Command, LogId, Position};
use proptest::collection::vec;
use proptest::prelude::*;

/// Applies one command as an entry in term 1.
fn entry(table: &mut RouteInfo, index: u64, command: &Command) -> (Outcome, Vec<Event>) {
    let mut applied = table.apply_entry(LogId { term: 1, index }, std::slice::from_ref(command));
    (applied.outcomes.remove(0), applied.events)
}

/// Formats everything that can appear in this topic's route.
fn view(table: &RouteInfo, topic: &str) -> String {
    let Some(found) = table.topic_row(topic) else { return String::new() };
    let mut view = format!("{:?} {:?}", found.to_topic().queues, table.static_topic(topic));
    for (name, _) in found.queues() {
        let group = table.group(name).unwrap();
        view += &format!("{name} {} {:?} {} ", group.cluster, group.zone, group.acting_master);
        for (id, address) in group.brokers.iter() {
            let key = BrokerKey { cluster: group.cluster.clone(), address: address.clone() };
            view += &format!("{id} {address} {:?} ", table.filter_servers(&key));
        }
    }
    let settings = table.settings();
    let order = table.kv(crate::route_info::ORDER_TOPIC_CONFIG, topic);
    view + &format!("{order:?} {} {}", settings.order_message_enable, settings.support_acting_master)
}

fn saved(table: &RouteInfo) -> Vec<Vec<u8>> {
    table.chunks().map(Result::unwrap).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::default())]

    /// The invariants hold, rejected and no-op commands leave the state byte-identical, and `prepare`
    /// predicts the result of apply.
    #[test]
    fn any_history_keeps_invariants_and_matches_prepare(changes in vec(change(), 1..40)) {
        let mut table = RouteInfo::default();
        for (index, change) in (1..).zip(changes) {
            let command = resolve(&table, change);
            let before = bytes(&table);
            let prepared = table.prepare(command.clone());
            let at = At { term: 1, index, number: 0 };
            let decided_in_another_term = matches!(&command.change,
                Change::RemoveBrokers(r) if r.decided_in_term.is_some_and(|term| term != 1));
            match &prepared {
                Prepared::Done(outcome) => {
                    let (after, actual, events) = applied(&table, at, &command);
                    prop_assert_eq!(outcome, &actual);
                    prop_assert_eq!(bytes(&after), before.clone());
                    prop_assert!(events.is_empty() || outcome.is_refusal());
                }
                Prepared::Propose(prepared) | Prepared::Completed(prepared) => {
                    let (after, outcome, events) = applied(&table, at, prepared);
                    prop_assert!(!outcome.is_refusal());
                    if !decided_in_another_term {
                        prop_assert_ne!(bytes(&after), before.clone(), "{:?}", prepared);
                        prop_assert!(!events.is_empty() || matches!(prepared.change, Change::RaiseClusterVersion(_)));
                    }
                    for (key, _) in after.live_brokers().filter(|(_, live)| live.incarnation == at.position()) {
                        let names_it = |e: &Event| matches!(e, Event::BrokerRegistered { address, .. } if *address == key.address);
                        prop_assert!(events.iter().any(names_it), "the lease would keep the old incarnation");
                    }
                }
            }
            let (outcome, _) = entry(&mut table, index, &command);
            if let Err(broken) = table.check_invariants() {
                prop_assert!(false, "{} after {:?} ({:?})", broken, command, outcome);
            }
            if outcome.is_refusal() || outcome == (Outcome::Done { changed: false }) {
                prop_assert_eq!(bytes(&table), before);
            }
        }
    }

    /// From version 8, a broker name is in exactly the clusters of its live brokers.
    #[test]
    fn clusters_follow_the_live_brokers(changes in vec(change(), 1..40), upgrade in 0usize..40) {
        let (mut table, mut changes) = (RouteInfo::default(), changes);
        changes.insert(upgrade % changes.len(), Change::RaiseClusterVersion(crate::ClusterVersion::EIGHTH));
        for (index, change) in (1..).zip(changes) {
            let command = resolve(&table, change);
            entry(&mut table, index, &command);
            let listed = table.clusters().flat_map(|(cluster, names)| names.iter().map(move |name| (cluster, name)));
            let live: std::collections::BTreeSet<_> = table.live_brokers().map(|(key, live)| (&key.cluster, &live.broker)).collect();
            prop_assert!(!table.clears_stale_entries() || listed.eq(live), "after {:?}", command);
        }
    }

    /// The same log produces the same bytes and hash, even if a node resumes from a snapshot.
    #[test]
    fn same_log_same_bytes(changes in vec(change(), 1..40), cut in 0usize..40) {
        let (mut one, mut two) = (RouteInfo::default(), RouteInfo::default());
        for (step, change) in changes.into_iter().enumerate() {
            if step == cut {
                two = reloaded(&two);
            }
            let command = resolve(&one, change);
            let index = step as u64 + 1;
            prop_assert_eq!(entry(&mut one, index, &command), entry(&mut two, index, &command));
        }
        prop_assert_eq!(one.state_hash(), two.state_hash());
        prop_assert_eq!(saved(&one), saved(&two));
        prop_assert_eq!(saved(&reloaded(&one)), saved(&one));
    }

    /// Every change that is visible in a route also changes one of the versions that the route is cached
    /// under.
    #[test]
    fn route_changes_advance_versions(changes in vec(change(), 1..40)) {
        let mut table = RouteInfo::default();
        for (index, change) in (1..).zip(changes) {
            let command = resolve(&table, change);
            let before = table.clone();
            entry(&mut table, index, &command);
            let versions = |t: &RouteInfo, topic: &str| -> Option<(Position, Position)> {
                Some((t.topic_row(topic)?.version, t.brokers_version()))
            };
            for topic in TOPICS {
                if view(&before, topic) != view(&table, topic) {
                    prop_assert_ne!(versions(&before, topic), versions(&table, topic), "{:?}", command);
                }
            }
            for (name, _) in before.groups() {
                let moved = before.group_version(name) != table.group_version(name);
                let touched = format!("{:?}", before.group(name)) != format!("{:?}", table.group(name))
                    || topics_on(&before, name) != topics_on(&table, name);
                prop_assert!(moved || !touched, "{} {:?}", name, command);
            }
        }
    }
}

fn topics_on(table: &RouteInfo, broker: &Name) -> String {
    let topics = table.topic_rows().filter_map(|topic| Some((topic.name, topic.queue(broker)?)));
    format!("{:?}", topics.collect::<Vec<_>>())
}

#[test]
fn changing_one_topic_leaves_other_routes_valid() {
    let mut w = World::default();
    w.reg(Reg::new("c", "b", 0, "a").topics(TWO));
    w.reg(Reg::new("c", "b2", 0, "a2").topics(TWO));
    let before = w.table.clone();
    w.reg(Reg::new("c", "b", 0, "a").topics(&[("t1", 5), ("t2", 8)]).version(2));
    assert_eq!(w.table.brokers_version(), before.brokers_version());
    assert_eq!(w.table.topic_row("t2").unwrap().version, before.topic_row("t2").unwrap().version);
    assert_ne!(w.table.topic_row("t1").unwrap().version, before.topic_row("t1").unwrap().version);
    assert_eq!(w.table.group_version("b2"), before.group_version("b2"));
    let before = w.table.clone();
    w.set("waitSecondsForService", "46");
    assert_eq!(w.table.brokers_version(), before.brokers_version());
    assert_eq!(w.table.group_version("b"), before.group_version("b"));
    w.set("deleteTopicWithBrokerRegistration", "true");
    assert_ne!(w.table.group_version("b"), before.group_version("b"));
    assert_ne!(w.table.group_version("unknown"), before.group_version("unknown"));
    assert_eq!(w.table.brokers_version(), before.brokers_version());
}

#[test]
fn long_names_are_shared() {
    let [b, b2, t] = ["b", "b2", "t"].map(|name| format!("{name}-is-too-long-to-be-stored-inline"));
    let mut w = World::default();
    let topics = [(&*t, 4), ("u", 8)];
    w.reg(Reg::new("c", &b, 0, "a").topics(&topics));
    w.reg(Reg::new("c", &b2, 0, "a2").topics(&topics));
    w.reg(Reg::new("c", &b, 1, "s").topics(&topics).acting(true));
    for table in [w.table.clone(), reloaded(&w.table)] {
        let (group, _) = table.groups().next().unwrap();
        let topic = table.topic_rows().next().unwrap();
        let same = |a: &Name, b: &Name| a.as_ptr() == b.as_ptr();
        assert!(same(group, &topic.queues().next().unwrap().0));
        assert!(same(group, &table.live(&key("c", "a")).unwrap().broker));
        assert!(same(group, table.clusters().next().unwrap().1.get_min().unwrap()));
        for name in [&b, &b2] {
            assert!(same(topic.name, table.topics_of([&name.into()])[0]));
        }
    }
}

#[test]
fn hash_identifies_the_differing_tables() {
    let mut one = World::default();
    one.reg(Reg::new("c", "b", 0, "a").topics(TWO));
    let (empty, full) = (RouteInfo::default().state_hash(), one.table.state_hash());
    assert_eq!(full.differing(&full), Vec::<&str>::new());
    let all = ["topics", "groups", "clusters", "live", "audit", "versions"];
    assert_eq!(full.differing(&empty), all);
    let mut two = one.clone();
    two.set("clusterTest", "true");
    assert_eq!(two.table.state_hash().differing(&full), ["settings", "audit"]);
    assert!(full.to_string().starts_with("1:") && full.to_string().len() == 34);
    // A no-op entry advances the revision but does not change the hash.
    one.entry(vec![]);
    assert_eq!(one.table.state_hash(), full);
}
