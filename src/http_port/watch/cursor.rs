//! Turns the history into the events of an HTTP watch. A cursor holds neither a table nor a queue, so a slow
//! client just falls behind.

use super::START_OVER;
use super::changes::Event;
use super::feed::Feed;
use crate::api::{RecordView, WatchEvent};
use crate::http_port::history::{Handovers, Subject};
use crate::http_port::route::{route_body, route_json};
use storage::route_info::{ChangeRecord, may_lack_topics};
use storage::{Position, RouteInfo};
use twox_hash::XxHash3_128;

/// A step ends after the revision that pushes it over this size.
const STEP_BYTES: usize = 64 << 10;
/// Approximate limit on the listed changes of one revision.
const REVISION_BYTES_MAX: usize = 1 << 20;
/// JSON overhead of one change, besides its description and the names in it.
const CHANGE_BYTES: usize = 160;

pub(super) struct Cursor {
    pub(super) feed: Feed,
    topic: Option<String>,
    /// Whether it sends [`WatchEvent::Events`].
    pub(super) is_typed: bool,
    /// The topic and broker versions at which the route was last encoded, and the route's digest.
    route_versions: Option<(Option<Position>, Position)>,
    route_digest: Option<u128>,
}

impl Cursor {
    pub(super) fn new(revision: u64, topic: Option<String>) -> Self {
        Self { feed: Feed { revision }, topic, is_typed: false, route_versions: None, route_digest: None }
    }

    /// Fails with a message for the client if the next records have been compacted, or are those of a restored cluster.
    pub(super) fn check(&self, table: &RouteInfo) -> Result<(), String> {
        if self.feed.is_from_another_history(table) {
            return Err(format!(
                "the cluster was restored after revision {}; {START_OVER}",
                self.feed.revision
            ));
        }
        let oldest = table.history_complete_after();
        if !self.feed.is_compacted(table) {
            return Ok(());
        }
        Err(format!(
            "compacted: {START_OVER}; the history has the changes after revision \
             {oldest}, but not all those after {}",
            self.feed.revision
        ))
    }

    /// Returns the next events, advancing toward the table's revision.
    pub(super) fn step(&mut self, table: &RouteInfo) -> Result<Vec<WatchEvent>, String> {
        self.check(table)?;
        let subject = self.topic.as_deref().map(|topic| Subject::new(table, topic));
        let (mut events, mut bytes) = (Vec::new(), 0);
        for (revision, of_revision) in self.feed.read(table) {
            let wanted = of_revision.iter().filter(|r| subject.as_ref().is_none_or(|s| s.concerns(&r.event)));
            if self.is_typed {
                let all = wanted.filter_map(|record| serde_json::to_value(Event::of(record)?).ok());
                let listed = list(all, |event| event.to_string().len(), &mut bytes, &of_revision);
                events.extend(listed.map(|(events, incomplete)| WatchEvent::Events {
                    revision,
                    events,
                    incomplete,
                }));
            } else {
                let handovers = Handovers::among(&of_revision);
                let all = wanted.filter_map(|record| RecordView::in_table(table, record, &handovers));
                let listed = list(all, |view| CHANGE_BYTES + 2 * view.what.len(), &mut bytes, &of_revision);
                events.extend(listed.map(|(changes, incomplete)| WatchEvent::Changes {
                    revision,
                    changes,
                    incomplete,
                }));
            }
            if bytes >= STEP_BYTES {
                break;
            }
        }
        if self.feed.is_at_end_of(table) {
            events.extend(self.changed_route(table));
        }
        Ok(events)
    }

    /// Compares the route itself, because it can change without a history record.
    fn changed_route(&mut self, table: &RouteInfo) -> Option<WatchEvent> {
        let topic = self.topic.as_deref()?;
        let versions = (table.topic_row(topic).map(|topic| topic.version), table.brokers_version());
        if self.route_versions.replace(versions) == Some(versions) {
            return None;
        }
        let body = route_body(table, topic);
        let digest = XxHash3_128::oneshot(&body);
        (self.route_digest.replace(digest) != Some(digest)).then(|| WatchEvent::Route {
            revision: self.feed.revision,
            topic: topic.to_owned(),
            route: route_json(&body),
        })
    }
}

/// Returns as many of a revision's changes as fit, and whether there may be more. Adds their size to `bytes`.
fn list<T>(
    all: impl Iterator<Item = T>,
    size: impl Fn(&T) -> usize,
    bytes: &mut usize,
    records: &[&ChangeRecord],
) -> Option<(Vec<T>, bool)> {
    let fits = |change: &T| {
        *bytes += size(change);
        *bytes <= REVISION_BYTES_MAX
    };
    let listed: Vec<T> = all.take_while(fits).collect();
    let is_cut = *bytes > REVISION_BYTES_MAX;
    (is_cut || !listed.is_empty()).then(|| (listed, is_cut || may_lack_topics(records)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::LogId;
    use storage::command::{Change, Command, Origin, PutKv};
    use storage::route_info::FEED_RECORDS_MAX;

    /// Applies one entry that puts `keys` new keys, each padded to `key_bytes`.
    fn put(table: &mut RouteInfo, keys: usize, key_bytes: usize) {
        let index = table.revision().map_or(1, |id| id.index + 1);
        let put = |number| {
            let key = format!("{index}.{number:0key_bytes$}").into();
            let change = Change::PutKv(PutKv { namespace: "n".into(), key, value: Some("v".into()) });
            Command { origin: Origin { node: 1, peer: "p".into(), unix_ms: 0 }, change }
        };
        table.apply_entry(LogId { term: 1, index }, &(0..keys).map(put).collect::<Vec<_>>());
    }

    /// Returns the revision, the number of changes and `incomplete` for each event in a step.
    fn step(cursor: &mut Cursor, table: &RouteInfo) -> Vec<(u64, usize, bool)> {
        let summary = |event| match event {
            WatchEvent::Changes { revision, changes, incomplete } => (revision, changes.len(), incomplete),
            other => panic!("{other:?}"),
        };
        cursor.step(table).unwrap().into_iter().map(summary).collect()
    }

    #[test]
    fn steps_return_each_revision_once_and_complete() {
        let (mut table, mut cursor) = (RouteInfo::default(), Cursor::new(1, None));
        for keys in [5, 2, 0, 600, 1, 0] {
            put(&mut table, keys, 1);
        }
        assert_eq!(step(&mut cursor, &table), [(2, 2, false), (4, 600, false)]);
        assert_eq!(step(&mut cursor, &table), [(5, 1, false)]);
        assert_eq!((step(&mut cursor, &table), cursor.feed.revision), (vec![], 6));
    }

    #[test]
    fn oversized_revision_is_truncated_and_marked_incomplete() {
        let mut table = RouteInfo::default();
        put(&mut table, 300, 4_000);
        assert!(matches!(step(&mut Cursor::new(0, None), &table)[..], [(1, 100..200, true)]));
    }

    #[test]
    fn partly_dropped_revision_counts_as_compacted() {
        // The history overflows by record count, or by size.
        for (keys, key_bytes) in [(FEED_RECORDS_MAX / 2 + 1, 1), (2_100, 4_000)] {
            let mut table = RouteInfo::default();
            put(&mut table, keys, key_bytes);
            assert!(Cursor::new(0, None).step(&table).is_ok());
            put(&mut table, keys, key_bytes);
            assert!(table.change_feed().len() < 2 * keys);
            assert!(Cursor::new(0, None).step(&table).unwrap_err().starts_with("compacted"));
            assert!(Cursor::new(1, None).step(&table).is_ok());
        }
    }
}
