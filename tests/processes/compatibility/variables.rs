//! Every setting has an environment variable.

use super::{http, start};
use crate::binary;
use serde_json::{Map, Value};
use std::process::{Command, Output};

/// Not a name, because `bindAddress` would wait for DNS on a machine that is offline.
const PROBE: &str = "192.0.2.77";

/// The documented rule, restated so that a change to it fails this test.
fn variable(key: &str) -> String {
    let words = key.chars().map(|letter| match letter {
        '.' => "_".to_owned(),
        'A'..='Z' => format!("_{letter}"),
        _ => letter.to_ascii_uppercase().to_string(),
    });
    format!("RAFT_NAMESRV_{}", words.collect::<String>())
}

fn print_settings(change: impl FnOnce(&mut Command) -> &mut Command) -> Output {
    change(binary::command().args(["serve", "-p"])).output().unwrap()
}

/// A key or variable works if `serve -p` prints its new value or rejects that value.
#[test]
fn every_node_setting_has_a_key_and_a_variable() {
    let defaults = print_settings(|serve| serve);
    let works = |output: Output| {
        let mentions_value = String::from_utf8_lossy(&output.stderr).contains(PROBE);
        if output.status.success() { output.stdout != defaults.stdout } else { mentions_value }
    };
    let printed =
        str::from_utf8(&defaults.stdout).unwrap().lines().map(|line| line.split('=').next().unwrap());
    for key in printed {
        assert!(works(print_settings(|serve| serve.arg(format!("-D{key}={PROBE}")))), "{key}");
        assert!(works(print_settings(|serve| serve.env(variable(key), PROBE))), "{}", variable(key));
    }
}

/// A variable works if a cluster bootstrapped with it reports its value.
#[test]
fn every_cluster_setting_has_a_variable() {
    let dir = tempfile::tempdir().unwrap();
    let settings_of = |serve: Command| -> Map<String, Value> {
        let config = http::json(&start(serve), "GET", "/api/v1/config", "");
        config["cluster"].as_object().unwrap().clone()
    };
    let other_value = |default: &Value| match default.as_str().unwrap() {
        "true" => "false",
        "false" => "true",
        "warn" => "off",
        "" => "127.0.0.1/32",
        _ => "1",
    };
    let defaults = settings_of(binary::serve(&dir.path().join("defaults")));
    let mut serve = binary::serve(&dir.path().join("changed"));
    serve.envs(defaults.iter().map(|(key, default)| (variable(key), other_value(default))));
    let changed = settings_of(serve);
    for (key, default) in &defaults {
        assert_eq!(changed[key], other_value(default), "{}", variable(key));
    }
}
