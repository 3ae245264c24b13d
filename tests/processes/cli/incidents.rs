//! What scripts rely on: exit codes, error codes, whole files, and changes that reach every nameserver.

use crate::client::{Client, registration};
use crate::operator::{address_list, healthy, until_exits, until_prints};
use crate::process::{
    Node, STABLE, command_for, failure_of, free_address, json_of, program, run, stable_cluster, stdout_of,
    until,
};
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Returns the broker's connection.
fn register(node: &Node, topics: &[&str]) -> Client {
    let mut client = Client::connect(node.at().parse().unwrap()).unwrap();
    client.call_ok(&registration("a", "0", "127.0.0.1:1", topics));
    client
}

fn two_clusters(dir: &std::path::Path) -> [Node; 2] {
    let nodes = ["1", "2"].map(|name| Node::start(&dir.join(name), &[]));
    nodes.iter().for_each(|node| drop(healthy(node)));
    nodes
}

#[test]
fn closed_pipe_changes_no_exit_code() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = two_clusters(dir.path());
    let _broker = register(&nodes[0], &["t", "u"]);
    let (one, other, both) = (nodes[0].at(), nodes[1].at(), address_list(&nodes));
    for (code, command) in [
        (5, format!("compare --wait 0s --with {other} -n {one}")),
        (5, format!("alerts -n {both}")),
        (1, format!("topics -n {both}")),
        (1, format!("route missing -n {one}")),
        (1, format!("why missing --json -n {one}")),
        // Nothing listens at the broker's address, so the wait must fail.
        (1, format!("brokers drain a --wait 1s --timeout-ms 2000 -n {one}")),
        (0, format!("status --watch -n {one}")),
        (0, format!("watch --json -n {one}")),
        (0, "completions bash".to_owned()),
    ] {
        until(&format!("{command} exits with {code}"), || {
            let (reader, writer) = std::io::pipe().unwrap();
            drop(reader);
            program().args(words(&command)).stdout(writer).output().unwrap().status.code() == Some(code)
        });
    }
}

#[test]
fn change_for_several_clusters_reaches_none() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = two_clusters(dir.path());
    let [kv, settings, secret] =
        ["kv", "settings", "secret"].map(|name| dir.path().join(name).display().to_string());
    std::fs::write(&kv, r#"{"configTable": {"n": {"k": "v"}}}"#).unwrap();
    std::fs::write(&settings, "enableTopicList=false").unwrap();
    std::fs::write(&secret, "sesame-123").unwrap();
    for change in [
        "kv put n k v",
        "kv delete n k",
        &format!("kv import {kv}"),
        "settings set enableTopicList false",
        &format!("settings import {settings}"),
        "brokers drain a --force",
        "brokers drain a --force --wait 1s",
        "topics delete t",
        "views set v --clients 10.0.0.0/8",
        "alerts unack disk-1",
        &format!("users put ops --role admin --secret-from {secret}"),
        "members promote 1",
        "transfer",
        "controller pause",
        "controller elect a",
        "controller prepare-stop a --id 1",
    ] {
        let (code, text) =
            failure_of(&words(&format!("{change} --timeout-ms 60000 -n {}", address_list(&nodes))));
        assert!(code == 1 && text.contains("do not belong to one cluster"), "{change}: {text}");
    }
    for node in &nodes {
        assert_eq!(json_of(&["kv", "list", "--json", "-n", &node.at()]), json!({}));
    }
}

#[test]
fn change_passes_dead_and_silent_addresses_of_one_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    healthy(&nodes[0]);
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (silent_at, dead) = (silent.local_addr().unwrap().to_string(), free_address());
    let output = run(&words(&format!(
        "kv put n k v --timeout-ms 12000 -n {silent_at};{dead};{}",
        address_list(&nodes)
    )));
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && warnings.contains(&dead), "{output:?}");
    assert!(warnings.contains(&format!("{silent_at}: no answer in time")), "{warnings}");
    until_prints(0, &format!("kv get n k -n {}", address_list(&nodes)), "v");
}

#[test]
fn list_after_a_change_of_members_shows_its_result() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    until_exits(0, &format!("transfer --to 1 -n {}", nodes[0].at()));
    let peers = free_address();
    let members = format!("1={},4={peers}", nodes[0].peers());
    let flags = ["--node-id", "4", "--peer-listen", &peers, "--members", &members];
    let _new = Node::start_unready(&dir.path().join("4"), &[&flags[..], STABLE].concat());
    let voters = |change: &str| {
        let listed: Value =
            until_exits(0, &format!("--json --http {} members {change}", nodes[2].http())).parse().unwrap();
        assert!(listed.as_array().unwrap().iter().all(|member| member["voter"] == true), "{listed}");
        listed.as_array().unwrap().iter().map(|member| member["id"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(voters(&format!("add 4={peers} --promote")), [1, 2, 3, 4]);
    assert_eq!(voters("remove 3"), [1, 2, 4]);
}

#[test]
fn json_is_one_document_and_names_what_does_not_exist() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &["-DenableControllerInNamesrv=true"]);
    healthy(&node);
    let code = |command: &str, at: &str| {
        let output = run(&words(&format!("{command} --json -n {at}")));
        let document: Value = serde_json::from_slice(&output.stdout).expect(command);
        document.get(0).unwrap_or(&document)["code"].clone()
    };
    for command in [
        "route x",
        "why x",
        "kv get n k",
        "kv list n",
        "settings get x",
        "settings set x y",
        "alerts ack x",
        "brokers drain x",
        "brokers undrain x",
        "brokers evict x",
        "topics delete x",
        "views delete x",
        "users delete x",
        "members remove 9",
        "members promote 9",
        "transfer --to 9",
        "controller status x",
        "controller elect x",
        "controller pause x",
        "controller exclude 10.0.0.1:1",
    ] {
        until(command, || code(command, &node.at()) == "not-found");
        assert_eq!(code(command, &free_address()), "port-closed", "{command}");
    }
    for command in ["kv export", "settings export", "backup", "debug bundle"] {
        let file = dir.path().join(command.replace(' ', "-"));
        assert!(
            json_of(&words(&format!("{command} {} --json -n {}", file.display(), node.at()))).is_object()
        );
    }
}

#[test]
fn export_replaces_a_file_only_once_it_is_complete() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    healthy(&node);
    stdout_of(&["kv", "put", "n", "k", "v", "-n", &node.at()]);
    let exports = dir.path().join("exports");
    let (file, link) = (exports.join("file"), exports.join("link"));
    std::fs::create_dir(&exports).unwrap();
    std::os::unix::fs::symlink("file", &link).unwrap();
    for command in ["kv", "settings"] {
        std::fs::write(&file, "former").unwrap();
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o640)).unwrap();
        let arguments = [command, "export", link.to_str().unwrap(), "-n", &node.at()];
        let mut on_full_disk = command_for("sh");
        on_full_disk.args([
            "-c",
            r#"trap '' XFSZ; ulimit -f 0; exec "$0" "$@""#,
            env!("CARGO_BIN_EXE_raft-namesrv"),
        ]);
        assert_eq!(on_full_disk.args(arguments).output().unwrap().status.code(), Some(1));
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "former");
        stdout_of(&arguments);
        assert_ne!(std::fs::read_to_string(&file).unwrap(), "former");
        assert!(link.is_symlink() && file.metadata().unwrap().permissions().mode() & 0o777 == 0o640);
        assert_eq!(exports.read_dir().unwrap().count(), 2);
    }
    assert!(stdout_of(&["kv", "export", "/dev/stdout", "-n", &node.at()]).contains("configTable"));
}

#[test]
fn import_drops_nothing_that_occurs_twice() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    healthy(&node);
    let file = dir.path().join("file");
    let import = |command: &str, text: &str| {
        std::fs::write(&file, text).unwrap();
        let output = run(&[command, "import", file.to_str().unwrap(), "-n", &node.at()]);
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };
    for table in [r#""n": {"k": "1", "k": "2"}"#, r#""n": {"k": "1"}, "n": {"k": "2"}"#] {
        let (is_done, text) = import("kv", &format!(r#"{{"configTable": {{{table}}}}}"#));
        assert!(!is_done && text.contains("n/k has two values"), "{text}");
    }
    assert!(import("kv", r#"{"configTable": {"n": {"a": "1", "b": "2"}, "n": {"b": "2", "c": "3"}}}"#).0);
    assert_eq!(
        json_of(&["kv", "list", "--json", "-n", &node.at()]),
        json!({"n": {"a": "1", "b": "2", "c": "3"}})
    );
    assert!(
        import("settings", "enableTopicList=false\nenableTopicList=true\n").1.contains("overrides its value")
    );
}

#[test]
fn import_checks_the_whole_file_first_and_names_the_entry() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    healthy(&node);
    let path = dir.path().join("file");
    let file = path.to_str().unwrap();
    let large = |keys: std::ops::Range<u32>| -> Value {
        keys.map(|key| (format!("k{key}"), "v".repeat(1 << 20))).collect()
    };
    let many: Value = (0..1025).map(|number| (format!("z{number}"), json!({"k": "v"}))).collect();
    for (mut table, why) in [
        (json!({"z": {"big": "v".repeat((1 << 20) + 1)}}), r#"entry "big" in "z": value"#),
        (json!({"z": {"": "v"}}), r#"entry "" in "z": key is empty"#),
        (json!({"z": {"count": 4}}), r#"entry "count" in "z" is no string"#),
        (json!({"z": large(0..8)}), r#"namespace "z" has"#),
        (many, "1026 namespaces"),
    ] {
        table["a"] = json!({"k": "v"});
        std::fs::write(file, json!({"configTable": table}).to_string()).unwrap();
        let (_, text) = failure_of(&["kv", "import", file, "-n", &node.at()]);
        assert!(text.contains(why) && text.contains("nothing was imported"), "{text}");
        assert_eq!(json_of(&["kv", "list", "--json", "-n", &node.at()]), json!({}));
        let data = dir.path().join("founder").display().to_string();
        let founder =
            ["serve", "--listen", "127.0.0.1:0", "--data", &data, &format!("-DkvConfigPath={file}")];
        assert!(failure_of(&founder).1.contains(why));
    }

    // Only the cluster knows that these do not fit beside its own entries.
    let import = ["kv", "import", file, "--timeout-ms", "60000", "-n", &node.at()];
    std::fs::write(file, json!({"configTable": {"z": large(0..7)}}).to_string()).unwrap();
    stdout_of(&import);
    std::fs::write(file, json!({"configTable": {"z": large(7..8)}}).to_string()).unwrap();
    assert!(failure_of(&import).1.contains(r#"stopped at entry "k7" in "z""#));
}

#[test]
fn import_replaces_the_values_of_a_namespace_that_is_nearly_full() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    healthy(&node);
    let (file, at) = (dir.path().join("file"), node.at());
    for bytes in [1_000_000, 1_000_001] {
        let entries: Value = (0..8).map(|key| (format!("k{key}"), "v".repeat(bytes))).collect();
        std::fs::write(&file, json!({"configTable": {"n": entries}}).to_string()).unwrap();
        stdout_of(&["kv", "import", file.to_str().unwrap(), "--timeout-ms", "60000", "-n", &at]);
        assert!(json_of(&["kv", "list", "n", "--json", "--timeout-ms", "60000", "-n", &at])["n"] == entries);
    }
}

#[test]
fn import_shares_its_log_entries_and_a_put_fetches_one_key() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &[]);
    healthy(&node);
    let (file, at) = (dir.path().join("file"), node.at());
    let entries: Value = (0..1000).map(|number| (format!("key-{number}"), "v")).collect();
    std::fs::write(&file, json!({"configTable": {"n": entries}}).to_string()).unwrap();
    stdout_of(&["kv", "import", file.to_str().unwrap(), "--timeout-ms", "60000", "-n", &at]);
    assert!(crate::process::status(&node)["revision"].as_u64() < Some(1000));
    assert_eq!(json_of(&["kv", "list", "n", "--json", "-n", &at])["n"], entries);
    let mut client = Client::connect(node.address).unwrap();
    for (key, found) in
        [("key-7", json!({"key-7": "v"})), ("Key-7 ", json!({"key-7": "v"})), ("other", json!({}))]
    {
        let listed = client.call_ok(&crate::client::request(219, &[("namespace", "n"), ("__LIKE_KEY", key)]));
        assert_eq!(serde_json::from_slice::<Value>(&listed.body).unwrap()["table"], found);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
fn http_port_on_loopback_is_found_from_another_address_of_the_host() {
    let dir = tempfile::tempdir().unwrap();
    let flags = [
        "--listen",
        "127.2.0.1:0",
        "--http-listen",
        "127.0.0.1:0",
        "--advertise-http-address",
        "127.2.0.1:1",
    ];
    let node = Node::start(dir.path(), &flags);
    until_exits(0, &format!("status -n {}", node.at()));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs more loopback addresses")]
fn http_port_on_loopback_is_found_while_the_rocketmq_port_is_closed() {
    let dir = tempfile::tempdir().unwrap();
    let [listen, http] = crate::process::free_default_addresses();
    let [own, neighbor] = ["127.2.0.1", "127.2.0.2"].map(|host| listen.replace("127.0.0.1", host));
    let _node =
        Node::start(dir.path(), &["--listen", &own, "--advertise-address", &own, "--http-listen", &http]);
    until_exits(0, &format!("drain --force --http {http}"));
    until_prints(5, &format!("status -n {own}"), "drained-1");
    assert_eq!(failure_of(&["status", "-n", &neighbor]).0, 1);
}
