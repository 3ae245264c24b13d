//! Tests for the growth limits, which the leader enforces and apply ignores.

use super::world::{Reg, TWO, World, queues};
use crate::Change;
use crate::command::{DeleteKv, PutKv, RegisterTopic};
use crate::limits::{BROKERS_MAX, KV_NAMESPACE_BYTES_MAX, KV_NAMESPACES_MAX, json_bytes_max};
use crate::outcome::Outcome;
use crate::route_info::RouteInfo;
use imbl::OrdMap;
use std::sync::Arc;

fn put(key: &str, bytes: usize) -> Change {
    let value = Some("v".repeat(bytes).into());
    Change::PutKv(PutKv { namespace: "n".into(), key: key.into(), value })
}

#[test]
fn kv_namespace_grows_to_its_limit_and_can_always_shrink() {
    let mut w = World::default();
    w.run(put("k1", 1 << 20));
    let left =
        KV_NAMESPACE_BYTES_MAX - w.table.kv_namespace_bytes("n") - json_bytes_max("k2") - json_bytes_max("");
    assert_eq!(w.table.check_growth(&put("k2", left), 0, usize::MAX), Ok(()));
    assert_eq!(w.table.check_growth(&put("k2", left - 7), 7, usize::MAX), Ok(()));
    let refused = w.table.check_growth(&put("k2", left), 1, usize::MAX).unwrap_err();
    let reason = format!("KV namespace n would grow to {} bytes in a reply", KV_NAMESPACE_BYTES_MAX + 1);
    assert!(refused.contains(&reason), "{refused}");
    assert!(w.table.check_growth(&put("k2", left + 1), 0, usize::MAX).is_err());

    // A log written without the limit may exceed it. It is applied in full, and the namespace can still
    // shrink.
    for key in ["k2", "k3"] {
        assert_eq!(w.run(put(key, 9 << 20)), Outcome::Done { changed: true });
    }
    assert!(w.table.check_growth(&put("k4", 1), 0, usize::MAX).is_err());
    assert_eq!(w.table.check_growth(&put("k2", 1), 0, usize::MAX), Ok(()));
    for key in ["k1", "k2", "k3"] {
        w.run(Change::DeleteKv(DeleteKv { namespace: "n".into(), key: key.into() }));
    }
    assert_eq!(w.table.kv_namespace_bytes("n"), 0);
}

#[test]
fn broker_names_and_brokers_per_name_are_limited() {
    let mut w = World::default();
    w.reg(Reg::new("c", "b", 0, "a0"));
    let new_name = Reg::new("c", "new", 0, "x").change();
    let (new_broker, known_broker) =
        (Reg::new("c", "b", -1, "new").change(), Reg::new("c", "b", 0, "a0").version(2).change());
    // Fill the table directly, because registering this many brokers takes minutes.
    let mut full = w.table.clone();
    let group = full.groups.get("b").unwrap().clone();
    let mut many = group.clone();
    many.brokers = (0..BROKERS_MAX as i64).map(|id| (id, format!("a{id}").into())).collect::<Arc<[_]>>();
    full.groups.insert("b".into(), many);
    assert_eq!(full.check_growth(&new_name, 0, usize::MAX), Ok(()));
    assert_eq!(full.check_growth(&known_broker, 0, usize::MAX), Ok(()));
    assert!(
        full.check_growth(&new_broker, 0, usize::MAX)
            .unwrap_err()
            .starts_with("broker name b has 32768 brokers")
    );
    let mut full = w.table.clone();
    for number in 1..BROKERS_MAX {
        full.groups.insert(format!("b{number}").into(), group.clone());
    }
    assert!(
        full.check_growth(&new_name, 0, usize::MAX).unwrap_err().starts_with("there are 32768 broker names")
    );
    assert_eq!(full.check_growth(&new_broker, 0, usize::MAX), Ok(()));
}

#[test]
fn full_tables_can_only_shrink() {
    let mut w = World::default();
    let registered = |topics| Reg::new("c", "b", 0, "a0").topics(topics).version(2);
    w.reg(registered(TWO));
    w.run(put("k", 100));
    let full = w.table.state_bytes();
    let check = |table: &RouteInfo, change: &Change| table.check_growth(change, 0, full);
    let register_topic = |topic: &str| {
        Change::RegisterTopic(RegisterTopic { topic: topic.into(), queues: vec![("b".into(), queues(4))] })
    };
    let more = [("t1", 4), ("t2", 8), ("t3", 4)];
    for grows in [
        Reg::new("c", "b", 1, "a1").change(),
        registered(&more).change(),
        registered(TWO).filters(&["f"]).change(),
        registered(TWO).static_info("t1", "b", 1).change(),
        register_topic("t3"),
        put("k", 101),
    ] {
        let refused = check(&w.table, &grows).unwrap_err();
        assert!(refused.contains(&format!("at most {full} are allowed (stateBytesMax)")), "{refused}");
        assert_eq!(w.table.check_growth(&grows, 0, full + 1), Ok(()));
    }
    for keeps in [registered(&[("t1", 5), ("t2", 5)]).change(), register_topic("t1"), put("k", 99)] {
        assert_eq!(check(&w.table, &keeps), Ok(()));
    }
    assert!(w.table.check_growth(&registered(&[("t1", 5)]).change(), 0, full / 2).is_err());
    w.delete("t2", None);
    assert_eq!(check(&w.table, &registered(&more).change()), Ok(()));
    w.unreg("c", "b", "a0");
    w.run(Change::DeleteKv(DeleteKv { namespace: "n".into(), key: "k".into() }));
    assert_eq!(w.table.state_bytes(), 0);
}

#[test]
fn kv_namespaces_are_limited() {
    let mut w = World::default();
    w.run(put("k", 1));
    let mut full = w.table.clone();
    for n in 1..KV_NAMESPACES_MAX {
        full.kv.insert(format!("n{n}").into(), OrdMap::unit(crate::command::Name::from("k"), None));
    }
    let put_in = |namespace: &str| {
        Change::PutKv(PutKv { namespace: namespace.into(), key: "new".into(), value: Some("v".into()) })
    };
    assert_eq!(full.check_growth(&put_in("n7"), 0, usize::MAX), Ok(()));
    assert!(
        full.check_growth(&put_in("new"), 0, usize::MAX)
            .unwrap_err()
            .starts_with("there are 1024 KV namespaces")
    );
    full.kv.insert("n7".into(), OrdMap::new());
    assert_eq!(full.check_growth(&put_in("new"), 0, usize::MAX), Ok(()));
    for n in 0..3 * KV_NAMESPACES_MAX {
        full.kv.insert(format!("emptied{n}").into(), OrdMap::new());
    }
    assert!(full.check_growth(&put_in("new"), 0, usize::MAX).unwrap_err().contains("reuse"));
    assert_eq!(full.check_growth(&put_in("n7"), 0, usize::MAX), Ok(()));
}

#[test]
fn existing_rows_cannot_grow_when_tables_are_full() {
    let mut w = World::default();
    let registered = |filter| Reg::new("c", "b", 0, "a0").filters(&[filter]).static_info("t1", "b", 1);
    w.reg(registered("f"));
    let fits = |change: &Change| w.table.check_growth(change, 0, w.table.state_bytes()).is_ok();
    assert!(fits(&registered("g").change()) && !fits(&registered("longer").change()));
    let Change::RegisterBroker(mut larger) = registered("f").change() else { panic!() };
    larger.static_infos[0].1.current_ids = Some((0..100).map(|id| (id, id)).collect());
    assert!(!fits(&Change::RegisterBroker(larger)));
}
