//! `dev --json`, used as a test in another language would.

use crate::limits::footprint::assert_small_on_disk;
use crate::process::{PATIENCE, failure_of, follow, program, run, until};
use crate::tools::dev::processes_with;
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::Receiver;

struct Fixture {
    child: Child,
    lines: Receiver<String>,
}

impl Fixture {
    fn start(temporary: &Path, nodes: &str) -> Self {
        let mut dev = program();
        dev.args(["dev", "--port", "0", "--temporary", "--json", "--nodes", nodes]).env("TMPDIR", temporary);
        let mut child =
            dev.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        Self { lines: follow(child.stdout.take().unwrap()), child }
    }

    fn next(&self) -> Value {
        serde_json::from_str(&self.lines.recv_timeout(PATIENCE).unwrap()).unwrap()
    }

    fn ask(&mut self, command: &[u8]) -> Value {
        self.child.stdin.as_mut().unwrap().write_all(&[command, b"\r\n"].concat()).unwrap();
        self.next()
    }

    fn obeys(&mut self, commands: &[&str]) {
        for command in commands {
            assert_eq!(self.ask(command.as_bytes()), json!({"ok": true}), "{command}");
        }
    }
}

#[test]
fn obeys_commands_and_ends_with_its_stdin() {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = Fixture::start(dir.path(), "3");
    let ready = fixture.next();
    let [address, http] = ["address", "httpAddress"].map(|key| ready["nodes"][1][key].as_str().unwrap());
    assert_eq!(ready["namesrvAddr"].as_str().unwrap().split(';').nth(1), Some(address));
    assert_eq!(ready["nodes"][1]["id"], 2);
    until("a write succeeds", || run(&["kv", "put", "n", "k", "v", "-n", address]).status.success());
    assert_small_on_disk([0, 1, 2].map(|at| ready["nodes"][at]["httpAddress"].as_str().unwrap().to_owned()));

    for bad in
        [&b"kill 4"[..], b"kill", b"stop 2", b"start 2", b"\xff 2", format!("{:9999}", "kill 2").as_bytes()]
    {
        let answer = fixture.ask(bad);
        assert!(answer["ok"] == false && answer["error"].is_string(), "{answer}");
    }
    fixture.obeys(&["\u{feff}pause 2", "pause 2"]);
    assert!(!run(&["kv", "get", "n", "k", "-n", address, "--timeout-ms", "200"]).status.success());
    fixture.obeys(&["\nresume 2"]);
    until("the node is ready again", || run(&["probe", "--http", http]).status.success());

    fixture.obeys(&["kill 1", "kill 3", "kill 2"]);
    assert!(TcpStream::connect(address).is_err());
    fixture.obeys(&["start 1", "start 2"]);
    assert!(TcpStream::connect(address).is_ok());
    until("the entry is back", || run(&["kv", "get", "n", "k", "-n", address]).stdout == b"v\n");

    fixture.obeys(&["pause 1"]);
    assert!(fixture.child.wait().unwrap().success(), "`wait` closes stdin");
    assert_eq!((processes_with(dir.path()), dir.path().read_dir().unwrap().count()), (0, 0));
}

#[test]
fn concurrent_fixtures_have_their_own_ports_and_leave_nothing_when_killed() {
    let dir = tempfile::tempdir().unwrap();
    let fixtures = ["1", "1"].map(|nodes| Fixture::start(dir.path(), nodes));
    assert_ne!(fixtures[0].next()["namesrvAddr"], fixtures[1].next()["namesrvAddr"]);
    for mut fixture in fixtures {
        fixture.child.kill().unwrap();
        fixture.child.wait().unwrap();
    }
    until("the nodes have ended", || processes_with(dir.path()) == 0);
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
    assert_eq!(failure_of(&["dev", "--port", "0"]).0, 2);
}

#[test]
fn leader_is_found_while_a_majority_runs() {
    let dir = tempfile::tempdir().unwrap();
    let mut fixture = Fixture::start(dir.path(), "3");
    let ready = fixture.next();
    let [killed, paused] =
        [&b"kill leader"[..], b"pause leader"].map(|line| fixture.ask(line)["id"].as_u64().unwrap());
    assert_ne!(killed, paused);
    assert!(
        TcpStream::connect(ready["nodes"][usize::try_from(killed).unwrap() - 1]["address"].as_str().unwrap())
            .is_err()
    );
    assert!(fixture.ask(b"kill leader")["error"].as_str().unwrap().contains("majority"));
    assert!(fixture.child.wait().unwrap().success());
}
