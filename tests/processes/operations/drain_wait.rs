//! `brokers drain --wait` asks the broker. `failover-test.sh --plain` has the successful wait, with a real one.

use super::foreign::serve_requests;
use super::{Broker, assert_fails, attempt, single_node, succeed};
use crate::binary;
use crate::process::free_address;
use raft_namesrv::wire::RemotingCommand;

/// Replies like a broker that holds messages of every kind.
fn reply(request: &RemotingCommand, settings: &str) -> RemotingCommand {
    let success = RemotingCommand::request(0, 0);
    let queue = |id, min, max| {
        format!(
            r#"{{"brokerName":"a","queueId":{id},"topic":"t"}}:{{"lastUpdateTimestamp":1,"maxOffset":{max},"minOffset":{min}}}"#
        )
    };
    let body = match (request.code, request.field("topic")) {
        (21, _) => r#"{"topicConfigTable":{"orders":{},"%DLQ%g":{},"rmq_sys_REVIVE_LOG_C":{},"SCHEDULE_TOPIC_XXXX":{}}}"#.to_owned(),
        (26, _) => format!("messageDelayLevel=1s 1h\n{settings}"),
        (28, _) => r#"{"table":{"putMessageTimesTotal":"9","scheduleMessageOffset_1":"5,6","timerCongestNum":"2","timerOffsetBehind":"1"}}"#.to_owned(),
        (30, _) => return success.with("offset", "6"),
        (43, _) => r#"{"offsetTable":{"orders@done":{0:10,1:20},"orders@slow":{0:9},"deleted@g":{0:1},
            "RMQ_SYS_TRANS_HALF_TOPIC@CID_RMQ_SYS_TRANS":{0:4},"rmq_sys_REVIVE_LOG_C@CID_RMQ_SYS_REVIVE_GROUP":{0:6,1:16}}}"#.to_owned(),
        (202, Some(topic)) if topic != "deleted" => format!(r#"{{"offsetTable":{{{},{}}}}}"#, queue(1, 15, 20), queue(0, 0, 10)),
        // Record 18 is a pop, and the others are acknowledgments. A reply may end early, at the end of a file.
        (321, _) => {
            let tag = match request.field("index").unwrap() {
                "18" => 3176,
                "8" => 2_985_159,
                _ => 96_393,
            };
            format!(r#"{{"maxQueueIndex":20,"minQueueIndex":0,"queueData":[{{"eval":false,"physicOffset":1,"tagsCode":{tag}}}]}}"#)
        }
        _ => return RemotingCommand::request(17, 0),
    };
    success.with_body(body.into_bytes())
}

#[test]
fn retiring_waits_for_more_than_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let address = serve_requests(|request| Some(reply(request, "")));
    let _broker = Broker::master(&node, "a", &address.to_string(), &["orders"]);
    let backlog = "messages of orders that slow has not read (6).";
    assert_fails(&node, "brokers drain a --wait 0s", 1, &format!("their routes, {backlog}"));
    let all = format!(
        "not due (7), timer messages (3), transactions that may be open (2), unsettled records of pop consumers (2), \
         messages of %DLQ%g that no group has read (15), {backlog}"
    );
    assert_fails(&node, "brokers drain a --wait 0s --retire", 1, &all);
    assert!(attempt(&node, "brokers drain a --wait 0s --json").json().to_string().contains(backlog));
    assert_eq!(succeed(&node, "brokers drain a --json").json()["changed"], false);
}

#[test]
fn broker_that_does_not_tell_may_not_stop() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    for (name, address, limit, why) in [
        ("a", serve_requests(|_| None), "0s", "the connection was closed"),
        ("b", serve_requests(|_| Some(RemotingCommand::request(16, 0))), "1h", "code 16"),
        (
            "c",
            serve_requests(|_| Some(RemotingCommand::request(0, 0))),
            "1h",
            "cannot read the broker's reply",
        ),
        (
            "d",
            serve_requests(|request| Some(reply(request, "timerRocksDBEnable=true"))),
            "1h",
            "omit --retire",
        ),
    ] {
        let _broker = Broker::master(&node, name, &address.to_string(), &["orders"]);
        assert_fails(&node, &format!("brokers drain {name} --retire --wait {limit}"), 1, why);
    }
    assert_fails(&node, "brokers drain absent --force --wait 0s", 1, "no master to ask");
    assert_fails(&node, "brokers drain a --retire", 2, "--wait");
    assert_fails(&node, "brokers drain a --wait 1m --dry-run", 2, "--dry-run");
}

#[test]
fn node_that_is_down_is_reported_once() {
    let dir = tempfile::tempdir().unwrap();
    let node = single_node(dir.path(), &[]);
    let line = format!("brokers drain a --wait 1s --addr {},{}", free_address(), node.at());
    let address = serve_requests(|request| Some(reply(request, "")));
    let _broker = Broker::master(&node, "a", &address.to_string(), &["orders"]);
    let stderr = String::from_utf8(binary::command().args(line.split(' ')).output().unwrap().stderr).unwrap();
    assert_eq!(stderr.matches("skipped: ").count(), 1, "{stderr}");
}
