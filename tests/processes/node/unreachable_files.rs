//! A file that cannot be reached does not count as absent.

use crate::process::{Node, command_for, unprivileged, unprivileged_serve};
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A path that not even its owner may use, until this is dropped.
struct Closed(PathBuf);

impl Closed {
    fn new(path: PathBuf) -> Self {
        fs::set_permissions(&path, Permissions::from_mode(0o000)).unwrap();
        Self(path)
    }

    fn directory(path: PathBuf) -> Self {
        fs::create_dir_all(&path).unwrap();
        Self::new(path)
    }
}

impl Drop for Closed {
    fn drop(&mut self) {
        drop(fs::set_permissions(&self.0, Permissions::from_mode(0o777)));
    }
}

/// Runs `--check`. Returns whether it passes, and its output.
fn check(mut command: Command) -> (bool, String) {
    let output = command.arg("--check").output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn serve(dir: &Path, setting: &str) -> Command {
    let mut serve = unprivileged_serve(dir, &[]);
    serve.arg(format!("-D{setting}"));
    serve
}

/// Runs in `dir`, with Java's home in `home` below it.
fn mqnamesrv(dir: &Path) -> Command {
    for directory in [dir, &dir.join("home")] {
        fs::create_dir_all(directory).unwrap();
        fs::set_permissions(directory, Permissions::from_mode(0o777)).unwrap();
    }
    let mut command = unprivileged("/proc/self/fd/0");
    command.arg0("mqnamesrv").stdin(fs::File::open(env!("CARGO_BIN_EXE_raft-namesrv")).unwrap());
    command.current_dir(dir).env_remove("RAFT_NAMESRV_DATA").env("RAFT_NAMESRV_LISTEN", "127.0.0.1:0");
    command.env("JAVA_OPT", format!("-Duser.home={}", dir.join("home").display()));
    command
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn named_kv_file_stops_a_new_node_and_brings_a_warning_later() {
    let dir = tempfile::tempdir().unwrap();
    let _closed = Closed::directory(dir.path().join("java"));
    fs::write(dir.path().join("file"), "").unwrap();
    for (path, passes) in [("java/kv.json", false), ("missing/kv.json", true), ("file/kv.json", true)] {
        let (passed, text) = check(serve(dir.path(), &format!("kvConfigPath={path}")));
        assert_eq!((passed, text.contains("may not enter")), (passes, !passes), "{path}: {text}");
    }
    let node = Node::spawn(serve(dir.path(), "kvConfigPath="));
    node.boot_line();
    let (passed, text) = check(serve(dir.path(), "kvConfigPath=java/kv.json"));
    assert!(passed && text.contains("cannot read java/kv.json"), "{text}");
}

#[test]
fn loop_of_links_is_no_missing_kv_file() {
    let dir = tempfile::tempdir().unwrap();
    symlink("kv.json", dir.path().join("kv.json")).unwrap();
    let mut serve = command_for(env!("CARGO_BIN_EXE_raft-namesrv"));
    serve.current_dir(&dir).args([
        "serve",
        "--listen",
        "127.0.0.1:0",
        "--data",
        "data",
        "-DkvConfigPath=kv.json",
    ]);
    let (passed, text) = check(serve);
    assert!(!passed && text.contains("cannot read kv.json"), "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn path_of_a_secret_in_a_closed_directory_is_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let closed = Closed::directory(dir.path().join("closed-directory"));
    for secret in [closed.0.join("secret"), "closed-directory/secret".into()] {
        let (passed, text) = check(serve(dir.path(), &format!("peerSecret={}", secret.display())));
        assert!(!passed && text.contains("set peerSecretFile"), "{text}");
    }
    let (passed, text) = check(serve(dir.path(), &format!("peerSecret={}", "long".repeat(100))));
    assert!(passed, "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn unreadable_note_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::spawn(unprivileged_serve(dir.path(), &[]));
    node.boot_line();
    assert_eq!(node.terminate(), 0);
    let note = dir.path().join("data/inherited-acl");
    fs::write(&note, r#""everything""#).unwrap();
    let _closed = Closed::new(note);
    let (passed, text) = check(unprivileged_serve(dir.path(), &[]));
    assert!(!passed && text.contains("inherited-acl"), "{text}");
    let output = unprivileged_serve(dir.path(), &[]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("inherited-acl"), "{output:?}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn closed_directory_that_may_hold_the_node_stops_a_new_one_only() {
    for (candidate, other) in [("home/namesrv", "data"), ("data", "home/namesrv/raft-0")] {
        let dir = tempfile::tempdir().unwrap();
        let closed = Closed::directory(dir.path().join(candidate));
        let (passed, text) = check(mqnamesrv(dir.path()));
        assert!(!passed && text.contains("may hold this node's data") && text.contains(candidate), "{text}");

        let mut first_start = mqnamesrv(dir.path());
        first_start.arg(format!("-DdataDirectory={other}"));
        let node = Node::spawn(first_start);
        node.boot_line();
        let (passed, text) = check(mqnamesrv(dir.path()));
        assert!(passed && text.contains(other), "{text}");
        assert_eq!(text.contains("kvConfig.json"), closed.0.ends_with("namesrv"), "{text}");
    }
}

#[test]
#[ignore = "needs root, for directories of another user"]
fn another_users_home_and_working_directory_are_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = mqnamesrv(dir.path());
    let closed = Closed::directory(dir.path().join("root"));
    command.env_remove("JAVA_OPT").env("HOME", &closed.0);
    let (passed, text) = check(command);
    assert!(passed && !text.contains("kvConfig.json"), "{text}");

    // The child inherits the working directory that its user could not enter.
    let mut command = command_for("setpriv");
    command.args(["--reuid=65534", "--regid=65534", "--clear-groups", "bash", "-c"]);
    command.args([r#"exec -a mqnamesrv /proc/self/fd/0 "$@""#, "bash"]);
    command.stdin(fs::File::open(env!("CARGO_BIN_EXE_raft-namesrv")).unwrap());
    command.envs(mqnamesrv(dir.path()).get_envs().filter_map(|(key, value)| Some((key, value?))));
    command.current_dir(&closed.0).env_remove("RAFT_NAMESRV_DATA");
    let (passed, text) = check(command);
    assert!(passed && text.contains("namesrv/raft-0"), "{text}");
}
