//! The list of topics: filters, sorting and paging, in one scan of the table.

use super::{PAGE_ITEMS, matcher, page};
use crate::api::{Page, TopicColumn, TopicSummary, TopicsQuery};
use crate::http_port::route::route_body;
use crate::namesrv::health::{TopicClass, is_writable};
use crate::namesrv::suspensions::routed_queues;
use crate::util::order::{directed, first, natural};
use std::cmp::Ordering;
use storage::RouteInfo;
use storage::route_info::TopicRow;
use twox_hash::XxHash3_64;

impl TopicColumn {
    fn value(self, table: &RouteInfo, topic: TopicRow<'_>) -> i64 {
        match self {
            Self::Name => 0,
            Self::BrokerNames => i64::try_from(topic.ids.len()).unwrap_or(i64::MAX),
            Self::ReadQueues => topic.queues().map(|(_, queues)| i64::from(queues.read)).sum(),
            Self::WriteQueues => topic.queues().map(|(_, queues)| i64::from(queues.write)).sum(),
            Self::Writable => is_writable(table, topic).into(),
        }
    }
}

/// A topic's value in the sort column, and its name.
type SortKey<'a> = (i64, &'a str);

impl TopicsQuery {
    fn selects(&self, table: &RouteInfo, topic: TopicRow<'_>) -> bool {
        let is_hidden = || match TopicClass::of(table, topic.name) {
            TopicClass::User => false,
            TopicClass::System => self.hide_system,
            TopicClass::Retry => self.hide_retry,
        };
        self.broker.as_ref().is_none_or(|broker| topic.queue(broker).is_some())
            && !(self.unwritable && is_writable(table, topic))
            && !((self.hide_system || self.hide_retry) && is_hidden())
    }

    fn compare(&self, a: SortKey<'_>, b: SortKey<'_>) -> Ordering {
        match self.sort {
            None => directed(a.1.cmp(b.1), self.descending),
            Some(TopicColumn::Name) => directed(natural(a.1, b.1), self.descending),
            Some(_) => directed(a.0.cmp(&b.0), self.descending).then_with(|| natural(a.1, b.1)),
        }
    }
}

pub(super) fn list(table: &RouteInfo, query: &TopicsQuery) -> Page<TopicSummary> {
    let matches = matcher(&query.search);
    let cursor = query.after.as_deref().map(|name| (query.after_value, name));
    let compare = |a, b| directed(query.compare(a, b), query.backward);
    let (mut total, mut skipped) = (0, 0);
    let remaining = table
        .topic_rows()
        .filter(|topic| matches(&[topic.name]) && query.selects(table, *topic))
        .map(|topic| ((query.sort.map_or(0, |column| column.value(table, topic)), &**topic.name), topic))
        .filter(|(key, _)| {
            let is_skipped = cursor.is_some_and(|cursor| compare(*key, cursor).is_le());
            total += 1;
            skipped += usize::from(is_skipped);
            !is_skipped
        });
    let mut topics = first(remaining, PAGE_ITEMS, |a, b| compare(a.0, b.0));
    let mut offset = skipped;
    if query.backward {
        topics.reverse();
        offset = total - skipped - topics.len();
    }
    page(table, total, offset, topics.into_iter().map(|(_, topic)| item(table, topic)))
}

fn item(table: &RouteInfo, topic: TopicRow<'_>) -> TopicSummary {
    const NAMES_MAX: usize = 8;
    let open = || routed_queues(table, topic.name).filter(|(_, _, is_open)| *is_open);
    TopicSummary {
        name: topic.name.clone(),
        broker_names: topic.ids.len(),
        read_queues: TopicColumn::ReadQueues.value(table, topic),
        write_queues: TopicColumn::WriteQueues.value(table, topic),
        open_write_queues: open().map(|(_, queues, _)| i64::from(queues.write)).sum(),
        first_writable_on: open().take(NAMES_MAX).map(|(broker, ..)| broker.clone()).collect(),
        route_digest: format!("{:016x}", XxHash3_64::oneshot(&route_body(table, topic.name))),
        writable: is_writable(table, topic),
        class: TopicClass::of(table, topic.name),
    }
}
