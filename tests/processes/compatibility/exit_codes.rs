//! Exit codes, each with the situations that produce it.

use super::list::{List, Names};
use super::{run, start};
use crate::binary;
use crate::process::{command_for, until};
use crate::tools::chaos::{empty_history, stale_read_history};
use std::path::Path;

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs prlimit")]
fn exit_codes_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    // Enforcing access control with no users raises an alert.
    let node = binary::cluster(dir.path(), 1, &["-DaclMode=enforce", "-DaclOpenReads=true"]).remove(0);
    let at = node.at();
    let http = node.http();
    let data = dir.path().display();
    until("the node is unhealthy", || !run(&format!("status -n {at}")).status.success());

    let mut observed = Names::default();
    let mut add = |situation: &str, code: i32| observed.add(&code.to_string(), situation);
    for (situation, line) in [
        ("help", "--help".to_owned()),
        ("node-ready", format!("probe --http {http}")),
        ("invalid-setting", "serve -p -DconnectionsMax=0".to_owned()),
        ("unknown-topic", format!("route missing -n {at}")),
        ("unknown-key", format!("kv get missing missing -n {at}")),
        ("not-a-data-directory", format!("verify {data}")),
        ("data-directory-in-use", format!("serve --listen 127.0.0.1:0 --data {data}/1")),
        ("unknown-flag", "status --no-such-flag".to_owned()),
        ("missing-argument", "route".to_owned()),
        (
            "port-in-use",
            format!(
                "serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --http-listen {http} --data {data}/2"
            ),
        ),
        ("cluster-unhealthy", format!("status -n {at}")),
        ("chaos-violation", format!("chaos check {}", stale_read_history(dir.path()))),
        ("chaos-inconclusive", format!("chaos check {}", empty_history(dir.path()))),
    ] {
        add(situation, run(&line).status.code().unwrap());
    }
    add("sigterm", node.terminate());
    add("log-write-failed", exit_code_after_failed_write(&dir.path().join("3")));
    List::read("exit-codes").assert_kept_and_complete(&observed);
}

fn exit_code_after_failed_write(data: &Path) -> i32 {
    // With SIGXFSZ ignored, a write beyond the file size limit fails instead of killing the process.
    let mut shell = command_for("sh");
    shell
        .args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\"", &binary::path()])
        .args(binary::serve(data).get_args());
    let node = start(shell);
    node.limit_file_size(1);
    assert!(!run(&format!("kv put namespace key value -n {}", node.at())).status.success());
    node.wait_for_exit().0
}
