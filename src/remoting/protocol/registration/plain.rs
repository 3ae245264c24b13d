//! Parses uncompressed JSON bodies.

use super::blocks::{BlockWalk, Blocks, SkippedTopics};
use super::excess;
use super::shapes::{Shape, Shapes};
use super::{Body, FILTER_SERVERS_MAX};
use crate::limits::{STATIC_QUEUES_MAX, TOPIC_QUEUES_MAX};
use crate::remoting::wire::json::{Event, Reader};
use std::borrow::Cow;
use std::collections::BTreeMap;
use storage::command::{DataVersion, Name, QueueConfig, StaticTopicInfo, TopicConfig};

type Parsed<T> = Result<T, &'static str>;

/// Defaults for the fields that a topic omits.
const DEFAULT_QUEUES: QueueConfig = QueueConfig { read: 16, write: 16, perm: 6, sys_flag: 0 };

/// Parses the body sent by brokers since 3.0.11: the filter servers and the wrapped topic table.
pub(super) fn parse_wrapper(body: &[u8], known: Option<&Blocks>, topics_max: usize) -> Parsed<Body> {
    let text = lossy(body);
    let mut reader = Reader::new(&text);
    // As in Java, a missing list is treated as empty and removes the servers. An explicit null keeps them.
    let mut parsed = Body { filter_servers: Some(Vec::new()), ..Body::default() };
    enter(&mut reader)?;
    while let Some(key) = reader.key()? {
        match &*key {
            "filterServerList" => parsed.filter_servers = filter_servers(&mut reader)?,
            "topicConfigSerializeWrapper" if enter_or_null(&mut reader)? => {
                table(&mut reader, &mut parsed, known, topics_max)?;
            }
            "topicConfigSerializeWrapper" => {}
            _ => reader.skip()?,
        }
    }
    reader.end()?;
    Ok(parsed)
}

/// Parses the body sent by brokers before 3.0.11: the bare topic table.
pub(super) fn parse_table(body: &[u8], topics_max: usize) -> Parsed<Body> {
    let text = lossy(body);
    let mut reader = Reader::new(&text);
    let mut parsed = Body::default();
    enter(&mut reader)?;
    table(&mut reader, &mut parsed, None, topics_max)?;
    reader.end()?;
    parsed.static_infos.clear();
    Ok(parsed)
}

/// Parses a data version. As in Java, null and an empty array yield `None`.
pub(super) fn parse_data_version(body: &[u8]) -> Parsed<Option<DataVersion>> {
    let text = lossy(body);
    let mut reader = Reader::new(&text);
    let version = match reader.value()? {
        Event::Null => None,
        Event::Array if !reader.element()? => None,
        Event::Object => Some(data_version(&mut reader)?),
        _ => return Err("not an object"),
    };
    reader.end()?;
    Ok(version)
}

/// Parses a list of filter servers. Null yields `None`.
pub(super) fn parse_filter_servers(body: &[u8]) -> Parsed<Option<Vec<Name>>> {
    let text = lossy(body);
    let mut reader = Reader::new(&text);
    let servers = filter_servers(&mut reader)?;
    reader.end()?;
    Ok(servers)
}

/// Parses the mapping info of a static topic. Null yields `None`.
pub(super) fn parse_static_info(body: &[u8]) -> Parsed<Option<StaticTopicInfo>> {
    let text = lossy(body);
    let mut reader = Reader::new(&text);
    let info = static_info(&mut reader)?;
    reader.end()?;
    Ok(info)
}

/// Parses the `queueDatas` of a topic route.
pub(super) fn parse_queues(body: &[u8]) -> Parsed<Vec<(Name, QueueConfig)>> {
    let text = lossy(body);
    let mut reader = Reader::new(&text);
    let mut queues = Vec::new();
    match reader.value()? {
        Event::Null => {}
        Event::Array if !reader.element()? => {}
        Event::Object => {
            while let Some(key) = reader.key()? {
                if key == "queueDatas" { queues = queue_datas(&mut reader)? } else { reader.skip()? }
            }
        }
        _ => return Err("not an object"),
    }
    reader.end()?;
    Ok(queues)
}

fn queue_datas(reader: &mut Reader<'_>) -> Parsed<Vec<(Name, QueueConfig)>> {
    let mut queues = Vec::new();
    match reader.value()? {
        Event::Null => return Ok(queues),
        Event::Array => {}
        _ => return Err("queueDatas is not an array"),
    }
    while reader.element()? {
        if queues.len() == TOPIC_QUEUES_MAX {
            return Err(excess::QUEUE_DATAS);
        }
        let defaults = QueueConfig { read: 0, write: 0, perm: 0, sys_flag: 0 };
        let (broker, shape) =
            queue_config(reader, "brokerName", defaults)?.ok_or("a queueDatas entry has no brokerName")?;
        queues.push((broker, shape.queues));
    }
    Ok(queues)
}

fn table(
    reader: &mut Reader<'_>,
    parsed: &mut Body,
    known: Option<&Blocks>,
    topics_max: usize,
) -> Parsed<()> {
    while let Some(key) = reader.key()? {
        match &*key {
            "dataVersion" => {
                parsed.data_version =
                    if enter_or_null(reader)? { data_version(reader)? } else { DataVersion::default() };
            }
            "topicConfigTable" => (parsed.topics, parsed.table) = topics(reader, known, topics_max)?,
            "topicQueueMappingInfoMap" => parsed.static_infos = static_infos(reader, topics_max)?,
            _ => reader.skip()?,
        }
    }
    Ok(())
}

fn data_version(reader: &mut Reader<'_>) -> Parsed<DataVersion> {
    let mut version = DataVersion::default();
    while let Some(key) = reader.key()? {
        match &*key {
            "counter" => version.counter = reader.int()?.unwrap_or_default(),
            "stateVersion" => version.state_version = reader.int()?.unwrap_or_default(),
            "timestamp" => version.timestamp = reader.int()?.unwrap_or_default(),
            _ => reader.skip()?,
        }
    }
    Ok(version)
}

/// Parses a topic table. Returns the topics outside known blocks, the table's blocks, and the skipped topics.
fn topics(
    reader: &mut Reader<'_>,
    known: Option<&Blocks>,
    max: usize,
) -> Parsed<(Vec<TopicConfig>, (Blocks, SkippedTopics))> {
    let mut topics = Vec::new();
    let mut walk = BlockWalk::new(known);
    let mut shapes = Shapes::default();
    if !enter_or_null(reader)? {
        return Ok((topics, walk.end()));
    }
    while reader.entry()? {
        if walk.topics() >= max {
            return Err(excess::TOPICS);
        }
        let text = reader.rest();
        if let Some(bytes) = walk.skip(text) {
            reader.advance(bytes);
            continue;
        }
        let before = reader.clone();
        reader.name()?;
        let config = topic(reader, &mut shapes)?;
        let bytes = text.len() - reader.rest().len();
        if let Some(bytes) = walk.read(&config.topic, text, bytes) {
            *reader = before;
            reader.advance(bytes);
            continue;
        }
        topics.push(config);
    }
    if walk.topics() > max {
        return Err(excess::TOPICS);
    }
    Ok((topics, walk.end()))
}

fn topic<'a>(reader: &mut Reader<'a>, shapes: &mut Shapes<'a>) -> Parsed<TopicConfig> {
    if let Some(config) = shapes.read(reader) {
        return Ok(config);
    }
    let (topic, shape) =
        queue_config(reader, "topicName", DEFAULT_QUEUES)?.ok_or("a topic has no topicName")?;
    let queues = shape.queues;
    shapes.add(shape);
    Ok(TopicConfig { topic, queues })
}

/// Parses the queue configuration of a topic or broker, along with the name in the `name_key` field. Returns
/// `None` if there is no name.
fn queue_config<'a>(
    reader: &mut Reader<'a>,
    name_key: &str,
    defaults: QueueConfig,
) -> Parsed<Option<(Name, Shape<'a>)>> {
    let start = reader.clone();
    enter(reader)?;
    let mut name = None;
    let mut config = defaults;
    while let Some(key) = reader.key()? {
        match &*key {
            "readQueueNums" => config.read = reader.int()?.unwrap_or(defaults.read),
            "writeQueueNums" => config.write = reader.int()?.unwrap_or(defaults.write),
            "perm" => config.perm = reader.int()?.unwrap_or(defaults.perm),
            "topicSysFlag" => config.sys_flag = reader.int()?.unwrap_or(defaults.sys_flag),
            key if key == name_key => {
                let before = reader.read_since(&start);
                name = reader.text()?.map(|text| (before, Name::new(text), reader.clone()));
            }
            _ => reader.skip()?,
        }
    }
    Ok(name
        .map(|(before, name, end)| (name, Shape { before, after: reader.read_since(&end), queues: config })))
}

fn static_infos(reader: &mut Reader<'_>, max: usize) -> Parsed<Vec<(Name, StaticTopicInfo)>> {
    let mut infos = Vec::new();
    if !enter_or_null(reader)? {
        return Ok(infos);
    }
    while let Some(topic) = reader.key()? {
        if infos.len() == max {
            return Err(excess::STATIC_TOPICS);
        }
        if let Some(info) = static_info(reader)? {
            infos.push((Name::new(topic), info));
        }
    }
    Ok(infos)
}

fn static_info(reader: &mut Reader<'_>) -> Parsed<Option<StaticTopicInfo>> {
    if !enter_or_null(reader)? {
        return Ok(None);
    }
    let mut info = StaticTopicInfo {
        topic: None,
        broker: None,
        total_queues: 0,
        epoch: 0,
        scope: Some(Name::new("__global__")),
        dirty: false,
        current_ids: Some(BTreeMap::new()),
    };
    let name = |reader: &mut Reader<'_>| reader.text().map(|text| text.as_deref().map(Name::new));
    while let Some(key) = reader.key()? {
        match &*key {
            "topic" => info.topic = name(reader)?,
            "bname" => info.broker = name(reader)?,
            "scope" => info.scope = name(reader)?,
            "totalQueues" => info.total_queues = reader.int()?.unwrap_or_default(),
            "epoch" => info.epoch = reader.int()?.unwrap_or_default(),
            "dirty" => info.dirty = reader.boolean()?.unwrap_or_default(),
            "currIdMap" => info.current_ids = queue_ids(reader)?,
            _ => reader.skip()?,
        }
    }
    Ok(Some(info))
}

fn queue_ids(reader: &mut Reader<'_>) -> Parsed<Option<BTreeMap<i32, i32>>> {
    if !enter_or_null(reader)? {
        return Ok(None);
    }
    let mut ids = BTreeMap::new();
    while let Some(logical) = reader.key()? {
        let logical = logical.parse().map_err(|_| "a queue id is not a number")?;
        ids.insert(logical, reader.int()?.ok_or("a queue id is null")?);
        if ids.len() > STATIC_QUEUES_MAX {
            return Err("a static topic with more than 32768 queues");
        }
    }
    Ok(Some(ids))
}

fn filter_servers(reader: &mut Reader<'_>) -> Parsed<Option<Vec<Name>>> {
    match reader.value()? {
        Event::Null => return Ok(None),
        Event::Array => {}
        _ => return Err("filterServerList is not an array"),
    }
    let mut servers = Vec::new();
    while reader.element()? {
        if servers.len() == FILTER_SERVERS_MAX {
            return Err(excess::FILTER_SERVERS);
        }
        servers.push(Name::new(reader.text()?.ok_or("a filter server is null")?));
    }
    Ok(Some(servers))
}

/// Decodes the body as UTF-8, replacing invalid bytes.
fn lossy(body: &[u8]) -> Cow<'_, str> {
    // Validation is ten times as fast as lossy conversion, and nearly all bodies are valid.
    std::str::from_utf8(body).map_or_else(|_| String::from_utf8_lossy(body), Cow::Borrowed)
}

/// Consumes the opening brace of an object.
fn enter(reader: &mut Reader<'_>) -> Parsed<()> {
    if reader.value()? == Event::Object { Ok(()) } else { Err("expected an object") }
}

/// Like [`enter`], but returns `false` for null.
fn enter_or_null(reader: &mut Reader<'_>) -> Parsed<bool> {
    match reader.value()? {
        Event::Object => Ok(true),
        Event::Null => Ok(false),
        _ => Err("expected an object"),
    }
}
