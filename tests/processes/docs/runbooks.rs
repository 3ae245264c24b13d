//! Runbooks that no feature test covers.

use crate::client::{Client, registration};
use crate::operator::{healthy, until_listed, until_prints};
use crate::process::{Node, STABLE, cluster, free_address, stable_cluster, status, until};
use crate::transcript::{Host, Transcript};
use std::path::Path;

/// Registers a broker with the topic `orders`. It stays registered while the connection is open.
fn register_broker(node: &Node) -> Client {
    let mut broker = None;
    until("the broker registers", || {
        let request = registration("broker-a", "0", "127.0.0.1:10911", &["orders", "payments"]);
        broker = Client::connect(node.address).ok();
        broker.as_mut().is_some_and(|broker| broker.call(&request).is_ok_and(|response| response.code == 0))
    });
    broker.unwrap()
}

/// Substitutes these nodes for the example hosts.
fn use_nodes(page: &mut Transcript, nodes: &[Node]) {
    for (name, node) in ["a", "b", "c"].iter().zip(nodes) {
        page.replace(&format!("{name}.example:9876"), &node.at());
        page.replace(&format!("{name}.example:10076"), &node.http());
    }
}

#[test]
fn index_prints_a_runbook() {
    let dir = tempfile::tempdir().unwrap();
    let mut page = Transcript::of("docs/runbooks/README.md", dir.path());
    page.run("raft-namesrv docs", "# Lost quorum");
}

#[test]
fn troubleshooting_explains_a_route_and_collects_a_bundle() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    let _broker = register_broker(&nodes[0]);
    let mut page = Transcript::of("docs/troubleshoot.md", dir.path());
    use_nodes(&mut page, &nodes);
    page.run("raft-namesrv status", "healthy");
    page.run("raft-namesrv status", "leader");
    page.run("raft-namesrv why", "orders new on broker-a");
    page.run("raft-namesrv route", "the same as");
    page.run("raft-namesrv route", "broker-a");
    page.run("raft-namesrv brokers", "broker-a");
    page.run("raft-namesrv why", "broker-a");
    page.run("raft-namesrv debug bundle", "");
    assert!(dir.path().join("bundle.tar.gz").exists());
}

/// `operations` tests the effect on held brokers.
#[test]
fn kept_brokers_lists_and_releases_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = stable_cluster(dir.path());
    let _broker = register_broker(&nodes[0]);
    let mut page = Transcript::of("docs/runbooks/kept-brokers.md", dir.path());
    use_nodes(&mut page, &nodes);
    page.run("raft-namesrv brokers", "broker-a");
    page.run("raft-namesrv brokers release", "holds no brokers");
}

#[test]
fn lost_quorum_is_diagnosed() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    let mut page = Transcript::section("docs/runbooks/lost-quorum.md", "Diagnose", dir.path());
    use_nodes(&mut page, &nodes);
    nodes.truncate(1);
    page.run_until("raft-namesrv status", 5, "no-quorum");
}

#[test]
fn outdated_directory_is_diagnosed() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(dir.path());
    until_listed(&nodes);
    let stopped = nodes.remove(0).stop();
    let copy = dir.path().join("copy");
    let copied = std::process::Command::new("cp").arg("-a").arg(stopped.data()).arg(&copy).status();
    assert!(copied.unwrap().success());
    let restarted = stopped.start();
    healthy(&restarted);
    let stopped = restarted.stop().wiped();
    std::fs::rename(copy, stopped.data()).unwrap();
    nodes.insert(0, stopped.start_unready());
    let mut page = Transcript::of("docs/runbooks/data-directory.md", dir.path());
    use_nodes(&mut page, &nodes);
    page.run_until("raft-namesrv status", 5, "is an older copy or has lost synced writes");
}

/// Writes the files that a Java nameserver leaves behind.
fn write_java_files(dir: &Path) {
    std::fs::write(dir.join("namesrv.conf"), "orderMessageEnable=true\nserverWorkerThreads=8\n").unwrap();
    let entries = r#"{"configTable":{"ORDER_TOPIC_CONFIG":{"orders":"broker-a:4"}}}"#;
    std::fs::write(dir.join("kvConfig.json"), entries).unwrap();
}

/// A single node stands in for Java's nameservers here; `scripts/migration-test.sh` uses real ones.
#[test]
fn migration_starts_alongside_the_old_nameservers() {
    let dir = tempfile::tempdir().unwrap();
    let mut hosts = [1, 2, 3].map(Host::new);
    write_java_files(dir.path());
    let old =
        Node::start(&dir.path().join("old"), &["--listen", &free_address(), "-DorderMessageEnable=true"]);
    until_prints(0, &format!("kv import {}/kvConfig.json --addr {}", dir.path().display(), old.at()), "");
    let _at_old = register_broker(&old);
    let mut page = Transcript::section("docs/runbooks/move-from-java.md", "Start beside Java", dir.path());
    page.replace("a:9876;b:9876;c:9876", &old.at());
    page.replace("a:9876", &old.at());
    page.replace("a:9886", &hosts[0].client);
    for (name, host) in ["a", "b", "c"].iter().zip(&hosts) {
        page.replace(&format!("{name}:9976"), &host.peer);
    }
    let serve = page.next("raft-namesrv serve").command;
    let [first, second, _third] = hosts.each_ref().map(|host| page.serve(&serve, host));
    page.run("raft-namesrv kv import", "");
    let _at_new = register_broker(&second);
    page.run("raft-namesrv status", "voter is tolerated");
    page.run("raft-namesrv compare", "");

    hosts[0].client = old.at();
    drop((old, first));
    let first = page.serve(serve.split_once(" --adopt-from").unwrap().0, &hosts[0]);
    page.run("raft-namesrv status", "voter is tolerated");
    until_prints(0, &format!("route orders --json --addr {}", first.at()), "broker-a:4");
}

#[test]
fn migration_grows_in_place_and_exports_for_rollback() {
    let (dir, [a, b]) = (tempfile::tempdir().unwrap(), [1, 2].map(Host::new));
    write_java_files(dir.path());
    let old = Node::start(&dir.path().join("old"), STABLE);
    let _at_old = register_broker(&old);
    let mut page = Transcript::section("docs/runbooks/move-from-java.md", "If you cannot", dir.path());
    page.replace("b:9876;c:9876", &old.at());
    page.replace("a:9876", &a.client);
    page.replace("a:9976", &a.peer);
    page.replace("b:9976", &b.peer);
    page.replace("127.0.0.1:10076", &a.http);
    let serve = page.next("raft-namesrv serve").command;
    let first = page.serve(&serve, &a);
    page.run("raft-namesrv kv import", "");
    assert_eq!(status(&first)["ready"], false);
    let _at_new = register_broker(&first);
    page.run("raft-namesrv probe", "ready");
    let serve = page.next("raft-namesrv serve").command;
    let second = page.serve(&serve, &b);
    page.run("raft-namesrv members add", "");
    page.run("raft-namesrv members promote", "");
    until("the new node is a voter", || status(&second)["role"] == "voter");

    let exported = dir.path().join("kvConfig.json");
    std::fs::remove_file(&exported).unwrap();
    let mut page = Transcript::section("docs/runbooks/move-from-java.md", "Go back to Java", dir.path());
    page.replace("a:9876", &a.client);
    page.run("raft-namesrv kv export", "");
    assert!(std::fs::read_to_string(exported).unwrap().contains("broker-a:4"));
}
