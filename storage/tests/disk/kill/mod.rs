//! Sends `kill -9` to a writer at random moments, then checks that all acknowledged data is intact and that
//! nothing unexpected appeared.
//!
//! The writer is this test binary, run again with [`CHILD`] in its environment. `KILL_SEED=N` repeats the
//! timing of a run as closely as possible, and `KILL_ROUNDS=N` sets the number of rounds.

#![allow(clippy::print_stdout)]
#![allow(unreachable_pub, reason = "the harness is shared with an example")]
#![allow(clippy::disallowed_methods, reason = "a real process is killed at a real moment")]

mod harness;

use harness::Stores;
use harness::check::{DiskState, Summary, check};
use harness::history::HistoryEvent;
use harness::model::Operation;
use harness::write::write;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, SystemTime};
use tempfile::TempDir;

/// Environment variable with the writer's arguments: `<seed> <part> <directory>`.
const CHILD: &str = "KILL_TEST_CHILD";

/// Not a real test: runs the writer if [`CHILD`] is set.
#[test]
fn child() {
    let Ok(arguments) = std::env::var(CHILD) else { return };
    let mut words = arguments.splitn(3, ' ');
    let seed = words.next().unwrap().parse().unwrap();
    let stores = Stores::only(words.next().unwrap()).unwrap_or_default();
    let directory = words.next().unwrap();
    let mut history = File::options().append(true).open("/dev/stdout").unwrap();
    writeln!(history).unwrap(); // The test runner has left a line unfinished.
    write(Path::new(directory), stores, seed, Box::new(history)).unwrap();
}

#[test]
fn log_and_vote_survive_kill() {
    rounds("log", 20, 60, |_| true, |hit| hit.in_flight > 2);
}

#[test]
fn snapshots_survive_kill() {
    rounds("snapshots", 6, 700, |_| true, |hit| hit.snapshot > 0);
}

#[test]
fn log_and_snapshots_survive_kill() {
    rounds("both", 8, 500, |_| true, |hit| hit.in_flight > 0);
}

/// Enough rounds to interrupt every kind of write.
mod full_size {
    use super::{Hit, rounds};

    #[test]
    #[ignore = "runs many rounds; CI runs it"]
    fn log_and_vote_survive_kill() {
        let each = |hit: &Hit| hit.append.min(hit.vote).min(hit.truncate).min(hit.purge) > 5;
        rounds("log", 150, 60, |hit| hit.in_flight > 30, each);
    }

    #[test]
    #[ignore = "runs many rounds; CI runs it"]
    fn snapshots_survive_kill() {
        rounds("snapshots", 15, 700, |hit| hit.snapshot > 0, |_| true);
    }

    #[test]
    #[ignore = "runs many rounds; CI runs it"]
    fn log_and_snapshots_survive_kill() {
        let rare = |hit: &Hit| hit.append > 5 && hit.purge > 0 && hit.install > 0;
        rounds("both", 35, 500, |hit| hit.in_flight > 10 && hit.snapshot > 0, rare);
    }
}

/// Number of rounds in which the kill interrupted each kind of unacknowledged operation.
#[derive(Debug, Default)]
struct Hit {
    in_flight: usize,
    append: usize,
    vote: usize,
    truncate: usize,
    purge: usize,
    snapshot: usize,
    install: usize,
}

impl Hit {
    fn count(&mut self, summary: &Summary) {
        let pending = |is: fn(&Operation) -> bool| usize::from(summary.in_flight.iter().any(is));
        self.in_flight += usize::from(!summary.in_flight.is_empty());
        self.append += pending(|o| matches!(o, Operation::Append { .. }));
        self.vote += pending(|o| matches!(o, Operation::Vote(_)));
        self.truncate += pending(|o| matches!(o, Operation::TruncateAfter(_)));
        self.purge += pending(|o| matches!(o, Operation::Purge(_)));
        self.snapshot += usize::from(summary.in_snapshot);
        self.install += usize::from(summary.in_install);
    }
}

/// Runs and kills the writer `rounds` times in one directory, after which `often` must hold. Then runs up to
/// twice that many extra rounds until `rare` holds.
fn rounds(
    part: &str,
    rounds: u64,
    longest_ms: u64,
    often: impl Fn(&Hit) -> bool,
    rare: impl Fn(&Hit) -> bool,
) {
    let seed = number("KILL_SEED").unwrap_or_else(|| {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        u64::from(since.subsec_nanos())
    });
    let rounds = number("KILL_ROUNDS").unwrap_or(rounds);
    println!(
        "{part}: repeat with KILL_SEED={seed} cargo test --workspace --test disk -- --include-ignored kill::"
    );
    let stores = Stores::only(part).unwrap_or_default();
    let directory = fast_directory();
    let mut before = DiskState::default();
    let mut hit = Hit::default();
    for round in 0..3 * rounds {
        if round == rounds {
            assert!(often(&hit), "{part}: {hit:?}: too few kills hit a write");
        }
        if round >= rounds && rare(&hit) {
            break;
        }
        let round_seed = seed.wrapping_add(round.wrapping_mul(0x9e37_79b9));
        // Purges follow snapshots, and a slow machine finishes few snapshots, so random kills may never hit a
        // purge.
        let at_purge = round >= rounds && hit.purge == 0;
        let history = write_and_kill(directory.path(), part, round_seed, longest_ms, at_purge);
        let summary = check(directory.path(), stores, &history, Some(&before)).unwrap_or_else(|error| {
            let history = tail(&history);
            panic!("{part}: KILL_SEED={seed}, round {round}: {error}\nafter:\n{history}")
        });
        hit.count(&summary);
        println!("{part} {round}: {summary}");
        before = summary.found;
    }
    println!("{part}: {hit:?}");
    assert!(rare(&hit), "{part}: {hit:?}: too few kills hit a write of each kind");
}

/// Returns a directory on tmpfs if possible. `kill -9` does not drop the page cache, so a real disk adds
/// nothing to the test and a busy one slows it down.
fn fast_directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

/// Starts the writer and kills it some time after it has opened the stores, or occasionally while it is
/// opening them. With `at_purge`, the writer gets more time and is killed as soon as it submits a purge.
fn write_and_kill(directory: &Path, part: &str, seed: u64, longest_ms: u64, at_purge: bool) -> String {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "kill::child", "--nocapture", "--test-threads=1"])
        .env(CHILD, format!("{seed} {part} {}", directory.display()))
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let mut history = String::new();
    if !seed.is_multiple_of(16) {
        while !history.ends_with("ready\n") {
            assert!(
                output.read_line(&mut history).unwrap() > 0,
                "the writer exited unexpectedly:\n{history}"
            );
        }
    }
    let mixed = seed.wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 20;
    let after =
        Duration::from_micros(if at_purge { 10 * longest_ms * 1_000 } else { mixed % (longest_ms * 1_000) });
    let (kill_now, early) = mpsc::channel();
    let killer = std::thread::spawn(move || kill_after(child, after, &early));
    // Keep reading, or a full pipe would block the writer.
    let mut line = String::new();
    while output.read_line(&mut line).unwrap() > 0 {
        if at_purge && matches!(HistoryEvent::parse(&line), Some(HistoryEvent::Try(_, Operation::Purge(_)))) {
            // The writer may already be dead.
            let _ = kill_now.send(());
        }
        history.push_str(&std::mem::take(&mut line));
    }
    assert!(!killer.join().unwrap(), "the writer exited unexpectedly:\n{}", tail(&history));
    history
}

/// Kills the child after a delay or on an early signal. Returns whether it had already exited.
fn kill_after(mut child: Child, after: Duration, early: &mpsc::Receiver<()>) -> bool {
    let _ = early.recv_timeout(after);
    let ended = child.try_wait().unwrap().is_some();
    child.kill().unwrap();
    child.wait().unwrap();
    ended
}

fn tail(history: &str) -> String {
    let lines: Vec<&str> = history.lines().collect();
    lines[lines.len().saturating_sub(20)..].join("\n")
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}
