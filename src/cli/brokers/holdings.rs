//! Asks a broker which messages it still has to deliver.

use crate::cli::Failure;
use crate::cli::client::Client;
use crate::remoting::protocol::body::each_entry;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::json::Reader;
use std::collections::BTreeMap;
use std::ops::Range;

const GET_ALL_TOPIC_CONFIG: i32 = 21;
const GET_BROKER_CONFIG: i32 = 26;
const GET_BROKER_RUNTIME_INFO: i32 = 28;
const GET_MAX_OFFSET: i32 = 30;
const GET_ALL_CONSUMER_OFFSET: i32 = 43;
const GET_TOPIC_STATS_INFO: i32 = 202;
const QUERY_CONSUME_QUEUE: i32 = 321;

const DELAY_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
const TRANSACTION_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
const TRANSACTION_GROUP: &str = "CID_RMQ_SYS_TRANS";
const POP_TOPIC_PREFIX: &str = "rmq_sys_REVIVE_LOG_";
const POP_GROUP: &str = "CID_RMQ_SYS_REVIVE_GROUP";
/// Java's hash codes of the tags `ack` and `bAck`.
const POP_ACK_TAGS: [i64; 2] = [96_393, 2_985_159];
const RECORDS_PER_QUERY: usize = 1000;
/// Topics that no user's consumer reads.
const INTERNAL_PREFIXES: [&str; 5] =
    ["rmq_sys_", "RMQ_SYS_", DELAY_TOPIC, "OFFSET_MOVED_EVENT", "DefaultHeartBeatSyncerTopic"];
/// With these settings, a broker keeps messages where the requests above do not show them.
const OPAQUE_STORES: [&str; 4] =
    ["timerRocksDBEnable", "transRocksDBEnable", "popConsumerKVServiceEnable", "enableLmq"];
/// The runtime info has `DELIVERED,STORED` under this key, followed by a delay level.
const DELAY_KEY: &str = "scheduleMessageOffset_";

/// The next offset to read, by queue id.
type Offsets = BTreeMap<i64, i64>;
type Parsed<T> = Result<T, &'static str>;

#[derive(Debug)]
pub(super) struct Holdings {
    /// Changes when the broker receives a message, but not when it delivers one that was due.
    pub(super) arrivals: i64,
    /// What keeps the broker from stopping.
    pub(super) remaining: Vec<String>,
}

pub(super) struct Broker(pub(super) Client);

impl Broker {
    /// With `is_retiring`, also reports the messages that would survive a restart.
    pub(super) async fn holdings(&mut self, is_retiring: bool) -> Result<Holdings, Failure> {
        let mut consumers = BTreeMap::<String, BTreeMap<String, Offsets>>::new();
        for (key, offsets) in self.table(GET_ALL_CONSUMER_OFFSET, "offsetTable", offsets).await? {
            let (topic, group) = key.split_once('@').ok_or_else(|| invalid("an offset has no group"))?;
            consumers.entry(topic.to_owned()).or_default().insert(group.to_owned(), offsets);
        }
        let offset = |topic: &str, group: &str, queue| consumers.get(topic)?.get(group)?.get(&queue).copied();
        let topics = self.table(GET_ALL_TOPIC_CONFIG, "topicConfigTable", |reader| reader.skip()).await?;
        let mut counts = Vec::new();
        // Messages move from these to the topics, so in this order none is missed.
        if is_retiring {
            let stats = self.stats().await?;
            counts.push((
                "delayed messages and retries that are not due".to_owned(),
                self.delayed(&stats).await?,
            ));
            counts.push(("timer messages".to_owned(), stats.timers()));
            let checked = offset(TRANSACTION_TOPIC, TRANSACTION_GROUP, 0).unwrap_or(0);
            counts.push((
                "transactions that may be open".to_owned(),
                self.end_of(TRANSACTION_TOPIC, 0).await?.saturating_sub(checked),
            ));
            for topic in topics.keys().filter(|topic| topic.starts_with(POP_TOPIC_PREFIX)) {
                let mut queues = self.queues(topic).await?;
                for (queue, stored) in &mut queues {
                    // The broker stores the offset of the last pop that it has settled, and never moves it past the
                    // acknowledgments that follow.
                    let next = offset(topic, POP_GROUP, *queue).map_or(0, |last| last.saturating_add(1));
                    stored.start = self.skip_acks(topic, *queue, next.max(stored.start)..stored.end).await?;
                }
                counts.push(("unsettled records of pop consumers".to_owned(), unread(&queues, |_| None)));
            }
        }
        counts.push((
            "bytes that are not indexed yet".to_owned(),
            self.stats().await?.number("dispatchBehindBytes").unwrap_or(0),
        ));
        for topic in
            topics.keys().filter(|topic| !INTERNAL_PREFIXES.iter().any(|prefix| topic.starts_with(prefix)))
        {
            if let Some(groups) = consumers.get(topic) {
                let queues = self.queues(topic).await?;
                for group in groups.keys() {
                    counts.push((
                        format!("messages of {topic} that {group} has not read"),
                        unread(&queues, |queue| offset(topic, group, queue)),
                    ));
                }
            } else if is_retiring {
                counts.push((
                    format!("messages of {topic} that no group has read"),
                    unread(&self.queues(topic).await?, |_| None),
                ));
            }
        }
        let remaining = counts
            .into_iter()
            .filter(|(_, count)| *count > 0)
            .map(|(what, count)| format!("{what} ({count})"));
        Ok(Holdings { arrivals: self.stats().await?.arrivals()?, remaining: remaining.collect() })
    }

    /// Counts the messages of all delay levels. Fails if the broker's settings hide messages of any kind.
    async fn delayed(&mut self, stats: &Stats) -> Result<i64, Failure> {
        let request = self.0.request(GET_BROKER_CONFIG);
        let settings = BTreeMap::from_iter(self.0.fetch_settings(&request).await?);
        if let Some(key) =
            OPAQUE_STORES.iter().find(|key| settings.get(**key).is_some_and(|value| value == "true"))
        {
            return Err(Failure::refused(format!(
                "with {key}=true, the broker does not show all of its messages; omit --retire, and check them yourself"
            )));
        }
        let levels =
            settings.get("messageDelayLevel").ok_or_else(|| invalid("messageDelayLevel is missing"))?;
        let mut delayed = 0i64;
        for queue in 0..levels.split_whitespace().count() {
            // A level is missing until the broker has delivered from it.
            let delivered = stats.number(&format!("{DELAY_KEY}{}", queue + 1)).unwrap_or(0);
            delayed = delayed
                .saturating_add(self.end_of(DELAY_TOPIC, queue).await?.saturating_sub(delivered).max(0));
        }
        Ok(delayed)
    }

    /// Returns the offset of the first record in `range` that is not an acknowledgment of a pop.
    async fn skip_acks(&mut self, topic: &str, queue: i64, mut range: Range<i64>) -> Result<i64, Failure> {
        while !range.is_empty() {
            let request = (self.0.request(QUERY_CONSUME_QUEUE).with("topic", topic))
                .with("queueId", &queue.to_string())
                .with("index", &range.start.to_string())
                .with("count", &RECORDS_PER_QUERY.to_string());
            let body = self.body(&request).await?;
            let tags = body.split(r#""tagsCode":"#).skip(1).map_while(leading_number);
            match tags.take_while(|tag| POP_ACK_TAGS.contains(tag)).count() {
                0 => break,
                acks => range.start = range.start.saturating_add(acks as i64),
            }
        }
        Ok(range.start)
    }

    async fn stats(&mut self) -> Result<Stats, Failure> {
        let text = |reader: &mut Reader<'_>| Ok(reader.text()?.unwrap_or_default().into_owned());
        self.table(GET_BROKER_RUNTIME_INFO, "table", text).await.map(Stats)
    }

    async fn end_of(&mut self, topic: &str, queue: usize) -> Result<i64, Failure> {
        let request = self.0.request(GET_MAX_OFFSET).with("topic", topic).with("queueId", &queue.to_string());
        let offset = self.0.must(&request).await?.field("offset").and_then(|offset| offset.parse().ok());
        offset.ok_or_else(|| invalid("a queue has no offset"))
    }

    /// Returns the id and the stored offsets of each queue.
    async fn queues(&mut self, topic: &str) -> Result<Vec<(i64, Range<i64>)>, Failure> {
        let request = self.0.request(GET_TOPIC_STATS_INFO).with("topic", topic);
        queues(&self.body(&request).await?).ok_or_else(|| invalid("the offsets of a topic are missing"))
    }

    /// Returns the map that a reply has under `name`.
    async fn table<T>(
        &mut self,
        code: i32,
        name: &str,
        value: impl Fn(&mut Reader<'_>) -> Parsed<T>,
    ) -> Result<BTreeMap<String, T>, Failure> {
        let request = self.0.request(code);
        let mut table = None;
        each_entry(&mut Reader::new(&self.body(&request).await?), |key, reader| {
            if key != name {
                return reader.skip();
            }
            let table = table.insert(BTreeMap::new());
            each_entry(reader, |key, reader| {
                value(reader).map(|value| table.extend([(key.to_owned(), value)]))
            })
        })
        .map_err(invalid)?;
        table.ok_or_else(|| invalid(&format!("{name} is missing")))
    }

    async fn body(&mut self, request: &RemotingCommand) -> Result<String, Failure> {
        Ok(String::from_utf8_lossy(&self.0.must(request).await?.body).into_owned())
    }
}

/// A broker's runtime info.
struct Stats(BTreeMap<String, String>);

impl Stats {
    fn number(&self, key: &str) -> Option<i64> {
        leading_number(self.0.get(key)?)
    }

    /// A 4.x broker has none.
    fn timers(&self) -> i64 {
        let counts = ["timerCongestNum", "timerOffsetBehind"].into_iter().filter_map(|key| self.number(key));
        counts.map(i64::saturating_abs).fold(0, i64::saturating_add)
    }

    /// A broker stores a message again when it is due.
    fn arrivals(&self) -> Result<i64, Failure> {
        let stored =
            self.number("putMessageTimesTotal").ok_or_else(|| invalid("putMessageTimesTotal is missing"))?;
        let delivered =
            self.0.keys().filter(|key| key.starts_with(DELAY_KEY)).filter_map(|key| self.number(key));
        Ok(delivered.fold(stored.wrapping_add(self.timers()), i64::wrapping_sub))
    }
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
fn queues(body: &str) -> Option<Vec<(i64, Range<i64>)>> {
    let (_, table) = body.split_once(r#""offsetTable":"#)?;
    let queue = |text: &str| {
        let number = |key| leading_number(text.split_once(key)?.1);
        Some((leading_number(text)?, number(r#""minOffset":"#)?..number(r#""maxOffset":"#)?))
    };
    let queues: Vec<_> = table.split(r#""queueId":"#).skip(1).map(queue).collect::<Option<_>>()?;
    (!queues.is_empty() || table.starts_with("{}")).then_some(queues)
}

fn leading_number(text: &str) -> Option<i64> {
    text.split([',', '}']).next()?.parse().ok()
}

/// Counts the stored messages from each queue's `next` offset on.
fn unread(queues: &[(i64, Range<i64>)], next: impl Fn(i64) -> Option<i64>) -> i64 {
    let unread = queues
        .iter()
        .map(|(id, stored)| stored.end.saturating_sub(next(*id).unwrap_or(0).max(stored.start)).max(0));
    unread.fold(0, i64::saturating_add)
}

fn invalid(why: &str) -> Failure {
    Failure::refused(format!("cannot read the broker's reply: {why}; check the broker with mqadmin"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_messages_count_as_arrivals() {
        let arrivals = |stored: &str, delay_level: &str, timers: &str| {
            let stats = [
                ("putMessageTimesTotal", stored),
                ("scheduleMessageOffset_3", delay_level),
                ("timerCongestNum", timers),
            ];
            Stats(stats.map(|(key, value)| (key.to_owned(), value.to_owned())).into())
                .arrivals()
                .ok()
                .unwrap()
        };
        let before = arrivals("10", "1,5", "3");
        assert_eq!(arrivals("13", "3,5", "2"), before);
        assert!(
            ![arrivals("11", "1,5", "3"), arrivals("11", "1,6", "3"), arrivals("11", "1,5", "4")]
                .contains(&before)
        );
    }

    #[test]
    fn queues_in_an_unknown_form_are_not_taken_for_empty() {
        assert_eq!(queues(r#"{"offsetTable":{}}"#), Some(Vec::new()));
        for body in ["", r#"{"offsetTable":{"q0":{"maxOffset":1}}}"#, r#"{"offsetTable":{{"queueId":0}:{}}}"#]
        {
            assert_eq!(queues(body), None, "{body}");
        }
    }
}
