//! The RocketMQ controller, which elects the masters of brokers in controller mode.
//!
//! ```text
//! read the group ─▶ survey its heartbeats on all nodes ─▶ decide ─▶ propose a compare-and-swap ─▶ reply
//!        ▲                                                                    │ conflict
//!        └────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Any node executes requests this way. The leader also looks for dead masters, and notifies brokers.
//!
//! - `request`: parses the brokers' requests.
//! - `decisions`: the rules, without I/O.
//! - `reports`: what operators see.
//! - `io`: the leader's task, the questions to brokers, and an operator's commands.
//!
//! `docs/design/elections.md` gives the reasons.

mod decisions;
mod io;
mod reports;
mod request;
#[cfg(test)]
mod tests;

pub(crate) use decisions::observed::RegisteredRole;
pub(crate) use decisions::recovery::ForeignGroup;
pub(crate) use decisions::replies::SyncStateData;
pub use io::brokers::Brokers;
pub(crate) use io::inquiry::MissingTopics;
pub(crate) use io::maintenance::{Maintained, Order};
pub(crate) use io::switchover::{Manner, Preview};
pub(crate) use reports::alerts::Summary;
#[cfg(feature = "cli")]
pub(crate) use reports::hidden::HiddenTopic;
pub(crate) use reports::status::{GroupStatus, StatusQuery};
pub(crate) use request::{GroupRequest, Request, SyncStateSet, is_for_controller};

use crate::limits::QUEUED_NOTICES_MAX;
use crate::liveness::{Heartbeat, Liveness, NEXT_HEARTBEAT_WITHIN, SessionId, Survey};
use crate::remoting::protocol::Reply;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result::SUCCESS;
use crate::util::counter::Counter;
use decisions::election::{self, Update};
use decisions::loss_policy::LossPolicies;
use decisions::observed::Observed;
use decisions::readmissions::Readmissions;
use decisions::sources::Sources;
use decisions::{candidacy, recovery, replies, rules, watchdog};
use io::designations::{Answers, DESIGNATIONS_MAX, Designation};
use parking_lot::Mutex;
use raft::{Node, NodeId, ReadError, RequestError};
use reports::alerts::{self, Troubles};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use storage::command::{Name, Origin};
use storage::controller::{Decided, ElectionReason, GroupChange, UpdateGroup};
use storage::runtime::Runtime;
use storage::{ClusterVersion, Command, Outcome, RouteInfo};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};

/// How long an election waits for the first heartbeat of the broker that asked for it. The broker sends the two
/// from different threads.
const FIRST_HEARTBEAT_WAIT: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// A request for a broker, with the broker's address.
pub(crate) type Notice = (Name, RemotingCommand);

/// The controller's part of one node.
pub(crate) struct Controller {
    node: Node,
    node_id: NodeId,
    liveness: Liveness,
    runtime: Arc<dyn Runtime>,
    troubles: Mutex<Troubles>,
    readmissions: Mutex<Readmissions>,
    loss_policies: Mutex<LossPolicies>,
    sources: Mutex<Sources>,
    /// Wakes [`Controller::ask_members`].
    question_queued: Notify,
    /// The findings of [`Controller::watch_stopping_masters`] that the leader's task has yet to take.
    closed_masters: Mutex<watchdog::MasterTimes>,
    /// Likewise, for [`Notifier::refused`](decisions::notifier::Notifier::refused).
    refusing_masters: Mutex<BTreeMap<Name, i32>>,
    designations: mpsc::Sender<Designation>,
    /// The other end, for [`Controller::run_designations`].
    queued_designations: tokio::sync::Mutex<mpsc::Receiver<Designation>>,
    answers: Mutex<Answers>,
    outbox: mpsc::Sender<Notice>,
    /// The other end of `outbox`, until its sender takes it.
    notices: Mutex<Option<mpsc::Receiver<Notice>>>,
    pub(crate) counters: Counters,
    /// Whether an operator chose the published address, rather than the node.
    pub(crate) is_advertised: AtomicBool,
}

/// Counters since the process started.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) heartbeats: Counter,
    /// Elections that this node proposed, in the order of [`ElectionReason::ALL`].
    pub(crate) elections: [Counter; ElectionReason::ALL.len()],
}

/// The sender of a request.
pub(crate) struct Caller<'a> {
    /// Recorded in the history.
    pub(crate) peer: Name,
    /// Checks the sender's permission again, since the users may have changed.
    pub(crate) is_permitted: &'a (dyn Fn(&RouteInfo) -> bool + Sync),
    pub(crate) deadline: Instant,
}

impl Caller<'_> {
    /// Returns the same caller with a new deadline, for the next step of a long command.
    fn with_time(&self, time: Duration) -> Self {
        Self { peer: self.peer.clone(), deadline: Instant::now() + time, ..*self }
    }
}

/// Why a request has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] RequestError),
    /// Nothing was changed.
    #[error("{0}")]
    Refused(String),
}

/// How a broker reached this node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Endpoint {
    /// The local address of the connection.
    pub(crate) local: Option<SocketAddr>,
    /// Whether the node is about to go away.
    pub(crate) is_leaving: bool,
}

impl Controller {
    pub(crate) fn new(node: Node, node_id: NodeId, liveness: Liveness, runtime: Arc<dyn Runtime>) -> Self {
        let (outbox, notices) = mpsc::channel(QUEUED_NOTICES_MAX);
        let (designations, queued_designations) = mpsc::channel(DESIGNATIONS_MAX);
        Self {
            node,
            node_id,
            liveness,
            runtime,
            troubles: Mutex::default(),
            readmissions: Mutex::default(),
            loss_policies: Mutex::default(),
            sources: Mutex::default(),
            question_queued: Notify::new(),
            closed_masters: Mutex::default(),
            refusing_masters: Mutex::default(),
            designations,
            queued_designations: queued_designations.into(),
            answers: Mutex::default(),
            outbox,
            notices: Mutex::new(Some(notices)),
            counters: Counters::default(),
            is_advertised: AtomicBool::new(false),
        }
    }

    /// Returns the queue of notices to send, on the first call.
    pub(crate) fn take_notices(&self) -> Option<mpsc::Receiver<Notice>> {
        self.notices.lock().take()
    }

    /// Returns the groups that need attention.
    pub(crate) fn summary(&self) -> Summary {
        let table = self.node.table();
        let mut summary = self.recorded_summary(&table);
        summary.plain.retain(|(broker, address)| self.is_plain_claimant(&table, broker, address));
        summary.refused.extend(summary.plain.iter().map(|(broker, _)| broker.clone()));
        summary.refused.sort_unstable();
        summary.refused.dedup();
        summary
    }

    /// The part of [`Self::summary`] that needs no look at the heartbeats.
    pub(crate) fn recorded_summary(&self, table: &RouteInfo) -> Summary {
        if !table.is_controller() {
            return self.troubles.lock().summary_while_off(Instant::now());
        }
        self.troubles.lock().summary(table, Instant::now(), self.runtime.unix_ms())
    }

    /// Takes a master's registration that the tables have rejected. Returns a remark if they will keep doing so
    /// until an operator acts.
    pub(crate) fn explain_rejected_master(&self, broker: &Name, address: &Name) -> Option<String> {
        let table = self.node.table();
        (table.is_controller() && self.is_plain_claimant(&table, broker, address)).then(|| {
            self.troubles.lock().refuse_plain(broker, address, Instant::now());
            alerts::plain_master_advice(broker, address)
        })
    }

    /// Takes the role in a registration, whether or not the tables have accepted it.
    pub(crate) fn note_registered_role(
        &self,
        table: &RouteInfo,
        broker: &Name,
        address: &Name,
        role: RegisteredRole,
    ) {
        if table.is_controller() {
            self.troubles.lock().registered_roles.note(
                &Observed::new(table, broker, &Survey::default()),
                address,
                role,
            );
        }
    }

    /// Takes an accepted registration. Returns the `haServerAddr` for its reply, if that differs from the routes'.
    pub(crate) fn source_for(&self, table: &RouteInfo, broker: &Name, address: &Name) -> Option<Name> {
        table.is_controller().then(|| self.sources.lock().registered(table, broker, address))?
    }

    /// Takes the topics that are routed to a master although its registrations lack them.
    pub(crate) fn note_unlisted(&self, table: &RouteInfo, broker: &Name, address: &Name, topics: &[Name]) {
        if table.is_controller() {
            self.troubles.lock().hidden.note_unlisted(table, broker, address, topics);
        }
    }

    /// Adds what only this node knows of a group.
    fn observe<'a>(&self, table: &'a RouteInfo, broker: &'a Name, survey: &'a Survey) -> Observed<'a> {
        let mut seen = Observed::new(table, broker, survey);
        seen.unix_ms = self.runtime.unix_ms();
        seen.registered_role = self.troubles.lock().registered_roles.of(&seen, seen.unix_ms);
        seen.lacking_topics = self.troubles.lock().uncopied.of(broker).map(|(id, _)| id).collect();
        seen.readmitted = self.readmissions.lock().follow(broker, &seen.group, Instant::now());
        seen.loss_policy = self.loss_policies.lock().of(&seen, Instant::now());
        seen
    }

    fn is_plain_claimant(&self, table: &RouteInfo, broker: &Name, address: &Name) -> bool {
        let survey = self.liveness.local_survey(std::slice::from_ref(broker));
        Observed::new(table, broker, &survey).is_plain_claimant(address)
    }

    /// Returns the groups whose heartbeats at this node show a master epoch that its tables lack, each with the highest.
    pub(crate) fn epochs_ahead(&self) -> BTreeMap<Name, i32> {
        let table = self.node.table();
        let brokers: Vec<Name> = table.controlled_groups().map(|(broker, _)| broker.clone()).collect();
        let survey = self.liveness.local_survey(&brokers);
        let ahead =
            |broker| Some((Name::clone(broker), Observed::new(&table, broker, &survey).epoch_ahead()?));
        brokers.iter().filter_map(ahead).collect()
    }

    /// Notes a heartbeat for the controller while it is off.
    pub(crate) fn ignore_heartbeat(&self, broker: Name) {
        self.troubles.lock().ignore(broker, Instant::now());
    }

    /// Handles code 904.
    pub(crate) fn heartbeat(&self, session: SessionId, broker: &Name, heartbeat: Heartbeat) -> Reply {
        self.counters.heartbeats.add_one();
        match self.liveness.replica_heartbeat(session, broker, heartbeat) {
            Ok(()) => Reply { remark: Some("Heart beat success".into()), ..Reply::success() },
            Err(_) => Reply::busy(),
        }
    }

    /// Handles code 1005. A node that can execute requests names itself, so brokers never have to find the
    /// Raft leader. Any other names no one, which makes the broker ask the next node.
    pub(crate) fn metadata(&self, table: &RouteInfo, endpoint: Endpoint) -> Reply {
        let published = |id: NodeId| table.addresses_of(id).map(|addresses| addresses.client.clone());
        let advertised = published(self.node_id).filter(|_| self.is_advertised.load(Ordering::Relaxed));
        let address = advertised.or_else(|| contact_address(published(self.node_id), endpoint.local));
        let has_leader = self.node.state().borrow().leader.is_some() && self.node.is_current();
        let contact = address.as_deref().filter(|_| has_leader && !endpoint.is_leaving);
        let members = self.node.status().members.into_iter().map(|known| known.member.id);
        let peers: Vec<_> = members.filter_map(|id| Some((id, published(id)?))).collect();
        let is_leader = self.node.is_leader_with_lease().is_some();
        replies::metadata(contact.map(|address| (self.node_id, address)), is_leader, &peers)
    }

    /// Handles code 1006.
    pub(crate) async fn sync_state_data(
        &self,
        mut brokers: Vec<Name>,
        deadline: Instant,
    ) -> Result<Reply, Error> {
        let table = self.fresh_table(deadline).await?;
        brokers.retain(|broker| !table.controlled_group(broker).is_absent());
        let survey = self.survey(&brokers, deadline).await?;
        Ok(replies::sync_state_data(brokers.iter().map(|broker| Observed::new(&table, broker, &survey))))
    }

    /// Handles a request about one group.
    pub(crate) async fn execute(
        &self,
        broker: &Name,
        request: &GroupRequest,
        caller: &Caller<'_>,
    ) -> Result<Reply, Error> {
        let mut target = None;
        match request {
            GroupRequest::Elect(id) => self.await_heartbeat(broker, *id).await,
            GroupRequest::Designate(id) => return self.designate(broker, *id, caller).await,
            GroupRequest::AlterSet { set, .. }
                if !set.members.is_subset(&self.node.table().controlled_group(broker).sync_state_set) =>
            {
                // A master queues many proposals, so those that are refused anyway must not wait.
                let is_behind = |seen: &Observed<'_>, target| {
                    let seen = recovery::with_missed_replicas(seen, &set.members);
                    set.epoch >= seen.group.set_epoch
                        && !candidacy::false_newcomers(&seen, &set.members, target).is_empty()
                };
                target = self.await_catch_up(broker, NEXT_HEARTBEAT_WITHIN, caller, is_behind).await?;
            }
            _ => {}
        }
        let decide = |seen: &Observed<'_>| {
            let decision = rules::decide(seen, request, target);
            ((decision.reply, decision.refusal), decision.update)
        };
        let (reply, refusal) = self.transact(broker, request.needs_survey(), caller, decide).await?;
        if let Some(refusal) = refusal {
            self.troubles.lock().refuse(broker, refusal, Instant::now());
        }
        if let (GroupRequest::Register { id: Some(id), .. }, SUCCESS) = (request, reply.code) {
            self.end_stop(broker, *id, caller).await?;
        }
        Ok(reply)
    }

    async fn await_heartbeat(&self, broker: &Name, id: i64) {
        let deadline = Instant::now() + FIRST_HEARTBEAT_WAIT;
        while Instant::now() < deadline {
            let (table, survey) =
                (self.node.table(), self.liveness.local_survey(std::slice::from_ref(broker)));
            if Observed::new(&table, broker, &survey).has_current_offset(id) {
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Decides on a group's current state and commits the resulting update. Starts over if the group changes
    /// in between, or if the decision had to do without its loss policy.
    async fn transact<T>(
        &self,
        broker: &Name,
        needs_survey: bool,
        caller: &Caller<'_>,
        decide: impl Fn(&Observed<'_>) -> (T, Option<Update>),
    ) -> Result<T, Error> {
        let deadline = caller.deadline;
        loop {
            let table = self.fresh_table(deadline).await?;
            if !(caller.is_permitted)(&table) {
                return Err(Error::Refused("the users changed after the request was authorized".to_owned()));
            }
            let brokers = if needs_survey { std::slice::from_ref(broker) } else { &[] };
            let survey = self.survey(brokers, deadline).await?;
            let seen = self.observe(&table, broker, &survey);
            let (result, update) = decide(&seen);
            if election::without_winner(&seen, update.as_ref())
                .is_some_and(|seen| self.ask_for_loss_policy(&seen))
            {
                if Instant::now() >= deadline {
                    let why = format!("the replicas of {broker} have not told their settings yet; try again");
                    return Err(Error::Refused(why));
                }
                sleep(RETRY_DELAY).await;
                continue;
            }
            let Some(update) = update else { return Ok(result) };
            if !seen.group.may_become(&update.group) {
                return Err(Error::Refused(format!("the epochs of {broker} are exhausted")));
            }
            if self.commit(broker.clone(), update, self.origin(caller.peer.clone()), None, deadline).await? {
                return Ok(result);
            }
        }
    }

    /// Returns tables that include every acknowledged write.
    async fn fresh_table(&self, deadline: Instant) -> Result<Arc<RouteInfo>, Error> {
        self.node.read_barrier(deadline).await?;
        let table = self.node.table();
        let is_served = table.cluster_version() >= ClusterVersion::OLDEST_SERVED;
        if table.is_controller() && is_served { Ok(table) } else { Err(Error::Refused(why_off(&table))) }
    }

    async fn survey(&self, brokers: &[Name], deadline: Instant) -> Result<Survey, Error> {
        if brokers.is_empty() {
            return Ok(Survey::default());
        }
        let retried = async {
            loop {
                match self.liveness.survey(brokers).await {
                    Some(survey) => return survey,
                    None => sleep(RETRY_DELAY).await,
                }
            }
        };
        let survey = tokio::time::timeout_at(deadline, retried).await;
        survey.map_err(|_| {
            Error::Refused("no majority of the nodes reported its heartbeats in time".to_owned())
        })
    }

    fn origin(&self, peer: Name) -> Origin {
        Origin { node: self.node_id, peer, unix_ms: self.runtime.unix_ms() }
    }

    /// Proposes an update, as the leader of `term` if one is given. Returns `false` if the group has changed.
    async fn commit(
        &self,
        broker: Name,
        Update { mut group, change }: Update,
        origin: Origin,
        term: Option<u64>,
        deadline: Instant,
    ) -> Result<bool, RequestError> {
        let table = self.node.table();
        let mut counter = None;
        if let GroupChange::MasterElected(election) = &change {
            counter = self.counters.elections.get(election.reason as usize);
            let revision = table.applied_index();
            group.notes.elected = Some(Decided { revision, unix_ms: origin.unix_ms });
            if election.is_unclean {
                group.unclean_unix_ms = Some(origin.unix_ms);
            }
        }
        let update = UpdateGroup { broker, group, change, decided_in_term: term };
        let command = Command { origin, change: update.into_change() };
        let proposed = match term {
            Some(term) => self.node.propose_in_term(term, command, deadline).await?,
            None => self.node.propose(command, deadline).await?,
        };
        let is_applied = matches!(proposed.outcome, Outcome::Done { .. });
        if let Some(counter) = counter.filter(|_| is_applied) {
            counter.add_one();
        }
        Ok(is_applied)
    }
}

/// Explains why the cluster does not act as a controller.
pub(crate) fn why_off(table: &RouteInfo) -> String {
    if table.settings().enables_controller() {
        format!(
            "the controller needs cluster version {}; see `raft-namesrv docs upgrade`",
            ClusterVersion::OLDEST_SERVED
        )
    } else {
        "the controller is off; `raft-namesrv settings set enableControllerInNamesrv true` switches it on"
            .to_owned()
    }
}

/// Returns the address at which a broker that connected to `local` reaches this node. A node that listens on all
/// interfaces may have published an address that is useless on other hosts.
fn contact_address(published: Option<Name>, local: Option<SocketAddr>) -> Option<Name> {
    let is_routable = |address: SocketAddr| !address.ip().is_loopback() && !address.ip().is_unspecified();
    let is_usable = |published: &Name| match (published.parse::<SocketAddr>(), local) {
        (Ok(address), Some(local)) if !is_routable(address) => {
            address.ip().is_loopback() && !is_routable(local)
        }
        _ => true,
    };
    published.filter(is_usable).or_else(|| local.map(|local| local.to_string().into()))
}
