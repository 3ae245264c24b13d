use super::*;
use crate::remoting::protocol::Request;
use crate::remoting::protocol::registration::parse_registration;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::result::SYSTEM_ERROR;

/// Builds a request with the given string in one length-limited field.
type BuildRequest = fn(&str) -> RemotingCommand;

fn put(namespace: &str, key: &str, value: &str) -> RemotingCommand {
    RemotingCommand::request(100, 1).with("namespace", namespace).with("key", key).with("value", value)
}

fn register(field: &str, text: &str, body: &str) -> RemotingCommand {
    let fields = [("clusterName", "c"), ("brokerName", "b"), ("brokerAddr", "a:1"), ("brokerId", "0")];
    let command = fields
        .iter()
        .filter(|(key, _)| *key != field)
        .fold(RemotingCommand::request(103, 1), |command, (key, value)| command.with(key, value));
    let command = if field.is_empty() { command } else { command.with(field, text) };
    command.with_body(body.as_bytes().to_vec())
}

fn with_body(body: &str) -> RemotingCommand {
    register("", "", body)
}

fn with_static_info(topic: &str, fields: &str) -> RemotingCommand {
    let map = format!("\"topicQueueMappingInfoMap\":{{\"{topic}\":{{{fields}}}}}");
    with_body(&format!("{{\"topicConfigSerializeWrapper\":{{\"topicConfigTable\":{{}},{map}}}}}"))
}

const LIMITED_FIELDS: [(&str, usize, BuildRequest); 16] = [
    ("namespace", KV_NAME_BYTES_MAX, |text| put(text, "k", "v")),
    ("key", KV_NAME_BYTES_MAX, |text| put("n", text, "v")),
    ("value", KV_VALUE_BYTES_MAX, |text| put("n", "k", text)),
    ("topic", TOPIC_BYTES_MAX, |text| RemotingCommand::request(217, 1).with("topic", text)),
    ("brokerName", NAME_BYTES_MAX, |text| {
        let body = format!("{{\"queueDatas\":[{{\"brokerName\":\"{text}\"}}]}}");
        RemotingCommand::request(217, 1).with("topic", "t").with_body(body.into_bytes())
    }),
    ("the settings", SETTINGS_TEXT_BYTES_MAX, |text| {
        RemotingCommand::request(318, 1).with_body(text.as_bytes().to_vec())
    }),
    ("brokerName", NAME_BYTES_MAX, |text| register("brokerName", text, "")),
    ("haServerAddr", NAME_BYTES_MAX, |text| register("haServerAddr", text, "")),
    ("zone", NAME_BYTES_MAX, |text| register("__ZONE_NAME", text, "")),
    ("filter server", NAME_BYTES_MAX, |text| {
        with_body(&format!("{{\"filterServerList\":[\"f\",\"{text}\"]}}"))
    }),
    ("topic", TOPIC_BYTES_MAX, |text| {
        let table = format!("\"topicConfigTable\":{{\"t\":{{\"topicName\":\"{text}\"}}}}");
        with_body(&format!("{{\"topicConfigSerializeWrapper\":{{{table}}}}}"))
    }),
    ("static topic", TOPIC_BYTES_MAX, |text| with_static_info(text, "")),
    ("topic of a static topic", TOPIC_BYTES_MAX, |text| {
        with_static_info("t", &format!("\"topic\":\"{text}\""))
    }),
    ("bname of a static topic", NAME_BYTES_MAX, |text| {
        with_static_info("t", &format!("\"bname\":\"{text}\""))
    }),
    ("scope of a static topic", NAME_BYTES_MAX, |text| {
        with_static_info("t", &format!("\"scope\":\"{text}\""))
    }),
    // Light message queues have the longest names that any tool generates.
    ("topic", TOPIC_BYTES_MAX, |text| {
        RemotingCommand::request(217, 1).with("topic", &format!("%LMQ%{}", text.get(5..).unwrap_or_default()))
    }),
];

fn parse(command: &RemotingCommand) -> Result<(), Reply> {
    if command.code == 103 {
        parse_registration(command).map(drop)
    } else {
        Request::parse(command).map(drop)
    }
}

#[test]
fn names_are_accepted_at_the_limit_and_rejected_above_it() {
    for (index, (what, bytes_max, build)) in LIMITED_FIELDS.into_iter().enumerate() {
        assert_eq!(parse(&build(&"n".repeat(bytes_max))), Ok(()), "{index}: {what}");
        let rejected = parse(&build(&"n".repeat(bytes_max + 1))).unwrap_err();
        let remark = rejected.remark.unwrap();
        assert_eq!(rejected.code, SYSTEM_ERROR, "{index}: {what}");
        assert!(remark.starts_with(what), "{index}: {what}: {remark}");
        let lengths = format!("have {} bytes; the limit is {bytes_max}", bytes_max + 1);
        assert!(remark.replace(" has ", " have ").ends_with(&lengths), "{index}: {what}: {remark}");
        assert!(remark.len() < 200, "the remark must not echo the whole name");
    }
}

#[test]
fn oversized_names_can_still_be_read_and_removed() {
    let long = "n".repeat(1 << 20);
    for code in [101, 102, 104, 105, 205, 216, 219, 224, 327] {
        let fields = ["namespace", "key", "topic", "brokerName", "brokerAddr", "clusterName", "cluster"];
        let command = fields.iter().fold(RemotingCommand::request(code, 1), |c, field| c.with(field, &long));
        assert_eq!(parse(&command), Ok(()), "{code}");
    }
    for key in ["", "\0", "a\0b"] {
        let delete = RemotingCommand::request(102, 1).with("namespace", "n").with("key", key);
        assert_eq!(parse(&delete), Ok(()), "{key:?}");
    }
}

#[test]
fn empty_or_nul_kv_names_are_rejected() {
    for (namespace, key, what) in [
        ("n", "", "key"),
        ("", "k", "namespace"),
        ("n", "\0", "key"),
        ("n", "a\0b", "key"),
        ("\0", "k", "namespace"),
    ] {
        let expected = Reply::error(format!("{what} is empty or has a NUL character"));
        assert_eq!(parse(&put(namespace, key, "v")), Err(expected), "{namespace:?} {key:?}");
    }
    assert_eq!(parse(&put("n", "键 \n", "")), Ok(()));
}
