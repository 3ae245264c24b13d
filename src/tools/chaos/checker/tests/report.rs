//! What the report says about a run that passes.

use super::*;
use crate::tools::chaos::report::Report;

/// A broker dies at 0.5 s, during a slow link, and is shown until `stays`. Terms begin at 9 and 18 s.
fn page(hangs: bool, stays: u64, more: &[Record]) -> String {
    let (master, dead) = (broker("m", 0, 1), broker("s", 1, 2));
    let both = [&master, &dead];
    let seconds = (0..50).flat_map(|second| {
        let (at, term) = (second * 1000, 1 + second.min(18) / 9);
        let leads = Record::Status(Status { role: Role::Leader, term, ..status(at, true) });
        lookup(at, true, at, if second <= stays { &both } else { &both[..1] }).into_iter().chain([leads])
    });
    let fault = |kind: &str, effect, start: u64, end: u64| {
        let Record::Fault(fault) = fault(1, effect, start, end) else { unreachable!() };
        Record::Fault(Fault { kind: kind.into(), ..fault })
    };
    let events = [
        fault("slow-link", Effect::Slow, 0, 2_000),
        Record::Broker(BrokerEvent { at: 500 * MS, broker: dead.clone(), alive: false, hangs }),
        fault("kill-all", Effect::Down, 8_000, 9_000),
        fault("<pause>", Effect::Paused, 17_000, 18_000),
        fault("replace", Effect::Down, 40_000, 41_000),
    ];
    let history = history(seconds.chain(events).chain(more.iter().cloned()));
    Report::new(&history, &check(&history)).html()
}

#[track_caller]
fn assert_has(page: &str, text: &str) {
    assert!(page.contains(text), "no '{text}' in {page}");
}

fn row<'a>(page: &'a str, kind: &str) -> &'a str {
    page.lines().find(|line| line.starts_with(&format!("<tr><td>{kind}<"))).unwrap()
}

#[test]
fn hung_broker_is_blamed_on_its_timeout_and_not_on_the_fault_before_it() {
    let page = page(true, 27, &[]);
    assert!(row(&page, "slow-link").ends_with("<td>-</td></tr>"), "{page}");
    assert_has(&page, "hung at 0.5 s stayed in the routes for 26.5 s");
    assert_has(&page, "only its timeout of 10 s");
    assert_has(&page, "Meanwhile: 2 new leaders, kill-all, &lt;pause&gt;.\n");
    assert_has(&page, "Longest undisturbed part: 9 s, within the limit of 20 s.");
}

#[test]
fn killed_broker_is_explained_only_if_it_stayed_long() {
    let long = page(false, 10, &[]);
    assert_has(row(&long, "slow-link"), "<td>9.50 s</td></tr>");
    assert_has(&long, "died at 0.5 s stayed in the routes for 9.5 s");
    assert_has(&long, "Meanwhile: 1 new leader, kill-all.\n");
    assert!(!page(false, 2, &[]).contains("stayed in the routes"));
}

#[test]
fn final_checks_are_marked_if_the_run_reached_them() {
    let finished = page(false, 2, &[Record::Healed(45 * SECOND)]);
    assert_has(&finished, "<title>final checks, from 45.0 s</title>");
    assert_has(&finished, "so throughput falls");
    assert!(!page(false, 2, &[]).contains("final checks"));
}

#[test]
fn stay_is_called_a_violation_only_if_it_is_one() {
    assert_has(&page(true, 39, &[]), "which makes the run inconclusive");
    assert!(!page(true, 39, &[]).contains("a violation"));
}

#[test]
fn controller_that_is_off_is_not_called_silent() {
    let mut history = history([]);
    history.run.attached = true;
    assert_has(&check(&history).omissions.concat(), "the controller, because no node acted as one");
}
