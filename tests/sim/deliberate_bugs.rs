//! Each deliberate bug must violate an invariant within a bounded number of seeds
//! (`docs/design/build.md`).

use crate::controlled::has_controller;
use crate::run;
use crate::runbooks::Task;
use crate::world::freezes::Disturbance;
use crate::world::restore::is_restored;
use storage::deliberate_bug::Bug;

const SEEDS_MAX: u64 = 160;

fn assert_caught(bug: Bug) {
    assert_caught_by(bug, 0..SEEDS_MAX, "");
}

fn assert_caught_with_controller(bug: Bug) {
    assert_caught_by(bug, (0..SEEDS_MAX).filter(|seed| has_controller(*seed)), "");
}

fn assert_caught_by(bug: Bug, seeds: impl Iterator<Item = u64>, expected: &str) {
    let mut failures = seeds.filter_map(|seed| Some((seed, run(seed, false, Some(bug)).err()?)));
    let caught = failures.find(|(_, violation)| violation.contains(expected));
    let (seed, violation) = caught.unwrap_or_else(|| panic!("{SEEDS_MAX} seeds pass with {bug:?}"));
    println!("seed {seed} catches {bug:?}: {violation}");
    assert!(run(seed, false, None).is_ok(), "seed {seed} fails without the bug too");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn acknowledge_before_quorum() {
    assert_caught(Bug::AcknowledgeBeforeQuorum);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn no_op_on_lease() {
    assert_caught(Bug::NoOpOnLease);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn stale_route_cache() {
    assert_caught(Bug::StaleRouteCache);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn late_registration() {
    assert_caught(Bug::LateRegistration);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn removal_without_incarnation() {
    assert_caught(Bug::RemovalWithoutIncarnation);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn lost_disconnect() {
    assert_caught(Bug::LostDisconnect);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn skipped_vote_sync() {
    assert_caught(Bug::SkippedVoteSync);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn election_outside_set() {
    assert_caught_with_controller(Bug::ElectionOutsideSet);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn own_heartbeats_only() {
    assert_caught_with_controller(Bug::OwnHeartbeatsOnly);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn registration_undoes_election() {
    assert_caught_with_controller(Bug::RegistrationUndoesElection);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn registration_ends_drain() {
    assert_caught(Bug::RegistrationEndsDrain);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn ignored_sync_error() {
    // The bug also ignores what a dying process does to a disk without power. Only an injected error counts.
    assert_caught_by(Bug::IgnoredSyncError, 0..SEEDS_MAX, "before the sync");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn raft_stops_first() {
    assert_caught(Bug::RaftStopsFirst);
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn raise_without_absent() {
    let upgrades = (0..SEEDS_MAX).filter(|seed| Task::of(*seed) == Some(Task::RollingUpgrade));
    assert_caught_by(Bug::RaiseWithoutAbsent, upgrades, "was raised before");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn restore_trusts_backup() {
    let restores = (0..SEEDS_MAX).filter(|seed| has_controller(*seed) && is_restored(*seed));
    assert_caught_by(Bug::RestoreTrustsBackup, restores, "");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn lost_change_stays_lost() {
    assert_caught_by(Bug::LostChangeStaysLost, 0..SEEDS_MAX, "has the queues");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn restart_is_trusted() {
    assert_caught_by(
        Bug::RestartIsTrusted,
        (0..SEEDS_MAX).filter(|seed| has_controller(*seed)),
        "lacks the acknowledged",
    );
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn unknown_outcome_is_final() {
    assert_caught_by(Bug::UnknownOutcomeIsFinal, 0..SEEDS_MAX, "has a working majority");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn second_table_is_ignored() {
    assert_caught_by(Bug::SecondTableIsIgnored, 0..SEEDS_MAX, "has the queues");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn tally_needs_reconnect() {
    assert_caught_by(Bug::TallyNeedsReconnect, 0..SEEDS_MAX, "has the queues");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn fence_ends_early() {
    // Few switchovers have a send in flight at the wrong moment, so the limit counts only seeds with the controller.
    let seeds = (0..).filter(|seed| has_controller(*seed)).take(usize::try_from(SEEDS_MAX).unwrap());
    assert_caught_by(Bug::FenceEndsEarly, seeds, "lacks the acknowledged");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn dead_newcomer_is_awaited() {
    assert_caught_by(
        Bug::DeadNewcomerIsAwaited,
        (0..SEEDS_MAX).filter(|seed| has_controller(*seed)),
        "has acknowledged nothing",
    );
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn unreachable_is_frozen() {
    let probed = (0..SEEDS_MAX).filter(|seed| Disturbance::of(*seed).is_some());
    assert_caught_by(Bug::UnreachableIsFrozen, probed, "a running broker was suspended");
}

#[test]
#[ignore = "runs many seeds; CI runs it"]
fn suspension_needs_no_witness() {
    let probed = (0..SEEDS_MAX).filter(|seed| Disturbance::of(*seed).is_some());
    assert_caught_by(Bug::SuspensionNeedsNoWitness, probed, "stays suspended");
}
