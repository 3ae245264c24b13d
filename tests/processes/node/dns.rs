//! The C library's resolver, in a network namespace that has no DNS server.

use crate::process::command_for;

/// `ns.test` is unknown until the node has said that it waits.
const SCRIPT: &str = r#"
set -eu
ip link set lo up
echo 'nameserver 127.0.0.1' >resolv.conf
echo 'hosts: files dns' >nsswitch.conf
touch hosts
for file in resolv.conf nsswitch.conf hosts; do mount --bind $file /etc/$file; done
"$0" serve --listen ns.test:9876 >log 2>&1 &
await() { until grep "$1" log; do kill -0 $!; sleep 0.1; done; }
await 'waiting for DNS'
"$0" kv put n k v --addr ns.test:9876 2>&1 | grep 'DNS lookup failed'
echo '127.0.0.1 ns.test' >hosts
await 'boot success'
"$0" kv put n k v --addr ns.test:9876
"#;

#[test]
#[ignore = "needs permission to create namespaces: root, or unprivileged user namespaces"]
fn node_waits_for_dns_at_startup_and_commands_name_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = command_for("timeout");
    // The PID namespace ends the node together with the script.
    command.args([
        "-s",
        "KILL",
        "60",
        "unshare",
        "-rmnp",
        "--kill-child",
        "--mount-proc",
        "sh",
        "-c",
        SCRIPT,
    ]);
    let output = command.arg(env!("CARGO_BIN_EXE_raft-namesrv")).current_dir(&dir).output().unwrap();
    assert!(output.status.success(), "{output:?}\n{:?}", std::fs::read_to_string(dir.path().join("log")));
}
