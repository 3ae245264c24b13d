//! How bad a failed seed is. A failure is a violation of safety, unless its check says that it only missed a bound.

use std::collections::BTreeMap;

/// Callers add context to a failure's text, so this may be anywhere in it.
const MISSED_BOUND: &str = "missed bound: ";

/// Describes something that did not happen in time, or that failed where it should have been available.
pub(crate) fn missed_bound(what: String) -> String {
    format!("{MISSED_BOUND}{what}")
}

/// Counts and names the failed seeds of each kind.
pub(crate) fn summary(passed: usize, failed: &BTreeMap<u64, String>) -> String {
    let (late, unsafe_seeds): (Vec<u64>, Vec<u64>) =
        failed.keys().partition(|seed| failed[seed].contains(MISSED_BOUND));
    format!(
        "seeds: {passed} passed, {} violated safety {unsafe_seeds:?}, {} missed a bound {late:?}",
        unsafe_seeds.len(),
        late.len()
    )
}

#[test]
fn failure_counts_against_safety_unless_it_is_marked() {
    let failed = [(7, format!("at 3s: {}", missed_bound("no leader".into()))), (9, "panicked".into())];
    assert_eq!(summary(5, &failed.into()), "seeds: 5 passed, 1 violated safety [9], 1 missed a bound [7]");
}
