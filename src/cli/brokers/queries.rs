//! The requests that show what a broker stores, and their replies.

use crate::cli::Failure;
use crate::cli::client::Client;
use crate::client::settings_of;
use crate::limits::BROKER_REPLY_BYTES_MAX;
use crate::remoting::protocol::body::{GET_ALL_TOPIC_CONFIG, ListedTopic, each_entry, listed_topics};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result;
use crate::remoting::wire::json::Reader;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use storage::command::Name;

const GET_BROKER_CONFIG: i32 = 26;
const GET_BROKER_RUNTIME_INFO: i32 = 28;
const GET_MAX_OFFSET: i32 = 30;
const GET_MIN_OFFSET: i32 = 31;
const GET_ALL_CONSUMER_OFFSET: i32 = 43;
const GET_TOPIC_STATS_INFO: i32 = 202;
const GET_CONSUMER_CONNECTION_LIST: i32 = 203;
const QUERY_CONSUME_QUEUE: i32 = 321;
const CONSUMER_NOT_ONLINE: i32 = 206;

/// Java's hash codes of the tags `ack` and `bAck`.
const POP_ACK_TAGS: [i64; 2] = [96_393, 2_985_159];
const RECORDS_PER_QUERY: usize = 1000;

/// The next offset to read, by queue id.
pub(super) type Offsets = BTreeMap<i64, i64>;
/// The stored offsets, by queue id.
pub(super) type Queues = BTreeMap<i64, Range<i64>>;
pub(super) type Properties = BTreeMap<String, String>;
pub(super) type Asked<T> = Result<T, NoAnswer>;
type Parsed<T> = Result<T, &'static str>;

/// Why a broker has not told what it holds.
#[derive(Debug)]
pub(super) enum NoAnswer {
    Passing(String),
    /// Asking again would not help.
    Lasting(String),
}

impl From<Failure> for NoAnswer {
    fn from(failure: Failure) -> Self {
        Self::Passing(failure.message)
    }
}

pub(super) struct Broker(Client);

impl Broker {
    pub(super) async fn connect(address: &str, timeout: Duration) -> Asked<Self> {
        Ok(Self(Client::connect(address, timeout).await?.with_replies_up_to(BROKER_REPLY_BYTES_MAX)))
    }

    pub(super) async fn settings(&mut self) -> Asked<Properties> {
        Ok(settings_of(&self.must(request(GET_BROKER_CONFIG)).await?).into_iter().collect())
    }

    pub(super) async fn runtime_info(&mut self) -> Asked<Properties> {
        let text = |reader: &mut Reader<'_>| Ok(reader.text()?.unwrap_or_default().into_owned());
        table(&self.body(request(GET_BROKER_RUNTIME_INFO)).await?, "table", text)
    }

    /// Returns the offsets by topic and group.
    pub(super) async fn consumers(&mut self) -> Asked<BTreeMap<String, BTreeMap<String, Offsets>>> {
        let mut consumers = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (key, offsets) in
            table(&self.body(request(GET_ALL_CONSUMER_OFFSET)).await?, "offsetTable", offsets)?
        {
            let (topic, group) = key.split_once('@').ok_or_else(|| invalid("an offset has no group"))?;
            consumers.entry(topic.to_owned()).or_default().insert(group.to_owned(), offsets);
        }
        Ok(consumers)
    }

    pub(super) async fn topics(&mut self) -> Asked<BTreeMap<Name, ListedTopic>> {
        listed_topics(&self.must(request(GET_ALL_TOPIC_CONFIG)).await?.body).map_err(invalid)
    }

    /// Returns whether a connected consumer of the group reads the topic.
    pub(super) async fn is_subscribed(&mut self, group: &str, topic: &str) -> Asked<bool> {
        let reply = self.call(request(GET_CONSUMER_CONNECTION_LIST).with("consumerGroup", group)).await?;
        if reply.code == CONSUMER_NOT_ONLINE {
            return Ok(false);
        }
        let body = self.success(reply)?.body;
        Ok(table(&String::from_utf8_lossy(&body), "subscriptionTable", |reader| reader.skip())?
            .contains_key(topic))
    }

    /// Before 5.3.0, these are only the writable queues.
    pub(super) async fn listed_queues(&mut self, topic: &str) -> Asked<Queues> {
        let body = self.body(request(GET_TOPIC_STATS_INFO).with("topic", topic)).await?;
        queues(&body).ok_or_else(|| invalid("the offsets of a topic are missing"))
    }

    /// Returns the stored offsets of any queue, whether or not its topic has it now.
    pub(super) async fn stored(&mut self, topic: &str, queue: i64) -> Asked<Range<i64>> {
        let end = self.offset(GET_MAX_OFFSET, topic, queue).await?;
        Ok(if end > 0 { self.offset(GET_MIN_OFFSET, topic, queue).await?..end } else { 0..0 })
    }

    /// Returns the offset of the first record in `range` that is not an acknowledgment of a pop.
    pub(super) async fn skip_acks(&mut self, topic: &str, queue: i64, mut range: Range<i64>) -> Asked<i64> {
        while !range.is_empty() {
            let request = (request(QUERY_CONSUME_QUEUE).with("topic", topic))
                .with("queueId", &queue.to_string())
                .with("index", &range.start.to_string())
                .with("count", &RECORDS_PER_QUERY.to_string());
            let body = self.body(request).await?;
            let tags = body.split(r#""tagsCode":"#).skip(1).map_while(leading_number);
            match tags.take_while(|tag| POP_ACK_TAGS.contains(tag)).count() {
                0 => break,
                acks => range.start = range.start.saturating_add(acks as i64),
            }
        }
        Ok(range.start)
    }

    async fn offset(&mut self, code: i32, topic: &str, queue: i64) -> Asked<i64> {
        let reply = self.must(request(code).with("topic", topic).with("queueId", &queue.to_string())).await?;
        reply
            .field("offset")
            .and_then(|offset| offset.parse().ok())
            .ok_or_else(|| invalid("a queue has no offset"))
    }

    async fn body(&mut self, request: RemotingCommand) -> Asked<String> {
        Ok(String::from_utf8_lossy(&self.must(request).await?.body).into_owned())
    }

    async fn must(&mut self, request: RemotingCommand) -> Asked<RemotingCommand> {
        let reply = self.call(request).await?;
        self.success(reply)
    }

    async fn call(&mut self, request: RemotingCommand) -> Asked<RemotingCommand> {
        let request = self.0.numbered(request);
        Ok(self.0.call(&request).await?)
    }

    /// Most errors pass: the broker is busy or starting, or a topic was just deleted.
    fn success(&self, reply: RemotingCommand) -> Asked<RemotingCommand> {
        // ACL 1.0 refuses with the code of any other error.
        let is_lasting = matches!(reply.code, result::NO_PERMISSION | result::REQUEST_CODE_NOT_SUPPORTED)
            || reply.remark.as_ref().is_some_and(|remark| remark.contains("AclException"));
        let kind = if is_lasting { NoAnswer::Lasting } else { NoAnswer::Passing };
        self.0.success(reply).map_err(|failure| kind(failure.message))
    }
}

fn request(code: i32) -> RemotingCommand {
    RemotingCommand::request(code, 0)
}

/// Returns the map that a reply has under `name`.
fn table<T>(
    body: &str,
    name: &str,
    value: impl Fn(&mut Reader<'_>) -> Parsed<T>,
) -> Asked<BTreeMap<String, T>> {
    let mut table = None;
    each_entry(&mut Reader::new(body), |key, reader| {
        if key != name {
            return reader.skip();
        }
        let table = table.insert(BTreeMap::new());
        each_entry(reader, |key, reader| value(reader).map(|value| table.extend([(key.to_owned(), value)])))
    })
    .map_err(invalid)?;
    table.ok_or_else(|| invalid(&format!("{name} is missing")))
}

fn offsets(reader: &mut Reader<'_>) -> Parsed<Offsets> {
    let mut offsets = Offsets::new();
    each_entry(reader, |queue, reader| {
        offsets.insert(queue.parse().map_err(|_| "a queue id is not a number")?, reader.int()?.unwrap_or(0));
        Ok(())
    })?;
    Ok(offsets)
}

/// The body is not JSON: the keys of its map are objects.
fn queues(body: &str) -> Option<Queues> {
    let (_, table) = body.split_once(r#""offsetTable":"#)?;
    let queue = |text: &str| {
        let number = |key| leading_number(text.split_once(key)?.1);
        Some((leading_number(text)?, number(r#""minOffset":"#)?..number(r#""maxOffset":"#)?))
    };
    let queues: Queues = table.split(r#""queueId":"#).skip(1).map(queue).collect::<Option<_>>()?;
    (!queues.is_empty() || table.starts_with("{}")).then_some(queues)
}

pub(super) fn leading_number(text: &str) -> Option<i64> {
    text.split([',', '}']).next()?.parse().ok()
}

pub(super) fn invalid(why: &str) -> NoAnswer {
    NoAnswer::Lasting(format!("cannot read the broker's reply: {why}; check the broker with mqadmin"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_in_an_unknown_form_are_not_taken_for_empty() {
        assert_eq!(queues(r#"{"offsetTable":{}}"#), Some(Queues::new()));
        for body in ["", r#"{"offsetTable":{"q0":{"maxOffset":1}}}"#, r#"{"offsetTable":{{"queueId":0}:{}}}"#]
        {
            assert_eq!(queues(body), None, "{body}");
        }
    }
}
