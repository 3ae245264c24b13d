//! The rows of the manual's two tables of unpreventable losses that the simulated brokers can cause.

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

/// Each loss, with words from its row.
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
    let section = |page: &str, heading: &str| {
        let page = std::fs::read_to_string(format!("{}/docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        page.split_once(heading).unwrap().1.split("\n#").next().unwrap().to_owned()
    };
    let tables = section("controller.md", "### What no controller can prevent")
        + &section("design/elections.md", "## Losses that the brokers' code allows");
    for (loss, words) in ROWS {
        assert!(tables.contains(words), "{loss:?} has no row");
    }
}
