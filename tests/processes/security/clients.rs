//! `clients`: the callers that the nodes have seen.

use super::{Files, connect, signed};
use crate::client::{Client, request};
use crate::operator::{until_exits, until_prints};
use crate::process::{Node, STABLE, cluster_with, until};
use raft_namesrv::test_kit::wire::RemotingCommand;
use serde_json::Value;

const BEHIND_A_PROXY: &str = "-DtrustedProxies=127.0.0.1";

fn lookup(topic: &str) -> RemotingCommand {
    RemotingCommand { version: 515, ..request(105, &[("topic", topic)]) }
}

fn connect_as(node: &Node, address: &str) -> Client {
    let mut client = connect(node);
    client.send_bytes(format!("PROXY TCP4 {address} 127.0.0.1 40000 9876\r\n").as_bytes()).unwrap();
    client
}

/// Returns the rows, each up to its time, with single blanks between the words.
fn rows(node: &Node, flags: &str) -> Vec<String> {
    let table = until_exits(0, &format!("clients {flags} -n {}", node.at()));
    let words =
        |row: &str| Vec::from_iter(row.split_whitespace().take_while(|word| !word.ends_with('Z'))).join(" ");
    table.lines().skip(1).filter(|row| !row.starts_with("recorded by")).map(words).collect()
}

#[test]
fn any_node_shows_who_uses_a_topic_and_who_would_be_refused() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files(dir.path());
    let mut nodes = cluster_with(dir.path(), &[&[BEHIND_A_PROXY], STABLE].concat());
    files.add_user(&nodes[0], "client");
    nodes
        .iter()
        .for_each(|node| drop(until_prints(0, &format!("users list --http {}", node.http()), "client")));

    connect_as(&nodes[1], "10.0.0.77").call(&lookup("billing")).unwrap();
    // More than the audit log keeps.
    let mut busy = connect_as(&nodes[1], "10.0.0.20");
    (0..1_100).for_each(|number| drop(busy.call(&lookup(&format!("orders-{}", number % 20))).unwrap()));
    let mut shops = [1, 2].map(|node| connect_as(&nodes[node], "10.0.0.9"));
    shops.iter_mut().for_each(|shop| drop(shop.call(&signed(lookup("billing"), "client")).unwrap()));
    let mut forger = connect(&nodes[0]);
    forger.call(&signed(RemotingCommand { code: 216, ..lookup("billing") }, "mallory\nforged")).unwrap();

    let shop = "10.0.0.9 client (secret 1) JAVA 5.5.1 client 1 2 2";
    let (busy, rare) = ("10.0.0.20 - JAVA 5.5.1 client 20 1 1100", "10.0.0.77 - JAVA 5.5.1 client 1 0 1");
    let forged = "127.0.0.1 mallory\\nforged? JAVA 5.5.1 admin 0 1 1";
    until("the close is noticed", || rows(&nodes[0], "") == [shop, busy, rare, forged]);
    assert_eq!(rows(&nodes[2], "--refused --since 1h"), [busy, rare, forged]);
    assert_eq!(rows(&nodes[0], "--topic billing"), [shop, rare]);
    assert_eq!(rows(&nodes[0], "--user client"), [shop]);
    until("all requests are old", || rows(&nodes[0], "--since 1s").is_empty());
    let refused = until_exits(0, &format!("clients --refused --topic billing -n {}", nodes[0].at()));
    assert!(refused.contains("would be refused: the request is not signed"), "{refused}");

    let rotated = files.write("rotated", "a-new-sesame\n");
    until_exits(
        0,
        &format!("users put client --role client --secret-from {rotated} --http {}", nodes[0].http()),
    );
    let revoked = shop.replace("secret 1", "revoked secret");
    until("the secret is revoked", || rows(&nodes[0], "--user client") == [&*revoked]);

    drop(nodes.pop());
    let json = until_exits(0, &format!("clients --user client --json --http {}", nodes[0].http()));
    let page: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(
        (&page["items"][0]["nodes"][0], &page["nodes"][2]["code"]),
        (&2.into(), &"unavailable".into())
    );
    assert!(page["nodes"][0]["answer"]["sinceUnixMs"].is_u64() && !json.contains("sesame"), "{json}");
}

#[test]
fn command_lists_the_callers_of_all_pages() {
    let dir = tempfile::tempdir().unwrap();
    let node = Files(dir.path()).node(BEHIND_A_PROXY);
    let addresses =
        Vec::from_iter((0..1_100).map(|number| format!("10.0.{}.{}", number / 100, number % 100)));
    for address in &addresses {
        connect_as(&node, address).call(&lookup("orders")).unwrap();
    }
    let listed = rows(&node, "");
    assert_eq!(Vec::from_iter(listed.iter().map(|row| row.split(' ').next().unwrap())), addresses);
}
