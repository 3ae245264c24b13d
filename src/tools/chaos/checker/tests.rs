//! Small histories for each rule: what it must report, and what it must allow. Times are in milliseconds.

mod bounds;
mod mutations;
mod report;

use super::*;
use crate::tools::chaos::history::*;

const MS: Micros = 1000;

fn history(records: impl IntoIterator<Item = Record>) -> History {
    let run = Run { addresses: vec!["a".into(), "b".into()], broker_timeout: 10 * SECOND, ..Run::default() };
    History::of([Record::Run(run)].into_iter().chain(records))
}

/// A successful request that takes 5 ms, on the node's usual connection.
fn op(at: u64, node: Slot, request: Request) -> Op {
    let (start, end, connection) = (at * MS, (at + 5) * MS, node as u64);
    Op {
        start,
        end,
        node,
        connection,
        request,
        outcome: Outcome::Ok,
        value: None,
        revision: None,
        error: None,
    }
}

fn put(at: u64, value: &str) -> Op {
    op(at, 1, Request::Write { key: "k".into(), value: Some(value.into()) })
}

fn get(at: u64, node: Slot, linearizable: bool, value: Option<&str>) -> Op {
    Op { value: value.map(Into::into), ..op(at, node, Request::Read { key: "k".into(), linearizable }) }
}

fn ops(ops: impl IntoIterator<Item = Op>) -> History {
    history(ops.into_iter().map(Record::Op))
}

fn broker(address: &str, id: u64, epoch: u64) -> Broker {
    Broker { group: "g".into(), address: address.into(), id, epoch, queues: 1 }
}

fn event(at: u64, broker: &Broker, alive: bool) -> Record {
    Record::Broker(BrokerEvent { at: at * MS, broker: broker.clone(), alive, hangs: false })
}

fn register(at: u64, connection: u64, broker: &Broker) -> Op {
    Op { connection, ..op(at, 1, Request::Register { broker: broker.clone(), incremental: false }) }
}

/// A lookup on node 2, and the route that it returned.
fn lookup(at: u64, linearizable: bool, revision: u64, brokers: &[&Broker]) -> [Record; 2] {
    let (groups, request) = (route_of(brokers.iter().copied()), Request::Lookup { linearizable });
    let digest = format!("{groups:?}");
    let op = Op { value: Some(digest.clone()), revision: Some(revision), ..op(at, 2, request) };
    [Record::Route { digest, groups }, Record::Op(op)]
}

fn fault(node: Slot, effect: Effect, start: u64, end: u64) -> Record {
    let (start, end) = (start * MS, end * MS);
    Record::Fault(Fault { kind: "f".into(), start, end, impacts: vec![Impact { node, effect, start, end }] })
}

fn status(at: u64, ready: bool) -> Status {
    Status {
        start: at * MS,
        end: (at + 1) * MS,
        node: 2,
        role: Role::Follower,
        ready,
        term: 1,
        ..Status::default()
    }
}

#[track_caller]
fn assert_holds(finding: &Finding) {
    assert!(finding.exercised > 0 && finding.violated == 0 && finding.doubt.is_none(), "{finding:#?}");
}

#[test]
fn concurrent_read_may_see_either_value() {
    for value in ["a", "b"] {
        assert_holds(&kv::linearizable(&ops([put(0, "a"), put(10, "b"), get(12, 2, true, Some(value))])));
    }
}

#[test]
fn stale_read_is_proved_by_few_operations() {
    let noise = (0..50).flat_map(|round| {
        let value = if round % 2 == 0 { "a" } else { "b" };
        [put(round * 20, value), get(round * 20 + 10, 2, true, Some(if round == 31 { "a" } else { value }))]
    });
    let finding = kv::linearizable(&ops(noise));
    let [write, read] = &finding.violations[0].proof[..] else { panic!("{finding:#?}") };
    assert!(write.starts_with("0.6200") && write.ends_with("put k=b -> ok"), "{write}");
    assert!(read.ends_with("linearizable get k -> a"), "{read}");
}

#[test]
fn unknown_write_takes_effect_at_most_once_at_any_time() {
    for outcome in [Outcome::Unknown, Outcome::TimedOut, Outcome::Abandoned] {
        let check = |values: &[&str]| {
            let reads = (1..).zip(values).map(|(at, value)| get(at * 100, 2, true, Some(value)));
            kv::linearizable(&ops([Op { outcome, ..put(0, "b") }, put(10, "a")].into_iter().chain(reads)))
        };
        assert_holds(&check(&["a", "a"]));
        assert_holds(&check(&["a", "b"]));
        assert_eq!(check(&["a", "b", "a"]).violated, 1);
    }
}

#[test]
fn failed_write_has_no_effect() {
    for outcome in [Outcome::Failed, Outcome::NotSent] {
        let check = |value| kv::linearizable(&ops([Op { outcome, ..put(1, "a") }, get(10, 2, true, value)]));
        assert_holds(&check(None));
        assert_eq!(check(Some("a")).violated, 1);
    }
}

#[test]
fn local_read_may_be_stale_except_after_own_write() {
    let with = |read| ops([put(0, "a"), put(10, "b"), read]);
    assert_holds(&kv::read_your_writes(&with(get(20, 1, false, Some("b")))));
    assert_eq!(kv::read_your_writes(&with(get(20, 1, false, Some("a")))).violated, 1);
    assert_eq!(check(&with(get(20, 2, false, Some("a")))).conclusion(), Conclusion::Inconclusive);
    let concurrent = Op { connection: 9, ..put(8, "c") };
    assert_holds(&kv::read_your_writes(&ops([put(10, "b"), concurrent, get(20, 1, false, Some("c"))])));
}

#[test]
fn revisions_rise_per_connection() {
    let read = |at, node, revision| Op { revision: Some(revision), ..get(at, node, false, None) };
    assert_holds(&revisions::monotonic(&ops([read(0, 1, 5), read(10, 2, 4), read(20, 1, 5)])));
    assert_eq!(revisions::monotonic(&ops([read(0, 1, 5), read(10, 1, 4)])).violated, 1);
}

#[test]
fn one_revision_has_one_route() {
    let (a, b) = (broker("a", 0, 1), broker("b", 0, 2));
    let check = |other| {
        let lookups =
            [lookup(0, false, 7, &[&a]), lookup(10, false, 8, &[&b]), lookup(20, false, 7, &[other])];
        revisions::deterministic(&history(lookups.concat()))
    };
    assert_holds(&check(&a));
    assert_eq!(check(&b).violated, 1);
}

/// The master `a` registers with epoch 2 at 100 ms.
fn live(more: &[&[Record]]) -> Finding {
    let a = broker("a", 0, 2);
    brokers::live_stay(&history(
        [event(50, &a, true), Record::Op(register(100, 10, &a))].into_iter().chain(more.concat()),
    ))
}

#[test]
fn live_broker_must_be_in_current_routes() {
    assert_holds(&live(&[&lookup(200, true, 5, &[&broker("a", 0, 2)])]));
    assert_eq!(live(&[&lookup(200, true, 5, &[])]).violated, 1);
    assert_eq!(live(&[&lookup(200, true, 5, &[&broker("old", 0, 1)])]).violated, 1);
}

#[test]
fn local_lookup_is_judged_by_its_revision() {
    let current = lookup(200, true, 5, &[&broker("a", 0, 2)]);
    assert_holds(&live(&[&current, &lookup(300, false, 4, &[])]));
    let finding = live(&[&current, &lookup(300, false, 6, &[])]);
    assert_eq!(finding.violations[0].proof.len(), 3, "{finding:#?}");
}

#[test]
fn node_shows_the_registration_that_it_acknowledged() {
    let miss = [Record::Op(Op { revision: Some(1), ..op(200, 1, Request::Lookup { linearizable: false }) })];
    assert_eq!(live(&[&miss]).violated, 1);
    assert_eq!(live(&[&miss, &[fault(1, Effect::Down, 120, 150)]]).violated, 0);
}

#[test]
fn acknowledged_topic_change_is_not_undone() {
    let changed = Broker { queues: 2, ..broker("a", 0, 2) };
    let change = [event(140, &changed, true), Record::Op(register(150, 10, &changed))];
    assert_holds(&live(&[&change, &lookup(200, true, 5, &[&changed])]));
    assert_eq!(live(&[&change, &lookup(200, true, 5, &[&broker("a", 0, 2)])]).violated, 1);
}

#[test]
fn broker_may_be_missing_after_its_death_or_timeout() {
    assert_eq!(live(&[&[event(202, &broker("a", 0, 2), false)], &lookup(200, true, 5, &[])]).violated, 0);
    assert_eq!(live(&[&lookup(10_000, true, 5, &[])]).violated, 1);
    assert_eq!(live(&[&lookup(10_100, true, 5, &[])]).violated, 0);
}

#[test]
fn only_an_unordered_late_request_may_replace_a_live_broker() {
    let old = broker("old", 0, 1);
    let late = [Record::Op(Op { outcome: Outcome::Unknown, ..register(20, 11, &old) })];
    let replaced = lookup(200, true, 5, &[&old]);
    let after = |id| [Record::Op(register(0, 11, &broker("old", id, 0))), event(10, &old, true)];
    assert_holds(&live(&[&late, &replaced]));
    assert_holds(&live(&[&after(1), &late, &replaced]));
    assert_eq!(live(&[&after(0), &late, &replaced]).violated, 1);

    // The exception ends once the node has been healthy for a while.
    let again = [Record::Op(put(10_100, "a")), Record::Op(register(11_000, 10, &broker("a", 0, 2)))];
    assert_eq!(live(&[&late, &again, &lookup(11_100, true, 9, &[&old])]).violated, 1);
}

#[test]
fn giving_up_on_a_paused_node_is_no_disconnect() {
    let gave_up = [Record::Op(Op {
        outcome: Outcome::TimedOut,
        end: 3200 * MS,
        ..register(200, 10, &broker("a", 0, 2))
    })];
    let missing = lookup(3300, true, 5, &[]);
    assert_holds(&live(&[&gave_up, &missing]));
    assert_eq!(live(&[&gave_up, &missing, &[fault(1, Effect::Paused, 150, 4000)]]).violated, 1);
}

#[test]
fn dead_broker_returns_only_by_a_restart_or_an_unordered_request() {
    let (master, slave) = (broker("m", 0, 1), broker("s", 1, 2));
    let check = |revision, more: &[Record]| {
        let life = [event(0, &slave, true), Record::Op(register(10, 10, &slave)), event(100, &slave, false)];
        let lookups = [lookup(200, true, 5, &[&master]), lookup(300, false, revision, &[&master, &slave])];
        brokers::dead_stay_away(&history([&life, &lookups.concat()[..], more].concat()))
    };
    let in_flight =
        |connection| Record::Op(Op { outcome: Outcome::Unknown, ..register(90, connection, &slave) });
    assert_holds(&check(4, &[]));
    assert_holds(&check(6, &[event(250, &broker("s", 1, 3), true)]));
    assert_eq!(check(6, &[]).violated, 1);
    assert_eq!(check(6, &[in_flight(10)]).violated, 1);
    assert_eq!(check(6, &[in_flight(11)]).violated, 0);
}

#[test]
fn failed_lookup_is_a_violation_only_at_a_node_known_to_be_ready() {
    let check = |outcome, after: Status, more: &[Record]| {
        let second = Record::Op(Op { outcome, ..op(120, 2, Request::Lookup { linearizable: false }) });
        let records = [Record::Status(status(90, true)), second, Record::Status(after)];
        availability::lookups_succeed(&history([&lookup(100, false, 1, &[])[..], &records, more].concat()))
    };
    let counts = |finding: Finding| (finding.violated, finding.doubt.is_some());
    assert_holds(&check(Outcome::Ok, status(200, true), &[]));
    assert_eq!(counts(check(Outcome::Failed, status(200, true), &[])), (1, false));
    assert_eq!(counts(check(Outcome::Failed, status(200, false), &[])), (0, false));
    assert_eq!(
        counts(check(Outcome::Failed, status(200, true), &[fault(2, Effect::Down, 110, 150)])),
        (0, false)
    );
    assert_eq!(
        counts(check(Outcome::Failed, status(200, true), &[fault(1, Effect::Down, 110, 150)])),
        (1, false)
    );
    assert_eq!(counts(check(Outcome::Failed, status(2000, true), &[])), (0, true));
    assert_eq!(counts(check(Outcome::Abandoned, status(200, true), &[])), (0, false));
    assert_eq!(counts(check(Outcome::TimedOut, status(200, true), &[])), (0, true));
}

#[test]
fn wrong_routes_are_a_violation_once_a_stable_cluster_has_had_time() {
    let (master, dead) = (broker("m", 0, 1), broker("s", 1, 2));
    let check = |seconds: u64, shown: &[&Broker], last: Status| {
        let events =
            [event(0, &master, true), event(0, &dead, true), event(5, &dead, false), Record::Healed(10 * MS)];
        let lookups = (1..=seconds).flat_map(|second| lookup(second * 1000, true, 5, shown));
        let mut history =
            history(events.into_iter().chain(lookups).chain([status(0, true), last].map(Record::Status)));
        let at_first_node: Vec<_> = history.ops.iter().map(|op| Op { node: 1, ..op.clone() }).collect();
        history.ops.extend(at_first_node);
        let finding = availability::converged(&history);
        (finding.violated, finding.doubt.is_some())
    };
    let (last, both) = (status(50_000, true), [&master, &dead]);
    assert_eq!(check(1, &[&master], last.clone()), (0, false));
    assert_eq!(check(0, &[&master], last.clone()), (0, true));
    assert_eq!(check(20, &both, last.clone()), (0, true));
    assert_eq!(check(60, &both, last.clone()), (2, false));
    assert_eq!(check(60, &both, Status { guard: true, ..last }), (0, true));
}

#[test]
fn crash_is_a_violation_and_an_empty_run_is_inconclusive() {
    let note = Note { at: 0, text: "node 1 exited".into() };
    assert_eq!(check(&history([Record::End(0)])).conclusion(), Conclusion::Inconclusive);
    assert_eq!(check(&history([Record::Problem(note.clone())])).conclusion(), Conclusion::Inconclusive);
    assert_eq!(check(&history([Record::Crash(note)])).conclusion(), Conclusion::Violation);
}

/// A reply from the controller that takes 5 ms. `epochs` are the master epoch and the set epoch.
fn group_reply(at: u64, master: i64, epochs: (i32, i32), set: &[i64]) -> Record {
    let state = crate::tools::replicas::GroupState {
        master: Some(master),
        master_epoch: epochs.0,
        set: set.iter().copied().collect(),
        set_epoch: epochs.1,
    };
    Record::Controller(ControllerReply { start: at * MS, end: (at + 5) * MS, group: "g".into(), state })
}

fn replica(at: u64, id: i64, running: bool) -> Record {
    Record::Replica(ReplicaEvent { at: at * MS, group: "g".into(), id, running })
}

#[test]
fn failover_of_a_dead_master_passes_all_controller_rules() {
    let history = history([
        group_reply(0, 1, (1, 2), &[1, 2]),
        replica(10, 1, false),
        group_reply(20, 2, (2, 3), &[2]),
        // Concurrent with the previous reply, so it may be older.
        group_reply(22, 1, (1, 2), &[1, 2]),
    ]);
    let rules = [
        controller::one_master,
        controller::epochs_increase,
        controller::winner_in_sync,
        controller::healthy_master_stays,
    ];
    for rule in rules {
        let finding = rule(&history);
        assert!(finding.exercised > 0 && finding.violated == 0, "{finding:?}");
    }
}

#[test]
fn each_controller_rule_reports_its_violation() {
    let first = group_reply(0, 1, (2, 2), &[1, 2]);
    let then = |second| history([first.clone(), second]);
    assert_eq!(controller::one_master(&then(group_reply(20, 2, (2, 3), &[2]))).violated, 1);
    assert_eq!(controller::epochs_increase(&then(group_reply(20, 1, (1, 2), &[1]))).violated, 1);
    assert_eq!(controller::epochs_increase(&then(group_reply(20, 1, (2, 1), &[1]))).violated, 1);
    assert_eq!(controller::winner_in_sync(&then(group_reply(20, 3, (3, 3), &[3]))).violated, 1);
    assert_eq!(controller::healthy_master_stays(&then(group_reply(20, 2, (3, 3), &[2]))).violated, 1);
}

#[test]
fn only_the_masters_own_outage_in_its_epoch_excuses_deposing_it() {
    let deposed = |events: [Record; 2]| {
        let replies = [
            group_reply(10_000, 2, (1, 2), &[1, 2]),
            group_reply(11_000, 1, (2, 4), &[1, 2]),
            group_reply(20_000, 2, (3, 5), &[2]),
        ];
        let first_failover = [replica(10_100, 2, false), replica(10_900, 2, true)];
        controller::healthy_master_stays(&history(replies.into_iter().chain(first_failover).chain(events)))
            .violated
    };
    assert_eq!(deposed([replica(15_000, 1, false), replica(15_100, 1, true)]), 0);
    assert_eq!(deposed([replica(1_000, 1, false), replica(2_000, 1, true)]), 1);
    assert_eq!(deposed([replica(21_000, 1, false), replica(22_000, 1, true)]), 1);
}
