//! Reads a broker's own topics (code 21), all in one reply. Since 5.3.4 it could hand them out in pages. But it cuts a page
//! before it reads the version that it sends along, so a change in between could not be noticed.

use super::each_entry;
use crate::remoting::wire::json::Reader;
use std::collections::BTreeMap;
use storage::command::Name;

pub(crate) const GET_ALL_TOPIC_CONFIG: i32 = 21;

type Parsed<T> = Result<T, &'static str>;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ListedTopic {
    pub(crate) read_queues: i64,
    pub(crate) write_queues: i64,
    pub(crate) permission: i64,
    pub(crate) is_compacted: bool,
    /// Present for a static topic.
    pub(crate) mapping: Option<ListedMapping>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ListedMapping {
    pub(crate) epoch: i64,
    /// Brokers that host none of the topic's queues have a mapping too.
    pub(crate) has_queues: bool,
}

pub(crate) fn listed_topics(body: &[u8]) -> Parsed<BTreeMap<Name, ListedTopic>> {
    let (mut topics, mut mappings) = (None, BTreeMap::new());
    each_entry(&mut Reader::new(&String::from_utf8_lossy(body)), |key, reader| match key {
        "topicConfigTable" => table(reader, topic).map(|read| topics = Some(read)),
        // A 4.x broker has no such table.
        "topicQueueMappingDetailMap" => table(reader, mapping).map(|read| mappings = read),
        _ => reader.skip(),
    })?;
    let mut topics = topics.ok_or("topicConfigTable is missing")?;
    for (name, mapping) in mappings {
        topics.entry(name).and_modify(|topic| topic.mapping = Some(mapping));
    }
    Ok(topics)
}

fn table<T>(reader: &mut Reader<'_>, value: fn(&mut Reader<'_>) -> Parsed<T>) -> Parsed<BTreeMap<Name, T>> {
    let mut table = BTreeMap::new();
    each_entry(reader, |name, reader| value(reader).map(|value| drop(table.insert(name.into(), value))))?;
    Ok(table)
}

fn number(reader: &mut Reader<'_>, field: &mut i64) -> Parsed<()> {
    reader.int().map(|number| *field = number.unwrap_or(0))
}

fn topic(reader: &mut Reader<'_>) -> Parsed<ListedTopic> {
    let (mut topic, mut read_queues) = (ListedTopic::default(), None);
    each_entry(reader, |key, reader| match key {
        "readQueueNums" => reader.int().map(|count| read_queues = count),
        "writeQueueNums" => number(reader, &mut topic.write_queues),
        "perm" => number(reader, &mut topic.permission),
        "attributes" => each_entry(reader, |key, reader| {
            topic.is_compacted |= reader.text()?.as_deref() == Some("COMPACTION") && key == "cleanup.policy";
            Ok(())
        }),
        _ => reader.skip(),
    })?;
    Ok(ListedTopic { read_queues: read_queues.ok_or("a topic has no readQueueNums")?, ..topic })
}

fn mapping(reader: &mut Reader<'_>) -> Parsed<ListedMapping> {
    let mut mapping = ListedMapping::default();
    each_entry(reader, |key, reader| match key {
        "epoch" => number(reader, &mut mapping.epoch),
        "hostedQueues" => each_entry(reader, |_, reader| reader.skip().map(|()| mapping.has_queues = true)),
        _ => reader.skip(),
    })?;
    Ok(mapping)
}
