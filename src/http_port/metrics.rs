//! Metrics in the Prometheus text format. Each scrape reads the components' counters. No label has a
//! client-controlled value, such as a topic or an address.

mod alerts;
mod consensus;
mod controller;
mod disk;
mod fleet;
mod out;
mod process;

pub(super) use alerts::acknowledged_at_leader;
pub(super) use disk::DiskUsage;
pub(super) use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;

use super::backup_schedule;
use super::slots::ConnectionSlots;
use crate::api::CountsView;
use crate::liveness::Totals;
use crate::node::RunningNode;
use crate::node::recent_log;
use crate::node::status::Readiness;
use crate::rocketmq_port::ResponseTimes;
use crate::security::access::Verdict;
use crate::util::budget::{Budget, Budgets};
use out::MetricWriter;
use process::ProcessMetrics;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::encoding::prometheus_text::encode;
use prometheus_client::registry::{Registry, Unit};
use raft::Status;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use storage::RouteInfo;

/// The sources of a node's metrics. Cheap to clone.
#[derive(Clone)]
pub(super) struct NodeMetrics {
    pub(super) running: RunningNode,
    pub(super) slots: Arc<ConnectionSlots>,
    pub(super) disk: Arc<DiskUsage>,
    pub(super) state_bytes_max: usize,
}

impl NodeMetrics {
    /// Renders all metrics. Counts the open files, which takes milliseconds with many clients.
    pub(super) fn text(self, acknowledged_at_leader: BTreeSet<String>) -> Result<String, fmt::Error> {
        let mut registry = Registry::default();
        registry
            .sub_registry_with_prefix("rocketmq_namesrv")
            .register_collector(Box::new(Scrape { metrics: self, acknowledged_at_leader }));
        registry.sub_registry_with_prefix("process").register_collector(Box::new(ProcessMetrics));
        let mut text = String::new();
        encode(&mut text, &registry)?;
        Ok(text)
    }
}

struct Scrape {
    metrics: NodeMetrics,
    acknowledged_at_leader: BTreeSet<String>,
}

impl fmt::Debug for Scrape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Scrape")
    }
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        let NodeMetrics { running, slots, disk, state_bytes_max } = &self.metrics;
        let status = running.node.status();
        node(&mut out, &status, &Readiness::of(running))?;
        alerts::write(&mut out, running, &status, &self.acknowledged_at_leader)?;
        consensus::write(&mut out, &running.node, &status)?;
        versions(&mut out, &status)?;
        disk.write(&mut out)?;
        tables(&mut out, running, *state_bytes_max)?;
        fleet::write(&mut out, running)?;
        backups(&mut out, &running.node.table())?;
        port(&mut out, running)?;
        responses(&mut out, &running.server.counters().responses)?;
        budgets(&mut out, running.service.budgets())?;
        http(&mut out, slots)?;
        security(&mut out, running)?;
        registrations(&mut out, running)?;
        controller::write(&mut out, running)?;
        liveness(&mut out, running)
    }
}

fn node(out: &mut MetricWriter<'_>, status: &Status, readiness: &Readiness) -> fmt::Result {
    let index = |id: Option<storage::LogId>| id.map_or(0, |id| id.index);
    out.gauge(
        "ready",
        "1 while this node serves lookups and keeps up with the leader",
        None,
        u64::from(readiness.ready),
    )?;
    out.gauge(
        "stale",
        "1 while this node serves lookups without a leader, so responses may be stale",
        None,
        u64::from(readiness.stale),
    )?;
    out.gauge("leading", "1 while this node is the leader", None, u64::from(status.leadership.leading))?;
    out.gauge("raft_term", "Current Raft term", None, status.leadership.term)?;
    out.gauge("raft_last_index", "Index of the last log entry", None, index(status.last))?;
    out.gauge("raft_committed_index", "Index of the last committed entry", None, index(status.committed))?;
    out.gauge(
        "raft_applied_index",
        "Index of the last applied entry: the revision",
        None,
        index(status.applied),
    )?;
    out.gauge(
        "lag_entries",
        "Entries that the leader has committed and this node has not applied",
        None,
        status.lag.entries,
    )?;
    out.gauge("raft_purged_index", "Index of the last purged entry", None, index(status.purged))?;
    out.gauge(
        "raft_snapshot_index",
        "Index of the last entry in the newest snapshot",
        None,
        index(status.snapshot),
    )?;
    out.gauge("raft_log", "Size of the log", Some(&Unit::Bytes), status.log_bytes)?;
    let reachable = status.members.iter().filter(|m| m.reachable).count();
    out.gauge("members", "Members of the Raft group", None, status.members.len() as u64)?;
    out.gauge(
        "members_reachable",
        "Members with a working connection, this node included",
        None,
        reachable as u64,
    )?;
    out.gauge(
        "state_diverged",
        "Nodes whose tables differed from this node's at the same log index; should be 0",
        None,
        status.diverged.len() as u64,
    )?;
    out.counter(
        "log_lines_dropped",
        "Log lines dropped because stderr was not read fast enough",
        None,
        recent_log::dropped_lines(),
    )?;
    if let Some(since) = status.since_leader_contact {
        out.seconds("since_leader", "Time since the last message from a leader", since)?;
    }
    out.seconds("lag", "Age of the oldest committed entry that this node has not applied", status.lag.age)
}

fn versions(out: &mut MetricWriter<'_>, status: &Status) -> fmt::Result {
    let build = [("version", env!("CARGO_PKG_VERSION")), ("commit", env!("SOURCE_COMMIT"))];
    out.info("build_info", "Always 1; the labels hold the program's version and commit", build)?;
    out.gauge("node_id", "Id of this node", None, status.node_id)?;
    out.gauge(
        "cluster_version",
        "Cluster version; the leader raises it once all members support a newer one",
        None,
        u64::from(status.cluster_version.0),
    )?;
    out.gauge(
        "known_version",
        "Newest cluster version that this node supports",
        None,
        u64::from(status.known_version.0),
    )
}

fn tables(out: &mut MetricWriter<'_>, running: &RunningNode, bytes_max: usize) -> fmt::Result {
    let table = running.node.table();
    let counts = CountsView::new(&table);
    out.gauge(
        "state",
        "Estimated memory used by the tables; the leader refuses growth beyond stateBytesMax",
        Some(&Unit::Bytes),
        table.state_bytes() as u64,
    )?;
    out.gauge("state_limit", "stateBytesMax of this node", Some(&Unit::Bytes), bytes_max as u64)?;
    let without_master = table.groups().filter(|(_, group)| group.master().is_none()).count();
    out.gauge(
        "broker_names_without_master",
        "Broker names that have only slaves",
        None,
        without_master as u64,
    )?;
    out.gauge("topics", "Topics in the table", None, counts.topics as u64)?;
    out.gauge("brokers", "Registered broker processes", None, counts.brokers as u64)?;
    out.gauge("broker_names", "Registered broker names", None, counts.broker_names as u64)?;
    out.gauge("clusters", "RocketMQ clusters in the table", None, counts.clusters as u64)
}

fn backups(out: &mut MetricWriter<'_>, table: &RouteInfo) -> fmt::Result {
    out.gauge(
        "backup_stored_timestamp",
        "When `backup --alert-after` last stored a backup; 0 if it never has",
        Some(&Unit::Seconds),
        backup_schedule::stored_at_unix_seconds(table),
    )?;
    out.gauge(
        "backup_max_age",
        "The value of `backup --alert-after`; 0 if no backups are expected",
        Some(&Unit::Seconds),
        backup_schedule::max_age_seconds(table),
    )
}

fn port(out: &mut MetricWriter<'_>, running: &RunningNode) -> fmt::Result {
    let c = running.server.counters();
    out.gauge("connections_open", "Open connections", None, c.connections_now.get())?;
    out.gauge(
        "connections_max",
        "Connection limit: connectionsMax, or less if the open-file limit is too low",
        None,
        running.server.connections_max() as u64,
    )?;
    out.counter("connections", "Connections accepted", None, c.connections.get())?;
    let closed = [
        ("peer", &c.closed_by_peer),
        ("limit", &c.connections_refused),
        ("idle", &c.closed_idle),
        ("broken_frame", &c.closed_broken_frame),
        ("tls", &c.closed_tls),
        ("slow_reader", &c.closed_slow_reader),
        ("slow_frame", &c.closed_slow_frame),
        ("broker_expired", &c.closed_expired),
        ("not_ready", &c.closed_not_ready),
    ];
    out.counted("connections_closed", "Connections closed, by reason", "reason", closed)?;
    let known = c.requests.iter().map(|(code, count)| (code.to_string(), count));
    let all = known.chain([("other".to_owned(), c.requests.others())]);
    out.counters("requests", "Requests received, by request code", "code", all)?;
    let busy = [("connection", &c.busy_connection), ("server", &c.busy_server)];
    out.counted("requests_refused_busy", "Requests answered SYSTEM_BUSY, by limit", "limit", busy)?;
    out.gauge("requests_in_flight", "Requests received but not yet answered", None, c.in_flight_now.get())?;
    out.gauge(
        "requests_in_flight_body",
        "Bytes of the requests in flight",
        Some(&Unit::Bytes),
        c.in_flight_bytes_now.get(),
    )?;
    let forwarded = &running.service.forwarding().counters;
    let results = [
        ("found", &forwarded.found),
        ("missing", &forwarded.missing),
        ("failed", &forwarded.failed),
        ("refused", &forwarded.refused),
    ];
    out.counted(
        "forwarded_lookups",
        "Lookups of unknown topics that clusterTest forwards",
        "result",
        results,
    )?;
    let routes = running.service.routes();
    out.gauge("route_cache", "Size of the route cache", Some(&Unit::Bytes), routes.bytes() as u64)?;
    let lookups = [("hit", &routes.hits), ("miss", &routes.misses)];
    out.counted("route_cache_lookups", "Lookups in the route cache", "result", lookups)?;
    out.counter("received", "Bytes received", Some(&Unit::Bytes), c.received_bytes.get())?;
    out.counter("sent", "Bytes sent", Some(&Unit::Bytes), c.sent_bytes.get())
}

fn responses(out: &mut MetricWriter<'_>, responses: &ResponseTimes) -> fmt::Result {
    let label = |code: Option<i32>| code.map_or_else(|| "other".to_owned(), |code| code.to_string());
    // Export every result from the start, so that `rate()` sees its first occurrence.
    let mut by_result = BTreeMap::<String, u64>::new();
    for (_, result, times) in responses.iter() {
        *by_result.entry(label(result)).or_default() += times.count();
    }
    out.counters("responses", "Responses, by result code", "result", by_result)?;
    // Most pairs never occur.
    let occurred = responses.iter().filter(|(_, _, times)| times.count() > 0);
    out.histograms(
        "request_duration",
        "Time from reading a request until its response was ready, by request code and result code",
        occurred.map(|(code, result, times)| ([("code", label(code)), ("result", label(result))], times)),
    )
}

fn budgets(out: &mut MetricWriter<'_>, budgets: &Budgets) -> fmt::Result {
    let of_each = |value: fn(&Budget) -> u64| budgets.all().map(|of| (of.kind.to_owned(), value(of)));
    out.gauges(
        "budget",
        "Memory held by all client connections, by budget",
        Some(&Unit::Bytes),
        "kind",
        of_each(Budget::bytes),
    )?;
    out.gauges(
        "budget_limit",
        "Limit of each memory budget; one connection at a time may exceed it",
        Some(&Unit::Bytes),
        "kind",
        of_each(Budget::bytes_max),
    )?;
    out.counters(
        "budget_waits",
        "Frames, registrations and replies that waited because a budget was exhausted",
        "kind",
        of_each(|budget| budget.waited.get()),
    )?;
    out.counters(
        "budget_refusals",
        "Requests answered SYSTEM_BUSY because a budget was exhausted",
        "kind",
        of_each(|budget| budget.refused.get()),
    )
}

fn http(out: &mut MetricWriter<'_>, slots: &ConnectionSlots) -> fmt::Result {
    let closed = [("gave_way", &slots.evicted), ("limit", &slots.refused)];
    out.counted(
        "http_connections_closed",
        "HTTP connections evicted for a new one, or refused because no slot was free",
        "reason",
        closed,
    )
}

fn security(out: &mut MetricWriter<'_>, running: &RunningNode) -> fmt::Result {
    let tls = running.server.counters().tls_connections.get();
    out.counter("tls_connections", "Connections to the RocketMQ port that began a TLS handshake", None, tls)?;
    let audited =
        Verdict::ALL.map(|verdict| (verdict.text().replace(' ', "_"), running.service.audit.total(verdict)));
    out.counters("audited_requests", "Mutating and refused requests, by access verdict", "verdict", audited)?;
    out.gauge(
        "credential_problems",
        "Credentials of this node that expire soon or failed to reload",
        None,
        running.credentials.alerts().count() as u64,
    )?;
    let ends = running.credentials.certificate_ends();
    out.gauges(
        "certificate_expiry_timestamp",
        "When a certificate of this node expires",
        Some(&Unit::Seconds),
        "use",
        ends,
    )
}

fn registrations(out: &mut MetricWriter<'_>, running: &RunningNode) -> fmt::Result {
    let c = &running.service.registrations;
    let results = [
        ("known_digest", &c.known_digest),
        ("known_by_leader", &c.known_by_leader),
        ("unchanged", &c.unchanged),
        ("difference", &c.differences),
        ("recomputed", &c.conflicts),
        ("outdated", &c.outdated),
        ("refused", &c.refused),
        ("no_leader", &c.no_leader),
    ];
    out.counted("registrations", "Registrations that this node received, by outcome", "result", results)?;
    out.counter(
        "registrations_implausible_address",
        "Registrations with a broker address that no client can connect to",
        None,
        c.implausible_addresses.get(),
    )?;
    let conflicts = [
        ("address", &running.counters.conflicts.address),
        ("cluster", &running.counters.conflicts.cluster),
        ("state_version", &c.outdated),
    ];
    out.counted(
        "conflicts",
        "Brokers that claimed another broker's name and id, or its name in another cluster; or that were superseded \
         by a higher stateVersion at this node",
        "kind",
        conflicts,
    )
}

fn liveness(out: &mut MetricWriter<'_>, running: &RunningNode) -> fmt::Result {
    let Totals { guard, counters } = running.liveness.totals();
    let removed = [("expired", counters.expired), ("disconnected", counters.disconnected)];
    let removed = removed.map(|(cause, count)| (cause.to_owned(), count));
    out.counters("brokers_removed", "Brokers removed without unregistering, by cause", "cause", removed)?;
    out.counter(
        "removals_retried",
        "Broker removals that the leader retried",
        None,
        counters.removals_retried,
    )?;
    out.counter("heartbeats", "Heartbeats received on connections of this node", None, counters.heartbeats)?;
    out.counter(
        "heartbeats_unknown",
        "Heartbeats (BROKER_HEARTBEAT) of brokers that are not in the table of this node",
        None,
        running.service.heartbeats_unknown.get(),
    )?;
    let answering = running.liveness.brokers_answering() as u64;
    out.gauge(
        "brokers_answering_probes",
        "Brokers that answered the last probe of this node",
        None,
        answering,
    )?;
    out.counter("reports_sent", "Liveness reports sent to the leader", None, counters.reports_sent)?;
    out.counter("reports_failed", "Liveness reports without a response", None, counters.reports_failed)?;
    out.counter("report_gaps", "Liveness reports received out of sequence", None, counters.report_gaps)?;
    out.counter("pauses", "Pauses during which this process was not scheduled", None, counters.pauses)?;
    out.counter(
        "min_broker_id_notices",
        "Notifications due because the lowest broker id changed",
        None,
        running.counters.notices.due.get(),
    )?;
    let notices = [("sent", &running.counters.notices.sent), ("failed", &running.counters.notices.failed)];
    out.counted(
        "min_broker_id_notice_sends",
        "Notifications of a changed lowest broker id sent to brokers, by result",
        "result",
        notices,
    )?;
    out.counter(
        "sessions_refused",
        "Broker heartbeats refused with SYSTEM_BUSY because sessionsMax was reached",
        None,
        counters.sessions_refused,
    )?;
    out.gauge(
        "eviction_guard_enabled",
        "1 while the mass eviction guard is enabled",
        None,
        u64::from(guard.enabled),
    )?;
    out.gauge(
        "eviction_guard_held",
        "Brokers whose removal the guard is holding back",
        None,
        guard.held as u64,
    )?;
    let held_for = guard.active_for.unwrap_or_default();
    out.seconds(
        "eviction_guard_held_for",
        "Time since the guard started holding back removals; 0 while it is inactive",
        held_for,
    )
}

#[cfg(test)]
mod tests;
