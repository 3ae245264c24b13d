//! `compare`. Other clusters stand in for Java's nameservers, which `migration-test.sh` uses.

use super::foreign::serve_requests;
use super::{Broker, assert_fails, attempt, single_node, succeed, three_nodes};
use crate::client::{Client, registration, request};
use raft_namesrv::test_kit::wire::RemotingCommand;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[test]
fn each_lasting_difference_is_reported_once() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let [ours, first, second] = dirs.each_ref().map(|dir| single_node(dir.path(), &[]));
    let _masters = [&ours, &first, &second].map(|node| Broker::master(node, "a", "127.0.0.1:1", &["orders"]));
    let command = format!("compare --with {},{} --namespace theirs --wait 1s", first.at(), second.at());
    assert!(succeed(&ours, &command).stdout.starts_with("0 differences"));

    let mut slave = Client::connect(first.address).unwrap();
    slave.call_ok(&registration("a", "1", "127.0.0.1:2", &["orders", "other"]));
    Client::connect(ours.address).unwrap().call_ok(&request(205, &[("brokerName", "a")]));
    succeed(&ours, "settings set orderMessageEnable true");
    succeed(&ours, "kv put own k v");
    succeed(&second, "kv put theirs k v");
    assert_fails(&ours, &command, 5, "the nameservers differ");
    let report = attempt(&ours, &format!("{command} --json")).json();
    let all = report["differences"].as_array().unwrap();
    let items: Vec<_> =
        all.iter().map(|one| (one["item"].as_str().unwrap(), one["othersDisagree"] == true)).collect();
    let expected = [
        (r#"KV entry "k" in own"#, false),
        (r#"KV entry "k" in theirs"#, true),
        ("broker a", true),
        ("setting orderMessageEnable", false),
    ];
    assert_eq!(items[..4], expected);
    assert!(items.contains(&("topic orders on a", false)), "{items:?}");
    assert!(all[2]["values"][first.at()].as_str().unwrap().contains("1=127.0.0.1:2"));
}

#[test]
fn passing_difference_is_ignored_but_a_missing_answer_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let [ours, theirs] = ["a", "b"].map(|name| single_node(&dir.path().join(name), &[]));
    let _masters = [&ours, &theirs].map(|node| Broker::master(node, "a", "127.0.0.1:1", &["orders"]));
    let (address, lookups) = (theirs.address, Arc::new(AtomicUsize::new(0)));
    let late = serve_requests(move |asked| {
        if asked.field("topic") == Some("orders") && lookups.fetch_add(1, Ordering::Relaxed) < 2 {
            return Some(RemotingCommand::request(17, 0));
        }
        Client::connect(address).ok()?.call(asked).ok()
    });
    assert!(attempt(&ours, &format!("compare --with {late} --wait 0s")).stdout.contains("\n1 difference in"));
    succeed(&ours, &format!("compare --with {late}"));
    let mute = serve_requests(|_| Some(RemotingCommand::request(0, 0)));
    assert_fails(&ours, &format!("compare --with {late},{mute}"), 1, "no valid topicList");
    assert_fails(&ours, &format!("compare --with {}", ours.at()), 2, "on both sides");
}

#[test]
fn comparing_nothing_does_not_pass() {
    let dir = tempfile::tempdir().unwrap();
    let (ours, empty) = (three_nodes(dir.path(), &[]), single_node(&dir.path().join("other"), &[]));
    assert_fails(&ours[0], &format!("compare --with {}", empty.at()), 1, "neither side has a topic");
    let _master = Broker::master(&ours[0], "a", "127.0.0.1:1", &["orders"]);
    let address = ours[0].address;
    let proxy = serve_requests(move |asked| Client::connect(address).ok()?.call(asked).ok());
    for other in [proxy.to_string(), ours[1].at(), format!("{},{}", empty.at(), ours[2].at())] {
        assert_fails(&ours[0], &format!("compare --with {other}"), 2, "of the cluster at --addr");
    }
}

#[test]
fn java_before_4_9_differs_only_where_its_flags_do() {
    let dir = tempfile::tempdir().unwrap();
    let [ours, theirs] = ["a", "b"].map(|name| single_node(&dir.path().join(name), &[]));
    let _masters = [&ours, &theirs].map(|node| Broker::master(node, "a", "127.0.0.1:1", &["orders"]));
    let address = theirs.address;
    let [equal, flagged] = [r#""topicSynFlag":0"#, r#""topicSynFlag":1"#].map(|field| {
        serve_requests(move |asked| {
            let response = Client::connect(address).ok()?.call(asked).ok()?;
            let body = String::from_utf8_lossy(&response.body).replace(r#""topicSysFlag":0"#, field);
            Some(response.with_body(body))
        })
    });
    succeed(&ours, &format!("compare --with {equal} --wait 0s"));
    assert_fails(&ours, &format!("compare --with {flagged} --wait 0s"), 5, "the nameservers differ");
}
