//! Metrics of consensus: leaders, proposals, peers, and how long each step takes.

use super::out::Out;
use raft::{Node, Status};
use std::fmt;

pub(super) fn write(out: &mut Out<'_>, node: &Node, status: &Status) -> fmt::Result {
    members(out, node, status)?;
    proposals(out, node)?;
    durations(out, node)
}

fn members(out: &mut Out<'_>, node: &Node, status: &Status) -> fmt::Result {
    let has_leader = u64::from(status.leadership.leader.is_some());
    out.gauge(
        "raft_has_leader",
        "1 while this node has a leader with a majority, or is it",
        None,
        has_leader,
    )?;
    let help = "Terms of which this node has known the leader, the first after its start included";
    out.counter("raft_leader_changes", help, None, node.metrics().leader_changes())?;
    let voters = || status.members.iter().filter(|member| member.voter);
    out.gauge("raft_voters", "Members that vote", None, voters().count() as u64)?;
    let votes = voters().any(|voter| voter.member.id == status.node_id);
    out.gauge("raft_is_voter", "1 while this node is a voter", None, u64::from(votes))?;

    let last = status.last.map_or(0, |id| id.index);
    let followers =
        status.members.iter().filter(|m| status.leadership.leading && m.member.id != status.node_id);
    let lags =
        followers.map(|m| (m.member.id.to_string(), last.saturating_sub(m.matched.map_or(0, |id| id.index))));
    let help = "At the leader: entries of its log that a member has not acknowledged";
    out.gauges("raft_peer_lag_entries", help, None, "peer", lags)?;
    out.histograms(
        "peer_round_trip",
        "Time until a member answered a heartbeat, while this node led",
        node.round_trips().iter().map(|(id, times)| ([("peer", id.to_string())], &**times)),
    )
}

fn proposals(out: &mut Out<'_>, node: &Node) -> fmt::Result {
    let m = node.metrics();
    let help = "Proposals of this node that wait for their outcome";
    out.gauge("raft_proposals_pending", help, None, m.proposals_pending())?;
    let help = "At the leader: commands that wait for a place in a log entry";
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
        "Time from a proposal of this node until its outcome, the way to the leader included",
        outcomes.map(|(outcome, times)| ([("outcome", outcome.to_owned())], times)),
    )
}

fn durations(out: &mut Out<'_>, node: &Node) -> fmt::Result {
    let m = node.metrics();
    let help = "Time from an append to the log until fdatasync has made it durable";
    out.histogram("raft_log_sync_duration", help, &m.log_sync)?;
    let help = "At the leader: time from proposing an entry until it is committed and applied";
    out.histogram("raft_commit_duration", help, &m.commit)?;
    out.histogram("raft_apply_duration", "Time to apply the entries that came together", &m.apply)?;
    let help = "How late the timers of consensus were; later than an election timeout means an election";
    out.histogram("raft_tick_lateness", help, &m.tick_lateness)?;
    let operations = [("build", &m.snapshot_build), ("send", &m.snapshot_send)];
    out.histograms(
        "raft_snapshot_duration",
        "Time to build a snapshot, or to send one until the member has installed it",
        operations.map(|(operation, times)| ([("operation", operation.to_owned())], times)),
    )
}
