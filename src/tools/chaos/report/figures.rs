//! The impact of each kind of fault on clients.

use crate::tools::chaos::checker::{Stay, failed_lookups_at_healthy_nodes};
use crate::tools::chaos::history::{History, Micros};
use std::collections::BTreeMap;

/// The row for the period before the first fault.
const NO_FAULT: &str = "(no fault)";

#[derive(Debug, Default)]
pub(super) struct Figures {
    pub(super) count: usize,
    /// For each fault, the longest period during which no node acknowledged a write. Sorted.
    pub(super) write_outages: Vec<Micros>,
    pub(super) failed_lookups: usize,
    /// The longest time from the kill of a broker to the last linearizable lookup that showed it.
    pub(super) dead_broker: Option<Micros>,
}

impl Figures {
    pub(super) fn median_write_outage(&self) -> Option<Micros> {
        let sorted = &self.write_outages;
        Some(sorted.get(sorted.len() / 2)?.midpoint(sorted[(sorted.len() - 1) / 2]))
    }
}

/// The figures by kind of fault. Recovery time is attributed to a fault until the next one starts.
pub(super) fn by_kind<'a>(history: &'a History, stays: &[Stay<'_>]) -> BTreeMap<&'a str, Figures> {
    let fault_at = |time: Micros| history.faults.partition_point(|fault| fault.start <= time).checked_sub(1);
    let kind_of = |fault: Option<usize>| fault.map_or(NO_FAULT, |at| &history.faults[at].kind);
    let kind_at = |time: Micros| kind_of(fault_at(time));
    let mut kinds = BTreeMap::<_, Figures>::new();
    for fault in &history.faults {
        kinds.entry(&*fault.kind).or_default().count += 1;
    }
    let mut acknowledged: Vec<_> =
        history.ops.iter().filter(|op| op.is_write() && op.is_ok()).map(|op| op.end).collect();
    // An outage may last until the end.
    acknowledged.extend(history.ops.iter().filter(|op| op.is_write()).map(|op| op.end).max());
    acknowledged.sort_unstable();
    let mut outages = BTreeMap::<_, Micros>::new();
    for pair in acknowledged.windows(2) {
        // An outage can overlap the neighboring faults at either end.
        let longest = outages.entry(fault_at(pair[0].midpoint(pair[1]))).or_default();
        *longest = (pair[1] - pair[0]).max(*longest);
    }
    for (fault, outage) in outages {
        kinds.entry(kind_of(fault)).or_default().write_outages.push(outage);
    }
    kinds.values_mut().for_each(|figures| figures.write_outages.sort_unstable());
    for op in failed_lookups_at_healthy_nodes(history) {
        kinds.entry(kind_at(op.start)).or_default().failed_lookups += 1;
    }
    // A hung broker waits for its timeout, whichever fault it began to hang in.
    for stay in stays.iter().filter(|stay| !stay.death.hangs) {
        let figures = kinds.entry(kind_at(stay.death.at)).or_default();
        figures.dead_broker = figures.dead_broker.max(Some(stay.length()));
    }
    kinds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_of_an_even_count_lies_between_the_middle_values() {
        let median = |outages: &[Micros]| {
            Figures { write_outages: outages.into(), ..Figures::default() }.median_write_outage()
        };
        assert_eq!([median(&[]), median(&[150, 820]), median(&[1, 5, 90])], [None, Some(485), Some(5)]);
    }
}
