//! `serve --check` and `serve -p` say what a start would do.

use crate::operator::{healthy, until_exits};
use crate::process::{Node, command_for, program, unprivileged_serve};
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

fn contents(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let below = fs::read_dir(path).into_iter().flatten().flat_map(|entry| contents(&entry.unwrap().path()));
    below.chain([(path.to_owned(), fs::read(path).unwrap_or_default())]).collect()
}

/// Returns the exit code, and all that was printed.
fn outcome(mut command: Command) -> (i32, String) {
    let output = command.output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stderr, output.stdout].concat()).unwrap())
}

#[test]
fn check_fails_as_the_start_does_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let node = Node::start(&at("data"), &[]);
    healthy(&node);
    node.stop();
    for (name, mode, content) in [
        ("binary", 0o600, &[0x80; 32][..]),
        ("open", 0o644, b"sesame-of-all-peers"),
        ("short", 0o600, b"sesame"),
        ("foreign/file", 0o600, b""),
        ("damaged/marker", 0o600, b"rnsmark"),
    ] {
        fs::create_dir_all(at(name).parent().unwrap()).unwrap();
        fs::write(at(name), content).unwrap();
        fs::set_permissions(at(name), Permissions::from_mode(mode)).unwrap();
    }
    symlink(at("unmounted"), at("link")).unwrap();
    // Each has a shell's commands and variables, the flags, the exit code, and a part of the error.
    let mistakes = [
        ("", "-DpeerSecretFile=binary", 1, "binary secret"),
        ("", "-DpeerSecretFile=open", 1, "chmod"),
        ("", "-DpeerSecretFile=short", 1, "shorter than"),
        ("", "-DpeerSecretFile=missing", 1, "cannot read missing"),
        ("", "-DhttpTokenFile=missing", 1, "cannot read missing"),
        ("", "-DhttpTlsCertPath=short -DhttpTlsKeyPath=short", 1, "no PEM certificate"),
        ("", "-DorderMessageEnable=ture", 1, "correct the value"),
        ("", "--node-id 2", 1, "belongs to node 1"),
        ("", "--data foreign", 1, "no marker file"),
        ("", "--data damaged", 1, "empty or damaged"),
        ("", "--data link", 1, "which does not exist"),
        ("", "--data short", 1, "is a file"),
        ("", "--data new -DkvConfigPath=short", 1, "not a kvConfig.json"),
        ("", "--http-listen 192.0.2.1:0", 3, "not an address of this host"),
        ("RAFT_NAMESRV_ACL_MOD=enforce", "", 1, "unknown security setting"),
        ("RAFT_NAMESRV_MEMBER=1=a:1", "--data new", 1, "write RAFT_NAMESRV_MEMBERS"),
        ("RAFT_NAMESRV_LOG=inof", "", 2, "not a level"),
        ("ulimit -n 100;", "", 1, "needs at least"),
    ];
    let serve = |before: &str, flags: &str, mode: &str| {
        let mut shell = command_for("sh");
        let script = format!("{before} exec \"$0\" serve --listen 127.0.0.1:0 {flags} {mode}");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_raft-namesrv")]).current_dir(dir.path());
        outcome(shell)
    };
    let files = contents(dir.path());
    for (before, flags, code, why) in mistakes {
        let (checked, printed) = (serve(before, flags, "--check"), serve(before, flags, "-p"));
        assert!(checked.0 == code && checked.1.contains(why), "{before} {flags}: {checked:?}");
        let warns = printed.1.contains("would not start") && printed.1.contains(why);
        assert!(printed.0 == 0 && warns, "{before} {flags}: {printed:?}");
    }
    for (flags, said) in [("", "with its data in"), ("--data new/below", "WITHOUT DATA")] {
        let checked = serve("", flags, "--check");
        assert!(checked.0 == 0 && checked.1.contains(said), "{checked:?}");
    }
    assert!(files == contents(dir.path()), "a check has changed the files");
    for (before, flags, code, why) in mistakes {
        let started = serve(before, flags, "");
        assert!(started.0 == code && started.1.contains(why), "{before} {flags}: {started:?}");
    }
}

#[test]
fn check_passes_beside_a_node_that_takes_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["-DsnapshotEntries=1"]);
    for number in 0..10 {
        until_exits(0, &format!("kv put n k {number} -n {}", node.at()));
        let mut check = program();
        check.args(["serve", "--check", "--listen", &node.at(), "--peer-listen", &node.peers()]);
        check.args(["--http-listen", &node.http(), "--data"]).arg(dir.path());
        let (code, text) = outcome(check);
        assert!(code == 0 && text.starts_with("node 1 would start"), "{text}");
    }
    healthy(&node);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn check_finds_a_file_that_the_node_may_not_write() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::spawn(unprivileged_serve(dir.path(), &[]));
    node.boot_line();
    node.stop();
    let data = dir.path().join("data");
    let segment = fs::read_dir(data.join("log")).unwrap().next().unwrap().unwrap().path();
    for path in [data.join("lock"), data.join("marker"), data.join("snapshots/lock"), segment, data] {
        let mode = fs::metadata(&path).unwrap().permissions();
        fs::set_permissions(&path, Permissions::from_mode(mode.mode() & !0o200)).unwrap();
        for flags in [&["--check"][..], &[]] {
            let mut serve = unprivileged_serve(dir.path(), &[]);
            serve.args(flags);
            let (code, text) = outcome(serve);
            assert!(code == 1 && text.contains("must belong to the user"), "{path:?} {flags:?}: {text}");
        }
        fs::set_permissions(&path, mode).unwrap();
    }
}

#[test]
#[ignore = "needs root, for a network namespace; CI runs it"]
fn check_fails_for_a_port_that_its_user_may_not_bind() {
    let dir = tempfile::tempdir().unwrap();
    fs::set_permissions(dir.path(), Permissions::from_mode(0o777)).unwrap();
    // A container may let everyone bind such ports, but a new namespace does not.
    let script = r#"ip link set lo up && exec setpriv --reuid 65534 --regid 65534 --clear-groups /proc/self/fd/0 serve --data data "$@""#;
    let serve = |flags: &str| {
        let mut command = command_for("unshare");
        command.args(["--net", "sh", "-c", script, "sh"]).args(flags.split(' ')).current_dir(dir.path());
        command.stdin(fs::File::open(env!("CARGO_BIN_EXE_raft-namesrv")).unwrap());
        outcome(command)
    };
    for flags in ["--http-listen 127.0.0.1:80", "--http-listen 127.0.0.1:80 --check"] {
        let (code, text) = serve(flags);
        assert!(code == 3 && text.contains("CAP_NET_BIND_SERVICE"), "{flags}: {text}");
    }
    assert_eq!(serve("--http-listen 127.0.0.1:8080 --check").0, 0);
}
