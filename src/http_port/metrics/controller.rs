//! The controller's metrics. They are exported even while it is off.

use super::out::MetricWriter;
use crate::node::RunningNode;
use std::fmt;
use storage::controller::ElectionReason;

pub(super) fn write(out: &mut MetricWriter<'_>, running: &RunningNode) -> fmt::Result {
    let controller = &running.service.controller;
    let summary = controller.summary();
    out.gauge(
        "controller_groups",
        "Broker names whose masters the controller elects",
        None,
        summary.groups as u64,
    )?;
    let problems = [
        ("no_master", &summary.without_master),
        ("single_copy", &summary.single_copy),
        ("unclean_election", &summary.unclean),
        ("failover_suspended", &summary.suspended),
        ("refused_brokers", &summary.refused),
    ];
    out.gauges(
        "controller_problem_groups",
        "Controlled groups that need attention, by problem; nodes know different parts, so take the maximum",
        None,
        "problem",
        problems.map(|(problem, groups)| (problem.to_owned(), groups.len() as u64)),
    )?;
    let counters = &controller.counters;
    let elections = ElectionReason::ALL.iter().zip(&counters.elections);
    out.counters(
        "controller_elections",
        "Master elections that this node proposed and saw committed, by reason",
        "reason",
        elections.map(|(reason, count)| (reason.code().to_owned(), count.get())),
    )?;
    out.counter("controller_heartbeats", "Controller heartbeats received", None, counters.heartbeats.get())?;
    let sends =
        [("sent", &running.counters.role_notices.sent), ("failed", &running.counters.role_notices.failed)];
    out.counted(
        "controller_notice_sends",
        "Notifications of an election sent to brokers, by result",
        "result",
        sends,
    )
}
