//! A follower with a stalled disk must not ignore entries that it knows are committed but has not yet
//! applied.

use crate::client::{Client, request};
use crate::nodes::{self, Node, PATIENCE, simulated};
use raft_namesrv::test_kit::access::signature;
use raft_namesrv::test_kit::wire::codes::request as code;
use storage::command::{Change, Command, Origin, PutKv, SetUser, UpdateSettings};
use storage::user::{Role, Secret, User};
use tokio::time::Instant;

/// Commits a change, and returns its revision.
async fn commit(leader: &Node, change: Change) -> u64 {
    let command = Command { origin: Origin::default(), change };
    leader.running.node.propose(command, Instant::now() + PATIENCE).await.unwrap().position.index
}

fn set_user(name: &str, secret: Option<&Secret>) -> Change {
    let user = secret.map(|secret| User { role: Role::Admin, secrets: vec![secret.clone()] });
    Change::SetUser(SetUser { access_key: name.into(), user, force: false })
}

async fn leader_and_follower(nodes: &[Node]) -> (&Node, &Node) {
    let leader = nodes::leader(nodes).await;
    (&nodes[leader], &nodes[(leader + 1) % nodes.len()])
}

#[tokio::test(start_paused = true)]
async fn follower_reports_no_miss_while_commits_are_unapplied() {
    let nodes = simulated::cluster(3).await;
    let (leader, follower) = leader_and_follower(&nodes).await;
    let mut client = Client::connect(follower.address()).await;
    let read = request(code::GET_KV_CONFIG, &[("namespace", "n"), ("key", "last")]);
    assert_eq!(client.ask(&read).await.code, 22);

    follower.hang_disk(true);
    let mut revision = 0;
    for key in ["first", "last"] {
        let put = PutKv { namespace: "n".into(), key: key.into(), value: Some("v".into()) };
        revision = commit(leader, Change::PutKv(put)).await;
    }
    nodes::until("the follower knows of the commit", async || {
        follower.running.node.known_commit() >= revision
    })
    .await;
    assert!(follower.revision() < revision && follower.running.node.is_current());
    assert_eq!(client.ask(&read).await.code, 1);
}

#[tokio::test(start_paused = true)]
async fn follower_forwards_no_write_of_a_deleted_user() {
    let nodes = simulated::cluster(3).await;
    let (leader, follower) = leader_and_follower(&nodes).await;
    commit(leader, set_access("aclMode", "enforce")).await;
    let secret = Secret::new("a long secret");
    let put = |key| {
        let put = request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", key), ("value", "v")]);
        signature::sign(put, "former", &secret)
    };
    commit(leader, set_user("former", Some(&secret))).await;
    nodes::same_revision(&nodes).await;
    let mut client = Client::connect(follower.address()).await;
    client.done(&put("before")).await;

    follower.hang_disk(true);
    commit(leader, set_user("other", Some(&secret))).await;
    commit(leader, set_user("former", None)).await;
    assert!(follower.running.node.table().user("former").is_some());
    assert_eq!(client.ask(&put("after")).await.code, 1);
    follower.hang_disk(false);
    nodes::same_revision(&nodes).await;
    assert!(leader.running.node.table().kv("n", "after").is_none());
}

#[tokio::test(start_paused = true)]
async fn follower_forwards_no_write_while_it_lacks_a_change_of_the_access_settings() {
    for (key, value, open) in [("aclMode", "enforce", "warn"), ("writeNetworks", "192.0.2.1/32", "")] {
        let nodes = simulated::cluster(3).await;
        let (leader, follower) = leader_and_follower(&nodes).await;
        let put = |key| request(code::PUT_KV_CONFIG, &[("namespace", "n"), ("key", key), ("value", "v")]);
        let has = |key| leader.running.node.table().kv("n", key).is_some();
        let mut client = Client::connect(follower.address()).await;

        follower.hang_disk(true);
        commit(leader, set_user("first", Some(&Secret::new("a long secret")))).await;
        commit(leader, set_access(key, value)).await;
        let refusal = client.ask(&put("outsider")).await;
        assert!(!has("outsider") && refusal.remark.unwrap().contains("lacks the last change"));

        commit(leader, set_access(key, open)).await;
        follower.hang_disk(false);
        nodes::same_revision(&nodes).await;
        client.done(&put("caught up")).await;
        // A lag without such a change holds nothing back.
        follower.hang_disk(true);
        client.ask(&put("lagging")).await;
        assert!(has("lagging"));
        follower.hang_disk(false);
    }
}

fn set_access(key: &str, value: &str) -> Change {
    Change::UpdateAccess(UpdateSettings { properties: vec![(key.into(), value.into())] })
}
