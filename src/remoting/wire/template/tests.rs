use super::*;
use crate::remoting::wire::{Decoder, RemotingCommand};
use bytes::BytesMut;
use proptest::prelude::*;

/// Lookups as the Java and Go clients write them, with `@` for the topic and `#` for the opaque.
pub(crate) const HEADERS: [&str; 2] = [
    r#"{"code":105,"extFields":{"topic":@},"flag":0,"language":"JAVA","opaque":#,"version":475}"#,
    r#"{"code":105,"language":"GO","version":317,"opaque":#,"flag":0,"remark":"","extFields":{"topic":@}}"#,
];

pub(crate) fn frame(header: &str, topic: &[u8], opaque: &str) -> Vec<u8> {
    let parts: Vec<_> = header.split('@').map(|part| part.replace('#', opaque).into_bytes()).collect();
    let header = parts.join(topic);
    let length = u32::try_from(header.len()).unwrap();
    [&(4 + length).to_be_bytes()[..], &length.to_be_bytes(), &header].concat()
}

fn template(header: &str) -> Option<Template> {
    Template::of(&frame(header, b"\"first\"", "7"), "topic")
}

pub(crate) fn decoded(frame: &[u8]) -> Option<RemotingCommand> {
    Decoder::for_client().next(&mut BytesMut::from(frame)).ok().flatten()
}

#[test]
fn any_plain_topic_and_any_opaque_fill_the_holes() {
    for header in HEADERS {
        let template = template(header).unwrap();
        for (value, opaque) in [("", 0), ("%RETRY%group", i32::MAX), ("主题", i32::MIN)] {
            let frame = frame(header, format!("\"{value}\"").as_bytes(), &opaque.to_string());
            assert_eq!(template.read(&frame), Some(Filled { opaque, value }));
        }
    }
}

#[test]
fn frame_that_differs_outside_the_holes_does_not_match() {
    let header = HEADERS[0];
    let template = template(header).unwrap();
    let like = |header: &str| frame(header, b"\"t\"", "8");
    let with_body = [like(header), b"}".to_vec()].concat();
    let mut binary = like(header);
    binary[4] = Serialization::RocketMq.byte();
    for other in [
        like(&header.replace("105", "216")),
        like(&header.replace("\"flag\":0", "\"flag\":2")),
        like(&header.replace("475", "400")),
        like(&format!("{header} ")),
        frame(header, br#""t","__ZONE_NAME":"z""#, "8"),
        frame(header, br#""\u0074""#, "8"),
        frame(header, b"\"\xff\"", "8"),
        frame(header, b"null", "8"),
        frame(header, b"\"t\"", "2147483648"),
        with_body,
        binary,
    ] {
        assert_eq!(template.read(&other), None, "{}", String::from_utf8_lossy(&other));
    }
}

#[test]
fn value_that_the_decoder_ignores_cannot_be_a_hole() {
    for header in [
        r#"{"code":105,"opaque":#,"extFields":{"topic":@,"topic":"first"}}"#,
        r#"{"code":105,"opaque":#,"extFields":{"topic":@,"\u0074opic":"a"}}"#,
        r#"{"code":105,"opaque":#,"opaque":1,"extFields":{"topic":@}}"#,
        r#"{"code":105,"opaque":#,extFields:{topic:'a'},"remark":'"topic":"',extFields:{topic:'b'},x:'"'}"#,
        r#"{"code":105,"opaque":#,"opaque":7,"extFields":{"topic":@}}"#,
        r#"{"code":105,"extFields":{"topic":@,"opaque":#},"opaque":7}"#,
        r#"{"code":105,"opaque":#,"topic":@,"extFields":{"topic":"first"}}"#,
        r#"{"code":105,"opaque":#,"remark":'"topic":@',"extFields":{topic:"first"}}"#,
    ] {
        assert!(decoded(&frame(header, b"\"first\"", "7")).is_some(), "{header}");
        assert!(template(header).is_none(), "{header}");
    }
    let long = HEADERS[1].replace("\"\"", &format!("\"{}\"", "x".repeat(HEADER_BYTES_MAX)));
    assert!(template(&long).is_none());
}

proptest! {
    #[test]
    fn template_agrees_with_the_decoder(
        header in prop::sample::select(&HEADERS[..]),
        topic in r#""[a\\"':,} \x00\x7fé]{0,4}""#,
        opaque in "-?[0-9]{0,11}[ ,.e]?",
    ) {
        let frame = frame(header, topic.as_bytes(), &opaque);
        if let Some(Filled { opaque, value }) = template(header).unwrap().read(&frame) {
            let command = decoded(&frame).unwrap();
            prop_assert_eq!((command.code, command.opaque, command.field("topic")), (105, opaque, Some(value)));
        }
    }
}
