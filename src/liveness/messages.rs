//! The liveness messages that nodes exchange outside the Raft log, and their encoding. New variants go at the
//! end.

use super::replicas::Details;
use super::{RegistrationStatus, Strength, Survey};
use bytes::Bytes;
use raft::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use storage::Position;
use storage::command::Name;
use storage::format::{self, FormatError};
use storage::route_info::BrokerKey;

/// The format number that precedes each message. Messages in the original format start with 0, 1 or 2, so the
/// two cannot be confused.
const FORMAT: u8 = 3;
const WHAT: &str = "liveness message";

/// A message to another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Message {
    /// The next part of the sender's stream to the leader.
    Report(Report),
    /// The leader asks for an immediate report, built after this session check is received.
    SessionCheck(SessionCheck),
    /// The sender has no leader, and checks whether this voter is reachable.
    Ping,
    /// The sender asks the leader for the idle times of all brokers.
    IdleTimes,
    /// Unused, like `Reserved6`. They keep the numbers of the later variants.
    Reserved4,
    /// The sender asks the leader which brokers the mass eviction guard is holding.
    Held,
    Reserved6,
    /// Like `Report`, from a sender that has findings.
    ReportWithFindings(Report, Findings),
    /// The sender asks the leader which brokers have stayed at a single node.
    SoleSessions,
    /// The sender asks the leader how many brokers no running node has heard.
    Unheard,
    /// The sender asks what this node has seen of these controlled groups.
    Survey(Vec<Name>),
    /// The sender asks the leader which of these brokers have no session at any node.
    Unconnected(Vec<BrokerKey>),
}

impl Message {
    pub(super) fn of_report(report: Report, findings: Findings) -> Self {
        if findings.is_empty() { Self::Report(report) } else { Self::ReportWithFindings(report, findings) }
    }

    pub(super) fn report(&self) -> Option<&Report> {
        match self {
            Self::Report(report) | Self::ReportWithFindings(report, _) => Some(report),
            _ => None,
        }
    }
}

/// All of a node's findings. Each report replaces them.
pub(super) type Findings = BTreeMap<BrokerKey, BrokerCondition>;

/// What a node's probes and sessions say about a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum BrokerCondition {
    /// The process with this registration is frozen.
    Frozen(Position),
    /// It is suspended, but has given a sign of life.
    Woken,
    /// It has no session, and the port of this registration refuses connections.
    Refusing(Position),
    /// It has no session, but this node cannot rule out that it runs.
    MayListen,
    /// The sender was the leader until just now, and no node had heard the broker for this many milliseconds.
    Unheard(u64),
}

/// The reply to a [`Message`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Reply {
    Report(ReportAnswer),
    /// Acknowledges a session check or a ping.
    Received,
    /// Milliseconds since each broker's last heartbeat. Only the leader sends this.
    IdleTimes(Vec<(BrokerKey, u64)>),
    /// The message was not understood, or this node is not the leader.
    Refused,
    Reserved4,
    Held(Vec<BrokerKey>),
    Reserved6,
    SoleSessions(Vec<(BrokerKey, NodeId)>),
    Unheard(u64),
    Survey(Survey, Vec<Details>),
    Unconnected(Vec<BrokerKey>),
}

/// One element of the ordered stream that a process sends to a leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    /// The random id of the sending process.
    pub(super) process: u64,
    pub(super) sequence: u64,
    /// The receiver's newest session check that the sender had seen when it built this report.
    pub(super) check: Option<SessionCheck>,
    pub(super) sessions: SessionReport,
    /// Brokers that sent a heartbeat, with the milliseconds since then.
    pub(super) heartbeats: Vec<(BrokerKey, u64)>,
    /// Brokers whose REGISTER is waiting for their registration status.
    pub(super) confirm: Vec<BrokerKey>,
}

/// A leader's session check, numbered within its term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SessionCheck {
    pub(super) term: u64,
    pub(super) number: u64,
}

/// A node's sessions, as a delta or in full.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SessionReport {
    /// The changes since the previous report, in order.
    Incremental(Vec<SessionChange>),
    /// Replaces everything that the leader knows about the sender.
    Full(FullReport),
}

/// All sessions of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FullReport {
    /// Brokers with a session, each with its strongest session and the milliseconds since its last heartbeat.
    pub(super) sessions: Vec<(BrokerKey, Strength, u64)>,
    /// Brokers that no longer have a session, each with the milliseconds since its last heartbeat and whether
    /// the peer closed the last session.
    pub(super) departed: Vec<(BrokerKey, u64, bool)>,
    /// Disconnects that no leader has dismissed yet, each with the registration that the session belonged to.
    pub(super) disconnects: Vec<(BrokerKey, Position)>,
}

/// A change to a broker's sessions on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SessionChange {
    /// A session opened or became strong. Carries the broker's strongest session.
    Opened(BrokerKey, Strength),
    /// A session ended. Carries the strongest remaining session and the cause.
    Ended(BrokerKey, Option<Strength>, End),
}

/// How a session ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum End {
    ByNode,
    /// The peer closed a session other than the node's last strong one, or after a long wait.
    ByPeer,
    /// The peer closed the node's last strong session, which belonged to this registration.
    Disconnect(Position),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReportAnswer {
    /// Whether the receiver is the leader and the report was in sequence. If not, the report was ignored and
    /// a full report must follow.
    pub(super) accepted: bool,
    /// Present only if the leader currently has a quorum.
    pub(super) leader: Option<LeaderAnswer>,
}

/// The leader's view of the brokers in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LeaderAnswer {
    pub(super) term: u64,
    pub(super) applied: u64,
    /// The status of each broker awaiting confirmation, and of each reported broker that may not be
    /// registered.
    pub(super) statuses: Vec<(BrokerKey, TableStatus)>,
    /// Disconnects that the reporter can drop, because the broker has another session or registration.
    pub(super) dismissed: Vec<BrokerKey>,
}

/// A broker's status in the leader's table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TableStatus {
    /// Registered, with this incarnation.
    Registered(Position),
    NotRegistered,
    /// Registered, but a removal is in flight.
    Removing,
}

impl TableStatus {
    /// Converts this into the status for a REGISTER. Returns `None` while a removal is in flight: the request
    /// must wait, so that anything it proposes is ordered after the removal.
    pub(super) fn confirmed(self, term: u64, applied: u64) -> Option<RegistrationStatus> {
        match self {
            Self::Registered(incarnation) => {
                Some(RegistrationStatus::Registered { term, incarnation, applied })
            }
            Self::NotRegistered => Some(RegistrationStatus::NotRegistered),
            Self::Removing => None,
        }
    }
}

/// Encodes a [`Message`] or a [`Reply`].
pub(super) fn encode(value: &impl Serialize) -> Result<Bytes, FormatError> {
    format::encode(WHAT, &(FORMAT, value)).map(Bytes::from)
}

pub(super) fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, FormatError> {
    // Check the format number first, because another format may encode the rest differently.
    if let Some(found) = bytes.get(1).filter(|found| **found != FORMAT) {
        let reason = format!("format {found}, but this version reads {FORMAT}");
        return Err(FormatError::Broken { what: WHAT, reason });
    }
    format::decode(WHAT, bytes).map(|(_, value): (u8, T)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|b| format!("{b:02x}")).collect()
    }

    /// These bytes must not change, because different versions communicate during an upgrade.
    #[test]
    fn golden_bytes() {
        let broker = BrokerKey { cluster: "c".into(), address: "a:1".into() };
        let at = Position { index: 300, number: 1 };
        let check = SessionCheck { term: 9, number: 4 };
        let report = |sessions| {
            let heartbeats = vec![(broker.clone(), 250)];
            let confirm = vec![broker.clone()];
            Message::Report(Report {
                process: 7,
                sequence: 2,
                check: Some(check),
                sessions,
                heartbeats,
                confirm,
            })
        };
        let changes = vec![
            SessionChange::Opened(broker.clone(), Strength::Strong),
            SessionChange::Ended(broker.clone(), Some(Strength::Weak), End::ByNode),
            SessionChange::Ended(broker.clone(), None, End::ByPeer),
            SessionChange::Ended(broker.clone(), None, End::Disconnect(at)),
        ];
        let full = FullReport {
            sessions: vec![(broker.clone(), Strength::Weak, 250)],
            departed: vec![(broker.clone(), 300, true)],
            disconnects: vec![(broker.clone(), at)],
        };
        let other = BrokerKey { address: "b:1".into(), ..broker.clone() };
        let with_findings = Message::of_report(
            report(SessionReport::Incremental(Vec::new())).report().unwrap().clone(),
            [(broker.clone(), BrokerCondition::Frozen(at)), (other, BrokerCondition::Woken)].into(),
        );
        let cases = [
            (
                report(SessionReport::Incremental(changes)),
                "0103000702010904000400016303613a310101016303613a3101000001016303613a31000101016303613a310002fb2c010101016303613a31fa01016303613a31",
            ),
            (
                report(SessionReport::Full(full)),
                "01030007020109040101016303613a3100fa01016303613a31fb2c010101016303613a31fb2c010101016303613a31fa01016303613a31",
            ),
            (
                with_findings,
                "0103070702010904000001016303613a31fa01016303613a3102016303613a3100fb2c0101016303623a3101",
            ),
            (
                Message::of_report(
                    report(SessionReport::Incremental(Vec::new())).report().unwrap().clone(),
                    [
                        ("a:1", BrokerCondition::Refusing(at)),
                        ("b:1", BrokerCondition::MayListen),
                        ("c:1", BrokerCondition::Unheard(250)),
                    ]
                    .map(|(address, finding)| {
                        (BrokerKey { address: address.into(), ..broker.clone() }, finding)
                    })
                    .into(),
                ),
                "0103070702010904000001016303613a31fa01016303613a3103016303613a3102fb2c0101016303623a3103016303633a3104fa",
            ),
            (Message::Unconnected(vec![broker.clone()]), "01030b01016303613a31"),
            (Message::SessionCheck(check), "0103010904"),
            (Message::Ping, "010302"),
            (Message::IdleTimes, "010303"),
            (Message::SoleSessions, "010308"),
            (Message::Unheard, "010309"),
            (Message::Survey(vec!["g".into()]), "01030a010167"),
        ];
        let mut wrong = String::new();
        for (message, golden) in cases {
            let bytes = encode(&message).unwrap();
            if hex(&bytes) != golden {
                wrong += &format!("{message:?}: {}\n", hex(&bytes));
            }
            assert_eq!(decode::<Message>(&bytes).unwrap(), message);
        }
        let statuses = [TableStatus::Registered(at), TableStatus::NotRegistered, TableStatus::Removing];
        let statuses = statuses.map(|status| (broker.clone(), status)).to_vec();
        let leader = LeaderAnswer { term: 5, applied: 6, statuses, dismissed: vec![broker.clone()] };
        let cases = [
            (
                Reply::Report(ReportAnswer { accepted: true, leader: Some(leader) }),
                "0103000101050603016303613a3100fb2c0101016303613a3101016303613a310201016303613a31",
            ),
            (Reply::Received, "010301"),
            (Reply::Unconnected(vec![broker.clone()]), "01030a01016303613a31"),
            (Reply::SoleSessions(vec![(broker.clone(), 2)]), "01030701016303613a3102"),
            (Reply::IdleTimes(vec![(broker, 250)]), "01030201016303613a31fa"),
            (Reply::Unheard(2), "01030802"),
            (Reply::Refused, "010303"),
        ];
        for (reply, golden) in cases {
            let bytes = encode(&reply).unwrap();
            if hex(&bytes) != golden {
                wrong += &format!("{reply:?}: {}\n", hex(&bytes));
            }
            assert_eq!(decode::<Reply>(&bytes).unwrap(), reply);
        }
        assert!(wrong.is_empty(), "the encoding changed:\n{wrong}");
    }

    #[test]
    fn invalid_bytes_and_first_format_messages_are_rejected() {
        assert!(decode::<Message>(&[]).is_err());
        assert!(decode::<Message>(&[1, 3, 99]).is_err());
        assert!(decode::<Message>(&[2, 3, 2]).is_err(), "another format");
        assert!(decode::<Message>(&[1, 3, 2, 0]).is_err(), "trailing bytes");
        for first in 0..3 {
            assert!(decode::<Message>(&[1, first, 2]).unwrap_err().to_string().contains("format"));
        }
    }
}
