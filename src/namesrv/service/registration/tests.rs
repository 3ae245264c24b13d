//! Table tests of the rules for lateness, repairs and tallies. `"b k:2 v3"` is a registration of master `b` with
//! version 3, in which topic `b` has 4 queues and topic `k` has 2.

use super::decision::{Situation, Step, decide};
use super::parsed::ParsedRegistration;
use crate::controller::Endpoint;
use crate::liveness::SessionId;
use crate::namesrv::service::Session;
use crate::namesrv::service::sender::{Sender, Source};
use crate::namesrv::service::tally::{Count, Tally};
use crate::remoting::broker_requests::{BrokerHeader, TopicTable};
use crate::remoting::protocol::registration::{RegistrationHeader, RegistrationLimits};
use Event::*;
use std::sync::Arc;
use storage::command::{
    Basis, DataVersion, DeleteTopic, Origin, QueueConfig, RegisterTopic, Registration, SetWritePermission,
};
use storage::route_info::BrokerKey;
use storage::{Change, ClusterVersion, Command, LogId, RouteInfo};
use tokio::sync::Semaphore;

/// What happens to the table.
#[derive(Debug, Clone, Copy)]
enum Event {
    Registers(&'static str),
    /// REGISTER_TOPIC_IN_NAMESRV, with 8 queues.
    Sets(&'static str),
    Deletes(&'static str),
    Wipes,
    /// The node answers a write on the connection, so its next request is sent after this.
    Answers,
    Closes,
}

fn parse(body: &str) -> ParsedRegistration {
    let (topics, counter) = body.rsplit_once(" v").unwrap();
    let counter = counter.parse().unwrap();
    let topics = topics.split(' ').map(|topic| {
        let (name, queues) = topic.split_once(':').unwrap_or((topic, "4"));
        (name, queues.parse().unwrap())
    });
    let table = TopicTable::new(DataVersion { counter, timestamp: 10 * counter, state_version: 0 }, topics);
    let header = BrokerHeader { cluster: "c".into(), name: "b".into(), address: "a:1".into(), id: 0 };
    let command = header.register("a:2", &table);
    let header = RegistrationHeader::parse(&command);
    ParsedRegistration::new(&header, &command.body, None, RegistrationLimits::default()).unwrap()
}

struct World {
    table: RouteInfo,
    session: Arc<Session>,
}

impl World {
    fn after(events: &[Event]) -> Self {
        let session = Arc::new(Session::new(SessionId(1), ([127, 0, 0, 1], 1).into(), 0));
        let mut world = Self { table: RouteInfo::default(), session };
        world.apply(Change::RaiseClusterVersion(ClusterVersion::SEVENTH));
        for event in events {
            world.see(*event);
        }
        world
    }

    fn see(&mut self, event: Event) {
        let queues = vec![("b".into(), QueueConfig { read: 8, write: 8, perm: 6, sys_flag: 0 })];
        self.apply(match event {
            Registers(body) => Change::RegisterBroker(Box::new(parse(body).registration().clone())),
            Sets(topic) => Change::RegisterTopic(RegisterTopic { topic: topic.into(), queues }),
            Deletes(topic) => Change::DeleteTopic(DeleteTopic { topic: topic.into(), cluster: None }),
            Wipes => Change::SetWritePermission(SetWritePermission { broker: "b".into(), writable: false }),
            Answers => return self.session.record_answer(self.table.applied_index()),
            Closes => return self.session.record_close_by_peer(),
        });
    }

    fn apply(&mut self, change: Change) {
        let id = LogId { term: 1, index: self.table.applied_index() + 1 };
        self.table.apply_entry(id, &[Command { origin: Origin::default(), change }]);
    }

    /// Executes a registration as a single node does, and describes its steps.
    fn steps(mut self, body: &str, was_settled: bool, unlisted: &[&str]) -> String {
        let source = Source {
            session: &self.session,
            user: None,
            enforces_users: false,
            frame_revision: None,
            is_oneway: false,
            endpoint: Endpoint::default(),
        };
        let (sender, parsed) = (Sender::new(source, &self.table, None), parse(body));
        let mut steps = Vec::new();
        loop {
            let routed = unlisted.iter().filter(|topic| self.table.queue(topic, "b").is_some());
            let situation = Situation {
                sender: &sender,
                key: &BrokerKey { cluster: "c".into(), address: "a:1".into() },
                sent: parsed.registration(),
                table: &self.table,
                at_leader: None,
                was_settled,
                has_invalidated: steps.iter().any(|step| step == "Invalidate"),
                unlisted: routed.map(|topic| (*topic).into()).collect(),
                unmapped: Vec::new(),
                has_time: true,
            };
            let (step, change) = match decide(parsed.compare(&self.table).unwrap(), situation) {
                Step::Invalidate(change) => ("Invalidate", change),
                Step::Apply(change) => ("Apply", change),
                Step::Drop(change) => ("Drop", change),
                last => return [steps, vec![format!("{last:?}")]].concat().join(", "),
            };
            steps.push(format!("{step}{}", describe(&change)));
            self.apply(Change::RegisterBroker(change));
        }
    }
}

/// Lists the topics that a difference sets, with their queues and permission, and those that it drops.
fn describe(difference: &Registration) -> String {
    let Basis::Difference { absent, .. } = &difference.basis else { panic!("not a difference") };
    let set =
        difference.topics.iter().map(|set| format!(" {}:{}/{}", set.topic, set.queues.read, set.queues.perm));
    set.chain(absent.iter().map(|topic| format!(" {topic}"))).collect()
}

#[test]
fn late_registration_changes_nothing() {
    const FIRST: Event = Registers("b k v1");
    for (events, body, expected) in [
        (&[FIRST, Answers][..], "b k:2 v2", "Apply k:2/6, Confirm"),
        (&[FIRST, Answers, Closes], "b k:2 v2", "RefuseLate"),
        // Another copy was faster.
        (&[FIRST, Answers, Registers("b k:3 v3")], "b k:2 v2", "RefuseLate"),
        (&[FIRST, Answers, Registers("b k n v3")], "b k v2", "ConfirmSuperseded"),
        (&[FIRST, Answers, Registers("b k:3 v3")], "b k:2 v4", "Apply k:2/6, Confirm"),
        // A restarted broker may have a lower version.
        (&[Registers("b k:3 v3"), Answers], "b k:2 v2", "Apply k:2/6, Confirm"),
        // A single topic has no version.
        (&[FIRST, Answers, Sets("k")], "b k v2", "RefuseLate"),
        (&[FIRST, Answers, Sets("k")], "b:2 k:8 v2", "Apply b:2/6, Confirm"),
        (&[FIRST, Sets("k"), Answers], "b k v2", "Apply k:4/6, Confirm"),
        // Only a newer version may be recreating a deleted topic.
        (&[FIRST, Answers, Deletes("k")], "b k v1", "RefuseLate"),
        (&[FIRST, Answers, Deletes("k")], "b k v2", "Apply k:4/6, Confirm"),
        (&[FIRST, Deletes("k"), Answers], "b k v1", "Apply k:4/6, Confirm"),
    ] {
        assert_eq!(World::after(events).steps(body, false, &[]), expected, "{body} after {events:?}");
    }
}

#[test]
fn only_a_newer_table_repairs_one_with_its_version() {
    const FIRST: Event = Registers("b k v1");
    for (events, body, was_settled, expected) in [
        (&[FIRST, Answers][..], "b k:2 v1", false, "Invalidate, Apply k:2/6, Confirm"),
        (&[FIRST, Answers], "b k:2 v1", true, "Confirm"),
        (&[FIRST, Answers], "b k:2 n v1", true, "Apply n:4/6, Confirm"),
        (&[FIRST, Answers], "k:2 v1", true, "Invalidate, Apply k:2/6, Confirm"),
        (&[FIRST, Answers, Sets("k")], "b k v1", false, "Confirm"),
        (&[FIRST, Answers, Closes], "b k:2 v1", false, "Confirm"),
        // A wipe lasts until the version changes, as in Java.
        (&[FIRST, Wipes, Answers], "b k v1", false, "Confirm"),
        (&[FIRST, Wipes, Answers], "b k:2 v1", false, "Invalidate, Apply k:2/4, Confirm"),
        (&[FIRST, Wipes, Answers], "b k:2 v2", false, "Apply b:4/6 k:2/6, Confirm"),
    ] {
        assert_eq!(World::after(events).steps(body, was_settled, &[]), expected, "{body} after {events:?}");
    }
}

#[test]
fn only_a_registration_that_the_table_matches_drops_topics() {
    const FIRST: Event = Registers("b gone k v1");
    for (events, body, expected) in [
        (&[FIRST, Answers][..], "b k v1", "Drop gone, Confirm"),
        (&[FIRST, Answers], "b k:2 v2", "Apply k:2/6, Drop gone, Confirm"),
        (&[FIRST, Wipes, Answers], "b k v1", "Drop gone, Confirm"),
        (&[FIRST, Answers, Closes], "b k v1", "Confirm"),
        (&[FIRST, Answers, Registers("b gone k v3")], "b k v2", "ConfirmSuperseded"),
    ] {
        assert_eq!(World::after(events).steps(body, false, &["gone"]), expected, "{body} after {events:?}");
    }
}

#[test]
fn round_with_fewer_topics_than_the_table_leaves_a_doubt() {
    let world = World::after(&[Registers("b k l v1")]);
    for (body, lists_all, leaves_doubt) in [
        ("b k l v1", true, false),
        ("b k l n v2", true, false),
        ("b k:2 l v1", true, true),
        ("b k v1", false, true),
        ("b k n v2", false, true),
        ("k l v2", false, false),
        ("b v2", false, false),
    ] {
        let topic_check = parse(body).compare(&world.table).unwrap().topic_check;
        assert_eq!((topic_check.lists_all, topic_check.leave_doubt()), (lists_all, leaves_doubt), "{body}");
    }
}

#[test]
fn tally_ends_with_its_third_round() {
    const ROUND: Event = Registers("b c k v2");
    for (events, expected) in [
        (&[ROUND, ROUND][..], None),
        (&[ROUND, ROUND, ROUND], Some("gone")),
        (&[ROUND, ROUND, Registers("b v3"), Registers("c k v4")], None),
        // The own topic moves between the parts.
        (&[Registers("b c v2"), Registers("b c v3"), Registers("gone k v4"), Registers("b c v5")], Some("")),
        (&[ROUND, Sets("gone"), Sets("new"), ROUND, ROUND], Some("")),
        // Without the cluster's topic, they are no rounds, unless the broker does not have it.
        (&[Registers("b k v2"); 3], Some("")),
        (&[Deletes("c"), Registers("b k v2"), Registers("b k v2"), Registers("b k v2")], Some("gone")),
    ] {
        let (mut world, mut count) = (World::after(&[Registers("b c gone k v1")]), Count::default());
        for event in events {
            if let Registers(body) = event {
                count = Tally::count(count.tally.as_ref(), &world.table, parse(body).body());
            }
            world.see(*event);
        }
        let unlisted = count.tally.is_none().then(|| count.unlisted.join(" "));
        assert_eq!(unlisted.as_deref(), expected, "{events:?}");
    }
}

#[test]
fn tallies_share_a_limit() {
    let permits = Arc::new(Semaphore::new(3));
    let open = || Tally::count(None, &RouteInfo::default(), parse("b k v1").body()).tally?.charged(&permits);
    let first = open().unwrap();
    assert!(open().is_none());
    drop(first);
    assert!(open().is_some());
}
