//! Races between a broker's removal, registration and heartbeat, in every order, across three nodes.

use super::{Broker, registered, removals, routes_to, until};
use crate::client::Client;
use crate::nodes::{self, Node, PATIENCE, simulated};
use std::slice;
use std::time::Duration;
use storage::command::{Cause, Change, Command, Origin, Removal, RemoveBrokers};
use storage::outcome::Outcome;
use storage::route_info::BrokerKey;
use tokio::time::Instant;

/// Not `Expired`, because nodes close an expired broker's connections.
const CAUSE: Cause = Cause::Disconnected;

/// Prepares a removal of the broker's current incarnation. The returned closure proposes it later.
fn prepare_removal(node: &Node, broker: &Broker) -> impl AsyncFn(&Node) -> u64 + use<> {
    let key = BrokerKey { cluster: broker.cluster.as_str().into(), address: broker.address.as_str().into() };
    let incarnation = node.running.node.table().live(&key).unwrap().incarnation;
    let removal = Removal {
        cluster: key.cluster,
        broker: broker.name.as_str().into(),
        address: key.address,
        incarnation: Some(incarnation),
        cause: CAUSE,
    };
    async move |leader: &Node| {
        let term = nodes::make_leader(leader).await;
        let removal = RemoveBrokers { brokers: vec![removal.clone()], decided_in_term: Some(term) };
        let command = Command { origin: Origin::default(), change: Change::RemoveBrokers(removal) };
        let proposed = leader.running.node.propose_in_term(term, command, Instant::now() + PATIENCE).await;
        match proposed.unwrap().outcome {
            Outcome::Removed { count } => u64::from(count),
            other => panic!("unexpected outcome of a removal: {other:?}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Removal,
    Registration,
    Heartbeat,
}

/// Each step goes through a different node. In the end, all nodes must have the broker.
#[tokio::test(start_paused = true)]
async fn broker_survives_any_order_of_removal_registration_and_heartbeat() {
    use Step::{Heartbeat, Registration, Removal};
    let orders = [
        [Removal, Registration, Heartbeat],
        [Removal, Heartbeat, Registration],
        [Registration, Removal, Heartbeat],
        [Registration, Heartbeat, Removal],
        [Heartbeat, Removal, Registration],
        [Heartbeat, Registration, Removal],
    ];
    let nodes = simulated::cluster(3).await;
    for (at, order) in orders.into_iter().enumerate() {
        let removed_first = order.iter().position(|step| *step == Removal)
            < order.iter().position(|step| *step == Registration);
        for changed in [true, false] {
            // A leader never decides to remove a broker after it has seen the unchanged registration.
            if changed || removed_first {
                one_order(&nodes, &format!("b{at}{changed}"), order, changed, removed_first).await;
            }
        }
    }
    for node in nodes {
        node.stop().await;
    }
}

async fn one_order(nodes: &[Node], name: &str, order: [Step; 3], changed: bool, removed_first: bool) {
    let what = format!("{order:?}, changed: {changed}");
    let mut broker = Broker::new(name, 2);
    let _first = registered(&nodes[0], &broker).await;
    nodes::same_revision(nodes).await;
    let remove = prepare_removal(&nodes[0], &broker);
    if changed {
        broker.counter += 1;
        broker.topics.push((format!("{name}_new"), 4));
    }
    let mut registers = Client::connect(nodes[1].address()).await;
    let mut beats = Client::connect(nodes[2].address()).await;
    let mut count = 0;
    for step in order {
        match step {
            Step::Removal => count = remove(&nodes[0]).await,
            Step::Registration => {
                registers.done(&broker.register()).await;
                assert_eq!(
                    routes_to(&nodes[1], &broker).await,
                    Some(true),
                    "acknowledged but not routed: {what}"
                );
            }
            Step::Heartbeat => super::send_oneway(&mut beats, broker.heartbeat()).await,
        }
    }
    assert_eq!(
        count,
        u64::from(removed_first),
        "a removal decided before a new registration must have no effect: {what}"
    );
    nodes::same_revision(nodes).await;
    let newest = &broker.topics.last().unwrap().0;
    for node in nodes {
        super::assert_stays(slice::from_ref(node), &broker).await;
        assert!(Client::connect(node.address()).await.route(newest).await.is_ok(), "{newest}: {what}");
        let expected = if removed_first { &[CAUSE][..] } else { &[] };
        assert_eq!(removals(node, &broker), expected, "{what}");
    }
}

/// Like `one_order`, with all three steps in flight at once.
#[tokio::test(start_paused = true)]
async fn broker_survives_concurrent_removal_registration_and_heartbeat() {
    let nodes = simulated::cluster(3).await;
    let mut broker = Broker::new("b", 2);
    let mut connections = super::registered_everywhere(&nodes, &broker).await;
    let [_, registers, beats] = &mut connections[..] else { unreachable!("three nodes") };
    let mut removed = 0;
    for round in 0..20 {
        nodes::same_revision(&nodes).await;
        let remove = prepare_removal(&nodes[0], &broker);
        broker.counter += 1;
        broker.topics.push((format!("b_new{round}"), 4));
        let (register, beat) = (broker.register(), broker.heartbeat());
        let removal = async {
            // The removal comes before the registration in some rounds, and after it in others.
            tokio::time::sleep(Duration::from_millis(round % 10)).await;
            remove(&nodes[0]).await
        };
        let (count, ..) = tokio::join!(removal, registers.done(&register), super::send_oneway(beats, beat));
        removed += count;
        assert_eq!(
            routes_to(&nodes[1], &broker).await,
            Some(true),
            "round {round}: acknowledged but not routed"
        );
        nodes::same_revision(&nodes).await;
        super::assert_stays(&nodes, &broker).await;
    }
    assert!((1..20).contains(&removed), "the removal came first in {removed} of 20 rounds");
    for node in nodes {
        node.stop().await;
    }
}

/// A slave learns its master's address from the response to its own registration, on any node.
#[tokio::test(start_paused = true)]
async fn slave_learns_its_master_again_after_the_master_returns() {
    let nodes = simulated::cluster(3).await;
    let master = Broker::new("g", 2);
    let slave = Broker { id: 1, address: "slave.test:10911".into(), ..master.clone() };
    let mut slaves = Vec::new();
    for node in &nodes {
        slaves.push(Client::connect(node.address()).await);
    }
    let notices = async |slaves: &mut [Client]| {
        let mut notices = Vec::new();
        for client in slaves {
            let answer = client.done(&slave.register().with("haServerAddr", "slave:10912")).await;
            notices.push((
                answer.field("masterAddr").map(str::to_owned),
                answer.field("haServerAddr").map(str::to_owned),
            ));
        }
        notices
    };
    let known = (Some("g.test:10911".to_owned()), Some("g:10912".to_owned()));
    let unknown = vec![(None, None); 3];
    for round in 0..3 {
        assert_eq!(notices(&mut slaves).await, unknown, "round {round}");
        let connection = registered(&nodes[round], &master).await;
        assert_eq!(notices(&mut slaves).await, vec![known.clone(); 3], "round {round}");
        drop(connection);
        let gone = |node: &Node| removals(node, &master).len() > round;
        until("the master is gone", async || nodes.iter().all(gone)).await;
    }
    for node in nodes {
        node.stop().await;
    }
}
