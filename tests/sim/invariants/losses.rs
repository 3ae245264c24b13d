//! The losses in the manual's list that the simulated brokers can cause.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    Asynchronous,
    DroppedSlave,
    SteppedDown,
    ShorterLog,
    UnrecordedEpoch,
    DeposedSource,
    AllCopies,
    ReportedInAdvance,
    EarlierProposal,
    Forced,
}

/// Each loss, with words from its paragraph.
pub(crate) const ROWS: [(Loss, &str); 10] = [
    (Loss::Asynchronous, "`allAckInSyncStateSet=false`"),
    (Loss::DroppedSlave, "drops a slave as soon as their connection ends"),
    (Loss::SteppedDown, "steps down without a fence"),
    (Loss::ShorterLog, "returns with a shorter log"),
    (Loss::UnrecordedEpoch, "do not record"),
    (Loss::DeposedSource, "reconnects to the deposed master"),
    (Loss::AllCopies, "lose their unflushed tail"),
    (Loss::ReportedInAdvance, "reports that start as its offset"),
    (Loss::EarlierProposal, "only for the last set that it proposed"),
    (Loss::Forced, "force an election"),
];

#[test]
fn every_excused_loss_is_in_the_manual() {
    let table = include_str!("../../../docs/controller-losses.md");
    for (loss, words) in ROWS {
        assert!(table.contains(words), "{loss:?} has no row");
    }
}
