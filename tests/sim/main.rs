//! Deterministic simulation of a cluster with brokers and clients. The nodes run the real
//! liveness, service, server, tables, log and openraft on a simulated network, disk and clock. A seed
//! determines the whole run.
//!
//! A run has a phase with faults, then one without in which the cluster must make progress ([`world`]). The
//! `invariants` must hold throughout. Each node has its own [`host`], the brokers and clients share another,
//! and the hosts take turns.
//!
//! `make sim` runs many seeds, and `make sim SEED=n` runs one with a trace. Both seed tokio's scheduling as
//! well, so that a run replays exactly. Plain `cargo test` runs fewer seeds and leaves tokio's wake order
//! random, so a seed that fails there may need several attempts to fail again.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

mod brokers;
mod clients;
mod controlled;
mod default_broker;
mod deliberate_bugs;
mod dice;
mod disk;
mod elections;
mod failures;
mod faults;
mod host;
mod identity;
mod invariants;
mod lease_model;
mod network;
mod node;
mod operator;
mod reachability;
mod record;
mod remoting_client;
mod roster;
mod runbooks;
mod trace;
mod wall_clock;
mod world;

use controlled::has_controller;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};
use storage::deliberate_bug::Bug;
use world::distance::Distance;
use world::drills::Failure;
use world::switchovers::Case;
use world::{Outcome, World};

/// Number of seeds in a plain test run. CI runs more with `make sim`.
const SEEDS: u64 = 4;

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

thread_local! {
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// Tokio catches the panic of a task, and a node with a failing disk may exit, so a panic could go unnoticed.
fn notice_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            HAS_PANICKED.set(true);
            print(panic);
        }));
    });
}

/// Runs on a fresh thread, so that no thread-local state carries over between seeds.
fn isolated<T: Send + 'static>(
    run: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    notice_panics();
    let running = std::thread::spawn(move || {
        let outcome = catch_unwind(AssertUnwindSafe(run)).ok().filter(|_| !HAS_PANICKED.get());
        outcome.unwrap_or_else(|| Err("panicked; see the output above".into()))
    });
    running.join().unwrap_or_else(|_| Err("the simulation thread panicked".into()))
}

fn run(seed: u64, verbose: bool, bug: Option<Bug>) -> Result<Outcome, String> {
    isolated(move || {
        if let Some(bug) = bug {
            bug.switch_on();
        }
        let distance = Distance::of(seed);
        if distance.is_some() {
            let world = World::new(seed, Some(Distance::at_the_limit()), verbose);
            world
                .run_undisturbed(seed)
                .map_err(|error| format!("with the default timeouts at their limit: {error}"))?;
        }
        World::new(seed, distance, verbose).run(seed)
    })
}

/// Runs seeds on all cores. Returns the results, and the errors by seed. `arguments` select the test for `make sim`.
fn run_each<T: Send>(
    seeds: impl Iterator<Item = u64> + Send,
    arguments: &str,
    run: impl Fn(u64) -> Result<T, String> + Sync,
) -> (Vec<T>, BTreeMap<u64, String>) {
    let seeds = Mutex::new(seeds);
    let next = || seeds.lock().unwrap().next();
    let failed = Mutex::new(BTreeMap::new());
    let done = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    match run(seed) {
                        Ok(outcome) => done.lock().unwrap().push(outcome),
                        Err(error) => {
                            println!("seed {seed} failed: {error}\nreplay it with `make sim SEED={seed}{arguments}`");
                            failed.lock().unwrap().insert(seed, error);
                        }
                    }
                }
            });
        }
    });
    (done.into_inner().unwrap(), failed.into_inner().unwrap())
}

/// Fails after the last seed if any did.
fn run_all(seeds: impl Iterator<Item = u64> + Send, verbose: bool) -> Vec<Outcome> {
    let (done, failed) = run_each(seeds, "", |seed| run(seed, verbose, None));
    let summary = failures::summary(done.len(), &failed);
    assert!(failed.is_empty(), "{summary}; add the failed ones to tests/sim/seeds.txt with their fix");
    done
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the time limit is real time")]
fn invariants_hold_and_cluster_makes_progress() {
    let single_seed = env_number("SIM_SEED");
    let first = single_seed.or(env_number("SIM_FIRST")).unwrap_or(0);
    let only_controller = env_number("SIM_CONTROLLER") == Some(1);
    let count = if single_seed.is_some() { 1 } else { env_number("SIM_COUNT").unwrap_or(SEEDS) };
    let end = env_number("SIM_SECONDS").map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let seeds = (first..).take_while(|seed| end.map_or(*seed < first + count, |end| Instant::now() < end));
    let done = run_all(seeds.filter(|seed| !only_controller || has_controller(*seed)), single_seed.is_some());
    report(&done);
    report_controller(&done);
    report_overrides(&done);
    report_faults(&done);
}

/// None of the first seeds has such links.
#[test]
fn invariants_hold_between_distant_nodes() {
    let done = run_all((0..).filter(|seed| Distance::of(*seed).is_some()).take(1), false);
    assert!(done[0].occurrences.contains_key("distant nodes"));
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn seeds_that_once_failed_pass() {
    let lines = include_str!("seeds.txt").lines().filter(|line| !line.starts_with('#'));
    let seeds = lines.flat_map(str::split_whitespace).map(|seed| seed.parse().unwrap());
    assert!(!run_all(seeds, false).is_empty());
}

/// `SIM_SEED` selects one case, and `SIM_FIRST` gives all cases other seeds.
#[test]
#[ignore = "runs many seeds; CI runs it"]
fn switchover_survives_every_fault_at_every_stage() {
    let (cases, single) = (Case::all(), env_number("SIM_SEED"));
    let first = single.or(env_number("SIM_FIRST")).unwrap_or(0);
    let seeds = (first..).take(if single.is_some() { 1 } else { cases.len() });
    let (done, failed) = run_each(seeds, " SIM_ARGS='--ignored switchover'", |seed| {
        let case = cases[usize::try_from(seed).unwrap() % cases.len()];
        isolated(move || case.run(seed, single.is_some()))
    });
    assert!(failed.is_empty(), "{}", failures::summary(done.len(), &failed));
}

/// `SIM_SEED` selects one case if this test is named. Otherwise its trace would mix with that of the ordinary run.
#[test]
fn drill_in_an_idle_group_weakens_no_protection() {
    let single = env_number("SIM_SEED").filter(|_| std::env::args().any(|word| word == "drill"));
    let seeds = (single.unwrap_or(0)..).take(if single.is_some() { 1 } else { Failure::ALL.len() });
    let (done, failed) = run_each(seeds, " SIM_ARGS=drill", |seed| {
        let failure = Failure::ALL[usize::try_from(seed).unwrap() % Failure::ALL.len()];
        isolated(move || failure.run_after_drill(seed, single.is_some()))
    });
    assert!(failed.is_empty(), "{}", failures::summary(done.len(), &failed));
}

/// Prints what happened, and fails if it was too little.
fn report(done: &[Outcome]) {
    let count = done.len() as u64;
    let sum = |what: fn(&Outcome) -> u64| done.iter().map(what).sum::<u64>();
    println!(
        "{} seeds, {} s simulated, {} entries applied, {} brokers removed, {} writes acknowledged, {} notices, {} \
         changes that required a notice, {} lookups checked",
        done.len(),
        sum(|outcome| outcome.simulated.as_secs()),
        sum(|outcome| outcome.applied),
        sum(|outcome| outcome.removals),
        sum(|outcome| outcome.writes),
        sum(|outcome| outcome.notices),
        sum(|outcome| outcome.due_notices),
        sum(|outcome| outcome.routes),
    );
    println!("digest of all traces: {:016x}", done.iter().fold(0, |digest, outcome| digest ^ outcome.trace));
    // A simulation in which nothing happens proves nothing.
    assert!(done.iter().all(|outcome| outcome.removals >= 1 && outcome.writes >= 3), "{done:?}");
    assert!(done.iter().all(|outcome| outcome.routes >= 3), "{done:?}");
    assert!(count < 20 || sum(|outcome| outcome.removals) >= 2 * count, "too few removals");
    assert!(
        count < 20 || sum(|outcome| outcome.increments) >= count / 2,
        "too few incremental registrations"
    );
    assert!(count < 20 || sum(|outcome| outcome.notices) > count / 2, "too few notices");
    assert!(
        count < 20 || sum(|outcome| outcome.due_notices) > count / 5,
        "too few changes that required a notice"
    );
}

/// Like [`report`], for the seeds with the controller.
fn report_controller(done: &[Outcome]) {
    let sum = |what: fn(&Outcome) -> u64| done.iter().map(what).sum::<u64>();
    let count = sum(|outcome| outcome.has_controller.into());
    let by_close = sum(|outcome| outcome.elections.by_close);
    let by_timeout = sum(|outcome| outcome.elections.by_timeout);
    let by_operator = sum(|outcome| outcome.elections.by_operator);
    let after_vacancy = sum(|outcome| outcome.elections.after_vacancy);
    println!(
        "{count} seeds with the controller, {by_close} failovers by close, {by_timeout} by timeout, \
         {by_operator} switchovers, {after_vacancy} elections in groups without a master, {} messages acknowledged",
        sum(|outcome| outcome.messages),
    );
    assert!(done.iter().all(|outcome| !outcome.has_controller || outcome.messages > 0), "{done:?}");
    assert!(count < 20 || by_close.min(by_timeout) >= count / 5, "too few failovers");
    assert!(count < 40 || by_operator.min(after_vacancy) > 0, "too few elections on request");
}

/// Like [`report`], for drains and address views.
fn report_overrides(done: &[Outcome]) {
    let drained: u64 = done.iter().map(|outcome| outcome.drained_lookups).sum();
    let mapped: u64 = done.iter().map(|outcome| outcome.mapped_lookups).sum();
    println!("{drained} lookups of drained brokers, {mapped} with a mapped address");
    assert!(done.len() < 20 || drained.min(mapped) >= done.len() as u64, "too few lookups under overrides");
}

/// Like [`report`], for each kind of fault. It takes the seeds of CI for all of them to occur.
fn report_faults(done: &[Outcome]) {
    let count = |kind: &str| done.iter().filter_map(|outcome| outcome.occurrences.get(kind)).sum::<u64>();
    let counts: Vec<_> = faults::kinds::expected().map(|kind| (count(&kind), kind)).collect();
    println!(
        "{}",
        counts.iter().map(|(count, kind)| format!("{count} {kind}")).collect::<Vec<_>>().join(", ")
    );
    let losses =
        invariants::losses::ROWS.map(|(loss, _)| format!("{} {loss:?}", count(&format!("{loss:?}"))));
    println!("messages lost in ways that the manual lists: {}", losses.join(", "));
    let missing: Vec<_> = counts.iter().filter(|(count, _)| *count == 0).map(|(_, kind)| kind).collect();
    assert!(done.len() < 160 || missing.is_empty(), "these never occurred: {missing:?}");
}

/// Requires `tokio_unstable`, without which tokio cannot be seeded.
#[cfg(tokio_unstable)]
#[test]
fn same_seed_replays_the_same_run() {
    for seed in 0..16 {
        assert_eq!(run(seed, false, None), run(seed, false, None), "seed {seed}");
    }
}
