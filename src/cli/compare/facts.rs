//! A nameserver's answers as named items, free of the order and the JSON dialect that it writes them in.

use crate::cli::Failure;
use crate::cli::client::Client;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::remoting::wire::json::{Event, Reader};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use storage::settings::{SettingKind, Settings};

pub(super) const DEPTH_MAX: usize = 16;
const BROKER_ITEM: &str = "broker ";

/// Item → value.
pub(in crate::cli) type Facts = BTreeMap<String, String>;

/// What one request asks about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Settings,
    Brokers,
    Namespace(String),
    Topic(String),
}

impl Subject {
    pub(super) async fn facts(&self, client: &mut Client) -> Result<Facts, Failure> {
        Ok(match self {
            Self::Settings => {
                // A release that lacks a setting counts as having the default.
                let defaults =
                    Settings::default().properties().into_iter().map(|(key, value)| (key.to_string(), value));
                let all = defaults.chain(client.settings().await?);
                let effective = all.filter(|(key, _)| Settings::kind(key) == SettingKind::Replicated);
                effective.map(|(key, value)| (format!("setting {key}"), value)).collect()
            }
            Self::Brokers => {
                let command = client.request(request::GET_BROKER_CLUSTER_INFO);
                let info = ask(client, &command, "brokerAddrTable").await?;
                entries(&info["brokerAddrTable"]).map(|(_, group)| of_broker(group)).collect()
            }
            Self::Namespace(name) => {
                let command = client.request(request::GET_KVLIST_BY_NAMESPACE).with("namespace", name);
                let list = ask(client, &command, "table").await?;
                entries(&list["table"])
                    .map(|(key, value)| (format!("KV entry {key:?} in {name}"), value.to_string()))
                    .collect()
            }
            Self::Topic(name) => of_route(name, &route(client, name).await?),
        })
    }
}

/// Returns the items to compare. A route that lacks a broker's queues says nothing about that broker.
pub(super) fn comparable<'a>(subject: &Subject, answers: &'a [Facts]) -> BTreeSet<&'a String> {
    let is_everywhere = |item: &String| answers.iter().all(|facts| facts.contains_key(item));
    let items = answers.iter().flat_map(Facts::keys);
    items
        .filter(|item| *subject == Subject::Brokers || !item.starts_with(BROKER_ITEM) || is_everywhere(item))
        .collect()
}

pub(super) async fn topics(client: &mut Client) -> Result<Vec<String>, Failure> {
    let command = client.request(request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER);
    Ok(elements(&ask(client, &command, "topicList").await?["topicList"]).map(text).collect())
}

/// A broker is the same item in all routes and in the cluster info, so a missing slave is reported once.
fn of_broker(group: &Value) -> (String, String) {
    let addresses = entries(&group["brokerAddrs"]).map(|(id, address)| format!("{id}={}", text(address)));
    // RocketMQ 4 has no `enableActingMaster`.
    let rest = entries(group)
        .filter(|(key, value)| !["brokerAddrs", "brokerName"].contains(&key.as_str()) && **value != false);
    let parts: Vec<_> = addresses.chain(rest.map(assignment)).collect();
    (format!("{BROKER_ITEM}{}", text(&group["brokerName"])), parts.join(" "))
}

pub(in crate::cli) fn of_route(topic: &str, route: &Value) -> Facts {
    let mut facts = Facts::new();
    for (key, value) in entries(route) {
        match key.as_str() {
            "brokerDatas" => facts.extend(elements(value).map(of_broker)),
            "queueDatas" => facts.extend(elements(value).map(|queues| {
                let parts: Vec<_> =
                    entries(queues).filter(|(key, _)| *key != "brokerName").map(assignment).collect();
                (format!("topic {topic} on {}", text(&queues["brokerName"])), parts.join(" "))
            })),
            _ if value.is_object() && entries(value).next().is_none() => {}
            _ => facts.extend([(format!("topic {topic}, {key}"), value.to_string())]),
        }
    }
    facts
}

/// Returns null if the topic has no route.
pub(in crate::cli) async fn route(client: &mut Client, topic: &str) -> Result<Value, Failure> {
    let command = client.request(request::GET_ROUTEINFO_BY_TOPIC).with("topic", topic);
    ask(client, &command, "queueDatas").await
}

/// Returns null if the topic or namespace does not exist.
async fn ask(client: &mut Client, command: &RemotingCommand, required: &str) -> Result<Value, Failure> {
    let response = client.call(command).await?;
    if [result::TOPIC_NOT_EXIST, result::QUERY_NOT_FOUND].contains(&response.code) {
        return Ok(Value::Null);
    }
    let body = client.success(response)?.body;
    read(&body)
        .ok()
        .filter(|value| value.get(required).is_some())
        .ok_or_else(|| client.failure(format!("its answer has no valid {required}; check the address")))
}

/// Reads Java's dialect. Sorts the keys, and drops null values.
pub(in crate::cli) fn read(body: &[u8]) -> Result<Value, &'static str> {
    parse(&mut Reader::new(&String::from_utf8_lossy(body)), 0)
}

fn parse(reader: &mut Reader<'_>, depth: usize) -> Result<Value, &'static str> {
    Ok(match reader.value()? {
        _ if depth > DEPTH_MAX => return Err("nested too deeply"),
        Event::Object => {
            let mut sorted = BTreeMap::new();
            while let Some(key) = reader.key()? {
                sorted.insert(key.into_owned(), parse(reader, depth + 1)?);
            }
            sorted.into_iter().filter(|(_, value)| !value.is_null()).collect()
        }
        Event::Array => {
            let mut all = Vec::new();
            while reader.element()? {
                all.push(parse(reader, depth + 1)?);
            }
            all.into()
        }
        Event::Null => Value::Null,
        Event::Text(text) => text.into(),
        Event::Scalar(text) => text.parse().map_err(|_| "invalid value")?,
    })
}

/// Returns a field's name in today's spelling. RocketMQ corrected this one in 4.9.0.
pub(super) fn field_name(key: &str) -> &str {
    if key == "topicSynFlag" { "topicSysFlag" } else { key }
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn assignment((key, value): (&String, &Value)) -> String {
    format!("{}={}", field_name(key), text(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_dialect_and_defaults_make_no_difference() {
        let [old, new] = [
            r#"{"brokerDatas":[{"brokerAddrs":{1:"s:1",0:"m:1"},"brokerName":"a"}],"orderTopicConf":null,
                "queueDatas":[{"brokerName":"b","perm":4},{"perm":6,"brokerName":"a"}]}"#,
            r#"{"brokerDatas":[{"brokerAddrs":{"0":"m:1","1":"s:1"},"brokerName":"a","enableActingMaster":false}],
                "filterServerTable":{},"queueDatas":[{"brokerName":"a","perm":6},{"brokerName":"b","perm":4}]}"#,
        ]
        .map(|body| of_route("t", &parse(&mut Reader::new(body), 0).unwrap()));
        assert_eq!(old, new);
        assert!(old.values().eq(["0=m:1 1=s:1", "perm=6", "perm=4"]));
        assert!(parse(&mut Reader::new(&"[".repeat(100_000)), 0).is_err());
    }
}
