//! When all brokers vanish at once, the guard initially keeps the brokers in excess of the allowed share.

use crate::record::Observations;

/// The share of brokers that may be removed at once.
const SHARE_PERCENT: usize = 60;
/// This many brokers may always be removed, if they are detected one after another.
const SMALL_GROUP: usize = 4;

/// Call shortly after all `brokers` vanished, with no other removal in the guard's window.
pub(crate) fn check(observed: &Observations, brokers: usize) -> Result<(), String> {
    let expected = brokers - SMALL_GROUP.max(brokers * SHARE_PERCENT / 100);
    for node in &observed.reachability.roster.nodes {
        let kept = observed.present.get(node).map_or(0, |present| present.len());
        if kept < expected {
            return Err(format!(
                "node {node} kept {kept} of {brokers} brokers that vanished at once, expected at least {expected}"
            ));
        }
    }
    Ok(())
}
