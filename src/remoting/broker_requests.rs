//! Encodes what a broker sends to a nameserver. It shares no code with the parser, so that a mistake in one
//! cannot hide a mistake in the other.

use super::wire::RemotingCommand;
use super::wire::codes::request;
use bytes::Bytes;
use serde_json::Value;
use storage::command::DataVersion;

/// The body of a registration. If it lists a single topic, a nameserver treats it as an update of that topic.
#[derive(Debug)]
pub struct TopicTable {
    body: Bytes,
    crc32: u32,
}

impl TopicTable {
    /// Each topic is readable and writable, with the given number of queues.
    pub fn new(version: DataVersion, topics: impl IntoIterator<Item = (impl Into<String>, u64)>) -> Self {
        let configs = topics.into_iter().map(|(name, queues)| {
            let name = Value::String(name.into());
            format!(
                r#"{name}:{{"attributes":{{}},"order":false,"perm":6,"readQueueNums":{queues},"topicFilterType":"SINGLE_TAG","topicName":{name},"topicSysFlag":0,"writeQueueNums":{queues}}}"#
            )
        });
        let table = configs.collect::<Vec<_>>().join(",");
        let DataVersion { counter, state_version, timestamp } = version;
        Self::encoded(format!(
            r#"{{"filterServerList":[],"topicConfigSerializeWrapper":{{"dataVersion":{{"counter":{counter},"stateVersion":{state_version},"timestamp":{timestamp}}},"topicConfigTable":{{{table}}},"topicQueueMappingDetailMap":{{}},"topicQueueMappingInfoMap":{{}}}}}}"#
        ))
    }

    /// Takes any body, also an invalid one.
    pub fn encoded(body: impl Into<Bytes>) -> Self {
        let body = body.into();
        Self { crc32: crc32fast::hash(&body) & 0x7fff_ffff, body }
    }

    /// The bytes on the wire.
    pub fn body(&self) -> &[u8] {
        &self.body
    }
}

/// The broker that a request is from. The requests have no `opaque` yet.
#[derive(Debug, Clone)]
pub struct BrokerHeader {
    /// `brokerClusterName`.
    pub cluster: String,
    /// `brokerName`.
    pub name: String,
    /// `HOST:PORT` for clients.
    pub address: String,
    /// 0 for the master.
    pub id: u64,
}

impl BrokerHeader {
    /// `REGISTER_BROKER`, uncompressed.
    pub fn register(&self, ha_address: &str, topics: &TopicTable) -> RemotingCommand {
        self.identified(request::REGISTER_BROKER)
            .with("haServerAddr", ha_address)
            .with("compressed", "false")
            .with("bodyCrc32", &topics.crc32.to_string())
            .with_body(topics.body.clone())
    }

    /// `UNREGISTER_BROKER`.
    pub fn unregister(&self) -> RemotingCommand {
        self.identified(request::UNREGISTER_BROKER)
    }

    /// Creates a heartbeat for the nameserver. It leaves out the broker id, which marks those for the controller.
    pub fn heartbeat(&self) -> RemotingCommand {
        self.named(request::BROKER_HEARTBEAT).oneway()
    }

    fn identified(&self, code: i32) -> RemotingCommand {
        self.named(code).with("brokerId", &self.id.to_string())
    }

    fn named(&self, code: i32) -> RemotingCommand {
        RemotingCommand::request(code, 0)
            .with("clusterName", &self.cluster)
            .with("brokerName", &self.name)
            .with("brokerAddr", &self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Map, from_str};

    /// The header and the body of the first request with this code that a Java broker sent.
    fn recorded(code: i32) -> (Value, String) {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/recordings/captures");
        let files = ["json", "broker_variants"]
            .map(|name| std::fs::read_to_string(format!("{path}/{name}.jsonl")).unwrap());
        let found = files.concat().lines().find_map(|line| {
            let frame = from_str::<Value>(line).unwrap()["frame"].take();
            let header: Value = from_str(frame["json"].as_str()?).unwrap();
            (header["code"] == code).then(|| (header, frame["body"].as_str().unwrap_or_default().to_owned()))
        });
        found.unwrap()
    }

    #[test]
    fn headers_are_javas() {
        for code in [request::REGISTER_BROKER, request::UNREGISTER_BROKER, request::BROKER_HEARTBEAT] {
            let (java, body) = recorded(code);
            let field = |key: &str| java["extFields"][key].as_str().unwrap_or_default().to_owned();
            let [cluster, name, address] = ["clusterName", "brokerName", "brokerAddr"].map(field);
            let broker = BrokerHeader { cluster, name, address, id: field("brokerId").parse().unwrap_or(0) };
            let register = broker.register(&field("haServerAddr"), &TopicTable::encoded(body));
            let register =
                register.with("heartbeatTimeoutMillis", "12000").with("enableActingMaster", "true");
            let all = [register, broker.unregister(), broker.heartbeat()];
            let ours = all.iter().find(|ours| ours.code == code).unwrap();
            let fields = ours.ext.as_ref().unwrap().iter().map(|(key, value)| (key.to_owned(), value.into()));
            assert_eq!(Value::Object(fields.collect::<Map<_, _>>()), java["extFields"]);
            assert_eq!(java["flag"], ours.flag);
        }
    }

    #[test]
    fn body_is_javas() {
        let mut java: Value = from_str(&recorded(request::REGISTER_BROKER).1).unwrap();
        let wrapper = java["topicConfigSerializeWrapper"].as_object_mut().unwrap();
        // No nameserver reads it.
        wrapper.remove("mappingDataVersion").unwrap();
        let topics = [("RMQ_SYS_TRANS_HALF_TOPIC", 1), ("BenchmarkTest", 1024)];
        let table = wrapper["topicConfigTable"].as_object_mut().unwrap();
        table.retain(|name, _| topics.iter().any(|(kept, _)| kept == name));
        let version = DataVersion { timestamp: 1_795_973_619_634, ..DataVersion::default() };
        assert_eq!(serde_json::from_slice::<Value>(&TopicTable::new(version, topics).body).unwrap(), java);
    }
}
