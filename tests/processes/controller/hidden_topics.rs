//! How the topics that a winner lacks are shown.

use super::{LONG_TIMEOUT, NAME, broker, node, status, until_master};
use crate::client::wait_before_closing;
use crate::compatibility::http;
use crate::operator::{until_exits, until_prints};
use crate::process::{run, stdout_of, until};
use crate::security::Files;
use std::io::Write;
use std::time::Instant;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn reports_stay_short_and_json_has_every_command() {
    const COUNT: usize = 10_000;
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, _slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    let topics = (0..COUNT).map(|number| (&*format!("t{number:05}").leak(), 2)).collect::<Vec<_>>().leak();
    master.update(|me| me.topics = topics).await;
    let sent = Instant::now();
    master.done(&master.identity().register_topics(1)).await;
    tokio::time::sleep(wait_before_closing(sent)).await;
    master.kill().await;
    until_master(&node, Some(2)).await;
    until("all topics are listed", || status(&node)["hiddenTopics"].as_array().unwrap().len() == COUNT);

    let groups =
        |query: &str| http::json(&node, "GET", &format!("/api/v1/controller{query}"), "")["groups"].take();
    for query in ["", &format!("?broker={NAME}")] {
        let group = &groups(query)[0];
        assert_eq!(
            (group["hiddenTopics"].as_array().unwrap().len(), &group["hiddenTopicCount"]),
            (10, &COUNT.into())
        );
    }
    assert_eq!(groups("?broker=other&allTopics=true"), serde_json::json!([]));

    let text = stdout_of(&["controller", "status", "--timeout-ms", "60000", "--http", &node.http()]);
    let alerts =
        String::from_utf8(run(&["alerts", "--timeout-ms", "60000", "--http", &node.http()]).stdout).unwrap();
    let log = node.logged_until("lacks 9990 other topics").join("\n");
    assert!(text.contains("lacks 9990 other topics"), "{text}");
    for report in [text, alerts, log] {
        assert!((1..=15).contains(&report.matches("mqadmin updateTopic").count()), "{report}");
        assert!(report.contains("+message.type=FIFO"), "{report}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn caller_who_may_not_read_topics_gets_their_count() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let [master, _slave] = broker::group(&[node.address], NAME, LONG_TIMEOUT).await;
    master.update(|me| me.topics = &[("payroll-1", 2), ("payroll-2", 2), ("payroll-3", 2)]).await;
    let sent = Instant::now();
    master.done(&master.identity().register_topics(1)).await;
    tokio::time::sleep(wait_before_closing(sent)).await;
    master.kill().await;
    until_master(&node, Some(2)).await;
    // The node trusts loopback, unless a proxy has passed the request on.
    let by_stranger = |path: &str| {
        let mut stream = std::net::TcpStream::connect(node.http()).unwrap();
        write!(stream, "GET /api/v1/{path} HTTP/1.0\r\nHost: localhost\r\nVia: proxy\r\n\r\n").unwrap();
        std::io::read_to_string(stream).unwrap()
    };
    let paths = ["status", "cluster", "controller", "controller?allTopics=true"];
    until("an open cluster names them", || paths.iter().all(|path| by_stranger(path).contains("payroll-3")));

    let at = format!("--http {}", node.http());
    let token = until_exits(0, &format!("users put viewer --role client {at}"));
    until_exits(0, &format!("settings set aclMode enforce --force {at}"));
    for path in paths {
        let shown = by_stranger(path);
        let has_count = shown.contains("3 topics") || shown.contains(r#""hiddenTopicCount":3"#);
        assert!(has_count && !shown.contains("payroll"), "{shown}");
    }

    let node = node.stop().start_once_with(&["-DhttpTrustLoopback=false"]);
    let (files, at) = (Files(dir.path()), format!("--http {}", node.http()));
    until_prints(0, &format!("controller status {at}"), "the new master lacks 3 topics");
    let secret = files.write("secret", token.trim_start_matches("viewer:"));
    let token = files.write("token", &token);
    for by in [format!("--token-file {token}"), format!("--access-key viewer --secret-key-file {secret}")] {
        until_prints(0, &format!("controller status {at} {by}"), "payroll-3");
        until_prints(5, &format!("alerts {at} {by}"), "payroll-3");
    }
}
