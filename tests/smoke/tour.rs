//! The README's tour, as it is printed.

use crate::process::{PATIENCE, follow, until};
use crate::repository::read;
use crate::transcript::{Transcript, reserve_base_port};

#[test]
fn tour_starts_kills_and_queries_nodes() {
    let (dir, (port, _lock)) = (tempfile::tempdir().unwrap(), reserve_base_port());
    let mut page = Transcript::section("README.md", "Quick start", dir.path());
    // Elections that a busy machine causes would raise an alert for two minutes. A kill needs no timeout to be noticed.
    page.export(
        "RAFT_NAMESRV_ELECTION_TIMEOUT_MIN_MILLIS=3000 RAFT_NAMESRV_ELECTION_TIMEOUT_MAX_MILLIS=4000",
    );
    page.replace("cargo run -- dev", &format!("raft-namesrv dev --port {port}"));
    let mut dev = page.spawn("cargo run");
    let lines = follow(dev.0.stdout.take().unwrap());
    while !lines.recv_timeout(PATIENCE).unwrap().ends_with("Ctrl-C stops all nodes.") {}
    assert!(read("README.md").contains("<http://127.0.0.1:10078/>"), "the tour must open a survivor's page");

    let mut page = Transcript::section("README.md", "Kill the leader", dir.path());
    for node in 0..3 {
        page.replace(&format!(":{}", 9876 + node), &format!(":{}", port + node));
    }
    page.run_export("NAMESRV_ADDR");
    let mut play = page.spawn("raft-namesrv play");
    page.replace("$!", &play.0.id().to_string());
    // The test repeats the command itself, and gives up in time.
    page.replace("sleep 1", "exit 1");
    page.run("until raft-namesrv route", "");
    page.run("raft-namesrv transfer", "node 1 is the leader");
    page.run("raft-namesrv status", "healthy; the failure of one voter is tolerated");

    page.run("kill -9", "");
    page.run("raft-namesrv kv put", "");
    page.run_until("raft-namesrv status", 5, "not healthy; writes stop if a voter fails");

    page.run("raft-namesrv route", "cannot connect to");
    page.run("raft-namesrv route", "play-broker-1");

    page.run("kill -USR1", "");
    page.run("raft-namesrv status", "the failure of one voter is tolerated");
    page.run("raft-namesrv kv get", "yes");
    page.run("kill", "");
    until("play exits", || play.0.try_wait().unwrap().is_some());
}
