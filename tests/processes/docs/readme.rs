//! The examples in the README, `docs/chaos.md`, `docs/deployment.md` and `docs/security.md`. `tests/smoke` runs the README's tour.

use super::{read, root};
use crate::operator::until_prints;
use crate::process::until;
use crate::tools::chaos::assert_no_violation;
use crate::transcript::{Host, Transcript, reserve_base_port};
use std::process::Command;

/// Runs a command when dropped, so that a failed test leaves no nodes behind.
struct Cleanup(Command);

impl Drop for Cleanup {
    fn drop(&mut self) {
        let _ = self.0.output();
    }
}

#[test]
fn cluster_script_kills_pauses_and_queries_nodes() {
    let (dir, (port, _lock)) = (tempfile::tempdir().unwrap(), reserve_base_port());
    let mut page = Transcript::section("docs/chaos.md", "Inject faults by hand", dir.path());
    std::os::unix::fs::symlink(root().join("scripts"), dir.path().join("scripts")).unwrap();
    page.export(&format!("BASE_PORT={port} DIR=$PWD/cluster HOST=127.0.0.1 NODES=3 NODE_ARGS="));
    let _cleanup = Cleanup(page.shell("scripts/cluster.sh stop"));

    page.run("scripts/cluster.sh start", "");
    let mut play = page.spawn("raft-namesrv play");
    page.replace("$!", &play.0.id().to_string());
    page.run("scripts/cluster.sh kill", "with SIGKILL");
    page.run("scripts/cluster.sh start", "started node");
    page.run("scripts/cluster.sh pause", "paused node");
    page.run("scripts/cluster.sh resume", "resumed node");
    page.run("scripts/query.sh", "the same as");
    page.run("kill", "");
    until("play exits", || play.0.try_wait().unwrap().is_some());
    page.run("scripts/cluster.sh stop", "");
}

#[test]
fn chaos_finds_no_violation() {
    let dir = tempfile::tempdir().unwrap();
    let mut page = Transcript::section("README.md", "Run chaos", dir.path());
    // Without a length, the run has every kind of fault.
    assert_eq!(page.next("raft-namesrv chaos").command, "raft-namesrv chaos");
    assert_no_violation(&page.shell("raft-namesrv chaos --seconds 3 --seed 1").output().unwrap());
}

#[test]
fn security_page_enforces_users() {
    let dir = tempfile::tempdir().unwrap();
    let node = crate::process::Node::start(&dir.path().join("data"), &["-DhttpTrustLoopback=false"]);
    let mut page = Transcript::section("docs/security.md", "Users and roles", dir.path());
    page.export(&format!("NAMESRV_ADDR={}", node.at()));
    page.replace("/var/lib/raft-namesrv", "data");
    page.run("raft-namesrv token", "");
    for name in ["alice", "brokers", "shop"] {
        page.run(&format!("raft-namesrv users put {name}"), "");
    }
    page.run("raft-namesrv clients --refused", "recorded by");
    page.run("raft-namesrv settings set", "aclMode=enforce");
    let may_read =
        |flags: &str| page.shell(&format!("raft-namesrv kv list {flags}")).output().unwrap().status.success();
    assert_eq!(["", "--token-file shop.token"].map(may_read), [false, true]);

    page.export("RAFT_NAMESRV_TOKEN_FILE=token");
    page.replace(" NAME ", " shop ");
    let may_read = |page: &Transcript, file: &str| {
        page.shell(&format!("raft-namesrv kv list --token-file {file}")).output().unwrap().status.success()
    };
    page.run("raft-namesrv users rotate", "");
    assert_eq!(["shop.token", "new.token"].map(|file| may_read(&page, file)), [false, true]);
    page.run("raft-namesrv users delete", "");
    assert!(!may_read(&page, "new.token"));
}

#[test]
fn deployment_starts_a_cluster_takes_a_backup_and_kills_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = [1, 2, 3].map(Host::new);
    let mut page = Transcript::of("docs/deployment.md", dir.path());
    page.export("RAFT_NAMESRV_HTTP_TRUST_LOOPBACK=false");
    page.replace("/var/lib/raft-namesrv", "data-1");
    for (name, host) in ["a", "b", "c"].iter().zip(&hosts) {
        page.replace(&format!("{name}.example:9876"), &host.client);
        page.replace(&format!("{name}.example:9976"), &host.peer);
        page.replace(&format!("{name}.example:10076"), &host.http);
    }
    page.run("(umask 077; head", "");
    page.replace("sudo ", "");
    let text = read("docs/deployment.md");
    let settings = text.split_once("```properties\n").unwrap().1.split_once("```").unwrap().0;
    let serve = |page: &Transcript, id: usize| {
        let own = settings.replace("nodeId=1", &format!("nodeId={id}")).replace("/etc/raft-namesrv/", "");
        let own = own.replace("/var/lib/raft-namesrv", &format!("data-{id}"));
        assert!(page.shell(&format!("echo '{own}' > {id}.properties")).status().unwrap().success());
        page.serve(&format!("raft-namesrv serve -c {id}.properties"), &hosts[id - 1])
    };
    let [first, _second, _third] = [1, 2, 3].map(|id| serve(&page, id));
    page.run("raft-namesrv status", "the failure of one voter is tolerated");
    page.run("(umask 077; sudo raft-namesrv token", "");
    page.run("(umask 077; raft-namesrv users put", "");
    page.run("raft-namesrv backup", "");
    until_prints(0, &format!("backup show {}/first.backup", dir.path().display()), "revision");

    page.run_export("NAMESRV_ADDR");
    let mut play = page.spawn("raft-namesrv play");
    page.replace("$!", &play.0.id().to_string());
    page.run("raft-namesrv route", "play-broker-0");
    drop(first);
    page.run("raft-namesrv route", "play-broker-0");
    let _restarted = serve(&page, 1);
    page.run("raft-namesrv status", "the failure of one voter is tolerated");
    page.run("kill", "");
    until("play exits", || play.0.try_wait().unwrap().is_some());
}
