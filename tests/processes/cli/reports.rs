//! The reports leave out nothing that matters in an incident.

use crate::client::{Client, registration};
use crate::operator::{alerted, healthy, until_exits, until_prints};
use crate::process::{Node, STABLE, cluster, free_address, json_of, run, stdout_of, until};
use serde_json::{Value, json};

/// Returns the connection that keeps the broker registered.
fn register(node: &Node, name: &str, port: u16, topics: &[String]) -> Client {
    let mut client = Client::connect(node.address).unwrap();
    let topics: Vec<&str> =
        topics.iter().map(String::as_str).chain([name, "TBW102", "%RETRY%group"]).collect();
    client.call_ok(&registration(name, "0", &format!("127.0.0.1:{port}"), &topics));
    client
}

fn numbered(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}-{number:04}")).collect()
}

#[test]
fn topics_that_lose_their_route_are_counted_and_listed() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &[]);
    healthy(&node);
    let at = node.at();
    let lost = |node: &Node| {
        let shown = run(&["status", "--json", "--timeout-ms", "60000", "-n", &node.at()]).stdout;
        serde_json::from_slice::<Value>(&shown).unwrap()["brokers"]["lostTopics"].take()
    };
    let _survivor = register(&node, "a", 1, &numbered("t", 100));
    // One connection has both, so they leave together.
    let mut doomed = register(&node, "b", 2, &numbered("t", 1000));
    doomed.call_ok(&registration("c", "0", "127.0.0.1:3", &["c", "of-c", "t-0999"]));
    drop(doomed);
    until("the topics are counted", || lost(&node)["count"] == 901);
    assert_eq!(lost(&node)["incomplete"], false);
    until_prints(0, &format!("status -n {at}"), "901 topics without a route: of-c, t-0100");
    let names = |broker| json_of(&["why", broker, "--json", "-n", &at])["lostTopics"]["names"].take();
    let of_b: Vec<String> = serde_json::from_value(names("b")).unwrap();
    assert!(of_b.starts_with(&numbered("t", 999)[100..]) && of_b.len() <= 900, "{of_b:?}");
    assert_eq!((&names("c")[0], names("a")), (&json!("of-c"), json!([])));
    until_prints(0, &format!("why b --limit 2 -n {at}"), "  t-0101\n  and 89");
    until_prints(0, &format!("why t-0900 -n {at}"), "t-0900 lost its last route with b");

    let _successor = register(&node, "d", 4, &numbered("t", 1000));
    assert_eq!(lost(&node)["names"], json!(["of-c"]));
    // After a restart, a node knows them from its log, or says that it does not.
    let node = node.stop().start();
    let after = lost(&node);
    assert!(after["incomplete"] == true || after["names"][0] == "of-c", "{after}");
    let _back = [("a", 1), ("b", 2), ("c", 3), ("d", 4)].map(|(name, port)| register(&node, name, port, &[]));
    assert_eq!(lost(&node), json!({"count": 0, "names": [], "incomplete": false}));
}

#[test]
fn lost_topic_counts_once_however_many_brokers_had_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), &["-DmassEvictionGuard=false"]);
    healthy(&node);
    let mut doomed = Client::connect(node.address).unwrap();
    for number in 0..120 {
        let topics = numbered(if number < 110 { "many" } else { "few" }, 1000);
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        doomed.call_ok(&registration(
            &format!("b{number:03}"),
            "0",
            &format!("127.0.0.2:{}", number + 1),
            &topics,
        ));
    }
    drop(doomed);
    until_prints(0, &format!("status -n {}", node.at()), "\n2000 topics without a route");
    let listed = |query: &str| {
        let response = crate::process::get(&node.http(), &format!("/api/v1/topics/lost?{query}"));
        let page: Value = serde_json::from_str(&response[response.find('{').unwrap()..]).unwrap();
        (page["total"].as_u64().unwrap(), page["incomplete"].as_bool().unwrap())
    };
    assert_eq!(
        [listed(""), listed("search=many-000"), listed("search=b1")],
        [2000, 10, 2000].map(|n| (n, false))
    );
}

#[test]
fn order_entry_is_shown_and_checked() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"), &["-DorderMessageEnable=true"]);
    healthy(&node);
    let (at, file) = (node.at(), dir.path().join("kv.json"));
    let _broker = register(&node, "a", 1, &["orders".to_owned()]);
    let said = |arguments: &[&str]| {
        let output = run(&[arguments, &["-n", &at]].concat());
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    for (value, problem) in [("a:1,b:1", Some("cannot parse")), ("a:99", Some("99 queues on")), ("a:1", None)]
    {
        std::fs::write(&file, json!({"configTable": {"ORDER_TOPIC_CONFIG": {"orders": value}}}).to_string())
            .unwrap();
        let writes = [
            said(&["kv", "put", "ORDER_TOPIC_CONFIG", "orders", value]),
            said(&["kv", "import", file.to_str().unwrap()]),
        ];
        let reports = [said(&["route", "orders"]), said(&["why", "orders"])];
        assert!(reports.iter().all(|text| text.contains(&format!("order entry {value:?}"))), "{reports:?}");
        for text in writes.iter().chain(&reports) {
            assert!(
                problem.map_or(!text.contains("fail"), |problem| text.contains(problem)),
                "{value}: {text}"
            );
        }
    }
    assert_eq!(said(&["kv", "put", "ORDER_TOPIC_CONFIG", "later", "a:99"]), "");
    assert!(said(&["why", "ordres"]).contains(r#"did you mean "orders"?"#));
}

#[test]
fn former_cluster_raises_an_alert_while_it_calls() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    healthy(&nodes[0]);
    let alone = format!("1={}", nodes[0].peers());
    let mut stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let survivor = stopped.remove(0);
    stdout_of(&["recover", "--yes", "--data", survivor.data().to_str().unwrap()]);
    let recovered = survivor.with("--members", &alone).start();
    healthy(&recovered);
    let former: Vec<_> = stopped.iter().map(|node| node.start_unready()).collect();
    alerted(&recovered, &["former-cluster"]);
    drop(former);
    healthy(&recovered);
}

#[test]
fn wiped_member_that_has_founded_a_cluster_raises_an_alert_until_it_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = cluster(dir.path());
    healthy(&nodes[0]);
    let alone = format!("1={}", nodes[0].peers());
    let mut stopped: Vec<_> = nodes.into_iter().map(Node::kill).collect();
    let founder = stopped.remove(0).wiped().with("--members", &alone).start();
    healthy(&founder);
    let former: Vec<_> = stopped.iter().map(|node| node.start_unready()).collect();
    let report = alerted(&founder, &["former-cluster"]).to_string();
    assert!(report.contains("members remove 1"), "{report}");
    until_exits(0, &format!("kv put n k v -n {}", founder.at()));
    until_exits(0, &format!("members remove 1 -n {}", former[0].at()));
    healthy(&founder);
}

#[test]
fn status_advises_to_promote_a_learner() {
    let dir = tempfile::tempdir().unwrap();
    let (own, peers) = (free_address(), free_address());
    let members = format!("1={own},2={peers}");
    let first = Node::start(&dir.path().join("1"), &[&["--peer-listen", &own], STABLE].concat());
    let flags = ["--node-id", "2", "--peer-listen", &peers, "--members", &members];
    let _second = Node::start_unready(&dir.path().join("2"), &[&flags[..], STABLE].concat());
    let advises = |wanted: &[&str]| {
        until(&format!("status advises {wanted:?}"), || {
            let Value::Array(advice) = healthy(&first)["advice"].take() else { panic!("no advice") };
            advice.len() == wanted.len()
                && advice.iter().zip(wanted).all(|(text, part)| text.to_string().contains(part))
        });
    };
    advises(&[]);
    until_exits(0, &format!("members add 2={peers} -n {}", first.at()));
    advises(&["members promote 2"]);
    until_exits(0, &format!("members promote 2 -n {}", first.at()));
    advises(&[]);
}
