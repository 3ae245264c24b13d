//! The kinds of random fault, and how often each is drawn.

use crate::controlled::ReplicaFault;
use crate::dice::Dice;
use crate::runbooks::Task;
use crate::world::freezes::Disturbance;

/// What the faults must lead to in some runs, as counted by `Record::occurred`.
const EFFECTS: &[&str] = &[
    "cluster of 1",
    "cluster of 3",
    "cluster of 5",
    "exit after a disk error",
    "failed start",
    "removal by evict",
    "removal by release",
    "restore",
    "early election",
    "distant nodes",
    "import",
    "confirmed fence",
    "unclean election",
    "wiped store",
    "successor with a copied version",
    "new id at the old address",
    "new id at a new address",
    "spared registration",
    "split registration",
    "single-topic registration",
    "old table under a new version",
    "topic changes under a hung leader",
    "edited settings",
    "repeated change of members",
    "refusal by a drained node",
];

/// A fault of nodes, or of the links between them.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NodeFault {
    Pause,
    Kill,
    PowerCut,
    OneWayCut,
    Cut,
    CutOff,
    Split,
    PacketLoss,
    PauseAll,
    RestartAll,
    Transfer,
    Stop,
    KillMajority,
    PauseMajority,
    Unplug,
    PauseWhileBrokersClose,
    CutAllPower,
    DiskFillsUp,
    DiskError,
    Drain,
}

impl NodeFault {
    pub(crate) const WEIGHTS: &[(Self, usize)] = &[
        (Self::Pause, 2),
        (Self::Kill, 2),
        (Self::PowerCut, 1),
        (Self::OneWayCut, 1),
        (Self::Cut, 1),
        (Self::CutOff, 2),
        (Self::Split, 2),
        (Self::PacketLoss, 1),
        (Self::PauseAll, 1),
        (Self::RestartAll, 1),
        (Self::Transfer, 1),
        (Self::Stop, 1),
        (Self::KillMajority, 1),
        (Self::PauseMajority, 1),
        (Self::Unplug, 2),
        (Self::PauseWhileBrokersClose, 1),
        (Self::CutAllPower, 1),
        (Self::DiskFillsUp, 2),
        (Self::DiskError, 2),
        (Self::Drain, 2),
    ];
}

/// What a plain broker does or suffers.
#[derive(Debug, Clone, Copy)]
pub(crate) enum BrokerFault {
    Dies,
    Moves,
    ChangesTopic,
    ChangesTwoTopics,
    DeletesTopic,
    SendsOldTable,
    Reconnects,
    ReconnectsToAll,
    CannotSend,
    CannotReceive,
    ReturnsAtItsTimeout,
    ReachesOneNode,
    ShutsDown,
    Hangs,
    ChangesRole,
    IsOvertaken,
    IsEvicted,
    ReplacesConnections,
}

impl BrokerFault {
    pub(crate) const WEIGHTS: &[(Self, usize)] = &[
        (Self::Dies, 3),
        (Self::Moves, 1),
        (Self::ChangesTopic, 2),
        (Self::ChangesTwoTopics, 1),
        (Self::DeletesTopic, 2),
        (Self::SendsOldTable, 2),
        (Self::Reconnects, 2),
        (Self::ReconnectsToAll, 1),
        (Self::CannotSend, 1),
        (Self::CannotReceive, 1),
        (Self::ReturnsAtItsTimeout, 2),
        (Self::ReachesOneNode, 1),
        (Self::ShutsDown, 1),
        (Self::Hangs, 1),
        (Self::ChangesRole, 1),
        (Self::IsOvertaken, 3),
        (Self::IsEvicted, 2),
        (Self::ReplacesConnections, 2),
    ];
}

pub(crate) fn pick<Kind: Copy>(dice: &mut Dice, weights: &[(Kind, usize)]) -> Kind {
    let lots: Vec<Kind> = weights.iter().flat_map(|(kind, weight)| vec![*kind; *weight]).collect();
    dice.pick(&lots).unwrap()
}

/// Returns everything that must occur in the fixed seeds.
pub(crate) fn expected() -> impl Iterator<Item = String> {
    let of_nodes = NodeFault::WEIGHTS.iter().map(|(kind, _)| format!("{kind:?}"));
    let of_brokers = BrokerFault::WEIGHTS.iter().map(|(kind, _)| format!("{kind:?}"));
    let of_replicas = ReplicaFault::WEIGHTS.iter().map(|(kind, _)| format!("{kind:?}"));
    let tasks = Task::ALL.map(|task| format!("{task:?}"));
    let of_probes = Disturbance::ALL.map(|kind| format!("{kind:?}"));
    of_nodes
        .chain(crate::world::promises::OCCURRENCES.map(str::to_owned))
        .chain(of_brokers)
        .chain(of_probes)
        .chain(of_replicas)
        .chain(tasks)
        .chain(EFFECTS.iter().map(ToString::to_string))
}
