//! The log file, which Java's users follow with `tail -f`.

use super::drop_in::mqnamesrv;
use crate::operator::until_exits;
use crate::process::{Node, command_for, failure_of, until};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const JAVAS_FILE: &str = "logs/rocketmqlogs/namesrv.log";
const ANY_PORT: [&str; 2] = ["--listen", "127.0.0.1:0"];

fn count(file: &Path, text: &str) -> usize {
    fs::read_to_string(file).unwrap_or_default().matches(text).count()
}

fn until_booted(file: &Path) {
    until("the file has the boot line", || count(file, "boot success") > 0);
}

/// Runs RocketMQ's start line with these redirections, and stops the node once the file shows the boot line.
fn run_quick_start(home: &Path, redirections: &str) {
    let program = mqnamesrv(home).get_program().to_owned();
    let line = format!("umask 022; exec \"$0\" --listen 127.0.0.1:0 {redirections}");
    let mut shell = command_for("sh");
    shell.current_dir(home).env("HOME", home).env("RAFT_NAMESRV_DATA", home.join("data"));
    let node = shell.args(["-c", &line]).arg(program).spawn().unwrap();
    let mut node = Killed(node);
    until_booted(&home.join(JAVAS_FILE));
    crate::process::send_sigterm(&node.0);
    assert!(crate::process::exit_status(&mut node.0).success());
}

struct Killed(std::process::Child);

impl Drop for Killed {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[test]
fn mqnamesrv_copies_its_output_to_javas_file() {
    let home = tempfile::tempdir().unwrap();
    run_quick_start(home.path(), ">out 2>err");
    let [file, out, err] =
        [JAVAS_FILE, "out", "err"].map(|name| fs::read_to_string(home.path().join(name)).unwrap());
    assert_eq!(out, "The Name Server boot success. serializeType=JSON\n");
    let sorted = |text: &str| text.lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>();
    assert_eq!(sorted(&file), sorted(&(out + &err)));
    // Log collectors run as other users.
    let mode = |name| fs::metadata(home.path().join(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!(["logs", "logs/rocketmqlogs", JAVAS_FILE].map(mode), [0o755, 0o755, 0o644]);
}

#[test]
fn streams_that_are_redirected_to_the_file_appear_once() {
    for redirections in [">>F 2>&1", ">F 2>&1", ">>F 2>>F", ">/dev/null 2>F", ">F 2>/dev/null"] {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join(JAVAS_FILE);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        run_quick_start(home.path(), &redirections.replace('F', JAVAS_FILE));
        let counts = ["starting raft-namesrv", "boot success", ": stopped\n"].map(|text| count(&file, text));
        assert_eq!(counts, [1; 3], "{redirections}");
    }
}

#[test]
fn default_follows_javas_home_and_applies_only_to_mqnamesrv() {
    let home = tempfile::tempdir().unwrap();
    let shown = |command: &mut std::process::Command| {
        let text = String::from_utf8(command.arg("-p").output().unwrap().stdout).unwrap();
        text.lines().find_map(|line| line.strip_prefix("logFile=")).unwrap().to_owned()
    };
    let java = || mqnamesrv(home.path());
    assert_eq!(Path::new(&shown(&mut java())), home.path().join(JAVAS_FILE));
    assert_eq!(shown(java().env("JAVA_OPT_EXT", "-Xmx1g -Duser.home=/opt")), format!("/opt/{JAVAS_FILE}"));
    assert_eq!(shown(java().env("RAFT_NAMESRV_LOG_FILE", "/other")), "/other");
    assert_eq!(shown(java().arg("-DlogFile=")), "");
    assert_eq!(shown(crate::process::program().arg("serve")), "");
    assert!(!home.path().join("logs").exists());
}

#[test]
fn file_ends_with_the_reason_of_a_failed_start() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("node.log");
    let _first = Node::start(&dir.path().join("data"), &[]);
    let [data, log] =
        [format!("--data={}/data", dir.path().display()), format!("-DlogFile={}", file.display())];
    let (_, text) = failure_of(&[&["serve", &data, &log], &ANY_PORT[..]].concat());
    assert_eq!(fs::read_to_string(file).unwrap().trim_end(), text.trim_end());
}

#[test]
fn file_that_cannot_be_written_only_warns_and_is_used_once_it_can() {
    let dir = tempfile::tempdir().unwrap();
    let (obstacle, file) = (dir.path().join("logs"), dir.path().join("logs/node.log"));
    fs::write(&obstacle, "").unwrap();
    let node = Node::start(&dir.path().join("data"), &[&format!("-DlogFile={}", file.display())]);
    let warning = format!("cannot write the log file {}", file.display());
    until("the node warns", || node.startup_log.concat().contains(&warning) || node.has_logged(&warning));
    fs::remove_file(obstacle).unwrap();
    until_exits(0, &format!("kv put n k v -n {}", node.at()));
    until("the file is written", || count(&file, "KV entry put") > 0);
    assert_eq!(count(&file, "log lines are missing"), 1);
}

/// Opening a FIFO that nobody reads blocks for good, as a hung disk does.
#[test]
fn file_that_hangs_delays_neither_requests_nor_the_end() {
    let dir = tempfile::tempdir().unwrap();
    let fifo = dir.path().join("fifo");
    assert!(command_for("mkfifo").arg(&fifo).status().unwrap().success());
    let node = Node::start(&dir.path().join("data"), &[&format!("-DlogFile={}", fifo.display())]);
    assert!(node.startup_log.iter().all(|line| !line.contains("unknown settings")));
    until_exits(0, &format!("kv put n k v -n {}", node.at()));
    node.logged_until("KV entry put");
    assert_eq!(node.terminate(), 0);
}

/// The home of the Debian package's user is its data directory, which must be empty at the first start.
#[test]
fn file_inside_a_new_data_directory_does_not_stop_the_node() {
    let dir = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink("data", dir.path().join("home")).unwrap();
    fs::create_dir(dir.path().join("data")).unwrap();
    let mut command = mqnamesrv(dir.path());
    command.env("HOME", dir.path().join("home")).args(ANY_PORT);
    let _node = Node::spawn(command);
    let file = dir.path().join("data").join(JAVAS_FILE);
    until_booted(&file);
    assert_eq!(count(&file, "starting raft-namesrv"), 1);
}
