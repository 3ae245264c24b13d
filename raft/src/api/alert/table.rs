//! The table of alerts. `docs/runbooks/alerts.md` has a section for each code.

use super::AlertKey;
use crate::api::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Starts the key and the code of an alert about credentials. Their name follows.
pub(super) const CREDENTIALS: &str = "credentials";

/// What an alert is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertSubject {
    /// The node that the key names, or else the one that raises it.
    Node,
    /// A node that is out of service or out of touch. It explains the alerts about lost contact.
    AbsentNode,
    /// All nodes: the cause is the same, whichever raises the alert.
    Cluster,
    /// How the cluster is set up. That is no reason to halt a rolling restart, which may be the remedy.
    Setup,
    /// Controlled broker groups.
    Groups,
    /// The addresses that a command was given.
    Arguments,
}

/// A row has the code, its name, its subject, whether it is in the metric, and the keys under which nodes raise it.
/// A key without a row does not compile.
macro_rules! alerts {
    (@ metric) => { true };
    (@ no_metric) => { false };
    (|$id:ident| $(
        $code:ident = $name:literal, $subject:ident, $metric:ident
        $(, $key:ident $(($value:expr))? $({ $field:ident: $node:expr })? = $encoded:literal)*;
    )*) => {
        /// The cause of an alert, as operators see it. `Display` and `From<String>` define its name, which never changes.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(from = "String", into = "String")]
        pub enum AlertCode {
            $(#[doc = concat!("`", $name, "`")] $code,)*
            /// `credentials-USE`, with the purpose of the credentials.
            Credentials(String),
            /// A code from a newer release.
            Unknown(String),
        }

        impl AlertCode {
            /// All codes with a fixed name.
            pub const ALL: &[Self] = &[$(Self::$code),*];

            /// Returns what the alert is about.
            #[must_use]
            pub fn subject(&self) -> AlertSubject {
                match self {
                    $(Self::$code => AlertSubject::$subject,)*
                    Self::Credentials(_) | Self::Unknown(_) => AlertSubject::Node,
                }
            }

            /// Returns whether a node can detect the alert alone, and so counts it in its metric.
            #[must_use]
            pub fn has_metric(&self) -> bool {
                match self {
                    $(Self::$code => alerts!(@ $metric),)*
                    Self::Credentials(_) | Self::Unknown(_) => true,
                }
            }
        }

        impl fmt::Display for AlertCode {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$code => f.write_str($name),)*
                    Self::Credentials(purpose) => write!(f, "{CREDENTIALS}-{purpose}"),
                    Self::Unknown(name) => f.write_str(name),
                }
            }
        }

        impl AlertKey {
            /// Returns the code under which operators see this alert. That of an unknown key may end with a node's ID.
            #[must_use]
            pub fn code(&self) -> AlertCode {
                match self {
                    $($(Self::$key { .. } => AlertCode::$code,)*)*
                    Self::Credentials(purpose) => AlertCode::Credentials(purpose.replace(' ', "-")),
                    Self::Unknown(key) => AlertCode::Unknown(key.replace(' ', "-")),
                }
            }

            /// Returns the encoded key, without the node or the credentials that it is about.
            pub(super) fn name(&self) -> &str {
                match self {
                    $($(Self::$key { .. } => $encoded,)*)*
                    Self::Credentials(_) => CREDENTIALS,
                    Self::Unknown(key) => key,
                }
            }

            /// Returns one key of each kind.
            #[must_use]
            pub fn all($id: NodeId, credentials: &str) -> Vec<Self> {
                vec![$($(Self::$key $(($value))? $({ $field: $node })?,)*)* Self::Credentials(credentials.to_owned())]
            }
        }
    };
}

alerts! {
    |id|
    // These come from comparing the nodes' statuses.
    NoQuorum = "no-quorum", Cluster, no_metric;
    Unreachable = "unreachable", AbsentNode, no_metric;
    Drained = "drained", AbsentNode, no_metric;
    NotReady = "not-ready", AbsentNode, no_metric;
    Stale = "stale", AbsentNode, no_metric;
    SameAddress = "same-address", Cluster, metric;
    SameNode = "same-node", Arguments, no_metric;
    OtherCluster = "other-cluster", Arguments, no_metric;

    NoLeader = "no-leader", Node, metric, NoLeader = "no leader";
    Unreached = "unreached", Cluster, metric, Unreached = "unreached";
    SlowDisks = "slow-disks", Node, metric, SlowDisks = "slow disks";
    StateLimit = "state-limit", Cluster, metric, StateLimit = "state limit";
    Joint = "joint-configuration", Cluster, metric, Joint = "joint configuration";
    Bootstrap = "bootstrap", Node, metric, Bootstrap = "bootstrap";
    ClusterId = "cluster-id", Node, metric, ClusterId = "cluster id";
    ClusterVersion = "cluster-version", Node, metric, ClusterVersion = "cluster version";
    InitialCommands = "initial-commands", Node, metric, InitialCommands = "initial commands";
    OwnAddress = "own-address", Node, metric, OwnAddress = "own address";
    Disk = "disk", Node, metric, Disk = "disk";
    DiskSpace = "disk-space", Node, metric, DiskSpace = "disk space";
    Snapshot = "snapshot", Node, metric, Snapshot = "snapshot";
    TruncatedTail = "truncated-tail", Node, metric, TruncatedTail = "truncated tail";
    Identity = "identity", Node, metric,
        OwnDirectory = "directory",
        Fenced = "outdated directory",
        DirectoryOf(id) = "directory of node",
        IncarnationOf(id) = "start of node";
    EvictionGuard = "eviction-guard", Cluster, metric, EvictionGuard = "eviction guard";
    Adoption = "adoption", Cluster, metric, Adoption = "adoption";
    NoUsers = "no-users", Cluster, metric, NoUsers = "no users";
    NoMaster = "no-master", Groups, metric, NoMaster = "no master";
    SingleCopy = "single-copy", Groups, metric, SingleCopy = "single copy";
    UncleanElection = "unclean-election", Groups, metric, UncleanElection = "unclean election";
    FailoverSuspended = "failover-suspended", Groups, metric, FailoverSuspended = "failover suspended";
    RefusedBrokers = "refused-brokers", Groups, metric, RefusedBrokers = "refused brokers";
    Peer = "node", Node, metric, Peer(id) = "node";
    VersionOf = "version-of-node", Node, metric, VersionOf(id) = "version of node";
    RefusedBy = "refused-by-node", Node, metric, RefusedBy(id) = "refused by node";
    StateMismatch = "state-mismatch", Cluster, metric, StateOf(id) = "state of";
    CommitsStalled = "commits-stalled", Node, metric, CommitsStalled = "commits stalled";
    LinkTo = "link-to-node", Node, metric, LinkTo { node: id } = "link to node";
    ConnectionLimit = "connection-limit", Node, metric, ConnectionLimit = "connection limit";
    OpenFiles = "open-files", Node, metric, OpenFiles = "open files";
    ThreadLimit = "thread-limit", Node, metric, ThreadLimit = "thread limit";
    DiskInodes = "disk-inodes", Node, metric, DiskInodes = "disk inodes";
    Clock = "clock", Node, metric, Clock = "clock";
    LeaderChanges = "leader-changes", Cluster, metric, LeaderChanges = "leader changes";
    HiddenTopics = "hidden-topics", Groups, metric, HiddenTopics = "hidden topics";
    AclModes = "acl-modes", Setup, metric, AclModes = "acl modes";
    FormerCluster = "former-cluster", Cluster, metric, FormerCluster = "former cluster";
    JavaKvFile = "java-kv-file", Setup, metric, JavaKvFile = "java kv file";
    Replacement = "replacement", Node, metric, Replacement = "replacement";
}

impl From<String> for AlertCode {
    fn from(name: String) -> Self {
        if let Some(purpose) = name.strip_prefix(CREDENTIALS).and_then(|rest| rest.strip_prefix('-')) {
            return Self::Credentials(purpose.to_owned());
        }
        Self::ALL.iter().find(|code| code.to_string() == name).cloned().unwrap_or(Self::Unknown(name))
    }
}

impl From<AlertCode> for String {
    fn from(code: AlertCode) -> Self {
        code.to_string()
    }
}
