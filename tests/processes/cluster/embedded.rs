//! An embedded node and `serve` processes in one cluster, and a program that watches processes.

use crate::binary;
use crate::process::{Node, free_address, get, json_of, stable_cluster, stdout_of, until};
use raft_namesrv::{Client, Event, SimulatedBroker};
use std::path::Path;
use std::time::Duration;
use tokio::runtime::Runtime;

fn embedded(dir: &Path, id: u64, peers: &[(u64, &String)]) -> raft_namesrv::NodeBuilder {
    let own = peers.iter().find(|(peer, _)| *peer == id).unwrap().1;
    raft_namesrv::Node::builder(id, dir.join(id.to_string()))
        .listen("127.0.0.1:0")
        .peer_listen(own)
        .members(peers.iter().copied())
        .set("electionTimeoutMinMillis", 1_500)
        .set("electionTimeoutMaxMillis", 3_000)
}

fn served(dir: &Path, id: u64, peers: &[(u64, &String)]) -> Node {
    let own = peers.iter().find(|(peer, _)| *peer == id).unwrap().1;
    let members: Vec<_> = peers.iter().map(|(id, address)| format!("{id}={address}")).collect();
    binary::member(dir, id as usize, own, &members.join(","), &[])
}

fn assert_has_the_data(runtime: &Runtime, address: &str) {
    let client = Client::new(address).unwrap();
    assert_eq!(runtime.block_on(client.get_kv("n", "k")).unwrap().value.as_deref(), Some("v"));
    assert!(runtime.block_on(client.route("orders")).unwrap().value.is_some());
}

#[test]
fn embedded_node_operates_a_cluster_of_processes_and_each_restores_the_others_backup() {
    let (dir, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
    let (dir, peers) = (dir.path(), [(); 7].map(|()| free_address()));
    let peer = |id: u64| (id, &peers[id as usize - 1]);
    let founders = [1, 2, 3].map(peer);
    let one = runtime.block_on(embedded(dir, 1, &founders).start()).unwrap();
    let [two, three] = [2, 3].map(|id| served(dir, id, &founders));
    runtime.block_on(one.ready()).unwrap();
    two.boot_line();
    let broker =
        runtime.block_on(SimulatedBroker::builder("a").topic("orders", 8).start(one.address())).unwrap();
    runtime.block_on(Client::new(one.address()).unwrap().put_kv("n", "k", "v")).unwrap();

    assert_eq!(runtime.block_on(one.transfer_leadership(Some(2))), Ok(2));
    drop(three);
    let four = served(dir, 4, &[1, 4].map(peer));
    runtime.block_on(one.replace_member(3, 4, peer(4).1)).unwrap();
    until("the history has the new members", || {
        two.get("/api/v1/history?section=cluster").body.contains("1, 2, 4")
    });
    let [by_program, by_command] = ["program", "command"].map(|name| dir.join(name).display().to_string());
    let revision = runtime.block_on(one.backup(&by_program)).unwrap();
    assert_eq!(json_of(&["backup", "show", &by_program, "--json"])["revision"], revision);
    stdout_of(&["backup", &by_command, "-n", &two.at()]);

    runtime.block_on(one.shutdown()).unwrap();
    drop((two, four));
    runtime.block_on(async { drop(broker) });

    let five = embedded(dir, 5, &[peer(5)]).set("httpTrustLoopback", true);
    let five = runtime.block_on(async { five.restore(&by_command).await?.start().await }).unwrap();
    runtime.block_on(five.ready()).unwrap();
    let six = served(dir, 6, &[5, 6].map(peer));
    runtime.block_on(five.add_member(6, peer(6).1)).unwrap();
    assert_has_the_data(&runtime, &six.at());
    let audited = get(&five.http_address().to_string(), "/api/v1/requests?about=embedded");
    assert!(audited.contains(r#""user":"embedded""#) && audited.contains("/api/v1/members"), "{audited}");

    let data = dir.join("7").display().to_string();
    stdout_of(&["restore", &by_program, "--data", &data, "--member", &format!("7={}", peer(7).1)]);
    assert_has_the_data(&runtime, &served(dir, 7, &[peer(7)]).at());
}

#[test]
fn client_watch_leaves_a_paused_node_without_a_gap_or_a_repeat() {
    let (dir, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
    let mut nodes = stable_cluster(dir.path());
    // The watch begins at the first address, which is to be a follower's.
    let leader = nodes.remove(crate::process::leader(&nodes));
    let writer = Client::new(leader.at()).unwrap();
    let mut watch = Client::new(format!("{};{}", nodes[0].at(), nodes[1].at())).unwrap().watch(0);
    let mut keys = Vec::new();
    for (round, pauses) in [false, true, false].into_iter().enumerate() {
        nodes[0].pause(pauses);
        runtime.block_on(async {
            writer.put_kv("n", &round.to_string(), "v").await.unwrap();
            while keys.len() <= round {
                let changes =
                    tokio::time::timeout(Duration::from_secs(60), watch.recv()).await.unwrap().unwrap();
                keys.extend(changes.events.into_iter().filter_map(|event| match event {
                    Event::KvChanged { key, .. } => Some(key),
                    _ => None,
                }));
            }
        });
    }
    assert_eq!(keys, ["0", "1", "2"]);
}

/// An HTTP port on another address looks the same as one on loopback does from another host.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn client_watch_names_the_setting_if_no_http_port_is_reachable() {
    let (dir, http) = (tempfile::tempdir().unwrap(), free_address());
    let builder = raft_namesrv::Node::builder(1, dir.path()).listen("127.0.0.1:0");
    let builder =
        builder.http_listen(http.replace("127.0.0.1", "127.0.0.2")).set("advertiseHttpAddress", http);
    let node = builder.start().await.unwrap();
    node.ready().await.unwrap();
    let error = Client::new(node.address()).unwrap().watch(0).recv().await;
    assert!(
        matches!(&error, Err(raft_namesrv::Error::Unavailable(why)) if why.contains("httpListen")),
        "{error:?}"
    );
}
