//! Tests `clusterTest`, which sends lookups of unknown topics to the nameservers of another environment.

mod mocks;

use crate::client::{Broker, Client, bytes_of, request};
use crate::nodes::{self, Node, until};
use mocks::{Behavior, address_server, nameserver, route};
use raft_namesrv::LocalCluster;
use raft_namesrv::test_kit::UpstreamSettings;
use raft_namesrv::test_kit::wire::RemotingCommand;
use raft_namesrv::test_kit::wire::codes::request as code;
use std::fmt::Display;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

fn listed(list: &dyn Display) -> UpstreamSettings {
    UpstreamSettings { list: list.to_string(), ..UpstreamSettings::default() }
}

fn served(domain: &dyn Display) -> UpstreamSettings {
    UpstreamSettings { domain: domain.to_string(), ..UpstreamSettings::default() }
}

fn lookup(topic: &str) -> RemotingCommand {
    request(code::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)])
}

async fn set(client: &mut Client, settings: &'static str) {
    client.done(&request(code::UPDATE_NAMESRV_CONFIG, &[]).with_body(settings)).await;
}

/// Starts a node that forwards, and connects to it.
async fn forwarding(settings: UpstreamSettings) -> (Node, Client) {
    let node = Node::alone_with(|config| config.upstream = settings.source().unwrap()).await;
    let mut client = Client::connect(node.address()).await;
    set(&mut client, "clusterTest=true").await;
    (node, client)
}

/// Returns the name of the mock that answers, or the code.
async fn origin(client: &mut Client) -> Result<String, i32> {
    Ok(client.route("remote").await?["from"].as_str().unwrap().to_owned())
}

/// Returns the counts of found, missing, failed and refused lookups.
async fn counts(node: &Node) -> [usize; 4] {
    let mut http = TcpStream::connect(node.running.http_address.unwrap()).await.unwrap();
    http.write_all(b"GET /metrics HTTP/1.0\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut page = String::new();
    http.read_to_string(&mut page).await.unwrap();
    ["found", "missing", "failed", "refused"].map(|result| {
        let name = format!("rocketmq_namesrv_forwarded_lookups_total{{result=\"{result}\"}} ");
        page.lines().find_map(|line| line.strip_prefix(&name)).expect(&page).parse().unwrap()
    })
}

#[tokio::test]
async fn miss_gets_the_upstreams_answer_and_nothing_is_kept() {
    let upstream = nameserver(Behavior::Answers(0, b"{0:unparsed".into())).await;
    let (node, mut client) = forwarding(listed(&upstream.address)).await;
    let passed = [
        ("topic", "TBW102"),
        ("acceptStandardJsonOnly", "true"),
        ("__ZONE_MODE", "true"),
        ("__ZONE_NAME", "z"),
    ];
    let signed = request(code::GET_ROUTEINFO_BY_TOPIC, &passed).with("AccessKey", "a").with("Signature", "s");
    let signed = RemotingCommand { version: 399, ..signed };
    assert_eq!(client.done(&signed).await.body, "{0:unparsed");
    let [sent] = &upstream.requests()[..] else { panic!("{:?}", upstream.requests()) };
    assert_eq!((sent.version, sent.field("AccessKey"), sent.field("Signature")), (399, None, None));
    assert_eq!(passed.map(|(key, _)| (key, sent.field(key).unwrap())), passed);

    upstream.set(Behavior::Answers(17, Vec::new()));
    assert_eq!(client.ask(&signed).await.code, 17);
    assert_eq!(node.running.node.table().topics_len(), 0);
    assert_eq!(counts(&node).await, [1, 1, 0, 0]);
}

#[tokio::test]
async fn only_plain_lookups_that_miss_are_forwarded() {
    let upstream = nameserver(route("a")).await;
    let (_node, mut client) = forwarding(listed(&upstream.address)).await;
    client.done(&Broker::new("near", 2).register()).await;
    assert!(client.route("near_t0").await.is_ok());
    client.send(&lookup("remote").oneway()).await;
    for kept in [
        lookup("rmq_sys_SYNC_BROKER_MEMBER_b"),
        lookup("remote").with("__READ_MODE", "local"),
        lookup("remote").with("__MIN_REVISION", "1"),
        lookup("remote").with("__FORWARDED", "true"),
        lookup(&"t".repeat(5_000)),
        request(code::GET_ROUTEINFO_BY_TOPIC, &[]),
    ] {
        assert_eq!(client.ask(&kept).await.code, 17, "{kept:?}");
    }
    assert_eq!(origin(&mut client).await, Ok("a".into()));
    set(&mut client, "clusterTest=false").await;
    assert_eq!(origin(&mut client).await, Err(17));
    assert_eq!(upstream.requests().len(), 1);
}

#[tokio::test]
async fn node_without_a_source_answers_as_usual() {
    let (_node, mut client) = forwarding(UpstreamSettings::default()).await;
    assert_eq!(origin(&mut client).await, Err(17));
}

#[tokio::test]
async fn broken_upstream_gives_code_1_until_it_works_again() {
    let upstream = nameserver(route("a")).await;
    let (node, mut client) = forwarding(listed(&upstream.address)).await;
    let mut large = vec![b' '; 3 << 20];
    large[0] = b'{';
    let unrelated = bytes_of(&RemotingCommand { flag: 1, ..RemotingCommand::request(0, -1) }.with_body("{}"));
    let faults = [
        Behavior::Closes,
        Behavior::Frozen,
        Behavior::Sends(b"HTTP/1.1 400 Bad Request\r\n\r\n".into()),
        Behavior::Sends(b"\0\0\0\x06\0\0\0\x02}{".into()),
        Behavior::Sends(unrelated),
        Behavior::Answers(0, Vec::new()),
        Behavior::Answers(0, b"<html>".into()),
        Behavior::Answers(16, Vec::new()),
        Behavior::Answers(0, large.repeat(2)),
    ];
    for (number, fault) in faults.iter().enumerate() {
        upstream.set(fault.clone());
        let answer = client.ask(&lookup("remote")).await;
        assert_eq!(answer.code, 1, "fault {number}");
        assert!(answer.remark.unwrap().contains(&upstream.address.to_string()), "fault {number}");
        upstream.set(route("a"));
        assert_eq!(origin(&mut client).await, Ok("a".into()), "after fault {number}");
    }
    assert_eq!(counts(&node).await, [faults.len(), 0, faults.len(), 0]);
    upstream.set(Behavior::Answers(0, large.clone()));
    // A busy machine can miss the lookup's timeout.
    until("the large route arrives", async || client.ask(&lookup("remote")).await.body == large).await;
}

#[tokio::test]
async fn closed_idle_connection_leads_to_the_next_address_and_back_if_that_fails() {
    for (other, expected) in [(route("b"), ["a", "b", "b"]), (Behavior::Closes, ["a"; 3])] {
        let first = nameserver(Behavior::AnswersOnce(0, br#"{"from":"a"}"#.into())).await;
        let second = nameserver(other).await;
        let (_node, mut client) = forwarding(listed(&format!("{};{}", first.address, second.address))).await;
        for name in expected {
            assert_eq!(origin(&mut client).await, Ok(name.into()));
        }
    }
}

#[tokio::test]
async fn closed_idle_connection_to_the_only_address_is_no_failure() {
    let only = nameserver(Behavior::AnswersOnce(0, br#"{"from":"a"}"#.into())).await;
    let (_node, mut client) = forwarding(listed(&only.address)).await;
    for _ in 0..3 {
        assert_eq!(origin(&mut client).await, Ok("a".into()));
    }
}

#[tokio::test]
async fn page_of_the_address_server_is_trimmed_first() {
    let upstream = nameserver(route("a")).await;
    let server = address_server(200, &format!("\r\n \t\n  {} \n\n", upstream.address)).await;
    let (_node, mut client) = forwarding(served(&server.address)).await;
    assert_eq!(origin(&mut client).await, Ok("a".into()));
}

#[tokio::test]
async fn next_address_is_taken_after_a_failure_and_kept() {
    let (first, second) = (nameserver(route("a")).await, nameserver(route("b")).await);
    let list = format!("127.0.0.1:1;{};{}", first.address, second.address);
    let (_node, mut client) = forwarding(listed(&list)).await;
    assert_eq!(origin(&mut client).await, Ok("a".into()), "a refused connection costs no lookup");
    first.set(Behavior::Frozen);
    assert_eq!(origin(&mut client).await, Err(1));
    assert_eq!(origin(&mut client).await, Ok("b".into()));
    first.set(route("a"));
    assert_eq!(origin(&mut client).await, Ok("b".into()));
    second.set(Behavior::Answers(1, Vec::new()));
    assert_eq!(origin(&mut client).await, Ok("a".into()));
}

#[tokio::test]
async fn cluster_that_is_its_own_upstream_answers_code_17() {
    let server = address_server(503, "").await;
    let (node, mut client) = forwarding(served(&server.address)).await;
    server.set((200, node.address().to_string()));
    until("the node has the list", async || origin(&mut client).await == Err(17)).await;
    assert_eq!(counts(&node).await[..2], [0, 1]);
}

#[tokio::test]
async fn loop_through_a_java_nameserver_ends() {
    let upstream = nameserver(Behavior::Closes).await;
    let (node, mut client) = forwarding(listed(&upstream.address)).await;
    upstream.set(Behavior::Forwards(node.address()));
    assert_eq!(origin(&mut client).await, Err(1));
    until("all three lookups have ended", async || counts(&node).await.iter().sum::<usize>() >= 3).await;
    assert_eq!(upstream.requests().len(), 2, "one with the client's version, and one with Java's");
}

#[tokio::test]
async fn flood_of_misses_holds_up_no_other_request_of_its_connection() {
    const MISSES: usize = 1_000;
    let upstream = nameserver(Behavior::Frozen).await;
    let (node, mut client) = forwarding(listed(&upstream.address)).await;
    client.done(&Broker::new("near", 2).register()).await;
    let (hit, write) = (
        lookup("near_t0"),
        request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", "k"), ("value", "v")]),
    );
    let first = lookup("first");
    client.send_bytes(&[bytes_of(&first), bytes_of(&hit)].concat()).await;
    assert_eq!(client.next().await.unwrap().opaque, hit.opaque, "a hit overtakes a miss");

    // More than the 512 requests that a connection may have in flight.
    let flood = (1..MISSES).map(|n| lookup(&format!("t{n}"))).chain([hit.clone(), write.clone()]);
    client.send_bytes(&flood.flat_map(|request| bytes_of(&request)).collect::<Vec<u8>>()).await;
    let mut others = Vec::new();
    for _ in 0..MISSES + 2 {
        let answer = client.next().await.unwrap();
        others.extend((answer.code != 1).then_some((answer.opaque, answer.code)));
    }
    assert_eq!(others, [(hit.opaque, 0), (write.opaque, 0)]);
    let [_, _, failed, refused] = counts(&node).await;
    assert!(failed + refused == MISSES && refused > 0, "{failed} failed, {refused} were refused");
    assert!(upstream.requests().len() < 100, "{} reached the upstream", upstream.requests().len());

    upstream.set(route("a"));
    assert_eq!(origin(&mut client).await, Ok("a".into()));
}

#[tokio::test]
async fn last_good_list_of_the_address_server_is_kept() {
    let (first, second) = (nameserver(route("a")).await, nameserver(route("b")).await);
    let server = address_server(200, &format!("\u{feff}{};\r\nanother line", first.address)).await;
    let settings =
        UpstreamSettings { subgroup: "g".into(), environment: "blue".into(), ..served(&server.address) };
    let (_node, mut client) = forwarding(settings).await;
    assert_eq!(origin(&mut client).await, Ok("a".into()));
    set(&mut client, "productEnvName=chosen-by-a-request").await;

    // A failed lookup brings the next fetch forward.
    first.set(Behavior::Closes);
    assert_eq!(origin(&mut client).await, Err(1));
    first.set(route("a"));
    let moved = second.address.to_string();
    for bad in [
        (500, moved.clone()),
        (200, "<p>error:503".into()),
        (200, String::new()),
        (200, format!("{moved};").repeat(9_000)),
    ] {
        server.set(bad);
        let fetches = server.requests().len();
        until("the node fetches again", async || server.requests().len() > fetches).await;
        assert_eq!(origin(&mut client).await, Ok("a".into()));
    }
    server.set((200, moved));
    until("the node has the new list", async || origin(&mut client).await == Ok("b".into())).await;
    assert!(
        server.requests().iter().all(|path| path == "/rocketmq/g-blue?nofix=1"),
        "{:?}",
        server.requests()
    );
}

async fn three_nodes(upstream: SocketAddr, read_mode: &str) -> LocalCluster {
    let configure = |builder| {
        nodes::patient(builder)
            .set("clusterTest", true)
            .set("rocketmq.namesrv.addr", upstream)
            .set("readMode", read_mode)
    };
    LocalCluster::start_with(3, configure).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn miss_after_a_read_barrier_is_forwarded_too() {
    let upstream = nameserver(route("a")).await;
    let cluster = three_nodes(upstream.address, "linearizable").await;
    for id in 1..=3 {
        let mut client = Client::at(&cluster, id).await;
        until("the node forwards", async || origin(&mut client).await == Ok("a".into())).await;
    }
    cluster.shutdown().await.unwrap();
}

/// The topic may have been created here since, and must then win.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_is_cut_off_does_not_forward() {
    let upstream = nameserver(route("a")).await;
    let cluster = three_nodes(upstream.address, "local").await;
    let mut client = Client::at(&cluster, 1).await;
    until("the node forwards", async || origin(&mut client).await == Ok("a".into())).await;
    cluster.partition([1]).unwrap();
    until("the node knows that it is stale", async || origin(&mut client).await == Err(1)).await;
    cluster.heal();
    cluster.shutdown().await.unwrap();
}
