//! Tests for which brokers are removed and when, one rule per test.

use super::super::removals::RemovalOutcome;
use super::super::{ClosedBy, Strength};
use super::brokers::{assert_about, registered};
use super::world::{NODES, Proposals, STEP};
use super::{key, ms, secs};
use storage::command::Cause;

// Expiry.

#[test]
fn idle_broker_expires_after_its_own_timeout() {
    for node in NODES {
        let mut world = registered(secs(10), &[node]);
        world.register(1, secs(120), &[node]);
        world.hang(0);
        world.hang(1);
        assert_about(world.run_until_removed(0, secs(11)), secs(10));
        assert!(matches!(world.removed[..], [(_, Cause::Expired { idle_ms: 10_000.. })]));
        assert!(!world.sessions.contains_key(&(0, node)), "the node should close the connection");
        assert_about(world.run_until_removed(1, secs(111)), secs(110));
    }
}

#[test]
fn heartbeat_at_any_node_renews_the_lease() {
    let mut world = registered(secs(10), &[1]);
    world.hang(0);
    for node in [2, 3, 2, 3, 1, 2] {
        world.run(secs(9));
        world.heartbeat(0, node, Strength::Weak).unwrap();
    }
    assert_eq!((world.removed.len(), world.proposed), (0, 0));
    assert_about(world.run_until_removed(0, secs(11)), secs(10));
}

#[test]
fn pause_of_all_nodes_does_not_count_as_idle_time() {
    let mut world = registered(secs(10), &NODES);
    world.hang(0);
    world.run(secs(5));
    world.now += secs(60);
    assert_about(world.run_until_removed(0, secs(6)), ms(4_850));
}

#[test]
fn paused_leader_removes_no_broker_on_resume() {
    let mut world = registered(secs(10), &[1]);
    world.register(1, secs(10), &[2]);
    world.nodes.get_mut(&1).unwrap().paused = true;
    world.run(secs(60));
    world.nodes.get_mut(&1).unwrap().paused = false;
    world.run(secs(30));
    assert_eq!((world.removed.len(), world.proposed), (0, 0));
}

/// The clock keeps running for a second after the last contact.
#[test]
fn time_without_leader_or_quorum_does_not_count_as_idle_time() {
    for fault in ["no leader", "no links", "no lease"] {
        let mut world = registered(secs(40), &NODES);
        world.hang(0);
        world.run(secs(25));
        match fault {
            "no leader" => world.leader = None,
            "no links" => NODES.into_iter().for_each(|node| world.cut_off(node)),
            _ => world.lease_lost = true,
        }
        world.run(secs(60));
        assert!(world.has(0), "{fault}");
        world.cut.clear();
        world.lease_lost = false;
        if world.leader.is_none() {
            world.elect(1);
        }
        assert_about(world.run_until_removed(0, secs(20)), secs(40 - 25 - 1));
    }
}

/// Each leader change extends a hung broker's lease by at most one grace period.
#[test]
fn hung_broker_expires_despite_a_leader_change_every_minute() {
    let mut world = registered(secs(120), &NODES);
    world.hang(0);
    let from = world.now;
    for (leader, next) in [(1, 2), (2, 3)] {
        world.run(secs(56));
        world.kill(leader);
        world.run(secs(2));
        world.elect(next);
        world.run(secs(2));
        world.start(leader);
    }
    world.run_until_removed(0, secs(40));
    assert!(world.now - from < secs(120 + 2 * 30), "{:?}", world.now - from);
}

#[test]
fn cluster_restart_grants_the_full_timeout() {
    let mut world = registered(secs(10), &NODES);
    world.hang(0);
    for node in NODES {
        world.kill(node);
    }
    world.run(secs(600));
    for node in NODES {
        world.start(node);
    }
    world.elect(2);
    assert_about(world.run_until_removed(0, secs(11)), secs(10));
}

// Disconnects.

#[test]
fn broker_that_closes_all_connections_is_removed_immediately() {
    for nodes in [&NODES[..], &[1], &[2], &[2, 3], &[1, 3]] {
        let mut world = registered(secs(120), nodes);
        world.kill_broker(0);
        world.run(STEP);
        assert_eq!(world.removed, [(key(0), Cause::Disconnected)], "sessions at {nodes:?}");
        assert_eq!(world.proposed, 1);
    }
}

#[test]
fn disconnect_removes_the_broker_while_a_node_is_down() {
    let mut world = registered(secs(120), &NODES);
    world.kill(3);
    world.run(secs(5));
    world.kill_broker(0);
    world.run(STEP);
    assert!(!world.has(0));
}

/// Also covers a session that the leader only discovers through its session check.
#[test]
fn remaining_session_keeps_the_broker_until_it_closes() {
    for (closed, remaining) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        for strength in [Strength::Weak, Strength::Strong] {
            let mut world = registered(secs(120), &[closed]);
            world.heartbeat(0, remaining, strength).unwrap();
            world.close(0, closed, ClosedBy::Peer);
            world.run(secs(5));
            assert!(world.has(0), "closed at {closed}, {strength:?} at {remaining}");
            world.close(0, remaining, ClosedBy::Peer);
            world.run(STEP);
            assert!(!world.has(0), "closed at {closed}, {strength:?} at {remaining}");
        }
    }
}

#[test]
fn close_by_the_node_does_not_remove_the_broker() {
    for nodes in [&NODES[..], &[1], &[2]] {
        let mut world = registered(secs(30), nodes);
        for node in NODES {
            world.close(0, node, ClosedBy::ThisNode);
        }
        assert_about(world.run_until_removed(0, secs(31)), secs(30));
        assert!(matches!(world.removed[0].1, Cause::Expired { .. }), "sessions at {nodes:?}");
    }
    for (by_peer, by_node) in [(2, 3), (1, 2), (2, 1)] {
        let mut world = registered(secs(30), &[by_peer, by_node]);
        world.close(0, by_peer, ClosedBy::Peer);
        world.run(ms(300));
        world.close(0, by_node, ClosedBy::ThisNode);
        assert_about(world.run_until_removed(0, secs(31)), secs(30) - ms(300));
    }
}

#[test]
fn losing_a_node_does_not_remove_its_brokers() {
    for (node, dies) in [(3, true), (3, false), (1, true), (1, false)] {
        let mut world = registered(secs(20), &[node]);
        // Wait for the heartbeat to be reported.
        world.run(ms(200));
        if dies {
            world.kill(node);
        } else {
            world.cut_off(node);
        }
        let mut expected = secs(20) - ms(200);
        if node == 1 {
            world.run(secs(1));
            // No reachable node has heard from the broker.
            world.elect(2);
            expected = secs(20);
        }
        assert_about(world.run_until_removed(0, secs(25)), expected);
        assert!(matches!(world.removed[0].1, Cause::Expired { .. }), "node {node}, dies: {dies}");
    }
}

/// A heartbeat may have been lost with the node. The grace period is `min(timeout, max(10 s, timeout / 4))`.
#[test]
fn losing_a_node_extends_leases_to_the_grace_period() {
    for (timeout, grace) in [(6, 6), (20, 10), (120, 30)] {
        let lose_node = |restart: bool| {
            let mut world = registered(secs(timeout), &[3]);
            world.hang(0);
            world.run(secs(timeout - 2));
            world.kill(3);
            if restart {
                world.start(3);
            }
            world.run_until_removed(0, secs(grace + 2))
        };
        assert_about(lose_node(false), secs(1 + grace) - ms(150));
        assert_about(lose_node(true), secs(grace));
    }
}

#[test]
fn next_leader_retries_an_uncommitted_removal() {
    for hangs in [false, true] {
        let mut world = registered(secs(10), &NODES);
        world.proposals = Proposals::Pending;
        if hangs {
            world.hang(0);
            world.run(secs(11));
        } else {
            world.kill_broker(0);
            world.run(STEP);
        }
        assert_eq!((world.proposed, world.has(0)), (1, true));
        world.kill(1);
        world.proposals = Proposals::Applied;
        world.run(ms(500));
        world.elect(2);
        world.run_until_removed(0, if hangs { secs(12) } else { secs(2) });
        assert_eq!(world.removed[0].1 == Cause::Disconnected, !hangs);
    }
}

/// Without a later heartbeat, a strong session on another node only postpones the removal: both sessions may
/// end at the same moment, and that node may die before reporting it.
#[test]
fn disconnect_counts_after_node_loss_unless_a_heartbeat_followed() {
    for (heartbeat, elected) in [(true, None), (true, Some(2)), (false, None), (false, Some(2))] {
        let mut world = registered(secs(60), &[2, 3]);
        world.close(0, 2, ClosedBy::Peer);
        if !heartbeat {
            world.hang(0);
        }
        world.run(secs(2));
        assert!(world.has(0));
        world.kill(3);
        if let Some(node) = elected {
            world.elect(node);
        }
        world.run(secs(5));
        assert_eq!(world.has(0), heartbeat, "heartbeat: {heartbeat}, elected: {elected:?}");
    }
}

/// A node reports all of its sessions again after an unanswered report.
#[test]
fn session_reported_again_does_not_dismiss_a_disconnect() {
    let mut world = registered(secs(60), &[2, 3]);
    world.hang(0);
    world.close(0, 2, ClosedBy::Peer);
    world.run(ms(200));
    world.cut_off(3);
    world.run(ms(300));
    world.cut.clear();
    world.run(ms(300));
    assert!(world.has(0));
    world.kill(3);
    world.run(secs(2));
    assert_eq!(world.removed, [(key(0), Cause::Disconnected)]);
}

/// In the end, only a weak session on node 1 keeps the broker registered.
#[test]
fn new_strong_session_dismisses_a_disconnect() {
    for registers in [true, false] {
        let mut world = registered(secs(60), &[2]);
        world.heartbeat(0, 1, Strength::Weak).unwrap();
        world.close(0, 2, ClosedBy::Peer);
        world.run(ms(300));
        let strength = if registers { Strength::Strong } else { Strength::Weak };
        world.heartbeat(0, 3, strength).unwrap();
        world.run(ms(300));
        world.kill(3);
        world.close(0, 1, ClosedBy::Peer);
        world.run(secs(5));
        assert_eq!(world.has(0), registers);
    }
}

#[test]
fn disconnect_waits_at_most_a_second_for_an_unresponsive_node() {
    for nodes in [&[1, 2][..], &[2, 3]] {
        let mut world = registered(secs(120), nodes);
        world.nodes.get_mut(&3).unwrap().paused = true;
        world.sessions.remove(&(0, 3));
        world.kill_broker(0);
        world.run(ms(700));
        assert!(world.has(0), "the broker may have a session at the paused node");
        world.run(ms(350));
        assert_eq!(world.removed, [(key(0), Cause::Disconnected)]);
    }
}

/// An unanswered report may have been lost.
#[test]
fn disconnect_survives_a_lost_report() {
    let mut world = registered(secs(120), &[2, 3]);
    world.cut_off(2);
    world.cut_off(3);
    world.kill_broker(0);
    world.run(ms(500));
    assert!(world.has(0));
    world.cut.clear();
    world.run(ms(100));
    assert_eq!(world.removed, [(key(0), Cause::Disconnected)]);
}

#[test]
fn broker_that_dies_with_the_leader_is_removed_within_seconds() {
    for nodes in [&NODES[..], &[1, 2], &[1, 3]] {
        let mut world = registered(secs(120), nodes);
        world.kill(1);
        world.kill_broker(0);
        world.run(secs(1));
        world.elect(2);
        world.run_until_removed(0, secs(2));
        assert_eq!(world.removed, [(key(0), Cause::Disconnected)]);
    }
}

#[test]
fn disconnect_of_old_incarnation_does_not_remove_its_successor() {
    for (old, new) in [(2, 3), (2, 1), (1, 3)] {
        let mut world = registered(secs(60), &[old]);
        world.register(0, secs(60), &[new]);
        world.run(ms(300));
        // After this close, only the incarnation check protects the broker.
        world.close(0, new, ClosedBy::ThisNode);
        world.run(ms(300));
        world.close(0, old, ClosedBy::Peer);
        assert_about(world.run_until_removed(0, secs(61)), secs(60) - ms(600));
    }
}

/// The broker's last request to one node is delayed. That node has not had its latest registration.
#[test]
fn delayed_request_of_a_dead_broker_does_not_keep_it() {
    for (closed, slow) in [(2, 3), (2, 1), (1, 3)] {
        for by in [ClosedBy::Peer, ClosedBy::ThisNode] {
            let mut world = registered(secs(120), &[closed, slow]);
            world.register(0, secs(120), &[closed]);
            world.hang(0);
            world.close(0, closed, ClosedBy::Peer);
            world.run(ms(300));
            world.heartbeat(0, slow, Strength::Weak).unwrap();
            world.run(ms(300));
            assert!(world.has(0));
            world.close(0, slow, by);
            world.run(secs(1));
            assert_eq!(
                world.has(0),
                by == ClosedBy::ThisNode,
                "closed at {closed}, then by {by:?} at {slow}"
            );
        }
    }
}

/// Only the session that has dismissed the successor's disconnect can bring it back.
#[test]
fn dismissed_disconnect_does_not_return_with_the_close_of_a_predecessor() {
    let mut world = registered(secs(120), &[1]);
    world.hang(0);
    world.register(0, secs(120), &[2, 3]);
    world.close(0, 2, ClosedBy::Peer);
    world.run(secs(2));
    world.kill(3);
    world.close(0, 1, ClosedBy::Peer);
    world.run(secs(5));
    assert!(world.has(0));
}

/// A close only counts as the broker's if a heartbeat arrived after the node began trusting disconnects
/// again.
#[test]
fn disconnects_are_distrusted_for_ten_seconds_after_a_partition() {
    for (all_cut, after, trusted) in
        [(false, 0, false), (true, 0, false), (false, 9, false), (true, 9, false), (false, 11, true)]
    {
        let mut world = registered(secs(60), &[3]);
        world.cut_off(3);
        if all_cut {
            world.cut_off(2);
        }
        world.run(secs(3));
        world.cut.clear();
        world.hang(0);
        world.run(secs(after));
        // TCP retransmits an old heartbeat together with the close.
        world.heartbeat(0, 3, Strength::Weak).unwrap();
        world.close(0, 3, ClosedBy::Peer);
        world.run(secs(2));
        assert_eq!(!world.has(0), trusted, "all cut: {all_cut}, {after} s after");
    }
}

#[test]
fn disconnect_is_trusted_once_its_connection_has_outlived_a_heartbeat_since_the_recovery() {
    for (open_for, is_cut_again, trusted) in
        [(900, false, false), (1_000, false, true), (15_000, false, true), (1_000, true, false)]
    {
        let mut world = registered(secs(120), &[3]);
        world.hang(0);
        let partition = |world: &mut super::world::World| {
            world.cut_off(3);
            world.run(secs(3));
            world.cut.clear();
            world.run(secs(2));
        };
        partition(&mut world);
        world.heartbeat(0, 3, Strength::Strong).unwrap();
        world.run(ms(open_for));
        if is_cut_again {
            partition(&mut world);
        }
        world.close(0, 3, ClosedBy::Peer);
        world.run(secs(2));
        assert_eq!(!world.has(0), trusted, "open for {open_for} ms, cut again: {is_cut_again}");
    }
}

/// After a pause, a node reads its existing sockets before it accepts pending connections.
#[test]
fn disconnects_are_distrusted_for_two_seconds_after_a_long_pause() {
    for (pause, after, trusted) in [(2, 0, true), (12, 0, false), (12, 1, false), (12, 3, true)] {
        let mut world = registered(secs(60), &[3]);
        world.nodes.get_mut(&3).unwrap().paused = true;
        world.run(secs(pause));
        world.nodes.get_mut(&3).unwrap().paused = false;
        world.run(secs(after));
        world.heartbeat(0, 3, Strength::Weak).unwrap();
        world.close(0, 3, ClosedBy::Peer);
        world.run(secs(2));
        assert_eq!(!world.has(0), trusted, "{after} s after a pause of {pause} s");
    }
}

/// The voters still answer pings, so the node knows that it is not partitioned.
#[test]
fn disconnect_during_an_election_is_trusted() {
    let mut world = registered(secs(120), &[2, 3]);
    world.leader = None;
    world.run(secs(3));
    world.kill_broker(0);
    world.run(ms(500));
    world.elect(2);
    world.run(ms(100));
    assert_eq!(world.removed, [(key(0), Cause::Disconnected)]);
}

// Proposals.

#[test]
fn removal_with_unknown_outcome_is_not_proposed_twice() {
    for committed in [true, false] {
        let mut world = registered(secs(10), &NODES);
        world.proposals = Proposals::Pending;
        world.hang(0);
        world.run(secs(11));
        let removals = world.pending.remove(0);
        world.end_proposal(RemovalOutcome::Unknown(world.last_index() + 1));
        world.run(secs(10));
        assert_eq!(world.proposed, 1, "the removal may already be in the log");
        world.proposals = Proposals::Applied;
        if committed {
            world.commit_removals(&removals);
        } else {
            world.commit(&[]);
        }
        world.run(ms(100));
        let proposed = if committed { 1 } else { 2 };
        assert_eq!((world.proposed, world.removed.len()), (proposed, 1));
    }
}

#[test]
fn refused_removal_is_retried() {
    let mut world = registered(secs(120), &NODES);
    world.proposals = Proposals::Refused;
    world.kill_broker(0);
    world.run(secs(1));
    assert!((5..=10).contains(&world.proposed), "{} proposals", world.proposed);
    world.proposals = Proposals::Applied;
    world.run(ms(150));
    assert!(!world.has(0));
}

#[test]
fn close_of_a_weak_session_survives_a_lost_report() {
    let mut world = registered(secs(120), &[1]);
    world.heartbeat(0, 2, Strength::Weak).unwrap();
    world.run(secs(1));
    world.cut.insert((1, 2));
    world.kill_broker(0);
    world.run(ms(100));
    world.cut.clear();
    world.run(secs(5));
    assert!(!world.has(0));
}

/// The strong session predates the disconnect, but the new leader sees it for the first time.
#[test]
fn old_session_in_first_full_report_does_not_dismiss_a_disconnect() {
    let mut world = registered(secs(60), &[2, 3]);
    world.hang(0);
    world.close(0, 2, ClosedBy::Peer);
    world.run(ms(200));
    world.elect(1);
    world.run(ms(200));
    world.kill(3);
    world.run(secs(5));
    assert!(!world.has(0));
}
