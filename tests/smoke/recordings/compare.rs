//! Compares a response with its recording.

use super::frame::Decoded;
use std::collections::BTreeMap;
use std::fmt::Debug;

/// Settings for Java's Netty server and thread pools, which another implementation may omit.
const NETTY_SETTINGS: [&str; 21] = [
    "clientRequestThreadPoolNums",
    "defaultThreadPoolNums",
    "serverAsyncSemaphoreValue",
    "serverCallbackExecutorThreads",
    "serverNettyWorkerGroupEnable",
    "serverOnewaySemaphoreValue",
    "serverPooledByteBufAllocatorEnable",
    "serverSelectorThreads",
    "serverSocketBacklog",
    "serverSocketRcvBufSize",
    "serverSocketSndBufSize",
    "serverWorkerThreads",
    "unRegisterBrokerQueueCapacity",
    "useEpollNativeSelector",
    "writeBufferHighWaterMark",
    "writeBufferLowWaterMark",
    "clientRequestThreadPoolQueueCapacity",
    "defaultThreadPoolQueueCapacity",
    "clusterTest",
    "productEnvName",
    "rocketmqHome",
];

/// Objects whose key order in Java depends on a hash map.
const UNORDERED_OBJECTS: [&str; 8] = [
    "brokerAddrs",
    "filterServerTable",
    "topicQueueMappingByBroker",
    "currIdMap",
    "brokerAddrTable",
    "clusterAddrTable",
    "table",
    "replicasInfoTable",
];
/// Lists whose order in Java depends on a hash map or hash set. So do the lists in `clusterAddrTable`.
const UNORDERED_LISTS: [&str; 6] =
    ["brokerDatas", "queueDatas", "topicList", "syncStateSet", "inSyncReplicas", "notInSyncReplicas"];

/// Returns the differences between a recorded frame and the actual one, ignoring the `volatile` parts.
pub(super) fn compare(
    recorded: &Decoded,
    actual: &Decoded,
    volatile: &[String],
    properties: bool,
) -> Vec<String> {
    let mut differences = Vec::new();
    let is_volatile = |what: &str| volatile.iter().any(|ignored| ignored == what);
    let mut field = |name: &str, recorded: &dyn Debug, actual: &dyn Debug| {
        let recorded = format!("{recorded:?}");
        let actual = format!("{actual:?}");
        if !is_volatile(name) && recorded != actual {
            differences.push(format!("{name}: expected {recorded}, got {actual}"));
        }
    };
    field("code", &recorded.code, &actual.code);
    field("flag", &recorded.flag, &actual.flag);
    field("language", &recorded.language, &actual.language);
    field("serialize", &recorded.serialization, &actual.serialization);
    field("opaque", &recorded.opaque, &actual.opaque);
    let masked = |frame: &Decoded| {
        let mut ext = frame.ext.clone();
        ext.iter_mut()
            .filter(|(key, _)| is_volatile(&format!("ext:{key}")))
            .for_each(|(_, value)| value.clear());
        ext
    };
    field("extFields", &masked(recorded), &masked(actual));
    field("version is a number", &true, &actual.version.is_some());
    if is_volatile("remark") {
        field("there is a remark", &recorded.remark.is_some(), &actual.remark.is_some());
    } else {
        field("remark", &recorded.remark, &actual.remark);
    }
    // If `extFields` is volatile, so is its presence.
    if recorded.serialization == actual.serialization && !is_volatile("extFields") {
        field("header keys", &recorded.header_keys, &actual.header_keys);
    }
    if !is_volatile("body") {
        differences.extend(compare_bodies(&recorded.body, &actual.body, volatile, properties));
    }
    differences
}

fn compare_bodies(recorded: &[u8], actual: &[u8], volatile: &[String], properties: bool) -> Vec<String> {
    if properties {
        return compare_properties(
            &String::from_utf8_lossy(recorded),
            &String::from_utf8_lossy(actual),
            volatile,
        );
    }
    let recorded = canonical(recorded);
    let actual = canonical(actual);
    if recorded == actual {
        return Vec::new();
    }
    vec![format!("body:\n      expected {recorded}\n      got      {actual}")]
}

/// Every recorded setting must be present with its value, and keys must be sorted. Extra settings are
/// allowed.
fn compare_properties(recorded: &str, actual: &str, volatile: &[String]) -> Vec<String> {
    let entries = |text: &str| -> Vec<(String, String)> {
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect()
    };
    let is_volatile = |key: &str| {
        key == "bindAddress" || volatile.iter().any(|ignored| ignored.strip_prefix("config:") == Some(key))
    };
    let actual = entries(actual);
    let mut differences = Vec::new();
    if !actual.is_sorted_by(|a, b| a.0 < b.0) {
        differences.push("settings are not sorted".to_owned());
    }
    let actual: BTreeMap<_, _> = actual.into_iter().collect();
    for (key, value) in entries(recorded) {
        match actual.get(&key) {
            None if NETTY_SETTINGS.contains(&&*key) => {}
            None => differences.push(format!("setting {key} is missing")),
            Some(own) if *own != value && !is_volatile(&key) => {
                differences.push(format!("setting {key}: expected {value:?}, got {own:?}"));
            }
            Some(_) => {}
        }
    }
    differences
}

/// Sorts everything in a body whose order Java leaves undefined. Tokens are kept verbatim: `{0:` differs from
/// `{"0":`.
fn canonical(body: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(body) else { return format!("{body:02x?}") };
    if text.starts_with(['{', '[']) {
        let mut parser = Parser { rest: text };
        if let Some(node) = parser.value().filter(|_| parser.rest.trim().is_empty()) {
            return node.canonical("", "");
        }
    }
    text.to_owned()
}

/// JSON with raw tokens, unquoted keys included.
enum Node<'a> {
    Object(Vec<(&'a str, Node<'a>)>),
    List(Vec<Node<'a>>),
    Token(&'a str),
}

impl Node<'_> {
    fn canonical(&self, name: &str, parent: &str) -> String {
        match self {
            Self::Token(token) => (*token).to_owned(),
            Self::Object(fields) => {
                let write = |(key, value): &(&str, Node<'_>)| {
                    format!("{key}:{}", value.canonical(key.trim_matches('"'), name))
                };
                let mut parts: Vec<String> = fields.iter().map(write).collect();
                if UNORDERED_OBJECTS.contains(&name) {
                    parts.sort();
                }
                format!("{{{}}}", parts.join(","))
            }
            Self::List(items) => {
                let mut parts: Vec<String> = items.iter().map(|item| item.canonical("", name)).collect();
                if UNORDERED_LISTS.contains(&name) || parent == "clusterAddrTable" {
                    parts.sort();
                }
                format!("[{}]", parts.join(","))
            }
        }
    }
}

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn value(&mut self) -> Option<Node<'a>> {
        if self.take("{") {
            let mut fields = Vec::new();
            while !self.take("}") {
                if !fields.is_empty() && !self.take(",") {
                    return None;
                }
                let key = self.token()?;
                if !self.take(":") {
                    return None;
                }
                fields.push((key, self.value()?));
            }
            return Some(Node::Object(fields));
        }
        if self.take("[") {
            let mut items = Vec::new();
            while !self.take("]") {
                if !items.is_empty() && !self.take(",") {
                    return None;
                }
                items.push(self.value()?);
            }
            return Some(Node::List(items));
        }
        self.token().map(Node::Token)
    }

    fn take(&mut self, what: &str) -> bool {
        self.rest = self.rest.trim_start();
        let rest = self.rest.strip_prefix(what);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn token(&mut self) -> Option<&'a str> {
        self.rest = self.rest.trim_start();
        let end = if let Some(text) = self.rest.strip_prefix('"') {
            let mut escaped = false;
            let quote = text.find(|c| {
                let ends = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                ends
            });
            quote? + 2
        } else {
            self.rest.find(|c: char| c.is_whitespace() || "{}[]:,\"".contains(c)).unwrap_or(self.rest.len())
        };
        let (token, rest) = self.rest.split_at(end);
        self.rest = rest;
        (!token.is_empty()).then_some(token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(body: &str) -> Decoded {
        Decoded {
            code: 0,
            flag: 1,
            opaque: 7,
            version: Some(479),
            language: "JAVA".to_owned(),
            serialization: "JSON",
            ext: BTreeMap::new(),
            remark: None,
            header_keys: vec!["code".to_owned(), "flag".to_owned()],
            body: body.as_bytes().to_vec(),
        }
    }

    fn same(recorded: &str, actual: &str) -> bool {
        compare(&answer(recorded), &answer(actual), &[], false).is_empty()
    }

    #[test]
    fn hash_order_is_ignored_but_field_order_is_not() {
        assert!(same(r#"{"topicList":["a","b"]}"#, r#"{"topicList":["b","a"]}"#));
        assert!(same(r#"{"brokerAddrs":{0:"x",1:"y"}}"#, r#"{"brokerAddrs":{1:"y",0:"x"}}"#));
        assert!(same(r#"{"clusterAddrTable":{"c":["a","b"]}}"#, r#"{"clusterAddrTable":{"c":["b","a"]}}"#));
        assert!(!same(r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#));
        assert!(!same(r#"{"list":["a","b"]}"#, r#"{"list":["b","a"]}"#));
    }

    #[test]
    fn tokens_are_compared_verbatim() {
        assert!(!same(r#"{"brokerAddrs":{0:"x"}}"#, r#"{"brokerAddrs":{"0":"x"}}"#));
        assert!(!same(r#"{"a":"é"}"#, r#"{"a":"\u00E9"}"#));
        assert!(!same(r#"{"a":1}"#, r#"{"a":1"#));
        assert!(same("text", "text"));
    }

    #[test]
    fn every_field_is_compared_unless_volatile() {
        let recorded = answer("");
        let mut actual = answer("");
        actual.code = 1;
        actual.opaque = 8;
        actual.remark = Some("why".to_owned());
        assert_eq!(compare(&recorded, &actual, &[], false).len(), 3);
        let ignored = ["code".to_owned(), "opaque".to_owned()];
        assert_eq!(compare(&recorded, &actual, &ignored, false).len(), 1);
        actual.remark = None;
        assert_eq!(compare(&recorded, &actual, &ignored, false), Vec::<String>::new());
        actual.ext.insert("changed".to_owned(), "true".to_owned());
        actual.header_keys.clear();
        assert_eq!(compare(&recorded, &actual, &ignored, false).len(), 2);
    }

    #[test]
    fn volatile_remark_must_still_be_present() {
        let mut recorded = answer("");
        let mut actual = answer("");
        recorded.remark = Some("java.lang.NullPointerException".to_owned());
        let ignored = ["remark".to_owned()];
        assert_eq!(compare(&recorded, &actual, &ignored, false).len(), 1);
        actual.remark = Some("clusterName is missing".to_owned());
        assert_eq!(compare(&recorded, &actual, &ignored, false).len(), 0);
    }

    #[test]
    fn volatile_field_must_still_be_present() {
        let with = |value: &str| Decoded {
            ext: BTreeMap::from([("peers".to_owned(), value.to_owned())]),
            ..answer("")
        };
        let ignored = ["ext:peers".to_owned()];
        assert_eq!(compare(&with("a"), &with("b"), &[], false).len(), 1);
        assert_eq!(compare(&with("a"), &with("b"), &ignored, false).len(), 0);
        assert_eq!(compare(&with("a"), &answer(""), &ignored, false).len(), 1);
    }

    #[test]
    fn settings_must_be_a_sorted_superset() {
        let recorded = "a=1\nb=2\nlistenPort=9\nserverWorkerThreads=8\n";
        let with =
            |actual: &str| compare_properties(recorded, actual, &["config:listenPort".to_owned()]).len();
        assert_eq!(with("a=1\naa=5\nb=2\nlistenPort=7\n"), 0);
        assert_eq!(with("a=1\nlistenPort=7\n"), 1);
        assert_eq!(with("a=2\nb=2\nlistenPort=7\n"), 1);
        assert_eq!(with("b=2\na=1\nlistenPort=7\n"), 1);
    }
}
