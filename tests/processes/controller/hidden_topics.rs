//! How the topics that a winner lacks are shown.

use super::{LONG_TIMEOUT, NAME, broker, node, status, until_master};
use crate::client::wait_before_closing;
use crate::compatibility::http;
use crate::process::{run, stdout_of, until};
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
