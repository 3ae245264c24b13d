//! `scripts/chaos/kill-leader.sh`.

use crate::repository::root;
use std::process::Command;

const FALSE: &str = if cfg!(target_os = "linux") { "/bin/false" } else { "/usr/bin/false" };

/// Returns the exit code and the output.
fn kill_leader(binary: &str, arguments: &[&str]) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().unwrap();
    let mut script = Command::new("bash");
    script.arg(root().join("scripts/chaos/kill-leader.sh")).args(arguments).env("BIN", binary);
    let output = script.current_dir(&dir).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn kill_leader_runs_its_rounds_and_counts_the_rules() {
    let (code, output) = kill_leader(env!("CARGO_BIN_EXE_raft-namesrv"), &["--rounds", "2", "--seed", "7"]);
    assert!(output.contains("faults: 2\n") && output.contains("--seed 7 --rounds 2"), "{output}");
    assert!(!output.contains("Violation"), "{output}");
    // A stalled machine can leave a doubt.
    let is_doubt = |line: &&str| line.starts_with("Inconclusive") && !line.contains("exercised");
    let doubts = output.lines().filter(is_doubt).count();
    let (passed, failed) = output.lines().last().unwrap().split_once(" passed, ").unwrap();
    assert!(passed.parse::<u32>().unwrap() >= 5, "{output}");
    assert_eq!((code, failed), (Some(i32::from(doubts > 0)), &*format!("{doubts} failed")), "{output}");
}

#[test]
fn kill_leader_fails_if_the_run_does() {
    assert_eq!(kill_leader(FALSE, &[]), (Some(1), "0 passed, 1 failed\n".to_owned()));
    assert_eq!(kill_leader(env!("CARGO_BIN_EXE_raft-namesrv"), &["--rounds", "x"]), (Some(2), String::new()));
}
