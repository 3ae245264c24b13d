//! The health of brokers and topics, as `status` reports it.

use super::out::MetricWriter;
use crate::http_port::fleet;
use crate::namesrv::health::{Mark, Observations};
use crate::node::RunningNode;
use std::fmt;

pub(super) fn write(out: &mut MetricWriter<'_>, running: &RunningNode) -> fmt::Result {
    let table = &running.node.table();
    // A scrape must not wait for the leader, so the marks that only it knows are left out.
    let groups = fleet::groups(running, table, &running.service.with_own_findings(Observations::default()));
    let marks = Mark::ALL
        .into_iter()
        .filter(|mark| !matches!(mark, Mark::Held | Mark::Overdue | Mark::Unheard | Mark::OneNode));
    let count = |mark: Mark| {
        let label = serde_json::json!(mark).as_str().unwrap_or_default().replace('-', "_");
        (label, groups.iter().filter(|group| group.marks.contains(&mark)).count() as u64)
    };
    out.gauges(
        "broker_names_marked",
        "Broker names that need attention, by mark",
        None,
        "mark",
        marks.map(count),
    )?;
    let scans = running.reported.scans.of(table);
    let in_zones: usize = scans.stranded_zones(table).iter().map(|zone| zone.topics.count).sum();
    let topics = [("all", scans.unwritable_topics(table).count), ("zone", in_zones)];
    out.gauges(
        "topics_unwritable",
        "User topics without a writable queue, for all clients or for those of a zone",
        None,
        "scope",
        topics.map(|(scope, count)| (scope.to_owned(), count as u64)),
    )
}
