//! Raft metrics: leadership, proposals, peers and latencies.

use super::out::MetricWriter;
use raft::{Node, Status};
use std::fmt;

pub(super) fn write(out: &mut MetricWriter<'_>, node: &Node, status: &Status) -> fmt::Result {
    members(out, node, status)?;
    proposals(out, node)?;
    durations(out, node)
}

fn members(out: &mut MetricWriter<'_>, node: &Node, status: &Status) -> fmt::Result {
    let has_leader = u64::from(status.leadership.leader.is_some());
    out.gauge(
        "raft_has_leader",
        "1 while this node is or follows a leader that has a quorum",
        None,
        has_leader,
    )?;
    let help = "Terms in which this node saw a leader, including the first after startup";
    out.counter("raft_leader_changes", help, None, node.metrics().leader_changes())?;
    let voters = || status.members.iter().filter(|member| member.voter);
    out.gauge("raft_voters", "Voting members", None, voters().count() as u64)?;
    let votes = voters().any(|voter| voter.member.id == status.node_id);
    out.gauge("raft_is_voter", "1 while this node is a voter", None, u64::from(votes))?;

    let last = status.last.map_or(0, |id| id.index);
    let followers =
        status.members.iter().filter(|m| status.leadership.leading && m.member.id != status.node_id);
    let lags =
        followers.map(|m| (m.member.id.to_string(), last.saturating_sub(m.matched.map_or(0, |id| id.index))));
    let help = "On the leader: log entries that a member has not acknowledged";
    out.gauges("raft_peer_lag_entries", help, None, "peer", lags)?;
    out.histograms(
        "peer_round_trip",
        "Heartbeat round-trip time to a member, measured while this node was the leader",
        node.round_trips().iter().map(|(id, times)| ([("peer", id.to_string())], &**times)),
    )
}

fn proposals(out: &mut MetricWriter<'_>, node: &Node) -> fmt::Result {
    let m = node.metrics();
    let help = "Proposals of this node awaiting their outcome";
    out.gauge("raft_proposals_pending", help, None, m.proposals_pending())?;
    let help = "On the leader: commands waiting to be batched into a log entry";
    out.gauge("raft_proposals_queued", help, None, node.proposals_queued() as u64)?;
    let outcomes =
        [("done", &m.proposals_done), ("refused", &m.proposals_refused), ("unknown", &m.proposals_unknown)];
    out.counter(
        "raft_proposals_failed",
        "Proposals of this node that were refused, or whose outcome is unknown",
        None,
        m.proposals_refused.count() + m.proposals_unknown.count(),
    )?;
    out.histograms(
        "raft_proposal_duration",
        "Time from a proposal of this node until its outcome, including forwarding to the leader",
        outcomes.map(|(outcome, times)| ([("outcome", outcome.to_owned())], times)),
    )
}

fn durations(out: &mut MetricWriter<'_>, node: &Node) -> fmt::Result {
    let m = node.metrics();
    let help = "Time from an append to the log until fdatasync has made it durable";
    out.histogram("raft_log_sync_duration", help, &m.log_sync)?;
    let help = "On the leader: time from proposing an entry until it is committed and applied";
    out.histogram("raft_commit_duration", help, &m.commit)?;
    out.histogram("raft_apply_duration", "Time to apply a batch of entries", &m.apply)?;
    let help = "Delay of Raft's timers; a delay over the election timeout causes an election";
    out.histogram("raft_tick_lateness", help, &m.tick_lateness)?;
    let operations = [("build", &m.snapshot_build), ("send", &m.snapshot_send)];
    out.histograms(
        "raft_snapshot_duration",
        "Time to build a snapshot, or to send one until the member has installed it",
        operations.map(|(operation, times)| ([("operation", operation.to_owned())], times)),
    )
}
