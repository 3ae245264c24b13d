use super::*;
use crate::limits::CALLER_TOPICS_MAX;
use crate::remoting::wire::RemotingCommand;
use crate::security::access::{AccessRules, Call, Verdict, signature};
use std::time::Duration;
use storage::command::{Change, Origin, SetUser};
use storage::user::{Role, Secret, User};
use storage::{ClusterVersion, Command, LogId, RouteInfo};
use tokio::time::advance;

/// A node with the default access settings.
struct Node {
    callers: Arc<Callers>,
    table: RouteInfo,
}

impl Node {
    fn new(bytes_max: usize) -> Self {
        let callers = Arc::new(Callers { bytes_max, ..Callers::default() });
        let mut node = Self { callers, table: RouteInfo::default() };
        node.apply(Change::RaiseClusterVersion(ClusterVersion::TENTH));
        node
    }

    fn apply(&mut self, change: Change) {
        let index = self.table.revision().map_or(1, |id| id.index + 1);
        self.table.apply_entry(LogId { term: 1, index }, &[Command { origin: Origin::default(), change }]);
    }

    fn put_user(&mut self, name: &str, role: Role, secret: &str) {
        let user = Some(User { role, secrets: vec![Secret::new(secret)] });
        self.apply(Change::SetUser(SetUser { access_key: name.into(), user, force: false }));
    }

    fn send(&self, connection: &mut CallerNotes, host: u8, command: &RemotingCommand) {
        self.send_at_once(connection, host, std::slice::from_ref(command));
    }

    fn send_at_once(&self, connection: &mut CallerNotes, host: u8, commands: &[RemotingCommand]) {
        let (address, table, batch) =
            (IpAddr::from([10, 0, 0, host]), &self.table, &mut Batch::new(Instant::now()));
        for command in commands {
            let checked = &AccessRules::default().check(command, address, table);
            connection.note(&self.callers, Call { address, command, checked, table }, batch);
        }
        connection.flush(batch);
    }

    /// Returns a connection that has looked up these topics.
    fn connect(&self, host: u8, topics: std::ops::Range<usize>) -> CallerNotes {
        let mut connection = CallerNotes::default();
        self.send_at_once(
            &mut connection,
            host,
            &Vec::from_iter(topics.map(|topic| lookup(&topic.to_string()))),
        );
        connection
    }

    fn rows(&self) -> Vec<Caller> {
        self.callers.after(None).flat_map(|(_, rows)| rows).collect()
    }

    fn hosts(&self) -> Vec<String> {
        self.callers.after(None).map(|(address, _)| address.to_string().replace("10.0.0.", "")).collect()
    }

    /// Returns the claims of the rows that have a connection.
    fn open_claims(&self) -> Vec<Claim> {
        let open = self.rows().into_iter().filter(|row| row.connections > 0);
        open.map(|row| row.identity.unwrap().claim).collect()
    }
}

fn lookup(topic: &str) -> RemotingCommand {
    RemotingCommand::request(105, 1).with("topic", topic)
}

fn signed(name: &str, secret: &str) -> RemotingCommand {
    signature::sign(lookup("orders"), name, &Secret::new(secret))
}

#[tokio::test(start_paused = true)]
async fn row_sums_its_open_and_closed_connections() {
    let mut node = Node::new(CALLERS_BYTES_MAX);
    let began = Instant::now();
    drop(node.connect(1, 0..3));
    advance(Duration::from_secs(5)).await;
    node.put_user("shop", Role::Client, "sesame");
    let mut open = node.connect(1, 2..4);
    node.send(&mut open, 1, &RemotingCommand::request(216, 1).with("topic", "deleted"));
    let [Caller { connections, activity, .. }] = &node.rows()[..] else { panic!("{:?}", node.rows()) };
    assert_eq!((*connections, activity.requests, activity.needed), (1, 6, Role::Admin));
    assert_eq!((activity.first, activity.last), (began, Instant::now()));
    assert_eq!(activity.refusal.as_ref().unwrap().verdict, Verdict::WouldBeRefused);
    assert_eq!(["0", "3", "4", "deleted"].map(|topic| activity.may_use(topic)), [true, true, false, false]);
}

#[test]
fn unchecked_signature_is_verified_once_per_name_and_change_of_its_user() {
    let (mut node, mut connection) = (Node::new(CALLERS_BYTES_MAX), CallerNotes::default());
    // Without users, and with open reads, the access check looks at no signature.
    let open_reads =
        storage::command::UpdateSettings { properties: vec![("aclOpenReads".into(), "true".into())] };
    node.apply(Change::UpdateAccess(open_reads));
    let mut claim_after = |node: &Node, name, secret| {
        node.send(&mut connection, 1, &signed(name, secret));
        node.open_claims().remove(0)
    };
    let proven = Claim::Proven("shop".into(), Secret::new("first"));
    assert_eq!(claim_after(&node, "shop", "first"), Claim::Failed("shop".into()));
    node.put_user("shop", Role::Client, "first");
    assert_eq!(claim_after(&node, "shop", "first"), proven);
    node.put_user("another", Role::Client, "first");
    assert_eq!(claim_after(&node, "shop", "not verified again"), proven);
    assert_eq!(claim_after(&node, "shop:first", "wrong"), Claim::Failed("shop:…".into()));
    assert_eq!(claim_after(&node, "shop", "first"), proven);
    node.put_user("shop", Role::Client, "second");
    assert_eq!(claim_after(&node, "shop", "first"), Claim::Failed("shop".into()));
}

#[test]
fn checked_signature_counts_for_each_request() {
    let (mut node, mut connection) = (Node::new(CALLERS_BYTES_MAX), CallerNotes::default());
    node.put_user("shop", Role::Client, "first");
    node.send_at_once(&mut connection, 1, &["first", "wrong", "first"].map(|secret| signed("shop", secret)));
    let summary = |row: Caller| (row.connections, row.activity.requests, row.activity.refusal.is_some());
    assert_eq!(Vec::from_iter(node.rows().into_iter().map(summary)), [(1, 2, false), (0, 1, true)]);
}

#[test]
fn caller_with_too_many_topics_may_use_any() {
    let node = Node::new(CALLERS_BYTES_MAX);
    let _at_the_limit = [node.connect(1, 0..CALLER_TOPICS_MAX), node.connect(1, 0..10)];
    let _beyond = node.connect(2, 0..CALLER_TOPICS_MAX + 1);
    let _together = [node.connect(3, 0..CALLER_TOPICS_MAX), node.connect(3, 5_000..5_001)];
    let found =
        node.rows().into_iter().map(|row| (row.activity.topic_count(), row.activity.may_use("other")));
    assert_eq!(Vec::from_iter(found), [(Some(CALLER_TOPICS_MAX), false), (None, true), (None, true)]);
}

#[test]
fn further_callers_of_an_address_share_a_row() {
    let (node, mut connection) = (Node::new(CALLERS_BYTES_MAX), CallerNotes::default());
    for version in (0..100).chain([0]) {
        node.send(&mut connection, 1, &RemotingCommand { version, ..lookup("orders") });
    }
    let rows = node.rows();
    assert_eq!((rows.len(), rows[0].activity.requests), (CALLERS_PER_ADDRESS_MAX + 1, 2));
    let shared = &rows[CALLERS_PER_ADDRESS_MAX];
    assert_eq!((&shared.identity, shared.activity.requests), (&None, 100 - CALLERS_PER_ADDRESS_MAX as u64));
}

#[tokio::test(start_paused = true)]
async fn row_outlives_its_last_connection_by_a_week() {
    let node = Node::new(CALLERS_BYTES_MAX);
    let open = node.connect(1, 0..20);
    drop([node.connect(2, 0..2_000), node.connect(3, 0..20)]);
    advance(CALLERS_KEPT_FOR / 2).await;
    drop(node.connect(3, 10..40));
    advance(CALLERS_KEPT_FOR / 2).await;
    assert_eq!(node.hosts(), ["1", "3"]);
    drop(open);
    advance(CALLERS_KEPT_FOR).await;
    assert_eq!((node.hosts().len(), node.callers.bytes.load(Ordering::Relaxed)), (0, 0));
    assert_eq!(node.callers.coverage(), (Instant::now() - CALLERS_KEPT_FOR, None));
}

#[tokio::test(start_paused = true)]
async fn full_table_drops_the_oldest_idle_rows_and_then_topics() {
    let node = Node::new(4 * ROW_BYTES);
    let _open = node.connect(1, 0..1);
    drop([node.connect(3, 0..1), node.connect(2, 0..1)]);
    assert_eq!(node.callers.coverage().1, None);
    drop(node.connect(4, 0..1));
    assert_eq!((node.hosts().join(" "), node.callers.coverage().1), ("1 2 4".into(), Some(Instant::now())));

    let greedy = node.connect(5, 0..CALLER_TOPICS_MAX);
    assert_eq!(node.hosts(), ["1", "5"]);
    assert_eq!(Vec::from_iter(node.rows().iter().map(|row| row.activity.topic_count())), [Some(1), None]);
    assert!(!node.callers.is_full());
    drop(greedy);
    advance(CALLERS_KEPT_FOR + Duration::from_secs(1)).await;
    assert_eq!(node.callers.coverage().1, None, "those rows would have expired by now");
}
