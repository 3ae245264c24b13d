//! CI runs one suite at a time, so a step that is in none would go unnoticed.

use crate::root;
use std::collections::BTreeSet;
use std::process::{Command, Output};

const SUITES: [&str; 6] = ["simulation", "fuzzing", "brokers", "failovers", "release", "platforms"];

fn list(names: &[&str]) -> Output {
    Command::new("bash").arg(root().join(".ci/run")).arg("--list").args(names).output().unwrap()
}

fn steps(names: &[&str]) -> BTreeSet<String> {
    let output = list(names);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn all_runs_every_step() {
    let script = std::fs::read_to_string(root().join(".ci/run")).unwrap();
    let defined = script.lines().filter_map(|line| Some(line.strip_prefix("step_")?.split_once("()")?.0));
    assert_eq!(steps(&["all"]), defined.map(str::to_owned).collect());
}

#[test]
fn suites_and_gate_leave_out_only_known_steps() {
    let left_out = &steps(&["all"]) - &(&steps(&SUITES) | &steps(&[]));
    assert_eq!(Vec::from_iter(left_out), ["kill_leader", "kill_random", "securing", "upgrade"]);
}

#[test]
fn bare_run_has_the_gate_and_one_suite() {
    let suite = std::fs::read_to_string(root().join(".ci/suite")).unwrap();
    assert!(SUITES.contains(&suite.trim()), "{suite}");
    assert_eq!(steps(&[]), steps(&[suite.trim(), "compile", "lint", "verify"]));
}

#[test]
fn unknown_name_is_refused_before_any_step() {
    for name in ["broker", ""] {
        let output = list(&["verify", name]);
        assert_eq!((output.status.code(), &*output.stdout), (Some(2), &b""[..]), "{name}");
    }
}
