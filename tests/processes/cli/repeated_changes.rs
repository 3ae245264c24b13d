//! Every command that changes the cluster says whether it has changed anything.

use crate::client::{Client, registration};
use crate::controller::ON;
use crate::operator::{until_exits, until_listed, until_prints};
use crate::process::{
    NO_DIALS, Node, Play, STABLE, cluster_with, free_address, leader, run, status, stdout_of, until,
};
use crate::security::Files;
use serde_json::Value;
use std::collections::BTreeSet;

/// The commands that only read, work on files, or put the cluster under load.
const OTHERS: &str = "backup bench chaos clients compare completions debug dev docs man play probe recover restore route serve \
                      status token verify watch why";
const READS: [&str; 4] = ["list", "get", "export", "status"];

/// What the second run of a command does.
#[derive(Clone, Copy, PartialEq)]
enum Again {
    Unchanged,
    Changes,
    Fails,
}

#[derive(Default)]
struct Runs {
    target: String,
    commands: BTreeSet<String>,
}

impl Runs {
    /// Returns whether the command has changed anything, or `None` if it has failed.
    fn once(&mut self, command: &str, arguments: &str) -> Option<bool> {
        self.commands.insert(command.to_owned());
        let line = format!("{command} {arguments} {} --timeout-ms 60000 --json", self.target);
        let output = run(&Vec::from_iter(line.split_whitespace()));
        if !output.status.success() {
            println!("{line}: {output:?}");
            return None;
        }
        let changed = !String::from_utf8_lossy(&output.stderr).contains("unchanged");
        let document: Value = serde_json::from_slice(&output.stdout).unwrap();
        match &document["changed"] {
            Value::Array(settings) => assert_eq!(!settings.is_empty(), changed, "{line}"),
            field => assert!(document.is_array() || *field == changed, "{line}: {output:?}"),
        }
        Some(changed)
    }

    fn twice(&mut self, command: &str, arguments: &str, again: Again) {
        let results = [self.once(command, arguments), self.once(command, arguments)];
        assert_eq!(
            results,
            [Some(true), (again != Again::Fails).then_some(again == Again::Changes)],
            "{command} {arguments}"
        );
    }

    fn idempotent(&mut self, lines: &[(&str, &str)]) {
        lines.iter().for_each(|(command, arguments)| self.twice(command, arguments, Again::Unchanged));
    }
}

/// Returns the subcommands in a command's help.
fn subcommands(command: &[&str]) -> Vec<String> {
    let help = stdout_of(&[command, &["--help"]].concat());
    let listed = help.lines().filter_map(|line| line.strip_prefix("  ")?.split_once("  "));
    let is_name =
        |name: &&str| name.starts_with(char::is_lowercase) && !name.contains(' ') && *name != "help";
    listed.map(|(name, _)| name).filter(is_name).map(str::to_owned).collect()
}

fn changing_commands() -> BTreeSet<String> {
    let groups =
        subcommands(&[]).into_iter().filter(|name| !OTHERS.split_whitespace().any(|other| other == name));
    let leaves = |group: String| match subcommands(&[&group]) {
        none if none.is_empty() => vec![group],
        some => some
            .iter()
            .filter(|name| !READS.contains(&&***name))
            .map(|name| format!("{group} {name}"))
            .collect(),
    };
    groups.flat_map(leaves).collect()
}

#[test]
fn every_change_is_run_twice() {
    let dir = tempfile::tempdir().unwrap();
    // A cluster that only warns despite the first line has an alert.
    let nodes = cluster_with(dir.path(), &[&["-DaclMode=enforce", ON, NO_DIALS], STABLE].concat());
    until_listed(&nodes);
    until("the version has risen", || {
        nodes.iter().map(status).all(|it| it["clusterVersion"] == it["knownVersion"])
    });
    let follower = &nodes[(leader(&nodes) + 1) % 3];
    let runs = &mut Runs { target: format!("--http {}", follower.http()), ..Runs::default() };
    runs.idempotent(&[("settings set", "aclMode warn"), ("drain", ""), ("drain", "--undo")]);
    until_exits(0, &format!("probe {}", runs.target));
    until_prints(5, &format!("alerts {}", runs.target), "acl-modes");
    runs.target = format!("-n {}", follower.at());

    tables(runs, Files(dir.path()), follower);
    controller(runs, dir.path(), follower);
    members(runs, dir.path(), &nodes);
    assert_eq!(runs.commands, changing_commands());
}

fn tables(runs: &mut Runs, files: Files, node: &Node) {
    // It is acknowledged from now on, so for longer.
    runs.twice("alerts ack", "acl-modes", Again::Changes);
    let mut broker = Client::connect(node.address).unwrap();
    broker.call_ok(&registration("plain", "0", "plain:10911", &["orders", "TBW102"]));
    let user = format!("ops --role admin --secret-from {}", files.write("secret", "open-sesame"));
    assert_eq!(
        [runs.once("users put", &format!("{user} --dry-run")), runs.once("brokers release", "")],
        [Some(true), Some(false)]
    );
    runs.idempotent(&[
        ("alerts unack", "acl-modes"),
        ("kv put", "n k v"),
        ("kv delete", "n k"),
        ("kv import", &files.write("kv.json", r#"{"configTable": {"n": {"a": "1", "b": "2"}}}"#)),
        ("settings set", "orderMessageEnable true"),
        ("settings import", &files.write("settings", "orderMessageEnable=false")),
        ("users put", &user),
        ("users put", "ops --role client --keep-secrets"),
        ("brokers drain", "plain --force"),
        ("brokers undrain", "plain"),
        ("views set", "office --clients 203.0.113.0/24 --map a.test=b.test"),
    ]);
    assert_eq!(runs.once("settings set", "aclMode warn --dry-run"), Some(false));
    for (command, arguments) in [
        ("users rotate", "ops"),
        ("users rotate", "ops --finish"),
        ("users delete", "ops --force"),
        ("views delete", "office"),
        ("topics delete", "orders"),
        ("brokers evict", "plain:10911"),
    ] {
        runs.twice(command, arguments, Again::Fails);
    }
}

fn controller(runs: &mut Runs, dir: &std::path::Path, node: &Node) {
    let source = Node::start(&dir.join("source"), &[ON]);
    let _elsewhere = Play::start(&source.at(), &["--brokers", "1", "--replicas", "2", "--first", "7"]);
    let _here = Play::start(&node.at(), &["--brokers", "1", "--replicas", "2"]);
    let group = |node: &Node| {
        node.get("/api/v1/controller").body.parse::<Value>().unwrap_or_default()["groups"][0].clone()
    };
    until("both groups have their replicas", || {
        group(&source)["master"].is_i64() && group(node)["syncStateSet"] == serde_json::json!([1, 2])
    });
    let slave = format!("play-broker-0 --id {}", 3 - group(node)["master"].as_i64().unwrap());
    let undo = format!("{slave} --undo");
    runs.idempotent(&[
        ("controller pause", ""),
        ("controller pause", "--undo"),
        ("controller exclude", &slave),
        ("controller exclude", &undo),
        ("controller prepare-stop", &slave),
        ("controller prepare-stop", &undo),
    ]);
    until_exits(0, &format!("controller elect {slave} --dry-run {}", runs.target));
    runs.idempotent(&[
        ("controller elect", &slave),
        ("controller import", &format!("--from {} --group play-cluster/play-broker-7", source.at())),
    ]);
}

fn members(runs: &mut Runs, dir: &std::path::Path, nodes: &[Node]) {
    let other = (leader(nodes) + 2) % 3 + 1;
    let [fourth, fifth] = [4, 5].map(|id: u64| {
        let (id, peers) = (id.to_string(), free_address());
        let list = format!("1={},{id}={peers}", nodes[0].peers());
        let flags = ["--node-id", &id, "--peer-listen", &peers, "--members", &list];
        Node::start_unready(&dir.join(&id), &[&flags, STABLE].concat())
    });
    let by_name = fourth.peers().replace("127.0.0.1", "localhost");
    runs.idempotent(&[
        ("transfer", &format!("--to {other}")),
        ("members add", &format!("4={}", fourth.peers())),
        ("members promote", "4 --wait"),
        ("members update", &format!("4={by_name}")),
        ("members replace", &format!("4 5={}", fifth.peers())),
        ("members remove", "5"),
    ]);
}
