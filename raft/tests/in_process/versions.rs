//! Rolling upgrades to a build that supports one more cluster version.

use crate::common::{Cluster, eventually, in_secs, put};
use raft::{Member, MemberChange, Node, NodeId, Options, Refusal, RequestError};
use std::time::Duration;
use storage::command::{Origin, PutKv};
use storage::disk::SpaceLevel;
use storage::{Change, ClusterVersion, Command};
use tokio::time::Instant;

const FORMER: ClusterVersion = ClusterVersion::OLDEST_PEER;
const NEXT: ClusterVersion = ClusterVersion::KNOWN;

/// Returns a command that requires cluster version [`NEXT`].
fn put_of_the_next_version(key: &str) -> Command {
    let put = PutKv { namespace: "test".into(), key: key.into(), value: Some("v".into()) };
    Command { origin: Origin::default(), change: Change::PutKvOfTheNextVersion(put) }
}

/// Starts a cluster whose version rises unless `adjust` holds it.
async fn started(count: usize, adjust: impl Fn(&mut Options)) -> Cluster {
    let cluster = Cluster::started(count, |options| {
        options.upgrade.version_max = None;
        adjust(options);
    })
    .await;
    let has_risen = |id| cluster.node(id).status().cluster_version >= FORMER;
    eventually("the version has risen", || cluster.running().into_iter().all(has_risen)).await;
    cluster
}

fn of_the_former(options: &mut Options) {
    options.known_version = FORMER;
}

/// Starts a node as a build that supports versions up to `known`.
async fn start_as(cluster: &mut Cluster, id: NodeId, known: ClusterVersion) {
    cluster.kill(id);
    cluster.options[id as usize - 1].known_version = known;
    cluster.start(id).await;
    cluster.leader().await;
}

/// Returns the leader's view of each member's supported version, ordered by ID.
fn known(leader: &Node) -> Vec<Option<u8>> {
    let mut members = leader.status().members;
    members.sort_by_key(|member| member.member.id);
    members.into_iter().map(|member| member.known_version.map(|known| known.0)).collect()
}

async fn leader_sees(cluster: &Cluster, expected: &[Option<u8>]) {
    let leader = cluster.leader().await;
    eventually("the leader knows what each member knows", || known(cluster.node(leader)) == expected).await;
}

/// Asserts that all nodes refuse the new command with a reason and append nothing.
async fn all_refuse(cluster: &Cluster, running: &[NodeId]) {
    let leader = cluster.leader().await;
    cluster.node(leader).propose(put("settled", "v"), in_secs(5)).await.unwrap();
    for id in running {
        let before = cluster.node(leader).status().last;
        let refused = cluster.node(*id).propose(put_of_the_next_version("new"), in_secs(5)).await;
        let Err(RequestError::Refused(Refusal::Other(why))) = refused else {
            panic!("{refused:?} at node {id}")
        };
        assert!(why.contains("needs cluster version 11, and the cluster has version 10"), "{why}");
        assert_eq!(cluster.node(leader).status().last, before);
        assert_eq!(cluster.node(*id).status().cluster_version, FORMER);
    }
}

async fn all_have_version(cluster: &Cluster, version: ClusterVersion) {
    eventually("all nodes have the version", || {
        cluster.running().into_iter().all(|id| cluster.node(id).status().cluster_version == version)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn new_command_needs_support_from_all_voters_and_learners() {
    let mut cluster = started(3, of_the_former).await;
    let learner = cluster.add_non_member();
    let address = cluster.start(learner).await;
    cluster.listens.insert(learner, address.clone());
    let join = MemberChange::AddLearner(Member { id: learner, address });
    cluster.node(1).change_members(join, in_secs(10)).await.unwrap();
    leader_sees(&cluster, &[Some(10); 4]).await;
    all_refuse(&cluster, &[1, 2, 3, 4]).await;

    for (upgraded, seen) in [(1, [11, 10, 10, 10]), (2, [11, 11, 10, 10]), (3, [11, 11, 11, 10])] {
        start_as(&mut cluster, upgraded, NEXT).await;
        leader_sees(&cluster, &seen.map(Some)).await;
        all_refuse(&cluster, &[1, 2, 3, 4]).await;
    }
    // While the learner is down, it may still come back as the old build.
    cluster.kill(learner);
    leader_sees(&cluster, &[Some(11), Some(11), Some(11), None]).await;
    all_refuse(&cluster, &[1, 2, 3]).await;

    start_as(&mut cluster, learner, NEXT).await;
    all_have_version(&cluster, NEXT).await;
    for id in 1..=4 {
        let key = format!("by-{id}");
        cluster.node(id).propose(put_of_the_next_version(&key), in_secs(5)).await.unwrap();
    }
    let leader = cluster.leader().await;
    cluster.all_have(&[1, 2, 3, 4].map(|id| format!("by-{id}")), leader).await;
    let hash = cluster.node(leader).table().state_hash();
    assert!((1..=4).all(|id| cluster.node(id).table().state_hash() == hash));

    // The cluster version survives a leader change.
    let other = cluster.follower_of(leader);
    cluster.kill(leader);
    eventually("another node leads", || {
        cluster.running().into_iter().any(|id| cluster.node(id).is_leader_with_lease().is_some())
    })
    .await;
    assert_eq!(cluster.node(other).status().cluster_version, NEXT);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn node_older_than_the_cluster_version_is_not_added() {
    let mut cluster = started(1, |options| options.known_version = NEXT).await;
    all_have_version(&cluster, NEXT).await;
    let new = cluster.add_non_member();
    cluster.options[new as usize - 1].known_version = FORMER;
    let address = cluster.start(new).await;
    let join = MemberChange::AddLearner(Member { id: new, address: address.clone() });
    let refused = cluster.node(1).change_members(join.clone(), in_secs(5)).await;
    let Err(RequestError::Refused(Refusal::Other(why))) = refused else { panic!("{refused:?}") };
    let expected = format!(
        "node 2 at {address} knows cluster version 10, and the cluster has version 11: run a build of raft-namesrv that \
         knows version 11, or a later one"
    );
    assert_eq!(why, expected);
    assert_eq!(cluster.node(1).status().members.len(), 1);

    cluster.kill(new);
    cluster.options[new as usize - 1].known_version = NEXT;
    let again = cluster.start(new).await;
    let join = MemberChange::AddLearner(Member { id: new, address: again });
    cluster.node(1).change_members(join, in_secs(10)).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn peer_before_the_previous_release_is_refused_even_while_the_version_is_held() {
    let mut cluster = Cluster::started(3, |_| {}).await;
    cluster.kill(3);
    cluster.options[2].known_version = ClusterVersion::NINTH;
    let leader = cluster.leader().await;
    cluster.start(3).await;
    cluster.node(leader).propose(put("meanwhile", "v"), in_secs(5)).await.unwrap();
    eventually("the leader says why", || {
        cluster.node(leader).status().alerts.contains("it knows cluster version 9")
    })
    .await;
    assert!(cluster.node(3).table().kv("test", "meanwhile").is_none());

    start_as(&mut cluster, 3, FORMER).await;
    cluster.all_have(&["meanwhile".to_owned()], leader).await;
    cluster.stop().await;
}

/// Commands that the leader originates bypass the receiving node's check, so the leader must check too.
#[tokio::test(start_paused = true)]
async fn refused_command_does_not_fail_the_rest_of_its_batch() {
    let cluster = started(1, of_the_former).await;
    let node = cluster.node(1);
    let term = node.is_leader_with_lease().unwrap();
    let (refused, one, another) = tokio::join!(
        node.propose_in_term(term, put_of_the_next_version("new"), in_secs(5)),
        node.propose(put("one", "v"), in_secs(5)),
        node.propose_in_term(term, put("another", "v"), in_secs(5)),
    );
    let Err(RequestError::Refused(Refusal::Other(why))) = refused else { panic!("{refused:?}") };
    assert!(why.contains("needs cluster version 11"), "{why}");
    assert!(one.is_ok() && another.is_ok(), "{one:?} {another:?}");
    assert!(node.table().kv("test", "new").is_none());
    // A proposal cannot raise the cluster version either.
    let raise = Command { origin: Origin::default(), change: Change::RaiseClusterVersion(NEXT) };
    assert!(node.propose_in_term(term, raise, in_secs(5)).await.is_err());
    assert_eq!(node.status().cluster_version, FORMER);
    cluster.stop().await;
}

/// The log holds the cluster's initial commands, followed by the version raise.
#[tokio::test(start_paused = true)]
async fn initial_commands_precede_the_version_raise() {
    let cluster = started(3, |options| {
        options.known_version = NEXT;
        options.initial_commands = vec![put("initial", "v")];
    })
    .await;
    all_have_version(&cluster, NEXT).await;
    let leader = cluster.leader().await;
    cluster.all_have(&["initial".to_owned()], leader).await;
    cluster.stop().await;
}

/// A member misses the version raise and restarts as an older build. It keeps its data, reports why it is
/// stuck, and resumes once upgraded.
#[tokio::test(start_paused = true)]
async fn older_build_rejects_newer_entries_until_upgraded() {
    for by_snapshot in [false, true] {
        let mut cluster = started(3, |options| {
            options.known_version = NEXT;
            if by_snapshot {
                options.snapshots.entries = 5;
                options.snapshots.log_bytes_max = 1;
            }
            if options.node_id == 3 {
                options.known_version = FORMER;
            }
        })
        .await;
        cluster.node(1).propose(put("before", "v"), in_secs(5)).await.unwrap();
        leader_sees(&cluster, &[Some(11), Some(11), Some(10)]).await;
        raise_version_without(&mut cluster, 3).await;
        if by_snapshot {
            put_until_purged(&cluster).await;
        }
        cluster.start(3).await;
        eventually("the node reports why it is stuck", || {
            let alerts = cluster.node(3).status().alerts;
            alerts.contains("this node (3) has stopped following the leader")
                && alerts
                    .contains("and this build knows 10: run a build of raft-namesrv that knows version 11")
        })
        .await;
        assert!(cluster.node(3).table().kv("test", "before").is_some());
        assert_eq!(cluster.node(3).status().cluster_version, FORMER);
        assert!(tokio::time::timeout(Duration::from_millis(50), cluster.node(3).died()).await.is_err());

        start_as(&mut cluster, 3, NEXT).await;
        let leader = cluster.leader().await;
        cluster.node(leader).propose(put_of_the_next_version("after"), in_secs(5)).await.unwrap();
        cluster.all_have(&["before".to_owned(), "after".to_owned()], leader).await;
        cluster.stop().await;
    }
}

/// Writes until the entries that node 3 is missing exist only in snapshots.
async fn put_until_purged(cluster: &Cluster) {
    let raised = cluster.node(1).status().last.unwrap().index;
    let begun = Instant::now();
    let is_purged = |id| cluster.node(id).status().purged.is_some_and(|purged| purged.index > raised);
    while ![1, 2].into_iter().all(is_purged) {
        assert!(begun.elapsed() < Duration::from_secs(30), "nothing is purged");
        cluster.node(1).propose(put("more", &format!("{:?}", begun.elapsed())), in_secs(5)).await.unwrap();
    }
}

/// Raises the version while a member's disk is full, so that the member misses the entry and can restart as
/// an older build.
async fn raise_version_without(cluster: &mut Cluster, id: NodeId) {
    cluster.kill(id);
    cluster.options[id as usize - 1].known_version = NEXT;
    let directory = cluster.disks[id as usize - 1].directory.clone();
    directory.set_space(SpaceLevel::Min);
    cluster.start(id).await;
    eventually("the other nodes have the new version", || {
        [1, 2].into_iter().all(|id| cluster.node(id).status().cluster_version == NEXT)
    })
    .await;
    cluster.kill(id);
    directory.set_space(SpaceLevel::Ok);
    cluster.options[id as usize - 1].known_version = FORMER;
}

#[tokio::test(start_paused = true)]
async fn one_member_holds_the_version_but_a_higher_cluster_still_takes_it() {
    let mut cluster = started(3, |options| {
        options.known_version = NEXT;
        options.upgrade.version_max = (options.node_id == 3).then_some(FORMER);
    })
    .await;
    leader_sees(&cluster, &[Some(11), Some(11), Some(10)]).await;
    // Whichever of them leads.
    for _ in 0..6 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        all_refuse(&cluster, &[1, 2, 3]).await;
        let leader = cluster.leader().await;
        cluster.node(leader).transfer(Some(leader % 3 + 1), in_secs(5)).await.unwrap();
    }
    cluster.options[2].upgrade.version_max = None;
    start_as(&mut cluster, 3, NEXT).await;
    all_have_version(&cluster, NEXT).await;

    cluster.options[2].upgrade.version_max = Some(FORMER);
    start_as(&mut cluster, 3, NEXT).await;
    let new = cluster.add_non_member();
    cluster.options[new as usize - 1].upgrade.version_max = Some(FORMER);
    let address = cluster.start(new).await;
    let join = MemberChange::AddLearner(Member { id: new, address });
    cluster.node(1).change_members(join, in_secs(10)).await.unwrap();
    all_have_version(&cluster, NEXT).await;
    for id in [3, new] {
        cluster.node(id).propose(put_of_the_next_version(&format!("by-{id}")), in_secs(5)).await.unwrap();
    }
    leader_sees(&cluster, &[Some(11); 4]).await;
    cluster.stop().await;
}
