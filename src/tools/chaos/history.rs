//! The history of a run: one JSON object per line. It is the only input to the checker and the report.

use crate::cli::{Failure, why};
use crate::tools::replicas::GroupState;
use crate::util::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// Microseconds since the start of the run, on the monotonic clock of the one process that records it.
pub(super) type Micros = u64;
pub(super) const SECOND: Micros = 1_000_000;
/// What the run calls a node: its Raft ID, or else its 1-based index in the address list. A replacement node keeps its
/// predecessor's slot.
pub(super) type Slot = usize;
/// The version of the file format.
pub(super) const FORMAT: u32 = 1;
/// A day of a run with three nodes takes about 5 GB.
const FILE_BYTES_MAX: u64 = 16 << 30;

/// One line of the file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Record {
    Run(Run),
    Op(Op),
    /// The content of a route, written once per digest.
    Route {
        digest: String,
        groups: Route,
    },
    Broker(BrokerEvent),
    Freeze(Freeze),
    Controller(ControllerReply),
    Replica(ReplicaEvent),
    ControlledRoute(ControlledRoute),
    Status(Status),
    Fault(Fault),
    /// A node exited although no fault had stopped it.
    Crash(Note),
    /// The harness itself failed, for example to restart a node.
    Problem(Note),
    /// All faults are healed, and the brokers have stopped changing.
    Healed(Micros),
    End(Micros),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Run {
    pub(super) format: u32,
    pub(super) seed: u64,
    /// The command that reproduces the run.
    pub(super) command: String,
    pub(super) addresses: Vec<String>,
    /// The slot of each address. If this is empty, they count from 1.
    #[serde(default)]
    pub(super) slots: Vec<Slot>,
    pub(super) wants_faults: bool,
    /// The `heartbeatTimeoutMillis` of the simulated brokers.
    pub(super) broker_timeout: Micros,
    /// The kinds of fault that the run was asked for.
    #[serde(default)]
    pub(super) faults: Vec<String>,
    /// Whether the nodes are not this command's own processes.
    #[serde(default)]
    pub(super) attached: bool,
    /// The wall-clock time at which the run's clock started.
    #[serde(default)]
    pub(super) started_unix_ms: Option<u64>,
}

/// One request and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Op {
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) node: Slot,
    pub(super) connection: u64,
    pub(super) request: Request,
    pub(super) outcome: Outcome,
    /// What a read returned: a KV value, or the digest of a route. Absent for a miss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Request {
    /// Puts a value, or deletes the key if there is none.
    Write {
        key: String,
        value: Option<String>,
    },
    Read {
        key: String,
        linearizable: bool,
    },
    Lookup {
        linearizable: bool,
    },
    Register {
        broker: Broker,
        incremental: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Outcome {
    Ok,
    /// There was no connection.
    NotSent,
    /// A read returned an error, or a write returned a code that rules out any effect.
    Failed,
    /// The connection broke, or a write got any other error.
    Unknown,
    /// The client gave up and closed the connection. The effect is unknown too.
    TimedOut,
    /// The client was stopped while it waited. The effect is unknown, and this does not count against the
    /// node.
    Abandoned,
}

/// The state that a broker process reports at one point in time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Broker {
    /// The broker name.
    pub(super) group: String,
    pub(super) address: String,
    /// 0 for the master.
    pub(super) id: u64,
    /// Increases within a group on every start and role change. Sent as the state version.
    pub(super) epoch: u64,
    /// The topic's queue count. It only increases, so it doubles as the topic's version.
    pub(super) queues: u64,
}

/// A broker starts, changes or dies. The record precedes every request that shows the change.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct BrokerEvent {
    pub(super) at: Micros,
    pub(super) broker: Broker,
    pub(super) alive: bool,
    /// It died without closing its connections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) hangs: bool,
}

/// A broker with a long timeout froze after it had answered the probes of every node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Freeze {
    pub(super) address: String,
    /// When it began to register.
    pub(super) started: Micros,
    pub(super) at: Micros,
    /// The starts of the linearizable lookups that still showed it as writable.
    pub(super) shown: Vec<Micros>,
    /// Whether a later one did not.
    pub(super) left: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) waking: Option<Waking>,
}

/// A frozen broker answered again, without registering.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Waking {
    pub(super) at: Micros,
    /// The starts of the linearizable lookups that did not show it as writable yet.
    pub(super) missed: Vec<Micros>,
    /// Whether a later one did.
    pub(super) returned: bool,
}

/// The state of a controlled group, as a request between `start` and `end` returned it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ControllerReply {
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) group: String,
    pub(super) state: GroupState,
}

/// A replica in a controlled group stops sending heartbeats, or resumes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ReplicaEvent {
    pub(super) at: Micros,
    pub(super) group: String,
    pub(super) id: i64,
    pub(super) running: bool,
}

/// A controlled group in the route that a linearizable lookup between `start` and `end` returned.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ControlledRoute {
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) node: Slot,
    pub(super) group: String,
    pub(super) route: Route,
    /// What the replicas register: their addresses by replica id, and their queue count.
    pub(super) replicas: BTreeMap<u64, String>,
    pub(super) queues: u64,
}

/// The route of the workload's topic, by broker name.
pub(super) type Route = BTreeMap<String, Group>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Group {
    pub(super) queues: u64,
    /// Present if it differs from `queues`, the count for reading. No broker of the workload registers that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) write_queues: Option<u64>,
    /// Addresses by broker id.
    pub(super) brokers: BTreeMap<u64, String>,
}

/// The status that a node reported between `start` and `end`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) node: Slot,
    pub(super) role: Role,
    pub(super) ready: bool,
    pub(super) term: u64,
    pub(super) revision: u64,
    /// Whether the mass eviction guard is retaining dead brokers.
    pub(super) guard: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Role {
    Leader,
    Follower,
    /// Running, but not in contact with a leader.
    Leaderless,
    #[default]
    Unreachable,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Fault {
    pub(super) kind: String,
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) impacts: Vec<Impact>,
}

/// What a fault did to one node, from just before it was injected until just after it was healed.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Impact {
    pub(super) node: Slot,
    pub(super) effect: Effect,
    pub(super) start: Micros,
    pub(super) end: Micros,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Effect {
    Down,
    Paused,
    CutOff,
    Slow,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Note {
    pub(super) at: Micros,
    pub(super) text: String,
}

/// The records of a run by type. Operations are sorted by their start.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) run: Run,
    pub(super) ops: Vec<Op>,
    pub(super) routes: BTreeMap<String, Route>,
    pub(super) brokers: Vec<BrokerEvent>,
    pub(super) freezes: Vec<Freeze>,
    pub(super) controller_replies: Vec<ControllerReply>,
    pub(super) replicas: Vec<ReplicaEvent>,
    pub(super) controlled_routes: Vec<ControlledRoute>,
    pub(super) statuses: Vec<Status>,
    pub(super) faults: Vec<Fault>,
    pub(super) crashes: Vec<Note>,
    pub(super) problems: Vec<Note>,
    pub(super) healed: Option<Micros>,
    pub(super) end: Option<Micros>,
}

impl History {
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let invalid = |why: String| {
            let path = path.display();
            Failure::refused(format!("cannot read {path}: {why}. Pass the history.jsonl of a chaos run."))
        };
        let file = std::fs::File::open(path).and_then(|file| text::read_bounded(file, FILE_BYTES_MAX));
        let lines = text::lines(&path.to_string_lossy(), &file.map_err(|e| invalid(e.to_string()))?)
            .map_err(Failure::refused)?;
        let mut lines = lines.iter().filter(|line| !line.trimmed().is_empty()).peekable();
        let mut records = Vec::new();
        while let Some(line) = lines.next() {
            let number = line.number;
            match serde_json::from_str(line.trimmed()) {
                Ok(record) => {
                    line.check(&line.text).map_err(Failure::refused)?;
                    records.push(record);
                }
                // A killed run can leave a truncated last line.
                Err(error) if error.is_eof() && lines.peek().is_none() => {}
                Err(error) => return Err(invalid(format!("line {number} is invalid ({error})"))),
            }
        }
        match records.first() {
            Some(Record::Run(run)) if run.format == FORMAT => Ok(Self::of(records)),
            Some(Record::Run(run)) => Err(invalid(format!("format {} is not supported", run.format))),
            _ => Err(invalid("it does not start with a run record".to_owned())),
        }
    }

    pub(super) fn of(records: impl IntoIterator<Item = Record>) -> Self {
        let mut history = Self::default();
        for record in records {
            match record {
                Record::Run(run) => history.run = run,
                Record::Op(op) => history.ops.push(op),
                Record::Route { digest, groups } => drop(history.routes.insert(digest, groups)),
                Record::Broker(event) => history.brokers.push(event),
                Record::Freeze(freeze) => history.freezes.push(freeze),
                Record::Controller(reply) => history.controller_replies.push(reply),
                Record::Replica(event) => history.replicas.push(event),
                Record::ControlledRoute(route) => history.controlled_routes.push(route),
                Record::Status(status) => history.statuses.push(status),
                Record::Fault(fault) => history.faults.push(fault),
                Record::Crash(note) => history.crashes.push(note),
                Record::Problem(note) => history.problems.push(note),
                Record::Healed(at) => history.healed = Some(at),
                Record::End(at) => history.end = Some(at),
            }
        }
        history.ops.sort_by_key(|op| op.start);
        history.brokers.sort_by_key(|event| event.at);
        history.controller_replies.sort_by_key(|reply| reply.start);
        history.replicas.sort_by_key(|event| event.at);
        history.statuses.sort_by_key(|status| status.start);
        history.faults.sort_by_key(|fault| fault.start);
        history
    }

    pub(super) fn slots(&self) -> impl Iterator<Item = Slot> {
        (0..self.run.addresses.len()).map(|index| self.run.slots.get(index).copied().unwrap_or(index + 1))
    }

    /// Formats a time as the nodes' logs do, if the history has the start of the run.
    pub(super) fn clock(&self, at: Micros) -> Option<String> {
        Some(why::time(self.run.started_unix_ms?.saturating_add(at / 1000)))
    }

    /// The impacts on a node that overlap an interval.
    pub(super) fn impacts(&self, node: Slot, from: Micros, to: Micros) -> impl Iterator<Item = &Impact> {
        let all = self.faults.iter().flat_map(|fault| &fault.impacts);
        all.filter(move |impact| impact.node == node && impact.start <= to && from <= impact.end)
    }

    /// The route that a successful lookup returned. It is empty for "topic not exist".
    pub(super) fn route(&self, op: &Op) -> Option<&Route> {
        static EMPTY: Route = Route::new();
        let is_answer = op.is_lookup() && op.is_ok();
        is_answer.then(|| op.value.as_ref().map_or(Some(&EMPTY), |digest| self.routes.get(digest)))?
    }

    /// Describes an operation in one line, as evidence of a violation.
    pub(super) fn describe(&self, op: &Op) -> String {
        let result = match (&op.request, op.outcome) {
            (Request::Read { .. }, Outcome::Ok) => op.value.clone().unwrap_or_else(|| "not found".to_owned()),
            (Request::Lookup { .. }, Outcome::Ok) => op
                .value
                .as_ref()
                .map_or_else(|| "topic not exist".to_owned(), |digest| format!("route {digest}")),
            (_, Outcome::Ok) => "ok".to_owned(),
            (_, Outcome::NotSent) => "not sent".to_owned(),
            (_, Outcome::Failed) => "failed".to_owned(),
            (_, Outcome::Unknown | Outcome::TimedOut | Outcome::Abandoned) => "unknown".to_owned(),
        };
        let revision = op.revision.map_or_else(String::new, |revision| format!(" at revision {revision}"));
        let error = op.error.as_ref().map_or_else(String::new, |error| format!(" ({error})"));
        let Op { node, connection, request, .. } = op;
        let (start, end) = (seconds(op.start), seconds(op.end));
        format!(
            "{start:.4}-{end:.4} s, node {node}, connection {connection}: {request} -> {result}{revision}{error}"
        )
    }
}

impl Op {
    pub(super) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    /// Whether the request may take effect at any time after its start, or never.
    pub(super) fn is_unknown(&self) -> bool {
        matches!(self.outcome, Outcome::Unknown | Outcome::TimedOut | Outcome::Abandoned)
    }

    pub(super) fn is_lookup(&self) -> bool {
        matches!(self.request, Request::Lookup { .. })
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self.request, Request::Write { .. } | Request::Register { .. })
    }

    pub(super) fn is_linearizable_read(&self) -> bool {
        matches!(
            self.request,
            Request::Read { linearizable: true, .. } | Request::Lookup { linearizable: true }
        )
    }
}

pub(super) fn seconds(time: Micros) -> f64 {
    time as f64 / SECOND as f64
}

/// Returns the expected route for these live brokers.
pub(super) fn route_of<'a>(brokers: impl IntoIterator<Item = &'a Broker>) -> Route {
    let mut route = Route::new();
    for broker in brokers {
        let group = route.entry(broker.group.clone()).or_default();
        group.brokers.insert(broker.id, broker.address.clone());
        if broker.id == 0 {
            group.queues = broker.queues;
        }
    }
    route
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mode = |linearizable: &bool| if *linearizable { "linearizable" } else { "local" };
        match self {
            Self::Write { key, value: Some(value) } => write!(f, "put {key}={value}"),
            Self::Write { key, value: None } => write!(f, "delete {key}"),
            Self::Read { key, linearizable } => write!(f, "{} get {key}", mode(linearizable)),
            Self::Lookup { linearizable } => write!(f, "{} lookup", mode(linearizable)),
            Self::Register { broker, .. } => write!(f, "register {broker}"),
        }
    }
}

impl fmt::Display for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}={} with {} queues", self.group, self.id, self.address, self.queues)
    }
}

impl fmt::Display for ControllerReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GroupState { master, master_epoch, set, set_epoch } = &self.state;
        let (start, end) = (seconds(self.start), seconds(self.end));
        let master = master.map_or_else(|| "no master".to_owned(), |id| format!("master {id}"));
        write!(f, "{start:.4}-{end:.4} s, {}: {master} in epoch {master_epoch}, ", self.group)?;
        write!(f, "SyncStateSet {set:?} in epoch {set_epoch}")
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.brokers.iter().try_for_each(|(id, address)| write!(f, "{id}={address} "))?;
        self.write_queues.iter().try_for_each(|count| write!(f, "with {count} write queues and "))?;
        write!(f, "with {} queues", self.queues)
    }
}

impl Role {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Leaderless => "no leader",
            Self::Unreachable => "no answer",
        }
    }
}

impl Effect {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::Paused => "paused",
            Self::CutOff => "cut off",
            Self::Slow => "slowed",
        }
    }
}
