//! The controller's rules, checked against the replies that the replicas got.

use super::finding::Finding;
use crate::tools::chaos::history::{ControllerReply, History, Micros, SECOND, seconds};
use std::collections::BTreeMap;

/// How long a replica may take to reach the nodes again.
const RETURN_TIME: Micros = 2 * SECOND;

/// Returns each group's replies, sorted by their start.
fn by_group(history: &History) -> impl Iterator<Item = Vec<&ControllerReply>> {
    let mut groups = BTreeMap::<&str, Vec<&ControllerReply>>::new();
    for reply in &history.controller_replies {
        groups.entry(&reply.group).or_default().push(reply);
    }
    groups.into_values()
}

fn report(finding: &mut Finding, summary: String, replies: [&ControllerReply; 2]) {
    finding.violation(replies[1].end, summary, || replies.map(ToString::to_string).to_vec());
}

/// Each master epoch has at most one master, and each set epoch one set.
pub(super) fn one_master(history: &History) -> Finding {
    let mut finding = Finding::default();
    for replies in by_group(history) {
        let (mut first, mut sets) = (BTreeMap::new(), BTreeMap::new());
        for reply in replies {
            let earlier: &ControllerReply = sets.entry(reply.state.set_epoch).or_insert(reply);
            if earlier.state.set != reply.state.set {
                let summary = format!("{} has two sets in set epoch {}", reply.group, reply.state.set_epoch);
                report(&mut finding, summary, [earlier, reply]);
            }
            let epoch = reply.state.master_epoch;
            let earlier: &ControllerReply = first.entry(epoch).or_insert(reply);
            finding.exercised += 1;
            if earlier.state.master != reply.state.master {
                report(
                    &mut finding,
                    format!("{} has two masters in epoch {epoch}", reply.group),
                    [earlier, reply],
                );
            }
        }
    }
    finding
}

/// No reply shows a lower epoch than one that was complete before its request started.
pub(super) fn epochs_increase(history: &History) -> Finding {
    let mut finding = Finding::default();
    let epochs = |reply: &ControllerReply| (reply.state.master_epoch, reply.state.set_epoch);
    for replies in by_group(history) {
        let mut by_end = replies.clone();
        by_end.sort_by_key(|reply| reply.end);
        let mut ended = by_end.into_iter().peekable();
        let mut highest: Option<&ControllerReply> = None;
        for reply in replies {
            while let Some(earlier) = ended.next_if(|earlier| earlier.end < reply.start) {
                highest = highest.filter(|highest| epochs(highest) > epochs(earlier)).or(Some(earlier));
            }
            let Some(highest) = highest else { continue };
            finding.exercised += 1;
            if reply.state.master_epoch < highest.state.master_epoch
                || reply.state.set_epoch < highest.state.set_epoch
            {
                report(&mut finding, format!("an epoch of {} decreased", reply.group), [highest, reply]);
            }
        }
    }
    finding
}

/// An election increments the set epoch, and its winner was in the set before.
pub(super) fn winner_in_sync(history: &History) -> Finding {
    let mut finding = Finding::default();
    for replies in by_group(history) {
        let with_master = replies.into_iter().filter(|reply| reply.state.master.is_some());
        let by_set_epoch: BTreeMap<_, _> = with_master.map(|reply| (reply.state.set_epoch, reply)).collect();
        for (before, after) in by_set_epoch.values().zip(by_set_epoch.values().skip(1)) {
            let is_next = before.state.set_epoch.checked_add(1) == Some(after.state.set_epoch);
            let is_election = is_next && before.state.master_epoch < after.state.master_epoch;
            let Some(winner) = after.state.master.filter(|_| is_election) else { continue };
            finding.exercised += 1;
            if !before.state.set.contains(&winner) {
                let summary =
                    format!("replica {winner} of {} won from outside the SyncStateSet", after.group);
                report(&mut finding, summary, [before, after]);
            }
        }
    }
    finding
}

/// A master loses its role only if it was killed or hung, whatever happens to the nodes.
pub(super) fn healthy_master_stays(history: &History) -> Finding {
    let mut finding = Finding::default();
    for replies in by_group(history) {
        let by_epoch: BTreeMap<_, _> =
            replies.iter().map(|reply| (reply.state.master_epoch, *reply)).collect();
        // A decision may be committed long after it was made, so any outage since the election counts.
        let mut elected_after = 0;
        for (epoch, last) in by_epoch {
            let since = std::mem::replace(&mut elected_after, last.start);
            let later = replies.iter().filter(|reply| reply.state.master_epoch > epoch);
            let (Some(master), Some(deposed)) = (last.state.master, later.min_by_key(|reply| reply.end))
            else {
                continue;
            };
            finding.exercised += 1;
            if !was_out(history, &last.group, master, since, deposed.end) {
                let (group, since) = (&last.group, seconds(since));
                let summary =
                    format!("master {master} of {group} was deposed, but was healthy since {since:.1} s");
                report(&mut finding, summary, [last, deposed]);
            }
        }
    }
    finding
}

/// Returns whether a replica was killed or hung at some time in an interval, or had only just returned.
fn was_out(history: &History, group: &str, id: i64, from: Micros, to: Micros) -> bool {
    let mut events =
        history.replicas.iter().filter(|event| event.group == group && event.id == id && event.at <= to);
    events.next_back().is_some_and(|last| !last.running || last.at + RETURN_TIME >= from)
}
