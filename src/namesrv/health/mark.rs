//! The marks, with their severity and their wording.

use crate::security::access::broker_proofs::RefusedBroker;
use serde::{Deserialize, Serialize};

/// Something about a broker name or process that an operator should see. The most severe is first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) enum Mark {
    Conflict,
    Refused,
    Lost,
    NoMaster,
    BadAddress,
    AddressClash,
    Held,
    Frozen,
    Overdue,
    Unheard,
    SingleCopy,
    UncopiedTopics,
    WriteWiped,
    ReplicaLost,
    Paused,
    Drained,
    Excluded,
    OneNode,
    LoopbackAddress,
    /// A mark of a newer release.
    #[serde(other)]
    #[cfg_attr(test, schemars(skip))]
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
enum Level {
    Bad,
    Info,
    #[serde(other)]
    Warn,
}

/// How to present a mark. The nodes serve these, so that no client has its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MarkInfo {
    id: Mark,
    #[cfg_attr(test, schemars(extend("x-closed" = true)))]
    level: Level,
    /// A label.
    text: String,
    /// Follows a count of broker names.
    phrase: String,
    /// A sentence.
    meaning: String,
}

impl Mark {
    pub(crate) const ALL: [Self; 19] = [
        Self::Conflict,
        Self::Refused,
        Self::Lost,
        Self::NoMaster,
        Self::BadAddress,
        Self::AddressClash,
        Self::Held,
        Self::Frozen,
        Self::Overdue,
        Self::Unheard,
        Self::SingleCopy,
        Self::UncopiedTopics,
        Self::WriteWiped,
        Self::ReplicaLost,
        Self::Paused,
        Self::Drained,
        Self::Excluded,
        Self::OneNode,
        Self::LoopbackAddress,
    ];

    /// Returns whether a healthy fleet can have this mark. An exclusion is often meant to last, a load balancer
    /// connects a broker to one node, and loopback is right for a container's published ports.
    pub(crate) fn is_healthy(self) -> bool {
        matches!(self, Self::Excluded | Self::OneNode | Self::LoopbackAddress)
    }

    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Conflict => "conflict",
            Self::Refused => "refused",
            Self::Lost => "lost",
            Self::NoMaster => "no master",
            Self::AddressClash => "address clash in a view",
            Self::Held => "held by the eviction guard",
            Self::Frozen => "frozen",
            Self::Overdue => "heartbeat overdue",
            Self::SingleCopy => "one copy left, sends may be refused",
            Self::UncopiedTopics => "a slave lacks topics",
            Self::WriteWiped => "write permission wiped",
            Self::ReplicaLost => "replica lost",
            Self::Paused => "elections paused",
            Self::Drained => "drained",
            Self::Excluded => "replica excluded",
            Self::OneNode => "connected to one node",
            Self::BadAddress => "unusable address",
            Self::Unheard => "state unknown",
            Self::LoopbackAddress => "loopback address",
            Self::Unknown => "unknown mark",
        }
    }

    pub(crate) fn info(self) -> MarkInfo {
        let (level, phrase) = match self {
            Self::Conflict => (Level::Bad, "in a conflict"),
            Self::NoMaster => (Level::Bad, "without a master"),
            Self::AddressClash => (Level::Bad, "with an address clash"),
            Self::Refused | Self::Lost | Self::Held | Self::Frozen => (Level::Bad, self.text()),
            Self::Overdue => (Level::Warn, "overdue"),
            Self::SingleCopy => (Level::Warn, "with one copy left"),
            Self::UncopiedTopics => (Level::Warn, "with a slave that lacks topics"),
            Self::WriteWiped => (Level::Warn, "without write permission"),
            Self::ReplicaLost => (Level::Warn, "with a lost replica"),
            Self::Paused => (Level::Warn, "with paused elections"),
            Self::Drained => (Level::Info, self.text()),
            Self::Excluded => (Level::Info, "with an excluded replica"),
            Self::OneNode => (Level::Info, self.text()),
            Self::BadAddress => (Level::Bad, "with an unusable address"),
            Self::Unheard => (Level::Warn, "in an unknown state"),
            Self::LoopbackAddress => (Level::Info, "with a loopback address"),
            Self::Unknown => (Level::Warn, "marked"),
        };
        let [text, phrase, meaning] = [self.text(), phrase, self.meaning()].map(str::to_owned);
        MarkInfo { id: self, level, text, phrase, meaning }
    }

    fn meaning(self) -> &'static str {
        match self {
            Self::Conflict => {
                "Two processes share part of an identity, and keep displacing each other in the routes."
            }
            Self::Refused => {
                "A process is running, but lacks the permission to register. Correct its credentials, or the users and access settings."
            }
            Self::Lost => {
                "The last process left the routes within the past hour without unregistering, and so did its queues."
            }
            Self::NoMaster => "Producers cannot send to a broker name that has no master.",
            Self::AddressClash => {
                "A view maps a process to another's address, so its clients get the registered one."
            }
            Self::Held => "A process seems dead, but the mass eviction guard keeps it in the routes.",
            Self::Frozen => {
                "The master answers nothing, so sends to it fail. `brokers drain` or divertFromFrozenMasters=true sends producers elsewhere."
            }
            Self::Overdue => "A process is late with its heartbeat, and will be removed at its timeout.",
            Self::SingleCopy => {
                "Only the master has the messages. It refuses sends if its settings require a slave."
            }
            Self::UncopiedTopics => {
                "A slave in sync fails to copy its master's topics, so a failover to it would hide their messages."
            }
            Self::WriteWiped => "All of its topics are read-only, or most of them after a wipe.",
            Self::ReplicaLost => {
                "A process left the routes within the past hour without unregistering, and has not returned."
            }
            Self::Paused => "An operator has paused the elections, so a dead master is not replaced.",
            Self::Drained => "Producers send elsewhere, and consumers still read the backlog.",
            Self::Excluded => "An operator keeps a replica from becoming the master.",
            Self::OneNode => {
                "A process leaves the routes if its only node stops, unless a load balancer moves it. Check its namesrvAddr."
            }
            Self::BadAddress => {
                "No client can connect to the address that a process registered. Check its brokerIP1."
            }
            Self::Unheard => {
                "No running node has heard a process. Without a leader, this node knows only its own connections."
            }
            Self::LoopbackAddress => {
                "A process registered a loopback address, so only clients on its host can connect. For others, set its brokerIP1."
            }
            Self::Unknown => "A newer release reports this mark.",
        }
    }

    /// Formats marks as a comma-separated list.
    pub(crate) fn list(marks: &[Self]) -> String {
        Self::list_with_reasons(marks, None, None)
    }

    /// Like [`Mark::list`], with the reasons for a drain and a refusal.
    pub(crate) fn list_with_reasons(
        marks: &[Self],
        drain: Option<&str>,
        refused: Option<&RefusedBroker>,
    ) -> String {
        let text = |mark: &Self| match (mark, drain, refused) {
            (Self::Drained, Some(reason), _) => format!("{} ({reason})", mark.text()),
            (Self::Refused, _, Some(one)) => {
                format!("{} ({})", mark.text(), one.reason.trim_end_matches('.'))
            }
            _ => mark.text().to_owned(),
        };
        marks.iter().map(text).collect::<Vec<_>>().join(", ")
    }
}
