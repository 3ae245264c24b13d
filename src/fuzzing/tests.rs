//! Property tests that feed arbitrary bytes to every parser a client can reach. A parser must not panic,
//! allocate for a declared length that is not backed by data, or depend on where the input is split. The fuzz
//! targets explore further.

use crate::fuzzing;
use crate::remoting::wire::{self, ExtFields, Language, RemotingCommand, Serialization};
use bytes::BytesMut;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use proptest::collection::vec;
use proptest::prelude::*;
use std::io::Write;
use storage::testing::seeds;

/// Generates input from fragments that the parsers look for, mixed with random numbers and bytes.
fn text_of(fragments: &'static [&'static str]) -> impl Strategy<Value = Vec<u8>> {
    let fragment = prop_oneof![
        8 => prop::sample::select(fragments).prop_map(|fragment| fragment.as_bytes().to_vec()),
        1 => any::<i64>().prop_map(|number| number.to_string().into_bytes()),
        1 => vec(any::<u8>(), 0..4),
    ];
    vec(fragment, 0..60).prop_map(|fragments| fragments.concat())
}

const JSON_FRAGMENTS: &[&str] = &[
    "{",
    "}",
    "[",
    "]",
    ",",
    ":",
    "\"",
    "'",
    "\\",
    "\\u00",
    "\\ud83d",
    "null",
    "true",
    "1.5",
    " ",
    "\n",
    "\"code\":",
    "\"extFields\":{",
    "\"opaque\":",
    "\"remark\":\"x\"",
    "\"language\":\"GO\"",
    "\"a\":\"b\",",
    "k:1,",
];
const BODY_FRAGMENTS: &[&str] = &[
    "{",
    "}",
    "},",
    "[",
    "]",
    ",",
    ":",
    "\"",
    "null",
    "4",
    "\"6\"",
    " ",
    "\"topicConfigSerializeWrapper\":{",
    "\"topicConfigTable\":{",
    "\"t\":{\"topicName\":\"t\"},",
    "\"dataVersion\":{",
    "\"counter\":",
    "\"perm\":",
    "\"filterServerList\":[",
    "\"topicQueueMappingInfoMap\":{",
    "\"currIdMap\":{0:1}",
];
const PROPERTIES_FRAGMENTS: &[&str] =
    &["a", "b", "=", ":", " ", "\t", "\\", "\\u00", "\n", "\r", "\\\n", "#", "!", "\\ud83d\\ude00", "\u{c}"];

fn command() -> impl Strategy<Value = (RemotingCommand, bool)> {
    let field = (".{0,8}", proptest::option::weighted(0.9, ".{1,12}"));
    let fields = proptest::option::of(vec(field, 0..6));
    let numbers = (any::<i16>(), any::<i32>(), any::<i32>(), any::<i16>(), 0u8..14);
    (numbers, proptest::option::of(".{1,12}"), fields, vec(any::<u8>(), 0..40), any::<bool>()).prop_map(
        |((code, opaque, flag, version, language), remark, fields, body, json)| {
            let mut command = RemotingCommand::request(code.into(), opaque).with_body(body);
            command.flag = flag;
            command.version = version.into();
            command.language = Language(language);
            command.remark = remark;
            command.ext =
                fields.map(|fields| fields.iter().map(|(k, v)| (&**k, v.as_deref())).collect::<ExtFields>());
            (command, json)
        },
    )
}

fn encoded((command, json): &(RemotingCommand, bool)) -> BytesMut {
    let serialization = if *json { Serialization::Json } else { Serialization::RocketMq };
    let mut out = BytesMut::new();
    wire::encode(&command.head(), &command.body, serialization, &mut out);
    out
}

/// The seed corpus of the fuzz targets: valid input of each kind.
#[test]
fn seeds_pass() {
    let fields: ExtFields = [("topic", Some("t")), ("brokerId", Some("0"))].into_iter().collect();
    let mut request = RemotingCommand::request(105, 7).with_body(b"body".to_vec());
    request.ext = Some(fields);
    request.remark = Some("remark".into());
    let frames = [true, false].map(|json| encoded(&(request.clone(), json)).to_vec());
    // A frame consists of its length, the header's type and length, the header, and the body.
    let [json, binary] = frames.each_ref().map(|frame| frame[8..frame.len() - 4].to_vec());
    let body = br#"{"filterServerList":["f"],"topicConfigSerializeWrapper":{"dataVersion":{"counter":1,"stateVersion":0,"timestamp":2},"topicConfigTable":{"t":{"topicName":"t","readQueueNums":4,"writeQueueNums":4,"perm":6,"topicSysFlag":0}},"topicQueueMappingInfoMap":{"t":{"topic":"t","bname":"b","totalQueues":2,"currIdMap":{0:1}}}}}"#;
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body).unwrap();
    let bodies = [body.to_vec(), encoder.finish().unwrap()];
    let text = [b"a=b\nc : \\u0041\\\n d\n#no\n".to_vec()];

    for frame in &frames {
        fuzzing::frames(frame);
    }
    fuzzing::header(Serialization::Json, &json);
    fuzzing::header(Serialization::RocketMq, &binary);
    for body in &bodies {
        fuzzing::registration(body);
    }
    for text in &text {
        fuzzing::properties_text(text);
    }
    seeds::keep("frame", &frames).unwrap();
    seeds::keep("json_header", &[json]).unwrap();
    seeds::keep("binary_header", &[binary]).unwrap();
    seeds::keep("registration_body", &bodies).unwrap();
    seeds::keep("properties_text", &text).unwrap();
}

#[test]
fn seeds_pass_inside_tls_and_signed() {
    let request = RemotingCommand::request(105, 7)
        .with("topic", "t")
        .with("SecurityToken", "s")
        .with("__ZONE_NAME", "z");
    let signed =
        crate::security::access::signature::sign(request, "ops", &storage::user::Secret::new("a guess"));
    let [json, binary] = [true, false].map(|json| encoded(&(signed.clone(), json)).to_vec());
    let mut hello = Vec::new();
    super::security::client().write_tls(&mut hello).unwrap();
    fuzzing::tls_frames(&json.repeat(1_000));
    let all = [json, binary, hello, Vec::new()];
    for seed in &all {
        fuzzing::tls_frames(seed);
        fuzzing::signed_headers(seed);
    }
    seeds::keep("tls_frames", &all).unwrap();
    seeds::keep("signed_headers", &all[..2]).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn any_bytes(bytes in vec(any::<u8>(), 0..300)) {
        fuzzing::frames(&bytes);
        fuzzing::registration(&bytes);
        fuzzing::properties_text(&bytes);
    }

    #[test]
    fn whole_frames_with_a_byte_changed(commands in vec(command(), 1..4), at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut bytes: Vec<u8> = commands.iter().flat_map(|command| encoded(command).to_vec()).collect();
        fuzzing::frames(&bytes);
        let at = at.index(bytes.len());
        bytes[at] = byte;
        fuzzing::frames(&bytes);
    }

    #[test]
    fn proxy_headers(start in prop::sample::select(vec![&b"PROXY "[..], b"PROXY TCP4 1.2.3.4 5.6.7.8 1 2\r\n", b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c", b"\x16\x03\x01"]), rest in vec(any::<u8>(), 0..150)) {
        fuzzing::frames(&[start, &rest].concat());
    }

    #[test]
    fn json_headers(bytes in text_of(JSON_FRAGMENTS)) {
        fuzzing::header(Serialization::Json, &bytes);
        fuzzing::header(Serialization::Json, &[b"{", &bytes[..], b"}"].concat());
    }

    #[test]
    fn binary_headers(bytes in vec(prop_oneof![4 => Just(0u8), 1 => any::<u8>(), 1 => 0u8..20], 0..80)) {
        fuzzing::header(Serialization::RocketMq, &bytes);
    }

    #[test]
    fn registration_bodies(bytes in text_of(BODY_FRAGMENTS)) {
        fuzzing::registration(&bytes);
        fuzzing::registration(&[b"{\"topicConfigSerializeWrapper\":{", &bytes[..], b"}}"].concat());
    }

    #[test]
    fn registration_bodies_in_a_zlib_stream(bytes in vec(prop_oneof![3 => Just(0u8), 1 => any::<u8>(), 1 => 0u8..8], 0..200)) {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&bytes).unwrap();
        fuzzing::registration(&encoder.finish().unwrap());
    }

    #[test]
    fn properties_texts(bytes in text_of(PROPERTIES_FRAGMENTS)) {
        fuzzing::properties_text(&bytes);
    }

    #[test]
    fn encoded_commands_round_trip(command in command()) {
        let mut bytes = encoded(&command);
        let read = wire::Decoder::for_client().next(&mut bytes).unwrap().unwrap();
        let (mut written, json) = command;
        // Null fields are omitted, and an empty field list in a binary header decodes as absent.
        written.ext = written.ext.map(|ext| ext.iter().filter(|(_, value)| value.is_some()).collect());
        written.ext = written.ext.filter(|ext| json || !ext.is_empty());
        written.serialization = read.serialization;
        prop_assert_eq!(read, written);
    }
}
