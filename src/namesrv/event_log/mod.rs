//! Turns the events of applied entries into log lines and counters. The leader logs at info level, other
//! nodes at debug level.

mod conflicts;
mod lines;

pub(crate) use conflicts::ConflictCounters;
pub(crate) use conflicts::describe_conflict;

use super::health::LostTopicsMemory;
use raft::WarnLimits;
use raft::util::{Cost, Priority, offload};
use raft::{AppliedEntry, Node};
use std::sync::Arc;
use std::time::Duration;
use storage::RouteInfo;
use storage::outcome::Event;
use tokio::sync::broadcast::error::RecvError;

/// How often the sizes of the KV namespaces are logged.
const KV_SIZES_INTERVAL: Duration = Duration::from_secs(600);

/// Logs and counts the events of each applied entry, and remembers the lost topics, until the node stops.
pub(crate) async fn log_events(node: Node, counters: Arc<ConflictCounters>, lost: Arc<LostTopicsMemory>) {
    let mut entries = node.entries();
    let (leadership, runtime, mut before) = (node.leadership(), node.runtime(), node.table());
    let mut log = EventLog { counters, conflicts: WarnLimits::default(), last: None, missed: 0 };
    loop {
        match entries.recv().await {
            Ok(entry) => {
                let table = node.table();
                log.add(&entry, &table, leadership.borrow().leading);
                let next = if table.revision() <= Some(entry.id) { &table } else { &before }.clone();
                let former = std::mem::replace(&mut before, next);
                let loses_a_name = entry.events.iter().any(|event| matches!(event, Event::NameGone { .. }));
                let rows = entry.events.len() + if loses_a_name { former.topics_len() } else { 0 };
                let (cost, lost, unix_ms) = (Cost::rows(rows), Arc::clone(&lost), runtime.unix_ms());
                // This may also free the former tables.
                let observe = move || lost.observe(&entry, &former, &table, unix_ms);
                drop(offload(cost, Priority::Normal, observe).await);
            }
            Err(RecvError::Lagged(missed)) => {
                log.missed += missed;
                lost.forget();
            }
            Err(RecvError::Closed) => return,
        }
    }
}

/// State of the [`log_events`] task.
struct EventLog {
    counters: Arc<ConflictCounters>,
    conflicts: WarnLimits,
    /// Index of the last entry that was not a replay.
    last: Option<u64>,
    /// Number of entries missed since the last one received, because this task lagged behind.
    missed: u64,
}

impl EventLog {
    fn add(&mut self, entry: &AppliedEntry, table: &RouteInfo, leading: bool) {
        let missed = std::mem::take(&mut self.missed);
        // Replayed entries are not logged anyway, so missing them does not matter.
        if let (Some(last), 1..) = (self.last, missed) {
            tracing::warn!(
                missed,
                "entries were applied too fast to log them all; see the history for their changes"
            );
            self.count_missed(table, last, entry.id.index);
        }
        if !entry.replay {
            self.last = Some(entry.id.index);
            lines::log_entry(entry, leading, &self.conflicts, &self.counters);
        }
    }

    /// Counts the conflicts between two log indexes, as far as the history still covers them.
    fn count_missed(&self, table: &RouteInfo, after: u64, before: u64) {
        let missed = table.change_feed().filter(|record| after < record.at.index && record.at.index < before);
        for record in missed {
            if let Event::Conflict { kind, .. } = &record.event {
                self.counters.count(*kind);
            }
        }
    }
}

/// Logs the size of each KV namespace every 10 minutes.
pub(crate) async fn log_kv_sizes(node: Node) {
    loop {
        tokio::time::sleep(KV_SIZES_INTERVAL).await;
        let table = node.table();
        let sizes: Vec<String> =
            table.kv_namespaces().map(|(name, entries)| format!("{} in {name}", entries.len())).collect();
        if !sizes.is_empty() {
            tracing::info!("KV entries: {}", sizes.join(", "));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::LogId;
    use storage::command::{Change, Command, Origin, Registration};

    fn registered(address: &str) -> Command {
        let change =
            Change::RegisterBroker(Box::new(Registration::of_master("c".into(), "b".into(), address.into())));
        Command { origin: Origin { node: 1, peer: "p".into(), unix_ms: 0 }, change }
    }

    #[test]
    fn conflicts_in_missed_entries_are_counted_from_the_history() {
        let mut table = RouteInfo::default();
        let counters = Arc::new(ConflictCounters::default());
        let conflicts = WarnLimits::default();
        let mut log = EventLog { counters: Arc::clone(&counters), conflicts, last: None, missed: 0 };
        let mut apply = |index: u64, replay: bool| {
            let id = LogId { term: 1, index };
            let address = if index.is_multiple_of(2) { "even" } else { "odd" };
            let events = table.apply_entry(id, &[registered(address)]).events;
            (AppliedEntry { id, events, origins: Vec::new(), replay, replaced: false }, table.clone())
        };
        // Every entry but the first is a conflict. Replayed conflicts are never counted, even if missed.
        for index in 1..=4 {
            let (entry, table) = apply(index, true);
            log.add(&entry, &table, false);
        }
        let applied: Vec<_> = (5..=12).map(|index| apply(index, false)).collect();
        let newest = &applied[7].1;
        log.missed = 2;
        for (entry, _) in &applied[..2] {
            log.add(entry, newest, false);
        }
        assert_eq!(counters.address.get(), 2);
        log.missed = 4;
        log.add(&applied[6].0, newest, false);
        assert_eq!(counters.address.get(), 7, "four missed conflicts plus the one in this entry");
        log.add(&applied[7].0, newest, false);
        assert_eq!(counters.address.get(), 8);
    }
}
