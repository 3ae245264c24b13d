//! What a node checks and creates at startup.

use crate::process::{Node, failure_of, program, stdout_of};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Returns the mode of a directory and of everything under it.
fn modes(path: &Path) -> Vec<(PathBuf, u32)> {
    let metadata = match fs::symlink_metadata(path) {
        // A running node renames its temporary files.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Vec::new(),
        metadata => metadata.unwrap(),
    };
    let mut all = vec![(path.to_owned(), metadata.permissions().mode() & 0o777)];
    if metadata.is_dir() {
        all.extend(fs::read_dir(path).unwrap().flat_map(|entry| modes(&entry.unwrap().path())));
    }
    all
}

/// The log holds the addresses, topics and KV values of everyone who uses the cluster.
#[test]
fn new_and_existing_data_directories_are_made_private() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let assert_private = || {
        let found = modes(&data);
        assert!(found.len() > 5, "{found:?}");
        for (path, mode) in found {
            let expected = if path.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(mode, expected, "{}: {mode:o}", path.display());
        }
    };
    let node = Node::start(&data, &[]);
    stdout_of(&["kv", "put", "-n", &node.at(), "NS", "key", "value"]);
    assert_private();
    node.kill();
    for (path, mode) in modes(&data) {
        fs::set_permissions(path, Permissions::from_mode(mode | mode >> 3 & 0o55 | mode >> 6 & 0o5)).unwrap();
    }
    let _node = Node::start(&data, &[]);
    assert_private();
}

/// Exit code 4 would wrongly suggest that a restart helps.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /sys")]
fn uncreatable_data_directory_is_exit_code_1() {
    // Not even root can create a directory here.
    let data = "/sys/raft-namesrv";
    let (code, text) = failure_of(&["serve", "--data", data, "--listen", "127.0.0.1:0"]);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains(data) && text.contains("use a different --data"), "{text}");
}

#[test]
fn invalid_members_and_ports_are_rejected_before_any_write() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let refused = |flags: &[&str], exit_code: i32, why: &str| {
        let (code, text) = failure_of(&[&["serve", "--data", data.to_str().unwrap()], flags].concat());
        assert!(code == exit_code && text.contains(why), "{flags:?}: {code}: {text}");
        assert!(!data.exists(), "{flags:?}");
    };
    refused(&["--members", "1=a:0"], 2, "port 0");
    refused(&["--members", "1=0.0.0.0:9976"], 2, "wildcard");
    refused(&["--members", "1=[::]:9976"], 2, "wildcard");
    refused(&["--members", "1=a b:9976"], 2, "no spaces");
    refused(&["--members", "1=a:1,2=A:1"], 2, "same id or address");
    refused(&["--listen", "127.0.0.1:9876", "--peer-listen", "127.0.0.1:10076"], 1, "are the same");
    refused(&["--listen", "127.0.0.1:65500"], 1, "is out of range");
}

#[test]
fn listen_address_may_be_a_host_name() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["--listen", "localhost:0"]);
    assert!(node.address.ip().is_loopback(), "{}", node.address);
}

/// This happens when a compose file has `RAFT_NAMESRV_MEMBERS: ${MEMBERS}` and MEMBERS is unset.
#[test]
fn empty_environment_variable_counts_as_unset() {
    let printed = |variables: &[&str]| {
        let mut command = program();
        command.args(["serve", "-p"]).envs(variables.iter().map(|variable| (variable, "")));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let variables = ["MEMBERS", "LISTEN", "NODE_ID", "DATA", "CONFIG", "LOG_FORMAT"];
    let variables = variables.map(|name| format!("RAFT_NAMESRV_{name}"));
    assert_eq!(printed(&variables.each_ref().map(String::as_str)), printed(&[]));
}

#[test]
fn forgotten_members_line_creates_no_cluster() {
    use crate::process::{free_address, run};
    for (sign, id) in [("--node-id=4", 4), ("--peer-secret=sesame-of-all-peers", 1)] {
        let dir = tempfile::tempdir().unwrap();
        let (data, peers) = (dir.path().join("data"), free_address());
        let flags = [sign, "--peer-listen", &peers];
        let serve =
            [&["serve", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()], &flags[..]].concat();
        let printed = run(&[&serve[..], &["-p"]].concat());
        assert!(String::from_utf8_lossy(&printed.stderr).contains("a node would not start"), "{printed:?}");
        let (code, text) = failure_of(&serve);
        let line = format!("members={id}={peers}");
        assert!(code == 1 && text.trim_end().ends_with(&line) && !data.exists(), "{text}");

        Node::start(&data, &[&flags[..], &[&format!("-D{line}")]].concat()).stop();
        Node::start(&data, &flags);
    }
}
