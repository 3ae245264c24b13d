use super::*;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request::BROKER_HEARTBEAT;
use crate::security::access::{AccessRules, signature};
use std::sync::Arc;
use storage::command::{
    Cause, Change, Origin, Registration, Removal, RemoveBrokers, SetUser, UpdateSettings,
};
use storage::user::{Role, Secret, User};
use storage::{ClusterVersion, Command, LogId};
use tokio::time::advance;

const OWN: [u8; 4] = [10, 0, 0, 1];
const FOREIGN: [u8; 4] = [10, 0, 0, 2];

/// A node whose tables have the user `fleet`, and the broker `a`, which has registered from [`OWN`].
#[derive(Default)]
struct Node {
    proofs: BrokerProofs,
    table: RouteInfo,
    connection: Arc<()>,
}

impl Node {
    fn new(mode: &str) -> Self {
        let mut node = Self::default();
        node.apply(Change::RaiseClusterVersion(ClusterVersion::KNOWN));
        let user = Some(User { role: Role::Broker, secrets: vec![Secret::new("right")] });
        node.apply(Change::SetUser(SetUser { access_key: "fleet".into(), user, force: false }));
        node.set_mode(mode);
        node.register();
        node
    }

    fn apply(&mut self, change: Change) {
        let index = self.table.revision().map_or(1, |id| id.index + 1);
        let origin = Origin { peer: "fleet@10.0.0.1:4000".into(), ..Origin::default() };
        self.table.apply_entry(LogId { term: 1, index }, &[Command { origin, change }]);
    }

    fn set_mode(&mut self, mode: &str) {
        self.apply(Change::UpdateAccess(UpdateSettings {
            properties: vec![("aclMode".into(), mode.into())],
        }));
    }

    fn register(&mut self) {
        let registration = Registration::of_master("c".into(), "a".into(), "a:1".into());
        self.apply(Change::RegisterBroker(Box::new(registration)));
    }

    fn expire(&mut self) {
        let incarnation = self.table.live_brokers().next().map(|(_, live)| live.incarnation);
        let cause = Cause::Expired { idle_ms: 1 };
        let removal =
            Removal { cluster: "c".into(), broker: "a".into(), address: "a:1".into(), incarnation, cause };
        self.apply(Change::RemoveBrokers(RemoveBrokers { brokers: vec![removal], decided_in_term: None }));
        assert_eq!(self.table.live_brokers().count(), 0);
    }

    fn send(&self, code: i32, from: [u8; 4], secret: &str) {
        let command = RemotingCommand::request(code, 1).with("clusterName", "c").with("brokerAddr", "a:1");
        let command = &signature::sign(command.with("brokerName", "a"), "fleet", &Secret::new(secret));
        let (address, table) = (from.into(), &self.table);
        let checked = &AccessRules::default().check(command, address, table);
        self.proofs.note(Call { address, command, checked, table }, Arc::<()>::downgrade(&self.connection));
    }

    fn is_refused(&self) -> bool {
        !self.proofs.refused(&self.table).is_empty()
    }

    fn claims(&self) -> Vec<Claim> {
        self.proofs.claims().into_iter().map(|(claim, _)| claim).collect()
    }
}

fn proven() -> [Claim; 1] {
    [Claim::Proven("fleet".into(), Secret::new("right"))]
}

#[tokio::test(start_paused = true)]
async fn every_request_is_verified_in_every_mode_and_counts_while_its_connection_is_open() {
    for mode in ["off", "warn"] {
        let mut node = Node::new(mode);
        node.send(REGISTER_BROKER, OWN, "wrong");
        assert_eq!(node.claims(), [Claim::Failed("fleet".into())]);
        node.send(BROKER_HEARTBEAT, OWN, "right");
        assert_eq!(node.claims(), proven());
        assert!(!node.is_refused());
        node.connection = Arc::default();
        assert_eq!(node.claims(), []);
    }
}

#[tokio::test(start_paused = true)]
async fn stranger_who_names_a_broker_neither_marks_it_nor_hides_its_proof() {
    let mut node = Node::new("warn");
    node.send(REGISTER_BROKER, OWN, "right");
    node.send(BROKER_HEARTBEAT, FOREIGN, "wrong");
    node.set_mode("enforce");
    node.send(REGISTER_BROKER, FOREIGN, "wrong");
    assert!(!node.is_refused());
    // A neighbor on its host cannot be told from it.
    node.send(REGISTER_BROKER, OWN, "wrong");
    assert_eq!(node.claims(), proven());
}

#[tokio::test(start_paused = true)]
async fn refusal_outlasts_the_brokers_expiry_and_ends_two_minutes_after_the_last() {
    let mut node = Node::new("enforce");
    // This node has started since the registration.
    node.send(REGISTER_BROKER, OWN, "wrong");
    node.expire();
    for _ in 0..3 {
        advance(KEPT_FOR - Duration::from_secs(1)).await;
        assert!(node.is_refused());
        node.send(REGISTER_BROKER, OWN, "wrong");
    }
    advance(KEPT_FOR).await;
    assert!(!node.is_refused());
    node.send(BROKER_HEARTBEAT, FOREIGN, "right");
    assert!(node.proofs.0.lock().brokers.is_empty());
}

#[tokio::test(start_paused = true)]
async fn refusal_ends_with_an_accepted_request_here_or_a_registration_elsewhere() {
    let mut node = Node::new("enforce");
    node.send(BROKER_HEARTBEAT, OWN, "wrong");
    assert!(node.is_refused());
    node.send(BROKER_HEARTBEAT, OWN, "right");
    assert!(!node.is_refused());
    node.send(BROKER_HEARTBEAT, OWN, "wrong");
    node.expire();
    node.register();
    assert!(!node.is_refused());
}
