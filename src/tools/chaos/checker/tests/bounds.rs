//! The rules that bound an outage, and those about what a read must not return.

use super::*;
use crate::tools::chaos::history::{Freeze, SECOND, Waking};

/// The numbers of violations and of doubts.
fn counts(finding: &Finding) -> (usize, usize) {
    (finding.violated, finding.doubt.iter().count())
}

/// A history of `length` seconds under one leader, with the records that `each` returns for each second.
fn calm(length: u64, each: impl Fn(u64) -> Vec<Record>, more: &[Record]) -> History {
    let leads = |at| Record::Status(Status { role: Role::Leader, ..status(at, true) });
    let seconds = (1..=length).flat_map(|second| [vec![leads(second * 1000)], each(second * 1000)].concat());
    history(seconds.chain(more.iter().cloned()))
}

#[test]
fn write_outage_at_a_healthy_majority_is_never_a_pass() {
    let check = |length, outcome, more: &[Record]| {
        let writes = |at| {
            let registration = Request::Register { broker: broker("a", 0, 1), incremental: false };
            let others =
                [op(at, 1, registration.clone()), op(at, 2, registration), Op { node: 2, ..put(at, "a") }];
            others.into_iter().chain([Op { outcome, ..put(at, "a") }]).map(Record::Op).collect()
        };
        counts(&progress::writes_succeed(&calm(length, writes, more)))
    };
    assert_eq!(check(60, Outcome::Ok, &[]), (0, 0));
    assert_eq!(check(9, Outcome::Failed, &[]), (0, 0));
    assert_eq!(check(15, Outcome::Failed, &[]), (0, 1));
    assert_eq!(check(60, Outcome::TimedOut, &[]), (0, 1));
    assert_eq!(check(60, Outcome::Failed, &[]).0, 1);
    // One of two nodes is no majority.
    assert_eq!(check(60, Outcome::Failed, &[fault(2, Effect::Down, 5_000, 55_000)]), (0, 0));
}

#[test]
fn dead_broker_must_leave_once_the_cluster_is_calm() {
    let (master, dead) = (broker("m", 0, 1), broker("s", 1, 2));
    let check = |stays: u64, more: &[Record]| {
        let both = [&master, &dead];
        let routes = |at| lookup(at, true, at, if at <= stays * 1000 { &both } else { &both[..1] }).into();
        progress::dead_brokers_leave(&calm(50, routes, &[&[event(500, &dead, false)], more].concat()))
    };
    assert_holds(&check(12, &[]));
    assert_eq!([25, 40].map(|stays| counts(&check(stays, &[]))), [(0, 1), (1, 0)]);
    assert_holds(&check(30, &[fault(1, Effect::Paused, 2_000, 15_000)]));
    assert_eq!(check(2, &[event(2_500, &broker("successor", 1, 3), true)]).exercised, 0);
}

#[test]
fn frozen_broker_must_leave_unless_its_connections_were_lost() {
    let check = |stays: u64, more: &[Record]| {
        let shown = (1..=stays).map(|second| second * SECOND).collect();
        let freeze = Record::Freeze(Freeze {
            address: "a".into(),
            started: 0,
            at: SECOND,
            shown,
            left: true,
            waking: None,
        });
        progress::frozen_brokers_leave(&calm(50, |_| vec![], &[&[freeze], more].concat()))
    };
    assert_holds(&check(11, &[]));
    assert_eq!([25, 40].map(|stays| counts(&check(stays, &[]))), [(0, 1), (1, 0)]);
    let after = |effect, start| check(40, &[fault(1, effect, start, start + 100)]).violated;
    assert_eq!(
        [after(Effect::Down, 500), after(Effect::Paused, 500), after(Effect::Down, 38_000)],
        [0, 1, 1]
    );
}

#[test]
fn woken_broker_must_return_even_if_its_connections_were_lost() {
    let check = |stays: u64, more: &[Record]| {
        let missed = (2..=stays).map(|second| second * SECOND).collect();
        let waking = Some(Waking { at: 2 * SECOND, missed, returned: true });
        let freeze =
            Freeze { address: "a".into(), started: 0, at: SECOND, shown: vec![], left: true, waking };
        progress::woken_brokers_return(&calm(50, |_| vec![], &[&[Record::Freeze(freeze)], more].concat()))
    };
    assert_holds(&check(3, &[]));
    assert_eq!([25, 40].map(|stays| counts(&check(stays, &[]))), [(0, 1), (1, 0)]);
    assert_eq!(check(40, &[fault(1, Effect::Down, 500, 600)]).violated, 1);
}

#[test]
fn freeze_that_was_recorded_without_a_waking_is_read() {
    let line = r#"{"freeze":{"address":"a","started":0,"at":1,"shown":[2],"left":true}}"#;
    let record: Record = serde_json::from_str(line).unwrap();
    assert_holds(&progress::frozen_brokers_leave(&calm(50, |_| vec![], &[record])));
}

#[test]
fn dead_master_must_be_replaced_by_a_running_member() {
    let check = |stays: u64, set: &[i64]| {
        let replies = |at| vec![group_reply(at, if at <= stays * 1000 { 1 } else { 2 }, (1, 1), set)];
        progress::dead_masters_are_replaced(&calm(50, replies, &[replica(1_500, 1, false)]))
    };
    assert_holds(&check(6, &[1, 2]));
    assert_eq!([25, 40].map(|stays| counts(&check(stays, &[1, 2]))), [(0, 1), (1, 0)]);
    assert_holds(&check(40, &[1]));
}

#[test]
fn route_has_nothing_that_was_not_registered_before() {
    let known = broker("a", 0, 1);
    let check = |at, shown: Broker| {
        let records = [&[event(100, &known, true)][..], &lookup(at, false, 1, &[&shown])].concat();
        provenance::routes_were_registered(&history(records)).violated
    };
    assert_eq!([check(200, known.clone()), check(50, known.clone())], [0, 1]);
    let [other_name, other_queues] =
        [Broker { group: "h".into(), ..known.clone() }, Broker { queues: 2, ..known.clone() }];
    for wrong in [broker("b", 0, 1), broker("a", 1, 1), other_name, other_queues] {
        assert_eq!(check(200, wrong), 1);
    }
}

#[test]
fn linearizable_read_is_not_behind_a_read_on_another_connection() {
    let read = |at, node, linearizable, revision| Op {
        revision: Some(revision),
        ..get(at, node, linearizable, None)
    };
    let check = |second| revisions::current(&ops([read(0, 1, false, 5), second])).violated;
    assert_eq!([read(10, 2, true, 4), read(10, 2, false, 4), read(2, 2, true, 4)].map(check), [1, 0, 0]);
}

#[test]
fn verdict_names_the_faults_that_were_left_out() {
    let mut history = history([fault(1, Effect::Down, 0, 1)]);
    history.run.faults = vec!["f".into(), "pause".into()];
    assert!(check(&history).omissions[0].starts_with("Not injected: pause."));
}
