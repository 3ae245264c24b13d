//! Writes and loads the topics of a snapshot.
//!
//! From cluster version 7 on, each distinct queue data is written once, and topics refer to it by number. The
//! numbers follow from the order of the values, so they are the same on every node, unlike ids.

use super::chunks::{Encoded, RECORD, Record, encode_record};
use crate::cluster_version::Feature;
use crate::command::Name;
use crate::route_info::topics::leaf::Row;
use crate::route_info::topics::queue_data::{Encoder, QueueData, QueueDataId};
use crate::route_info::{RouteInfo, Topic};
use crate::{Position, format};
use foldhash::HashMap;
use std::ops::Range;

/// The variant index of [`Record::Topic`].
const TOPIC_VARIANT: u8 = 4;
/// The variant index of [`Record::CompactTopic`].
const COMPACT_TOPIC_VARIANT: u8 = 25;

impl RouteInfo {
    pub(super) fn topic_records(&self) -> Box<dyn Iterator<Item = Encoded> + Send + '_> {
        let pool = &self.queue_data;
        if !self.cluster_version.has(Feature::CompactTopics) {
            let encoder = pool.encoder(|value| format::encode_stored(RECORD, value));
            return Box::new(self.topics.rows().map(move |topic| encode_expanded(topic, &encoder)));
        }
        let uses = || pool.brokers().flat_map(|broker| pool.uses_of(broker).map(move |used| (broker, used)));
        let mut numbers = vec![0u32; pool.id_limit()];
        for ((_, used), number) in uses().zip(0..) {
            numbers[used.id.index()] = number;
        }
        let values = uses().map(|(broker, used)| Record::QueueData((broker.clone(), used.queue)));
        let topics = self.topics.rows().map(move |topic| {
            let mut previous = 0;
            let numbers = topic.ids.iter().map(|id| numbers[id.index()]);
            let distances = numbers.map(|number| number - std::mem::replace(&mut previous, number));
            encode_compact(topic, distances)
        });
        Box::new(values.map(encode_record).chain(topics))
    }
}

/// Encodes a topic exactly like a [`Record::CompactTopic`].
fn encode_compact(topic: Row<'_>, distances: impl ExactSizeIterator<Item = u32>) -> Encoded {
    let mut record =
        format::encode(RECORD, &(COMPACT_TOPIC_VARIANT, topic.name, topic.version, distances.len()))?;
    format::append_numbers(&mut record, distances);
    format::check_size(RECORD, record.len() - 1).map(|()| record)
}

/// Encodes a topic exactly like a [`Record::Topic`], without expanding it first.
fn encode_expanded(topic: Row<'_>, queue_data: &Encoder<'_>) -> Encoded {
    let mut record = format::encode(RECORD, &(TOPIC_VARIANT, topic.name, topic.version, topic.ids.len()))?;
    for id in topic.ids {
        // Skip the value's own format number.
        record.extend_from_slice(queue_data.encode(*id).get(1..).unwrap_or_default());
    }
    format::check_size(RECORD, record.len() - 1).map(|()| record)
}

/// Why a record is invalid.
type Loaded = Result<(), &'static str>;

/// Adds topics to the tables in batches, and counts the uses of their queue data.
#[derive(Default)]
pub(super) struct TopicLoader {
    last: Option<Name>,
    /// Topics that are not in the tables yet, each with its range in `ids`.
    batch: Vec<(Name, Position, Range<usize>)>,
    ids: Vec<QueueDataId>,
    /// Each value's index in `uses`.
    numbers: HashMap<QueueData, usize>,
    /// The id of each value, and the number of topics that use it.
    uses: Vec<(QueueDataId, usize)>,
}

impl TopicLoader {
    pub(in crate::route_info) fn queue_data(&mut self, state: &mut RouteInfo, value: &QueueData) -> Loaded {
        let next = self.uses.len();
        if self.number_of(state, value) == next { Ok(()) } else { Err("duplicate queue data") }
    }

    pub(super) fn compact(&mut self, name: Name, version: Position, distances: &[u32]) -> Loaded {
        let mut number = 0usize;
        for distance in distances {
            number = number.saturating_add(*distance as usize);
            self.push_id(number)?;
        }
        self.end_topic(name, version, distances.len())
    }

    pub(in crate::route_info) fn expanded(
        &mut self,
        state: &mut RouteInfo,
        name: Name,
        topic: &Topic,
    ) -> Loaded {
        for value in topic.queues.iter() {
            let number = self.number_of(state, value);
            self.push_id(number)?;
        }
        self.end_topic(name, topic.version, topic.queues.len())
    }

    fn number_of(&mut self, state: &mut RouteInfo, value @ (broker, queue): &QueueData) -> usize {
        self.numbers.get(value).copied().unwrap_or_else(|| {
            let number = self.uses.len();
            self.numbers.insert(value.clone(), number);
            self.uses.push((state.queue_data.acquire(&state.shared_name(broker), *queue, 0), 0));
            number
        })
    }

    fn push_id(&mut self, number: usize) -> Loaded {
        let (id, topics) = self.uses.get_mut(number).ok_or("unknown queue data")?;
        *topics += 1;
        self.ids.push(*id);
        Ok(())
    }

    fn end_topic(&mut self, name: Name, version: Position, ids: usize) -> Loaded {
        if self.last.replace(name.clone()).is_some_and(|last| last >= name) {
            return Err("out of order");
        }
        if ids == 0 {
            return Err("the topic has no queues");
        }
        self.batch.push((name, version, self.ids.len() - ids..self.ids.len()));
        Ok(())
    }

    pub(super) fn flush(&mut self, state: &mut RouteInfo) {
        let names: Vec<&Name> = self.batch.iter().map(|(name, ..)| name).collect();
        state.topics.update(&names, |index, _, new| {
            let (_, version, ids) = &self.batch[index];
            new.extend_from_slice(&self.ids[ids.clone()]);
            *version
        });
        self.batch.clear();
        self.ids.clear();
    }

    pub(in crate::route_info) fn finish(self, state: &mut RouteInfo) {
        for ((broker, queue), number) in self.numbers {
            state.queue_data.acquire(&broker, queue, self.uses[number].1);
        }
    }
}
