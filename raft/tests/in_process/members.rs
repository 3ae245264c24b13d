//! Adding, promoting, removing and replacing members.

use crate::common::{Cluster, eventually, in_secs, put};
use raft::{Directory, Member, MemberChange, Node, NodeId, Phase, RequestError};
use std::time::Duration;
use storage::command::{Change, Command, Origin, RetireNode};
use storage::disk::SpaceLevel;
use storage::log::{Entry, Log, Payload};
use storage::{ClusterVersion, LogId, format};

/// Kills a follower and returns its ID. Waits until the leader notices, because a voter that is considered
/// alive must confirm a new member's address.
async fn kill_follower(cluster: &mut Cluster, leader: NodeId) -> NodeId {
    let dead = cluster.follower_of(leader);
    cluster.kill(dead);
    eventually("the leader notices the node is gone", || {
        cluster.node(leader).status().members.iter().any(|m| m.member.id == dead && !m.reachable)
    })
    .await;
    dead
}

#[tokio::test(start_paused = true)]
async fn learner_is_added_promoted_and_removed() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let asked_at = cluster.follower_of(leader);
    let new = cluster.add_non_member();
    let address = cluster.start(new).await;
    eventually("it waits", || cluster.node(new).status().alerts.contains("members add")).await;

    let join = MemberChange::AddLearner(Member { id: new, address });
    cluster.node(asked_at).change_members(join.clone(), in_secs(10)).await.unwrap();
    eventually("it has recovered", || cluster.node(new).status().phase == Phase::Recovered).await;
    assert_eq!(cluster.node(new).status().cluster_id, cluster.node(leader).status().cluster_id);
    let done = cluster.node(new).propose(put("k", "by the learner"), in_secs(5)).await.unwrap();
    assert!(cluster.node(new).table().revision().unwrap().index >= done.position.index);
    cluster.node(asked_at).change_members(join, in_secs(5)).await.unwrap();
    let moved = MemberChange::AddLearner(Member { id: new, address: "127.0.0.1:1".into() });
    let moved = cluster.node(asked_at).change_members(moved, in_secs(5)).await;
    assert!(matches!(moved, Err(RequestError::Refused(_))), "{moved:?}");

    eventually("it has caught up", || {
        let members = cluster.node(leader).status().members;
        members.iter().any(|m| m.member.id == new && m.matched == cluster.node(leader).status().last)
    })
    .await;
    cluster.node(asked_at).change_members(MemberChange::Promote(new), in_secs(10)).await.unwrap();
    let votes = |id| {
        let members = cluster.node(leader).status().members;
        members.iter().any(|m| m.member.id == id && m.voter)
    };
    assert!(votes(new));

    let myself = cluster.node(asked_at).change_members(MemberChange::Remove(leader), in_secs(5)).await;
    assert!(matches!(myself, Err(RequestError::Refused(_))), "{myself:?}");
    cluster.node(asked_at).change_members(MemberChange::Remove(new), in_secs(10)).await.unwrap();
    assert_eq!(cluster.node(leader).status().members.len(), 3);
    eventually("it knows that it was removed", || cluster.node(new).status().phase == Phase::Removed).await;
    // A task that began before the removal may still address the node.
    drop(cluster.node(leader).message(new, 0, bytes::Bytes::new(), in_secs(1)).await);
    assert!(cluster.node(leader).round_trips().iter().all(|(id, _)| *id != new));
    let term = cluster.node(leader).leadership().borrow().term;
    cluster.kill(new);
    cluster.start(new).await;
    eventually("it learns it again", || cluster.node(new).status().phase == Phase::Removed).await;
    assert_eq!(cluster.node(leader).leadership().borrow().term, term);
    cluster.stop().await;
}

/// A leader that is lost while it adds a node can leave it with the cluster's id, but with no entry.
#[tokio::test(start_paused = true)]
async fn node_whose_addition_was_interrupted_can_be_added() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let new = cluster.add_non_member();
    let cluster_id = cluster.node(leader).status().cluster_id.unwrap();
    cluster.disks.last().unwrap().directory.save_cluster_id(cluster_id).unwrap();
    let address = cluster.start(new).await;
    let join = MemberChange::AddLearner(Member { id: new, address });
    cluster.node(leader).change_members(join, in_secs(10)).await.unwrap();
    eventually("it has recovered", || cluster.node(new).status().phase == Phase::Recovered).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn learner_stuck_a_few_entries_behind_is_not_promoted() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let new = cluster.add_non_member();
    let address = cluster.start(new).await;
    let leader = cluster.node(leader);
    leader.change_members(MemberChange::AddLearner(Member { id: new, address }), in_secs(10)).await.unwrap();
    eventually("it has recovered", || cluster.node(new).status().phase == Phase::Recovered).await;
    let log = &cluster.disks[new as usize - 1].log;
    log.hang(true);
    leader.propose(put("k", "v"), in_secs(5)).await.unwrap();
    let refused = leader.change_members(MemberChange::Promote(new), in_secs(10)).await.unwrap_err();
    assert!(refused.to_string().contains("has not caught up yet"), "{refused}");
    log.hang(false);
    cluster.stop().await;
}

/// A former leader already has connections of every kind, so no new handshake tells it about the removal.
#[tokio::test(start_paused = true)]
async fn node_learns_of_missed_removal_despite_open_connections() {
    let cluster = Cluster::started(3, |_| ()).await;
    let old = cluster.leader().await;
    let new = cluster.node(old).transfer(None, in_secs(10)).await.unwrap();
    cluster.node(old).propose(put("k", "v"), in_secs(10)).await.unwrap();
    cluster.disks[old as usize - 1].directory.set_space(SpaceLevel::Min);
    cluster.node(new).change_members(MemberChange::Remove(old), in_secs(10)).await.unwrap();
    eventually("it knows that it was removed", || cluster.node(old).status().phase == Phase::Removed).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_member_is_replaced() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    for i in 0..50 {
        cluster.node(leader).propose(put(&format!("k{i}"), "v"), in_secs(5)).await.unwrap();
    }
    let dead = kill_follower(&mut cluster, leader).await;
    let id = cluster.add_non_member();
    let address = cluster.start(id).await;
    let replace = MemberChange::Replace { old: dead, new: Member { id, address } };
    cluster.node(leader).change_members(replace, in_secs(20)).await.unwrap();
    let members = cluster.node(leader).status().members;
    let voters: Vec<u64> = members.iter().filter(|m| m.voter).map(|m| m.member.id).collect();
    assert_eq!(voters.len(), 3);
    assert!(voters.contains(&id) && !voters.contains(&dead), "{voters:?}");
    let last = cluster.node(leader).read_barrier(in_secs(5)).await.unwrap();
    cluster.node(id).wait_applied(last, in_secs(5)).await.unwrap();
    assert_eq!(cluster.node(id).table().state_hash(), cluster.node(leader).table().state_hash());
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_next_leader_finishes_a_replacement() {
    let mut cluster = Cluster::started(5, |_| ()).await;
    let leader = cluster.leader().await;
    let dead = kill_follower(&mut cluster, leader).await;
    let asked_at = (1..=5).find(|id| ![leader, dead].contains(id)).unwrap();
    let id = cluster.add_non_member();
    let address = cluster.start(id).await;
    let node = cluster.node(asked_at).clone();
    let replace = MemberChange::Replace { old: dead, new: Member { id, address } };
    let replacing = tokio::spawn(async move { node.change_members(replace, in_secs(30)).await });
    let voters = |cluster: &Cluster| -> Vec<(u64, bool)> {
        let members = cluster.node(asked_at).status().members;
        members.iter().map(|member| (member.member.id, member.voter)).collect()
    };
    let is_known = || voters(&cluster).iter().any(|(member, _)| *member == id);
    eventually("the new node is known or refused", || is_known() || replacing.is_finished()).await;
    cluster.kill(leader);
    replacing.await.unwrap().unwrap();
    let mut expected: Vec<_> =
        (1..=6).filter(|member| *member != dead).map(|member| (member, true)).collect();
    expected.sort_unstable();
    assert_eq!(voters(&cluster), expected);
    cluster.stop().await;
}

/// The change completes even if the client times out, and the request can be retried.
#[tokio::test(start_paused = true)]
async fn change_survives_cancellation_and_is_idempotent() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let mut old = cluster.follower_of(leader);
    for leaves_after_ms in [0, 1, 2, 4, 8, 16] {
        let id = cluster.add_non_member();
        let address = cluster.start(id).await;
        let replace = MemberChange::Replace { old, new: Member { id, address } };
        let node = cluster.node(leader).clone();
        let change = replace.clone();
        let caller = tokio::spawn(async move { node.change_members(change, in_secs(20)).await });
        tokio::time::sleep(Duration::from_millis(leaves_after_ms)).await;
        caller.abort();
        cluster.node(leader).change_members(replace, in_secs(20)).await.unwrap();
        let is_settled = |node: &Node| {
            let voters = node.status().members.into_iter().filter(|m| m.voter).map(|m| m.member.id);
            let voters: Vec<u64> = voters.collect();
            voters.len() == 3 && voters.contains(&id) && !voters.contains(&old)
        };
        eventually("all know the new voters", || {
            cluster.running().into_iter().filter(|id| *id != old).all(|id| is_settled(cluster.node(id)))
        })
        .await;
        cluster.kill(old);
        old = id;
    }
    cluster.stop().await;
}

/// If the transfer flag stayed set, all writes would be refused for the rest of the term.
#[tokio::test(start_paused = true)]
async fn cancelled_transfer_does_not_block_writes() {
    let cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let lagging = cluster.follower_of(leader);
    let log = &cluster.disks[lagging as usize - 1].log;
    log.hang(true);
    cluster.node(leader).propose(put("before", "v"), in_secs(5)).await.unwrap();
    let node = cluster.node(leader).clone();
    let caller = tokio::spawn(async move { node.transfer(Some(lagging), in_secs(20)).await });
    eventually("the transfer has begun", || cluster.node(leader).is_leader_with_lease().is_none()).await;
    caller.abort();
    cluster.node(leader).propose(put("after", "v"), in_secs(5)).await.unwrap();
    log.hang(false);
    cluster.stop().await;
}

/// A leader of 0.1.0 that dies between the two steps of a change leaves a joint configuration behind, and
/// ordinary entries do not complete it.
#[tokio::test(start_paused = true)]
async fn new_leader_completes_a_joint_configuration() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let old = cluster.leader().await;
    let new = cluster.add_non_member();
    let address = cluster.start(new).await;
    let join = MemberChange::AddLearner(Member { id: new, address });
    cluster.node(old).change_members(join, in_secs(10)).await.unwrap();
    eventually("it has recovered", || cluster.node(new).status().phase == Phase::Recovered).await;
    let status = cluster.node(old).status();
    eventually("the logs are equal", || (1..=new).all(|id| cluster.node(id).status().last == status.last))
        .await;
    cluster.kill_all().await;
    let nodes: Vec<_> =
        status.members.iter().map(|m| (m.member.id, &m.member.address, m.directory_id)).collect();
    let joint =
        format::encode("membership", &(None::<LogId>, vec![vec![1, 2, 3], vec![1, 2, 3, new]], nodes));
    let id = status.last.map(|last| LogId { index: last.index + 1, ..last }).unwrap();
    let entry = Entry { id, payload: Payload::Membership(joint.unwrap().into()) };
    for id in (1..=new).filter(|id| *id != old) {
        cluster.disks[id as usize - 1].log.append(vec![entry.clone()], Box::new(Result::unwrap));
        cluster.start(id).await;
    }
    let leader = cluster.leader().await;
    let alert = || cluster.node(leader).status().alerts;
    eventually("the joint configuration is detected", || alert().contains("half done")).await;
    eventually("the joint configuration is completed", || !alert().contains("half done")).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_change_that_would_lose_the_majority_is_refused() {
    let mut cluster = Cluster::started(3, |_| ()).await;
    let leader = cluster.leader().await;
    let dead = kill_follower(&mut cluster, leader).await;
    let alive = (1..=3).find(|id| *id != leader && *id != dead).unwrap();
    let lost = cluster.node(leader).change_members(MemberChange::Remove(alive), in_secs(5)).await;
    assert!(matches!(lost, Err(RequestError::Refused(_))), "{lost:?}");
    cluster.node(leader).propose(put("k", "v"), in_secs(5)).await.unwrap();
    cluster.stop().await;
}

/// Starts a cluster at a version that records retired IDs.
async fn current_cluster(count: usize) -> Cluster {
    let cluster = Cluster::started(count, |options| options.upgrade.version_max = None).await;
    let is_raised = |id| cluster.node(id).table().cluster_version() == ClusterVersion::KNOWN;
    eventually("the version is raised", || cluster.running().into_iter().all(is_raised)).await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn voter_replaces_another_only_if_the_cluster_then_survives_as_many_failures() {
    for (size, is_allowed) in [(2, true), (3, false), (4, true), (5, false)] {
        let cluster = current_cluster(size).await;
        let leader = cluster.leader().await;
        let new = Member { id: leader, address: cluster.address(leader) };
        let replace = MemberChange::Replace { old: cluster.follower_of(leader), new };
        let outcome = cluster.node(leader).change_members(replace, in_secs(20)).await;
        assert_eq!(outcome.is_ok(), is_allowed, "{size} voters: {outcome:?}");
        assert_eq!(cluster.node(leader).table().retired_nodes().count(), usize::from(is_allowed));
        assert!(outcome.err().is_none_or(|refusal| refusal.to_string().contains("is already a voter")));
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn replacement_that_was_interrupted_after_the_promotion_resumes() {
    let mut cluster = current_cluster(2).await;
    let (leader, id) = (cluster.leader().await, cluster.add_non_member());
    let (old, new) = (cluster.follower_of(leader), Member { id, address: cluster.start(id).await });
    let change = async |change| cluster.node(leader).change_members(change, in_secs(20)).await;
    change(MemberChange::AddLearner(new.clone())).await.unwrap();
    while change(MemberChange::Promote(id)).await.is_err() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let retire = Change::RetireNode(RetireNode { node: old, successor: Some(id) });
    cluster
        .node(leader)
        .propose(Command { origin: Origin::default(), change: retire }, in_secs(20))
        .await
        .unwrap();
    change(MemberChange::Replace { old, new }).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn retired_id_and_self_replacement_are_refused() {
    let cluster = current_cluster(3).await;
    let leader = cluster.leader().await;
    let id = cluster.follower_of(leader);
    let member = Member { id, address: cluster.address(id) };
    let change = async |change| cluster.node(leader).change_members(change, in_secs(20)).await;
    let itself = change(MemberChange::Replace { old: id, new: member.clone() }).await.unwrap_err();
    assert!(itself.to_string().contains("cannot replace itself"), "{itself}");
    for _repeated in 0..2 {
        change(MemberChange::Remove(id)).await.unwrap();
    }
    let again = change(MemberChange::AddLearner(member)).await.unwrap_err();
    assert!(again.to_string().contains("its id cannot be reused"), "{again}");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn replacement_finishes_after_the_original_leader_dies() {
    let mut cluster = current_cluster(5).await;
    let leader = cluster.leader().await;
    let old = kill_follower(&mut cluster, leader).await;
    let rest: Vec<u64> = (1..=5).filter(|id| ![leader, old].contains(id)).collect();
    let id = cluster.add_non_member();
    let address = cluster.start(id).await;
    // The new node cannot catch up, so the replacement waits after its first step.
    let log = cluster.disks[id as usize - 1].log.clone();
    log.hang(true);
    let node = cluster.node(leader).clone();
    let replace = MemberChange::Replace { old, new: Member { id, address } };
    let caller = tokio::spawn(async move { node.change_members(replace, in_secs(30)).await });
    let votes = |node: &Node, id| node.status().members.iter().find(|m| m.member.id == id).map(|m| m.voter);
    eventually("the replacement is recorded", || cluster.node(leader).table().retired_nodes().count() == 1)
        .await;
    cluster.kill(leader);
    caller.abort();
    log.hang(false);
    let node = cluster.node(rest[0]);
    eventually("the new node has replaced the old one", || {
        (votes(node, id), votes(node, old)) == (Some(true), None)
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn half_done_replacement_is_not_reported_as_refused() {
    let mut cluster = current_cluster(3).await;
    let leader = cluster.leader().await;
    let id = cluster.add_non_member();
    let new = Member { id, address: cluster.start(id).await };
    let replace = MemberChange::Replace { old: cluster.follower_of(leader), new };
    // The learner is added, but the command that retires the old id is refused.
    cluster.disks.iter().for_each(|disk| disk.directory.set_space(SpaceLevel::Low));
    let outcome = cluster.node(leader).change_members(replace.clone(), in_secs(20)).await;
    assert_eq!(cluster.node(leader).status().members.len(), 4);
    assert!(
        matches!(&outcome, Err(RequestError::Unknown(why)) if why.contains("nearly full")),
        "{outcome:?}"
    );
    cluster.disks.iter().for_each(|disk| disk.directory.set_space(SpaceLevel::Ok));
    cluster.node(leader).change_members(replace, in_secs(20)).await.unwrap();
    cluster.stop().await;
}
