//! `controller status` and `controller elect`, and the alerts that send an operator to them.

use super::broker::{self, REGISTER, Replica, State, ask};
use super::{LONG_TIMEOUT, NAME, node, state, status, until_master, until_problem};
use crate::operator::{alerted, until_exits, until_prints};
use crate::process::{Node, failure_of};
use serde_json::json;

/// Runs `controller` with arguments that it must refuse, and returns the message.
fn refusal(node: &Node, arguments: &[&str]) -> String {
    let (code, message) = failure_of(
        &[&["controller"], arguments, &["--timeout-ms", "20000", "--http", &node.http()]].concat(),
    );
    assert_eq!(code, 1, "{arguments:?}: {message}");
    message
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn status_shows_the_lag_and_elect_switches_over_within_the_set() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [mut master, slave, behind] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    for (replica, offset) in [(&master, 1000), (&slave, 1000), (&behind, 400)] {
        replica.update(|me| me.max_offset = offset).await;
    }
    assert!(refusal(&node, &["elect", NAME, "--id", "3"]).contains("600 bytes behind the master"));
    master.sync(&[1, 2]).await;
    let shown = status(&node);
    let fields = ["master", "masterAddress", "masterEpoch", "syncStateSet", "syncStateSetEpoch", "problem"];
    assert_eq!(json!(fields.map(|field| &shown[field])), json!([1, master.address(), 1, [1, 2], 3, null]));
    let fields = ["inSync", "alive", "maxOffset", "lagBytes"];
    assert_eq!(json!(fields.map(|field| &shown["replicas"][2][field])), json!([false, true, 400, 600]));
    let table = until_exits(0, &format!("controller status --http {}", node.http()));
    assert!(table.lines().any(|row| row.contains(&behind.address()) && row.contains("600 B")), "{table}");

    assert!(refusal(&node, &["status", "other"]).contains("no group named other"));
    assert!(refusal(&node, &["elect", "other"]).contains("no group named other"));
    assert!(
        refusal(&node, &["elect", NAME, "--id", "3"]).contains("not a running member of the SyncStateSet")
    );
    until_prints(0, &format!("controller elect {NAME} --id 1 --http {}", node.http()), "already the master");
    assert_eq!(state(&node).await, State::new(Some(1), 1, &[1, 2], 3));

    // Without a fence, the route answers at once.
    let printed = crate::compatibility::http::json(
        &node,
        "POST",
        "/api/v1/controller/elect",
        r#"{"broker":"g","fence":false}"#,
    )
    .to_string();
    assert!(printed.contains("epoch 2: an operator asked for a switchover"), "{printed}");
    assert_eq!(master.notice(2).await, State::new(Some(2), 2, &[2], 4));
}

/// <https://github.com/apache/rocketmq/issues/6586>
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn group_without_a_master_is_explained_and_a_forced_election_keeps_the_epochs() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    master.sync(&[1]).await;
    master.kill().await;
    until_master(&node, None).await;
    alerted(&node, &["no-master"]);
    until_problem(&node, Some("no-in-sync-replica"));
    until_prints(
        0,
        &format!("controller status --http {}", node.http()),
        &format!("controller elect {NAME} --force"),
    );
    assert!(refusal(&node, &["elect", NAME]).contains("no other member of the SyncStateSet"));
    assert!(refusal(&node, &["elect", NAME, "--force", "--id", "1"]).contains("is not running"));
    until_exits(0, &format!("controller elect {NAME} --force --id 2 --http {}", node.http()));
    assert_eq!(state(&node).await, State::new(Some(2), 3, &[2], 4));
    slave.take_role().await;
    alerted(&node, &["single-copy", "unclean-election"]);
}

/// <https://github.com/apache/rocketmq/issues/4857>. Brokers never apply for an id again, so an operator must act.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn broker_of_an_unknown_group_raises_an_alert_until_an_operator_acts() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let replica = Replica::new(&[node.address], NAME, 2, LONG_TIMEOUT).await;
    replica.update(|me| me.epoch = 7).await;
    replica.resume().await;
    let me = replica.identity();
    for request in [me.register(), me.elect()] {
        assert_eq!(replica.ask(&request).await.code, 2010);
    }
    let shown = alerted(&node, &["refused-brokers"]);
    assert!(shown["alerts"][0]["text"].as_str().unwrap().contains("another controller"), "{shown}");
    until_problem(&node, Some("unknown-history"));
    assert_eq!(status(&node)["masterEpoch"], 0);

    until_exits(0, &format!("controller elect {NAME} --force --id 2 --http {}", node.http()));
    let epoch: i32 = replica.done(&me.register()).await.field("masterEpoch").unwrap().parse().unwrap();
    assert!(epoch > 7, "{epoch}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn broker_with_the_old_protocol_is_told_to_upgrade() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let fields = [("clusterName", "C"), ("brokerName", NAME), ("brokerAddress", "broker.test:10911")];
    let reply = ask(node.address, &crate::client::request(REGISTER, &fields)).await;
    assert!(
        reply.code == 2005 && reply.remark.as_ref().unwrap().contains("upgrade it to 5.1.3"),
        "{reply:?}"
    );
    let shown = alerted(&node, &["refused-brokers"]);
    assert!(shown["alerts"][0]["text"].as_str().unwrap().contains("Upgrade brokers"), "{shown}");
}

#[test]
fn commands_say_how_to_switch_the_controller_on() {
    const ADVICE: &str = "settings set enableControllerInNamesrv true";
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    until_prints(0, &format!("controller status --http {}", node.http()), ADVICE);
    assert!(refusal(&node, &["elect", NAME]).contains(ADVICE));
    until_exits(0, &format!("{ADVICE} -n {}", node.at()));
    until_prints(0, &format!("controller status --http {}", node.http()), "No broker in controller mode");
}

#[tokio::test]
async fn refused_plain_master_is_named_until_the_group_is_cleaned() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [_master] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let plain = broker::Identity::new(NAME, 0, "plain.test:10911", LONG_TIMEOUT);
    let is_named = || crate::process::status(&node)["alerts"].to_string().contains(&plain.address);
    assert_eq!(broker::ask(node.address, &plain.register_route(true, 0)).await.code, 1);
    crate::process::until("an alert names it", is_named);
    broker::ask(node.address, &plain.request(broker::CLEAN).with("isCleanLivingBroker", "true")).await;
    assert!(!is_named());
}

#[test]
fn acknowledgment_does_not_cover_a_group_that_fails_later() {
    use crate::process::{Play, run, stdout_of, until};
    let dir = tempfile::tempdir().unwrap();
    let nodes = crate::process::cluster_with(dir.path(), &[super::ON]);
    nodes.iter().for_each(super::until_version_5);
    let (at, all) = (nodes[0].at(), nodes.iter().map(|node| node.at()).collect::<Vec<_>>().join(","));
    let alert = || {
        let alerts: serde_json::Value =
            serde_json::from_slice(&run(&["alerts", "--json", "-n", &at]).stdout).unwrap_or_default();
        alerts
            .as_array()
            .and_then(|all| all.iter().find(|a| a["key"] == "no-master").cloned())
            .unwrap_or_default()
    };
    for first in ["1", "2"] {
        let name = format!("play-broker-{first}");
        let flags = ["--first", first, "--brokers", "1", "--replicas", "2", "--broker-timeout-ms", "2000"];
        let play = Play::start(&all, &flags);
        until("the group has a master", || {
            let status = run(&["controller", "status", &name, "-n", &at]).stdout;
            String::from_utf8_lossy(&status).contains(" master ")
        });
        drop(play);
        until("the group is named first in an open alert", || {
            let alert = alert();
            alert["text"].as_str().is_some_and(|text| text.contains(&format!("reports: {name}")))
                && alert["acknowledgedForSeconds"].is_null()
        });
        until("the alert is acknowledged", || {
            run(&["alerts", "ack", "no-master", "-n", &at]);
            alert()["acknowledgedForSeconds"].is_u64()
        });
    }
    stdout_of(&["alerts", "unack", "no-master", "-n", &at]);
    until("the alert is open", || alert()["acknowledgedForSeconds"].is_null());

    let status = stdout_of(&["status", "--nodes-only", "--wait", "50s", "-n", &at]);
    assert!(status.contains("\nno-master: ") && status.contains("but the nodes are fine"), "{status}");
    assert_eq!(run(&["status", "-n", &at]).status.code(), Some(5));
}

#[test]
fn import_that_switches_the_controller_off_says_so_and_raises_an_alert() {
    use crate::process::{Play, run, stdout_of, until};
    let dir = tempfile::tempdir().unwrap();
    let node = super::node(&dir.path().join("data"));
    let (at, file) = (node.at(), dir.path().join("settings").display().to_string());
    let shows = |command: &[&str], text: &str| {
        String::from_utf8_lossy(&run(&[command, &["-n", &at]].concat()).stdout).contains(text)
    };
    let _play = Play::start(&at, &["--brokers", "1", "--replicas", "2"]);
    until("the group has a master", || shows(&["controller", "status"], " master "));
    std::fs::write(&file, "enableControllerInNamesrv=false\nenableTopicList=true\n").unwrap();
    let said = stdout_of(&["settings", "import", &file, "-n", &at]);
    assert_eq!(said, "enableControllerInNamesrv=false (was true)\n2 settings imported\n");
    until("the alert is raised", || shows(&["alerts"], "because the controller is off"));
    stdout_of(&["settings", "set", "enableControllerInNamesrv", "true", "-n", &at]);
    assert!(!shows(&["alerts"], "because the controller is off"));
}

#[test]
fn why_describes_a_failover_as_one() {
    const REASON: &str = "failover, it is the new master";
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let _play =
        crate::process::Play::start(&node.at(), &["--brokers", "1", "--replicas", "2", "--die-every", "6"]);
    crate::process::until("the winner has left its id as a slave", || {
        node.get("/api/v1/history?about=play-broker-0").body.contains(REASON)
    });
    until_prints(0, &format!("why play-broker-0 -n {}", node.at()), REASON);
}
